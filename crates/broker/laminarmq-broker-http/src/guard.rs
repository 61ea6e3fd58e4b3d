//! Decides whether a request may reach its route.
//!
//! - Each request is checked by itself, so a deleted user or ACL takes effect at the next one.
//! - If the port has TLS, the credentials of plain HTTP are not looked at. It reaches only what needs no login, unless the
//!   port is open to anonymous clients.

use super::health::Health;
use super::login::{Claim, Login};
use super::peer::{Peer, Transport};
use super::rejection::{Logins, Rejection};
use axum::http::{HeaderMap, header};
use laminarmq_broker_node::config::BrokerConfig;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_security::Secret;
use std::sync::Arc;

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

/// The settings that apply to the HTTP port.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guard {
    pub(super) has_tls: bool,
    pub(super) logins: Logins,
    open_metrics: bool,
    /// Whether requests without credentials are served, as those of the anonymous user.
    is_open: bool,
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
            is_open: config.security.open_http,
        }
    }

    pub(super) fn is_secured(self) -> bool {
        self.has_tls || self.logins != Logins::None
    }

    /// `node` is `None` until the metadata is replayed.
    pub(super) async fn admit(
        self,
        access: Access,
        (peer, headers): (&Arc<Peer>, &HeaderMap),
        (health, node): (&Health, Option<&NodeContext>),
    ) -> Result<(), Rejection> {
        if access == Access::Probe || (access == Access::Metrics && self.open_metrics) {
            return Ok(());
        }
        let claim = self.claim(peer, headers, None)?;
        if self.logins == Logins::None {
            return Ok(());
        }
        // Until the start is complete, `admin` may have a password that a client has set before there were logins.
        let node = node
            .filter(|_| health.has_started())
            .ok_or(Rejection::Starting)?;
        let caller = Login::begin(node, Arc::clone(peer), claim).await?.caller();
        if access == Access::Metrics {
            let context = RequestContext::new(node, &caller).with_request("GET /metrics");
            let permit = context.permit(op::Describe, Cluster);
            permit.map_err(|denied| Rejection::Denied(denied.to_string()))?;
        }
        peer.trust();
        Ok(())
    }

    /// Whether a page that has pointed its host name at this port would get the metrics. With TLS, the browser stops it.
    pub(super) fn exposes_metrics(self, peer: &Peer, headers: &HeaderMap) -> bool {
        matches!(peer.transport, Transport::Plain)
            && (self.open_metrics || matches!(self.claim(peer, headers, None), Ok(None)))
    }

    /// The ways to log in on a connection.
    pub(super) fn logins_of(self, peer: &Peer) -> Result<Logins, Rejection> {
        match peer.transport {
            Transport::Plain if self.has_tls && self.is_open => Ok(Logins::None),
            Transport::Plain if self.has_tls => Err(Rejection::NeedsTls),
            Transport::Plain | Transport::Tls(_) => Ok(self.logins),
        }
    }

    /// Returns the credentials of a request, which are not verified yet. `None`: it is served as anonymous.
    pub(super) fn claim(
        self,
        peer: &Peer,
        headers: &HeaderMap,
        session: Option<Secret>,
    ) -> Result<Option<Claim>, Rejection> {
        let claim = match self.logins_of(peer)? {
            Logins::None => return Ok(None),
            Logins::Certificates => peer.certificate().cloned().map(Claim::Certificate),
            _ if !headers.contains_key(header::AUTHORIZATION) => session.map(Claim::Session),
            Logins::Passwords | Logins::PasswordsAndTokens => {
                Some(Claim::of(headers).ok_or(Rejection::NeedsLogin)?)
            }
        };
        match claim {
            None if !self.is_open => Err(Rejection::NeedsLogin),
            claim => Ok(claim),
        }
    }
}
