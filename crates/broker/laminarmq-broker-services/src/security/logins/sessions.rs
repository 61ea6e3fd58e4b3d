//! Logins that a browser keeps, and that every node can verify (`docs/adr/0036-http-api.md`).
//!
//! A session has the token, or the key that SCRAM derives from the password. Both are verified for
//! each request, so a session ends with them, and the cluster's stored secrets cannot forge one.

use std::net::IpAddr;

use laminarmq_security::sasl::scram::Hash;
use laminarmq_security::{Seal, Secret};
use serde::{Deserialize, Serialize};

use super::outcome::{Failure, Identity};
use super::{accounts, verify};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;

const LIFETIME_MS: i64 = 12 * 3_600_000;

#[derive(Serialize, Deserialize)]
struct Session {
    expires_ms: i64,
    proof: Proof,
}

#[derive(Serialize, Deserialize)]
enum Proof {
    ClientKey { user: String, key: Vec<u8> },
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
    };
    Some(close(node, proof))
}

pub fn of_token(node: &NodeContext, token: &Secret) -> String {
    close(node, Proof::Token(token.expose().to_owned()))
}

pub fn expiry(node: &NodeContext, sealed: &Secret) -> Option<i64> {
    open(node, sealed).map(|session| session.expires_ms)
}

/// Ends the caller's session that has this expiry, on this node.
pub fn end(context: RequestContext<'_>, expires_ms: i64) {
    let now_ms = context.node.env.now_ms();
    // The clock of the node that has sealed it may be ahead.
    if expires_ms < now_ms + 2 * LIFETIME_MS {
        let logouts = &context.node.security.logins.logouts;
        logouts.insert(context.caller.principal.to_string(), expires_ms, now_ms);
    }
}

pub(super) async fn verify(
    node: &NodeContext,
    address: IpAddr,
    sealed: &Secret,
) -> Result<Identity, Failure> {
    let Session { expires_ms, proof } =
        open(node, sealed).ok_or_else(|| Failure::rejected("", "the session is invalid"))?;
    let identity = match proof {
        Proof::Token(token) => verify::token(node, address, &Secret::new(token)).await?,
        Proof::ClientKey { user, key } => {
            let credentials = Hash::ALL.map(|hash| accounts::credential(node, &user, hash));
            let proved = credentials
                .iter()
                .find(|credential| credential.has_client_key(&key));
            let proved = proved.ok_or_else(|| {
                Failure::rejected(&user, "the user or the password of the session is gone")
            })?;
            accounts::identity(node, &user, proved)?
        }
    };
    let user = identity.principal.to_string();
    if expires_ms <= node.env.now_ms() || node.security.logins.logouts.contains(&user, expires_ms) {
        return Err(Failure::rejected(&user, "the session has ended"));
    }
    Ok(identity)
}
