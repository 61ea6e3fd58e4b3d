//! Verifies passwords, tokens and the names in certificates, for any protocol.
//!
//! - An unknown user and a wrong password cost the same work, and get the same response after the same time.
//! - Only a password from [`Users::operator`](laminarmq_core::metadata::Users::operator) makes an operator.
//! - Each rejection is counted, logged and audited here.

mod accounts;
mod conversation;
mod failures;
mod log_limit;
mod outcome;
mod passwords;
mod state;
mod tokens;
mod verify;

pub(crate) use accounts::{credential_of_salted, credentials_of, hash_of};
pub(crate) use conversation::{Conversation, Progress};
pub(crate) use log_limit::LogLimit;
pub(crate) use outcome::{Failure, Identity, LoginError, Validity, external_user};
pub(crate) use state::Logins;

use super::audit::{self, Event, Outcome};
use crate::base::env::pause;
use crate::limits::security::logins::FAILURE_DELAY;
use crate::services::{Caller, NodeContext, Origin, RequestContext};
use laminarmq_core::access::Principal;
use laminarmq_security::Secret;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Verifies the password of a client of the HTTP port. A failure is delayed.
pub(crate) async fn verify_password(
    node: &NodeContext,
    remote: SocketAddr,
    name: &str,
    password: &Secret,
) -> Result<Principal, LoginError> {
    let verifying = verify::password(node, remote.ip(), name, password);
    conclude(node, remote, verifying).await
}

/// Like [`verify_password`], for a token of the OAuth provider.
pub(crate) async fn verify_token(
    node: &NodeContext,
    remote: SocketAddr,
    token: &Secret,
) -> Result<Principal, LoginError> {
    conclude(node, remote, verify::token(node, remote.ip(), token)).await
}

/// Returns the principal of a verified certificate on the HTTP port.
pub(crate) fn user_of_certificate(
    node: &NodeContext,
    remote: SocketAddr,
    name: &str,
) -> Result<Principal, LoginError> {
    external_user(name).map_err(|failure| {
        failure.report(node, Origin::Http { remote });
        LoginError::Rejected
    })
}

async fn conclude(
    node: &NodeContext,
    remote: SocketAddr,
    verifying: impl Future<Output = Result<Identity, Failure>>,
) -> Result<Principal, LoginError> {
    let began = node.env.monotonic();
    match verifying.await {
        Ok(identity) => {
            node.metrics.security.logged_in();
            Ok(identity.principal)
        }
        Err(failure) => {
            let delay = failure.report(node, Origin::Http { remote });
            pause((began + delay).saturating_sub(node.env.monotonic())).await;
            Err(failure.error())
        }
    }
}

impl Failure {
    /// Returns the time that must pass between the client's message and the response.
    pub(crate) fn report(&self, node: &NodeContext, origin: Origin) -> Duration {
        let (failures, now) = (&node.security.logins.failures, node.env.monotonic());
        let caller = Caller::anonymous(origin);
        let (user, reason) = match self {
            Self::Rejected { user, reason } => (user.as_str(), reason.as_str()),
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
pub(crate) fn record_login(node: &NodeContext, caller: &Caller, method: &str) {
    node.metrics.security.logged_in();
    let event = Event {
        request: "Login",
        operation: "",
        resource: "",
        outcome: Outcome::Allowed,
        detail: method,
    };
    audit::record(RequestContext::new(node, caller), event);
}

/// Waits until the account of `identity` is deleted. A new one with the same name is another account.
pub(crate) async fn deleted(node: &NodeContext, identity: &Identity) {
    let mut changes = node.security.logins.users_changed.subscribe();
    while accounts::exists(&node.image().security().users, identity) {
        (changes.changed().await).expect("the node has the sender");
    }
}

/// Wakes the callers of [`deleted`] when users change.
pub(crate) async fn watch_users(node: Arc<NodeContext>) {
    let mut image = node.image.clone();
    let mut known = Arc::default();
    loop {
        let users = Arc::clone(&image.borrow_and_update().security().users);
        if !Arc::ptr_eq(&users, &known) {
            known = users;
            node.security.logins.users_changed.send_replace(());
        }
        if image.changed().await.is_err() {
            return;
        }
    }
}

/// Reads the keys of the OAuth provider, if they are in a file.
pub(crate) async fn load_keys(node: &NodeContext) -> Result<(), String> {
    match &node.security.logins.tokens {
        Some(tokens) => tokens.load_file().await,
        None => Ok(()),
    }
}

pub(crate) async fn refresh_keys(node: Arc<NodeContext>) {
    if let Some(tokens) = &node.security.logins.tokens {
        tokens.refresh().await;
    }
}
