//! Decides whether a request may reach its route.
//!
//! - Each request is checked by itself, so a deleted user or ACL takes effect at the next one.
//! - If the port has TLS, plain HTTP reaches only what needs no login, and its credentials are not looked at.

use super::api::Problem;
use super::authorization::Authorization;
use super::health::Health;
use super::peer::{Peer, Transport};
use crate::config::BrokerConfig;
use crate::limits::HTTP_LOGIN_WAIT_MAX;
use crate::services::security::access::{Cluster, op};
use crate::services::security::logins::{self, LoginError};
use crate::services::{Caller, NodeContext, Origin, RequestContext};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use laminarmq_core::access::Principal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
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
        // Until the start is complete, `admin` may have a password that a client has set before there were logins.
        let node = node.filter(|_| health.has_started());
        let Some(principal) = self.identify(peer, headers, node).await? else {
            return Ok(());
        };
        if let Some(node) = node.filter(|_| access == Access::Metrics) {
            let caller = Caller {
                principal,
                origin: Origin::Http {
                    remote: peer.remote,
                },
            };
            let context = RequestContext::new(node, &caller).with_request("GET /metrics");
            let permit = context.permit(op::Describe, Cluster);
            permit.map_err(|denied| Rejection::Denied(denied.to_string()))?;
        }
        peer.standing.is_trusted.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// For a request to the API.
    pub(super) async fn log_in(
        self,
        peer: Arc<Peer>,
        headers: &HeaderMap,
        node: &NodeContext,
    ) -> Result<Login, Rejection> {
        let principal = self
            .identify(&peer, headers, Some(node))
            .await?
            .unwrap_or(Principal::Anonymous);
        // Copied, so that a stream does not keep the buffer of its request.
        let proof = headers
            .get(header::AUTHORIZATION)
            .and_then(|it| HeaderValue::from_bytes(it.as_bytes()).ok());
        peer.standing.is_trusted.store(true, Ordering::Relaxed);
        peer.activity.begin();
        Ok(Login {
            guard: self,
            peer,
            proof,
            principal,
        })
    }

    /// `None`: the broker has no logins.
    async fn identify(
        self,
        peer: &Peer,
        headers: &HeaderMap,
        node: Option<&NodeContext>,
    ) -> Result<Option<Principal>, Rejection> {
        if self.has_tls && matches!(peer.transport, Transport::Plain) {
            return Err(Rejection::NeedsTls);
        }
        let claim = match (self.logins, &peer.transport) {
            (Logins::None, _) => return Ok(None),
            (Logins::Certificates, Transport::Tls(Some(user))) => Some(Claim::Certificate(user)),
            (Logins::Certificates, _) => None,
            (Logins::Passwords | Logins::PasswordsAndTokens, _) => Claim::of(headers),
        };
        let (claim, node) = (
            claim.ok_or(Rejection::NeedsLogin)?,
            node.ok_or(Rejection::Starting)?,
        );
        match timeout(
            HTTP_LOGIN_WAIT_MAX,
            Box::pin(claim.verify(node, peer.remote)),
        )
        .await
        {
            Ok(Ok(principal)) => Ok(Some(principal)),
            Err(_) | Ok(Err(LoginError::Busy)) => Err(Rejection::Busy),
            Ok(Err(error)) => Err(Rejection::Failed(error.to_string())),
        }
    }
}

/// The verified identity of one request to the API. Its connection counts as busy until this is dropped.
pub(super) struct Login {
    guard: Guard,
    peer: Arc<Peer>,
    proof: Option<HeaderValue>,
    principal: Principal,
}

impl Login {
    pub(super) fn caller(&self) -> Caller {
        Caller {
            principal: self.principal.clone(),
            origin: Origin::Http {
                remote: self.peer.remote,
            },
        }
    }

    /// Fails if the user was deleted, its password has changed or its token has expired.
    pub(super) async fn renew(&self, node: &NodeContext) -> Result<(), Problem> {
        let headers =
            HeaderMap::from_iter(self.proof.clone().map(|it| (header::AUTHORIZATION, it)));
        self.guard
            .identify(&self.peer, &headers, Some(node))
            .await
            .map(drop)
            .map_err(|it| it.problem(self.guard.logins))
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        self.peer.activity.end();
    }
}

impl Rejection {
    /// Returns the status, the reason, and the values of `WWW-Authenticate`.
    pub(super) fn explain(&self, logins: Logins) -> (StatusCode, String, &'static [&'static str]) {
        const BASIC: &str = "Basic realm=\"laminarmq\", charset=\"UTF-8\"";
        const BEARER: &str = "Bearer realm=\"laminarmq\"";
        let (login, challenges): (_, &[_]) = match logins {
            Logins::None | Logins::Certificates => ("log in with a client certificate", &[]),
            Logins::Passwords => ("log in with a user and a password", &[BASIC]),
            Logins::PasswordsAndTokens => (
                "log in with a user and a password, or with a token",
                &[BASIC, BEARER],
            ),
        };
        let (status, why) = match self {
            Self::NeedsTls if logins == Logins::None => (StatusCode::BAD_REQUEST, "use https://"),
            // Without a challenge, to which a client would respond with its password.
            Self::NeedsTls => {
                return (
                    StatusCode::UNAUTHORIZED,
                    format!("use https://, and {login}"),
                    &[],
                );
            }
            Self::NeedsLogin => (StatusCode::UNAUTHORIZED, login),
            Self::Failed(why) => (StatusCode::UNAUTHORIZED, why.as_str()),
            Self::Denied(why) => (StatusCode::FORBIDDEN, why.as_str()),
            Self::Starting => (
                StatusCode::SERVICE_UNAVAILABLE,
                "the broker is starting, and cannot verify logins yet; try again",
            ),
            Self::Busy => (
                StatusCode::SERVICE_UNAVAILABLE,
                "too many logins; try again",
            ),
        };
        (
            status,
            why.to_owned(),
            if status == StatusCode::UNAUTHORIZED {
                challenges
            } else {
                &[]
            },
        )
    }

    pub(super) fn problem(&self, logins: Logins) -> Problem {
        let (status, why, _) = self.explain(logins);
        Problem::new(status, "login_failed", why)
    }

    pub(super) fn with_challenges(&self, logins: Logins, body: impl IntoResponse) -> Response {
        (
            AppendHeaders(
                self.explain(logins)
                    .2
                    .iter()
                    .map(|it| (header::WWW_AUTHENTICATE, *it)),
            ),
            body,
        )
            .into_response()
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
