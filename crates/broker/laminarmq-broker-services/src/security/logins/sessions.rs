//! Logins that a browser keeps, and that every node can verify (`docs/adr/0036-http-api.md`).
//!
//! A session has the token, or the key that SCRAM derives from the password. Both are verified for
//! each request, so a session ends with them, and the cluster's stored secrets cannot forge one.
//!
//! A logout is stored in the metadata. A session that began below feature level 26 may have been ended without a trace, so it
//! counts as ended.

use std::net::IpAddr;

use laminarmq_metadata::{Logout, SecurityCommand};
use laminarmq_security::sasl::scram::Hash;
use laminarmq_security::{Seal, Secret};
use serde::{Deserialize, Serialize};

use super::outcome::{Failure, Identity, Validity};
use super::{accounts, verify};
use crate::security::administration::{AdminError, commit};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;

const LIFETIME_MS: i64 = 12 * 3_600_000;

#[derive(Serialize, Deserialize)]
struct Session {
    expires_ms: i64,
    proof: Proof,
    /// Whether the cluster stored logouts when the session began. Without it, version 0.5.0 ends the session at a restart.
    has_stored_logouts: bool,
}

#[derive(Serialize, Deserialize)]
enum Proof {
    ClientKey {
        user: String,
        key: Vec<u8>,
        /// The number of the account. A user of the settings who is created again has the same key, but another number.
        account: Option<u64>,
    },
    Token(String),
}

fn seal(node: &NodeContext) -> Seal {
    let image = node.image();
    let shared = image.security().users.decoy_key();
    Seal::derive(
        shared.unwrap_or(&node.security.logins.decoy_key),
        "laminarmq session",
    )
}

fn close(node: &NodeContext, proof: Proof) -> String {
    let session = Session {
        expires_ms: node.env.now_ms() + LIFETIME_MS,
        proof,
        has_stored_logouts: true,
    };
    seal(node).close(serde_json::to_vec(&session).expect("plain fields"))
}

fn open(node: &NodeContext, sealed: &Secret) -> Option<Session> {
    serde_json::from_slice(&seal(node).open(sealed.expose())?).ok()
}

/// `None`: the password is no longer that of the user.
pub async fn of_password(node: &NodeContext, user: &str, password: Secret) -> Option<String> {
    let credentials = Hash::ALL.map(|hash| accounts::credential(node, user, hash));
    let deriving = blocking(move || {
        credentials.iter().find_map(|credential| {
            let key = credential.client_key_of(password.expose());
            credential.has_client_key(&key).then(|| key.to_vec())
        })
    });
    let proof = Proof::ClientKey {
        user: user.to_owned(),
        key: deriving.await??,
        account: node.image().security().users.number(user),
    };
    Some(close(node, proof))
}

pub fn of_token(node: &NodeContext, token: &Secret) -> String {
    close(node, Proof::Token(token.expose().to_owned()))
}

pub fn expiry(node: &NodeContext, sealed: &Secret) -> Option<i64> {
    open(node, sealed).map(|session| session.expires_ms)
}

fn logout(context: RequestContext<'_>, expires_ms: i64) -> Logout {
    Logout {
        user: context.caller.principal.to_string(),
        expiries: [expires_ms].into(),
        now_ms: context.node.env.now_ms(),
    }
}

/// Ends the caller's session that has this expiry, on this node until it stops.
pub fn end(context: RequestContext<'_>, expires_ms: i64) -> Result<(), AdminError> {
    let logout = logout(context, expires_ms);
    // The clock of the node that has sealed it may be ahead.
    if expires_ms < logout.now_ms + 2 * LIFETIME_MS {
        context.node.security.logins.logouts().apply(logout)?;
    }
    Ok(())
}

/// Ends that session on all present and future nodes.
pub async fn store_end(context: RequestContext<'_>, expires_ms: i64) -> Result<(), AdminError> {
    commit(
        context,
        SecurityCommand::Logout(logout(context, expires_ms)),
    )
    .await
}

impl Session {
    fn has_ended(&self, node: &NodeContext, user: &str) -> bool {
        let logins = &node.security.logins;
        !self.has_stored_logouts
            || self.expires_ms <= node.env.now_ms()
            || node
                .image()
                .security()
                .logouts
                .contains(user, self.expires_ms)
            || logins.logouts().contains(user, self.expires_ms)
    }
}

pub(super) async fn verify(
    node: &NodeContext,
    address: IpAddr,
    sealed: &Secret,
) -> Result<Identity, Failure> {
    let session =
        open(node, sealed).ok_or_else(|| Failure::rejected("", "the session is invalid"))?;
    let identity = match &session.proof {
        Proof::Token(token) => verify::token(node, address, &Secret::new(token)).await?,
        Proof::ClientKey { user, key, account } => verify_key(node, user, key, *account)?,
    };
    let user = identity.principal.to_string();
    if session.has_ended(node, &user) {
        return Err(Failure::rejected(&user, "the session has ended"));
    }
    Ok(identity)
}

fn verify_key(
    node: &NodeContext,
    user: &str,
    key: &[u8],
    account: Option<u64>,
) -> Result<Identity, Failure> {
    let gone = || Failure::rejected(user, "the user or the password of the session is gone");
    let credentials = Hash::ALL.map(|hash| accounts::credential(node, user, hash));
    let proved = credentials
        .iter()
        .find(|credential| credential.has_client_key(key));
    let identity = accounts::identity(node, user, proved.ok_or_else(gone)?)?;
    if account.is_some()
        && !matches!(identity.validity, Validity::Account(number, _) if number == account)
    {
        return Err(gone());
    }
    Ok(identity)
}
