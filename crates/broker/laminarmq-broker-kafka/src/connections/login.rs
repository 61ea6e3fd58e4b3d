//! The SASL login of a connection, for the first time or again (KIP-368).

pub mod exchange;
pub(super) mod pending;
pub(super) mod session;

use crate::handlers::api_versions_response;
use bytes::Bytes;
use exchange::{Exchange, Reply, Step, Violation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::net::{ClientInfo, Seat, Waiting};
use laminarmq_broker_services::security::logins::{
    Conversation, Ending, Failure, Identity, Progress,
};
use laminarmq_broker_services::{NodeContext, Origin};
use laminarmq_kafka::{ApiKey, EncodeError};
use laminarmq_security::sasl::{Mechanism, oauth_bearer};
use laminarmq_security::tls::TlsError;
use laminarmq_types::access::Principal;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Java's client computes with nanoseconds in 64 bits.
const SESSION_LIFETIME_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Why a connection has no valid login.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginEnd {
    #[error("the TLS handshake failed: {0}")]
    Tls(TlsError),
    #[error(transparent)]
    Violation(#[from] Violation),
    #[error("cannot encode the response: {0}")]
    Encode(#[from] EncodeError),
    /// [`Failure::report`] has logged why.
    #[error("the login failed")]
    Failed,
    #[error("the client did not finish its TLS handshake or its login in time")]
    Slow,
    #[error(transparent)]
    Ended(#[from] Ending),
}

impl LoginEnd {
    /// The `reason` label of `laminarmq_connections_closed_total`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Tls(_) => "tls",
            Self::Violation(_) | Self::Encode(_) => "bad_request",
            Self::Failed => "login_failed",
            Self::Slow => "login_timeout",
            Self::Ended(Ending::Expired) => "session_expired",
            Self::Ended(Ending::Deleted) => "user_deleted",
            Self::Ended(Ending::PasswordReplaced) => "password_replaced",
        }
    }
}

/// The result of a login.
#[derive(Debug)]
pub(crate) struct Proof {
    pub(super) identity: Identity,
    /// `None`: by a certificate.
    mechanism: Option<Mechanism>,
    /// `None`: the session does not end.
    lifetime: Option<Duration>,
    end: Option<Instant>,
}

/// The connection on which a login takes place.
#[derive(Debug, Clone, Copy)]
struct Link<'a> {
    node: &'a NodeContext,
    remote: SocketAddr,
    origin: Origin,
    client: &'a ClientInfo,
    /// `None` if the client has logged in before.
    seat: Option<&'a Seat>,
}

/// A login in progress.
#[derive(Debug)]
struct Login {
    exchange: Exchange,
    stage: Stage,
    /// Who has logged in before on this connection.
    earlier: Option<Principal>,
}

#[derive(Debug)]
enum Stage {
    Start,
    Talking(Conversation),
    /// The client has received the reason for its invalid token. Its acknowledgment gets that reason as the error.
    TokenRejected(String),
}

/// What a frame leads to.
#[derive(Debug)]
struct Turn {
    api: ApiKey,
    /// May be empty.
    response: Vec<Bytes>,
    /// `None`: the login goes on.
    end: Option<Result<Proof, LoginEnd>>,
}

impl Login {
    fn new(mechanisms: Vec<Mechanism>, earlier: Option<Principal>) -> Self {
        Self {
            exchange: Exchange::new(mechanisms),
            stage: Stage::Start,
            earlier,
        }
    }

    async fn step(&mut self, link: Link<'_>, frame: Bytes) -> Result<Turn, LoginEnd> {
        (link.client).record_received((size_of::<i32>() + frame.len()) as u64);
        let (header, step) = self.exchange.step(frame)?;
        if let Some(header) = &header {
            link.client.record_id(header.client_id.as_deref());
        }
        let api = header.map_or(ApiKey::SaslAuthenticate, |it| it.api_key);
        link.node.metrics.requests.received(api);
        let (response, end) = match step {
            Step::Versions(header, request) => {
                let name = request.client_software_name;
                let version = request.client_software_version;
                link.client.record_software(&name, &version);
                let level = link.node.image().level();
                (api_versions_response(&header, level)?, None)
            }
            Step::Selected(response) => (response, None),
            Step::Refused(response, violation) => (response, Some(Err(violation.into()))),
            Step::Message(mechanism, message, reply) => {
                self.converse(link, mechanism, &message, &reply).await?
            }
        };
        Ok(Turn { api, response, end })
    }

    async fn converse(
        &mut self,
        link: Link<'_>,
        mechanism: Mechanism,
        message: &[u8],
        reply: &Reply,
    ) -> Result<(Vec<Bytes>, Option<Result<Proof, LoginEnd>>), EncodeError> {
        let failed = Some(Err(LoginEnd::Failed));
        let conversation = match std::mem::replace(&mut self.stage, Stage::Start) {
            Stage::Start => Conversation::First(mechanism),
            Stage::Talking(conversation) => conversation,
            Stage::TokenRejected(reason) => return Ok((reply.failure(&reason)?, failed)),
        };
        let node = link.node;
        let began = link.node.env.monotonic();
        link.waits(Waiting::ForBroker);
        let failure = match conversation.step(node, link.remote.ip(), message).await {
            Ok(Progress::Challenge(challenge, next)) => {
                self.stage = Stage::Talking(next);
                return Ok((reply.message(challenge, None)?, None));
            }
            Ok(Progress::Proved(_, identity))
                if (self.earlier.as_ref()).is_some_and(|it| *it != identity.principal) =>
            {
                let user = identity.principal.to_string();
                Failure::rejected(&user, "a connection cannot change its user")
            }
            Ok(Progress::Proved(last, identity)) => {
                let proof = Proof::new(node, identity, Some(mechanism));
                return Ok((reply.message(last, proof.lifetime)?, Some(Ok(proof))));
            }
            Err(failure) => failure,
        };
        let delay = failure.report(node, link.origin);
        link.waits(Waiting::ToClose);
        pause((began + delay).saturating_sub(node.env.monotonic())).await;
        Ok(match (failure, mechanism) {
            // Clients stop after an error of the login, but retry after the end of a connection.
            (Failure::Busy(_), _) => (Vec::new(), failed),
            (failure, Mechanism::OAuthBearer) => {
                let reason = token_rejection(&failure);
                self.stage = Stage::TokenRejected(reason.clone());
                (reply.message(reason.into(), None)?, None)
            }
            (_, _) => (reply.rejection(mechanism)?, failed),
        })
    }
}

/// The JSON object of RFC 7628.
fn token_rejection(failure: &Failure) -> String {
    match failure {
        Failure::BuiltIn { reason, .. } => {
            format!(r#"{{"status":"invalid_token","detail":"{reason}"}}"#)
        }
        Failure::Rejected { .. } | Failure::Busy(_) => oauth_bearer::INVALID_TOKEN.to_owned(),
    }
}

impl Link<'_> {
    fn waits(self, waiting: Waiting) {
        if let Some(seat) = self.seat {
            seat.waits(waiting);
        }
    }
}

impl Proof {
    fn new(node: &NodeContext, identity: Identity, mechanism: Option<Mechanism>) -> Self {
        // The client of a certificate has no way to log in again.
        let configured = mechanism.and(node.config.security.session_max);
        let limits = [identity.remaining(node.env.now_ms()), configured];
        // To a client, 0 means that the session does not end.
        let bounded = |it: Duration| it.clamp(Duration::from_millis(1), SESSION_LIFETIME_MAX);
        let lifetime = limits.into_iter().flatten().min().map(bounded);
        Self {
            lifetime,
            end: lifetime.map(|it| Instant::now() + it),
            identity,
            mechanism,
        }
    }

    /// For the audit log.
    fn method(&self) -> &'static str {
        self.mechanism.map_or("certificate", Mechanism::name)
    }
}
