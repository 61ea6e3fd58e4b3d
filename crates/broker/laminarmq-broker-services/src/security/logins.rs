//! Verifies passwords, tokens and the names in certificates, for any protocol.
//!
//! - An unknown user and a wrong password cost the same work, and get the same response after the same time.
//! - Only a password from [`Users::operator`](laminarmq_metadata::Users::operator) makes an operator.
//! - No token or certificate logs in as a built-in user, unless a setting allows it for `admin`.
//! - Each rejection is counted, logged and audited here.

mod accounts;
pub mod configured;
mod conversation;
mod credentials;
mod ending;
mod failures;
mod log_limit;
mod outcome;
mod passwords;
pub mod sessions;
mod state;
mod tokens;
mod verify;

pub use conversation::{Conversation, Progress};
pub(crate) use credentials::credential_of_salted;
pub use credentials::{credentials_of, hash_of};
pub use ending::{revoked, watch_users};
pub use log_limit::LogLimit;
pub(crate) use outcome::Validity;
pub use outcome::{Ending, Failure, Identity, LoginError};
pub(crate) use state::Logins;

use super::audit::{self, Outcome};
use crate::{Caller, NodeContext, Origin, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::security::logins::FAILURE_DELAY;
use laminarmq_security::Secret;
use laminarmq_security::tls::ClientCertificate;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Verifies the password of a client of the HTTP port. A failure is delayed.
pub async fn verify_password(
    node: &NodeContext,
    remote: SocketAddr,
    name: &str,
    password: &Secret,
) -> Result<Identity, LoginError> {
    let verifying = verify::password(node, remote.ip(), name, password);
    conclude(node, remote, verifying).await
}

/// Like [`verify_password`], for a token of the OAuth provider.
pub async fn verify_token(
    node: &NodeContext,
    remote: SocketAddr,
    token: &Secret,
) -> Result<Identity, LoginError> {
    conclude(node, remote, verify::token(node, remote.ip(), token)).await
}

/// Like [`verify_password`], for the certificate of a handshake. That may be long ago.
pub async fn verify_certificate(
    node: &NodeContext,
    remote: SocketAddr,
    certificate: &ClientCertificate,
) -> Result<Identity, LoginError> {
    let verified =
        Identity::of_certificate(&node.config.security, certificate).and_then(|identity| {
            match identity.ending(node) {
                None => Ok(identity),
                Some(_) => Err(Failure::rejected(
                    &certificate.user,
                    "the client's certificate has expired; renew it",
                )),
            }
        });
    conclude(node, remote, std::future::ready(verified)).await
}

/// Like [`verify_password`], for a sealed session.
pub async fn verify_session(
    node: &NodeContext,
    remote: SocketAddr,
    sealed: &Secret,
) -> Result<Identity, LoginError> {
    conclude(node, remote, sessions::verify(node, remote.ip(), sealed)).await
}

async fn conclude(
    node: &NodeContext,
    remote: SocketAddr,
    verifying: impl Future<Output = Result<Identity, Failure>>,
) -> Result<Identity, LoginError> {
    let began = node.env.monotonic();
    match verifying.await {
        Ok(identity) => Ok(identity),
        Err(failure) => {
            let delay = failure.report(node, Origin::Http { remote });
            pause((began + delay).saturating_sub(node.env.monotonic())).await;
            Err(failure.error())
        }
    }
}

impl Failure {
    /// Returns the time that must pass between the client's message and the response.
    pub fn report(&self, node: &NodeContext, origin: Origin) -> Duration {
        let failures = &node.security.logins.failures;
        let now = node.env.monotonic();
        let caller = Caller::anonymous(origin);
        let (user, reason) = match self {
            Self::Rejected { user, reason } => (user.as_str(), reason.as_str()),
            Self::BuiltIn { user, reason } => (*user, *reason),
            Self::Busy(reason) => ("", *reason),
        };
        node.metrics.security.login_failed();
        audit::record_failed_login(RequestContext::new(node, &caller), user, reason);
        if let Some(suppressed) = failures.log.admit(now) {
            let peer = caller.address().map(tracing::field::display);
            tracing::warn!(peer, user, reason, suppressed, "a login failed");
        }
        match (self, caller.address()) {
            (Self::Rejected { .. }, Some(address)) => failures.count(address.ip(), now),
            _ => FAILURE_DELAY,
        }
    }
}

/// Counts and audits the login of a connection. `method` is a mechanism, or says what else was proved.
pub fn record_login(node: &NodeContext, caller: &Caller, method: &str) {
    node.metrics.security.logged_in();
    audit::record_login(RequestContext::new(node, caller), Outcome::Allowed, method);
}

/// Reads the keys of the OAuth provider, if they are in a file.
pub async fn load_keys(node: &NodeContext) -> Result<(), String> {
    match &node.security.logins.tokens {
        Some(tokens) => tokens.load_file().await,
        None => Ok(()),
    }
}

pub async fn refresh_keys(node: Arc<NodeContext>) {
    if let Some(tokens) = &node.security.logins.tokens {
        tokens.refresh().await;
    }
}
