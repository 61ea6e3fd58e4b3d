//! Verifies the secrets that a client sends as they are: passwords and tokens.

use super::outcome::external_user;
use super::{Failure, Identity, Validity, accounts};
use crate::NodeContext;
use laminarmq_broker_node::limits::security::logins::VERIFICATION_WAIT_MAX;
use laminarmq_security::Secret;
use laminarmq_security::oauth::{KeySet, TokenError};
use laminarmq_security::sasl::scram::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::timeout;

pub(super) async fn password(
    node: &NodeContext,
    address: IpAddr,
    name: &str,
    password: &Secret,
) -> Result<Identity, Failure> {
    let logins = &node.security.logins;
    let now = node.env.monotonic();
    let passwords = &logins.passwords;
    // Kafka's API can give a user another password for each mechanism.
    let credentials = Hash::ALL.map(|hash| accounts::credential(node, name, hash));
    if let Some(known) = (credentials.iter()).find(|it| passwords.recalls(password, it, now)) {
        return accounts::identity(node, name, known);
    }
    let is_suspect = logins.failures.is_beyond_limit(address, now);
    let deriving = passwords.derive(password.clone(), credentials, is_suspect);
    match timeout(VERIFICATION_WAIT_MAX, deriving).await {
        Ok(Some(Some(matching))) => {
            passwords.remember(password, &matching, now);
            accounts::identity(node, name, &matching)
        }
        Ok(Some(None)) => Err(accounts::rejection(node, name, None)),
        Ok(None) | Err(_) => Err(Failure::Busy("too many passwords wait to be verified")),
    }
}

pub(super) async fn token(
    node: &NodeContext,
    address: IpAddr,
    token: &Secret,
) -> Result<Identity, Failure> {
    let logins = &node.security.logins;
    let Some(tokens) = &logins.tokens else {
        return Err(Failure::rejected("", "tokens need --oauth-jwks"));
    };
    let check = |keys: Option<Arc<KeySet>>| {
        keys.map(|keys| (tokens.rules).verify(&keys, token.expose(), node.env.now_ms()))
    };
    let mut keys = tokens.keys.subscribe();
    let current = keys.borrow_and_update().clone();
    let mut verified = check(current);
    if matches!(verified, None | Some(Err(TokenError::Signature))) {
        tokens.wanted.notify_one();
        // Forged tokens must not keep the seats of logins for long.
        if !(logins.failures).is_beyond_limit(address, node.env.monotonic()) {
            let _ = timeout(VERIFICATION_WAIT_MAX, keys.changed()).await;
            let current = keys.borrow().clone();
            verified = check(current);
        }
    }
    match verified {
        Some(Ok(token)) => Ok(Identity {
            principal: external_user(&node.config.security, &token.user)?,
            validity: Validity::Until(token.expires_ms),
        }),
        Some(Err(error)) => Err(Failure::rejected("", error.to_string())),
        None => Err(Failure::Busy(
            "the keys of the OAuth provider could not be read yet (see the log of the broker)",
        )),
    }
}
