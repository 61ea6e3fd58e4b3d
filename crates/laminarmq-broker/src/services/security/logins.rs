//! Verifies passwords, tokens and the names in certificates, for any protocol.
//!
//! - An unknown user and a wrong password cost the same work, and get the same response after the same time.
//! - Only a password from [`Users::operator`](laminarmq_core::metadata::Users::operator) makes an operator.
//! - Each rejection is counted, logged and audited here.

mod accounts;
mod conversation;
mod failures;
mod log_limit;
mod passwords;
mod tokens;

pub(crate) use accounts::{credential_of_salted, credentials_of, hash_of};
pub(crate) use conversation::{Conversation, Progress};
pub(crate) use failures::Failure;
pub(crate) use log_limit::LogLimit;
pub(crate) use tokens::{load_keys, refresh_keys};

use super::Setup;
use super::audit::{self, Event, Outcome};
use crate::base::env::pause;
use crate::limits::security::logins::EXTERNAL_USER_BYTES_MAX;
use crate::services::{Caller, NodeContext, Origin, RequestContext};
use laminarmq_core::access::Principal;
use laminarmq_core::metadata::OPERATOR_PREFIX;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::{Secret, random};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Debug)]
pub(crate) struct Logins {
    passwords: passwords::Passwords,
    tokens: Option<tokens::Tokens>,
    failures: failures::Failures,
    /// Used until the cluster has a decoy key.
    decoy_key: [u8; 32],
    /// Spares the connections the other changes of the metadata.
    users_changed: watch::Sender<()>,
}

/// Who has logged in, and for how long that holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) principal: Principal,
    pub(crate) validity: Validity,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Validity {
    /// While the user with this number, or the operator's node, exists.
    Account(Option<u64>),
    /// Until this time, in milliseconds since the epoch.
    Until(i64),
}

impl Identity {
    /// The time until it expires, if it does.
    pub(crate) fn remaining(&self, now_ms: i64) -> Option<Duration> {
        let Validity::Until(end_ms) = self.validity else {
            return None;
        };
        let remaining = u64::try_from(end_ms.saturating_sub(now_ms));
        Some(Duration::from_millis(remaining.unwrap_or(0)))
    }
}

/// What a client may know about its failed login.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LoginError {
    #[error("invalid credentials")]
    Rejected,
    #[error("the broker cannot verify the credentials now; try again")]
    Busy,
}

impl Logins {
    pub(super) fn new(setup: Setup<'_>) -> Result<Self, String> {
        let config = &setup.config.security;
        Ok(Self {
            passwords: passwords::Passwords::new(),
            tokens: config.oauth.as_ref().map(tokens::Tokens::new).transpose()?,
            failures: failures::Failures::new(config.failed_logins_per_minute),
            decoy_key: random(),
            users_changed: watch::Sender::new(()),
        })
    }

    pub(crate) fn mechanisms(&self) -> Vec<Mechanism> {
        let is_on = |it: &Mechanism| *it != Mechanism::OAuthBearer || self.tokens.is_some();
        Mechanism::ALL.into_iter().filter(is_on).collect()
    }
}

/// Verifies the password of a client of the HTTP port. A failure is delayed.
pub(crate) async fn verify_password(
    node: &NodeContext,
    remote: SocketAddr,
    name: &str,
    password: &Secret,
) -> Result<Principal, LoginError> {
    let verifying = passwords::verify(node, remote.ip(), name, password);
    conclude(node, remote, verifying).await
}

/// Like [`verify_password`], for a token of the OAuth provider.
pub(crate) async fn verify_token(
    node: &NodeContext,
    remote: SocketAddr,
    token: &Secret,
) -> Result<Principal, LoginError> {
    conclude(node, remote, tokens::verify(node, remote.ip(), token)).await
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

/// The principal of a name that a certificate authority or an OAuth provider vouches for.
pub(crate) fn external_user(name: &str) -> Result<Principal, Failure> {
    let problem = if name.is_empty() || name.len() > EXTERNAL_USER_BYTES_MAX {
        "the name of the user is empty or too long"
    } else if name.contains(char::is_control) {
        "the name of the user has a control character"
    } else if name.starts_with(OPERATOR_PREFIX) {
        "the name of the user is reserved for the commands on a node's machine"
    } else {
        return Ok(Principal::User(name.into()));
    };
    Err(Failure::rejected(name, problem))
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
