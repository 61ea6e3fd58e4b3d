//! The public keys of the nodes, and the tokens with which a node registers its key.
//!
//! - Only a node of the registry has a key, and no two nodes have the same one.
//! - TLS is required from the moment at which all nodes of the registry have keys. No command undoes that.
//! - A cluster secret that was revoked or replaced does not return when a node starts with it.

mod book;
mod codec;

pub use book::{FormerKey, KeyBook};
use laminarmq_types::access::PublicKey;

use super::SecurityRejection;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum number of tokens that have not expired.
pub const TOKENS_MAX: usize = 100;

/// Number of revoked cluster secrets that are remembered.
const RETIRED_SECRETS_MAX: usize = 256;

/// What the cluster knows of a token or a secret. It checks proofs, and cannot make one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PassVerifier {
    pub public: PublicKey,
    /// Shows a new node that the cluster knows its pass.
    pub confirmation_key: [u8; 32],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JoinToken {
    pub verifier: PassVerifier,
    /// In milliseconds since 1970.
    pub expires_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeKeyCommand {
    /// Also deletes the tokens that have expired at `now_ms`.
    AddToken { token: JoinToken, now_ms: u64 },
    /// Replaces the cluster secret.
    SetSecret(PassVerifier),
    /// Deletes a token or the secret. The keys that it has admitted stay.
    Revoke(PublicKey),
    /// Sets or replaces the key of a node. The leader proposes it after it has checked the proof of `pass` itself. Only the sole
    /// node of a cluster needs none.
    Register {
        node: NodeId,
        key: PublicKey,
        pass: Option<PublicKey>,
    },
    /// Only in checkpoints.
    Restore {
        book: KeyBook,
        retired_secrets: Vec<PublicKey>,
    },
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct NodeKeys {
    book: KeyBook,
    tokens: BTreeMap<PublicKey, JoinToken>,
    secret: Option<PassVerifier>,
    /// Oldest first.
    retired_secrets: Vec<PublicKey>,
}

impl NodeKeys {
    pub fn book(&self) -> &KeyBook {
        &self.book
    }

    /// Includes tokens that have expired since the last one was added.
    pub fn tokens(&self) -> impl Iterator<Item = &JoinToken> {
        self.tokens.values()
    }

    pub fn token(&self, public: &PublicKey) -> Option<&JoinToken> {
        self.tokens.get(public)
    }

    pub fn secret(&self) -> Option<&PassVerifier> {
        self.secret.as_ref()
    }

    pub fn is_retired(&self, secret: &PublicKey) -> bool {
        self.retired_secrets.contains(secret)
    }

    fn is_secret(&self, public: &PublicKey) -> bool {
        self.secret.is_some_and(|it| it.public == *public)
    }

    /// Whether TLS has to become required.
    pub(crate) fn is_requirement_due(&self, registry: &Registry) -> bool {
        !self.book.is_required && registry.is_founded() && self.book.missing(registry).is_empty()
    }

    pub(crate) fn require_tls(&mut self) {
        self.book.is_required = true;
        self.book.revision += 1;
    }

    pub(super) fn apply(&mut self, command: NodeKeyCommand) -> Result<(), SecurityRejection> {
        match command {
            NodeKeyCommand::AddToken { token, now_ms } => self.add_token(token, now_ms)?,
            NodeKeyCommand::SetSecret(secret) if self.is_retired(&secret.public) => {
                return Err(SecurityRejection::Conflict(
                    "the cluster secret was revoked or replaced",
                ));
            }
            NodeKeyCommand::SetSecret(secret) if self.is_secret(&secret.public) => {}
            NodeKeyCommand::SetSecret(secret) => self.replace_secret(Some(secret)),
            NodeKeyCommand::Revoke(public) => {
                if self.is_secret(&public) {
                    self.replace_secret(None);
                }
                self.tokens.remove(&public);
            }
            NodeKeyCommand::Register { node, key, pass } => {
                if pass.is_some_and(|it| !self.is_secret(&it) && self.token(&it).is_none()) {
                    return Err(SecurityRejection::Conflict(
                        "the cluster does not know the token or the secret",
                    ));
                }
                self.book.register(node, key)?;
            }
            NodeKeyCommand::Restore {
                book,
                retired_secrets,
            } => (self.book, self.retired_secrets) = (book, retired_secrets),
        }
        Ok(())
    }

    fn add_token(&mut self, token: JoinToken, now_ms: u64) -> Result<(), SecurityRejection> {
        let public = token.verifier.public;
        let stays = |it: &JoinToken| it.expires_ms > now_ms && it.verifier.public != public;
        if self.tokens().filter(|it| stays(it)).count() >= TOKENS_MAX {
            let what = "join tokens";
            let max = TOKENS_MAX;
            return Err(SecurityRejection::Full { what, max });
        }
        self.tokens.retain(|_, it| stays(it));
        self.tokens.insert(public, token);
        Ok(())
    }

    fn replace_secret(&mut self, secret: Option<PassVerifier>) {
        let before = std::mem::replace(&mut self.secret, secret);
        self.retired_secrets.extend(before.map(|it| it.public));
        if self.retired_secrets.len() > RETIRED_SECRETS_MAX {
            self.retired_secrets.remove(0);
        }
    }

    pub(super) fn snapshot(&self) -> Vec<NodeKeyCommand> {
        let restore = NodeKeyCommand::Restore {
            book: self.book.clone(),
            retired_secrets: self.retired_secrets.clone(),
        };
        let tokens = self.tokens.values().copied();
        let tokens = tokens.map(|token| NodeKeyCommand::AddToken { token, now_ms: 0 });
        (*self != Self::default())
            .then_some(restore)
            .into_iter()
            .chain(self.secret.map(NodeKeyCommand::SetSecret))
            .chain(tokens)
            .collect()
    }

    pub(super) fn remove_node(&mut self, node: NodeId) {
        self.book.remove(node);
    }
}

impl NodeKeyCommand {
    /// Whether a node may send it to the leader. A key is registered only by the node that has seen the proof.
    pub fn may_be_forwarded(&self) -> bool {
        match self {
            Self::AddToken { .. } | Self::SetSecret(_) | Self::Revoke(_) => true,
            Self::Register { .. } | Self::Restore { .. } => false,
        }
    }

    /// Checks a command of the log against the nodes of the cluster.
    pub(crate) fn check(&self, registry: &Registry) -> Result<(), SecurityRejection> {
        let reason = match self {
            Self::Register { node, .. } if !registry.nodes.contains_key(node) => {
                "the cluster has no such node"
            }
            Self::Register { pass: None, .. } if registry.nodes.len() > 1 => {
                "a key needs a token or the cluster secret"
            }
            Self::AddToken { token, now_ms } if token.expires_ms <= *now_ms => {
                "the token has expired"
            }
            Self::Restore { .. } => "only a checkpoint restores keys",
            _ => return Ok(()),
        };
        Err(SecurityRejection::Conflict(reason))
    }
}

impl fmt::Debug for PassVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PassVerifier({})", self.public)
    }
}

#[cfg(test)]
mod tests;
