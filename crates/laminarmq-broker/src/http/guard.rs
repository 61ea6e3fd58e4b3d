//! Decides whether a request may reach its route.
//!
//! - Each request is checked by itself, so a deleted user or ACL takes effect at the next one.
//! - If the port has TLS, plain HTTP reaches only what needs no login, and its credentials are not looked at.

use super::authorization::Authorization;
use super::health::Health;
use crate::config::BrokerConfig;
use crate::limits::HTTP_LOGIN_WAIT_MAX;
use crate::services::security::access::{Cluster, op};
use crate::services::security::logins::{self, LoginError};
use crate::services::{Caller, NodeContext, Origin, RequestContext};
use axum::http::{HeaderMap, header};
use laminarmq_core::access::Principal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::time::timeout;

/// Who may use a route of a secured broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// Everybody. The response must name no topic, group, user or file.
    Probe,
    /// Every user who has logged in.
    Login,
    /// Users who may describe the cluster; with `open_metrics`, everybody.
    Metrics,
}

/// How a client has connected.
#[derive(Debug)]
pub(super) enum Transport {
    Plain,
    /// With the user of its certificate, if it has one.
    Tls(Option<String>),
}

/// A connection.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) remote: SocketAddr,
    pub(super) transport: Transport,
    /// Set by its first permitted request that needed a login.
    pub(super) is_trusted: Arc<AtomicBool>,
}

#[derive(Debug)]
pub(super) enum Rejection {
    NeedsTls,
    NeedsLogin,
    /// The users are not known yet.
    Starting,
    Busy,
    /// The text is safe for the client.
    Failed(String),
    Denied(String),
}

/// The settings that apply to the HTTP port.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guard {
    pub(super) has_tls: bool,
    pub(super) logins: Logins,
    open_metrics: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logins {
    None,
    /// Only where no listener has SASL: browsers interrupt their users when a server asks for a certificate.
    Certificates,
    Passwords,
    PasswordsAndTokens,
}

impl Guard {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let logins = match (config.has_sasl(), &config.security.oauth) {
            (true, Some(_)) => Logins::PasswordsAndTokens,
            (true, None) => Logins::Passwords,
            (false, _) if config.has_logins() => Logins::Certificates,
            (false, _) => Logins::None,
        };
        Self {
            has_tls: config.has_tls(),
            logins,
            open_metrics: config.security.open_metrics,
        }
    }

    pub(super) fn is_secured(self) -> bool {
        self.has_tls || self.logins != Logins::None
    }

    /// `node` is `None` until the metadata is replayed.
    pub(super) async fn admit(
        self,
        access: Access,
        (peer, headers): (&Peer, &HeaderMap),
        (health, node): (&Health, Option<&NodeContext>),
    ) -> Result<(), Rejection> {
        if access == Access::Probe || (access == Access::Metrics && self.open_metrics) {
            return Ok(());
        }
        if self.has_tls && matches!(peer.transport, Transport::Plain) {
            return Err(Rejection::NeedsTls);
        }
        let claim = match (self.logins, &peer.transport) {
            (Logins::None, _) => return Ok(()),
            (Logins::Certificates, Transport::Tls(Some(user))) => Some(Claim::Certificate(user)),
            (Logins::Certificates, _) => None,
            (Logins::Passwords | Logins::PasswordsAndTokens, _) => Claim::of(headers),
        };
        let claim = claim.ok_or(Rejection::NeedsLogin)?;
        // Until the start is complete, `admin` may have a password that a client has set before there were logins.
        let node = node.filter(|_| health.has_started());
        let node = node.ok_or(Rejection::Starting)?;
        let remote = peer.remote;
        let principal = match timeout(HTTP_LOGIN_WAIT_MAX, claim.verify(node, remote)).await {
            Ok(Ok(principal)) => principal,
            Err(_) | Ok(Err(LoginError::Busy)) => return Err(Rejection::Busy),
            Ok(Err(error)) => return Err(Rejection::Failed(error.to_string())),
        };
        if access == Access::Metrics {
            let origin = Origin::Http { remote };
            let caller = Caller { principal, origin };
            let context = RequestContext::new(node, &caller).with_request("GET /metrics");
            let permit = context.permit(op::Describe, Cluster);
            permit.map_err(|denied| Rejection::Denied(denied.to_string()))?;
        }
        peer.is_trusted.store(true, Ordering::Relaxed);
        Ok(())
    }
}

/// Who a client says that it is.
enum Claim<'a> {
    Certificate(&'a str),
    Header(Authorization),
}

impl Claim<'_> {
    /// Several headers count as none: a proxy may have looked at another one.
    fn of(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        let value = values.next().filter(|_| values.next().is_none())?;
        Authorization::parse(value.as_bytes()).map(Self::Header)
    }

    async fn verify(self, node: &NodeContext, remote: SocketAddr) -> Result<Principal, LoginError> {
        match self {
            Self::Certificate(user) => logins::user_of_certificate(node, remote, user),
            Self::Header(Authorization::Basic { user, password }) => {
                logins::verify_password(node, remote, &user, &password).await
            }
            Self::Header(Authorization::Bearer(token)) => {
                logins::verify_token(node, remote, &token).await
            }
        }
    }
}
