//! Users, logouts, ACLs, quotas, certificate authorities and the keys of nodes, as part of the metadata.
//!
//! - Each part has its own commands, and checks its limits when it applies them.
//! - A checkpoint stores a part as the commands that rebuild it.
//! - No part holds a password or a private key.

mod acls;
mod authorities;
mod logouts;
mod node_keys;
mod quotas;
mod users;

pub use acls::*;
pub use authorities::*;
pub use logouts::*;
pub use node_keys::*;
pub use quotas::*;
pub use users::*;

use super::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use std::sync::Arc;

/// From this level on, a checkpoint has users, ACLs, quotas and keys.
pub(super) const SECURITY_LEVEL: FeatureLevel = FeatureLevel(7);

const USERS: u8 = 1;
const ACLS: u8 = 2;
const QUOTAS: u8 = 3;
const AUTHORITIES: u8 = 4;
const NODE_KEYS: u8 = 5;
const LOGOUTS: u8 = 6;

/// Cloning shares the parts, so a reader can tell by `Arc::ptr_eq` that one has not changed.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct SecurityState {
    pub users: Arc<Users>,
    pub acls: Arc<Acls>,
    pub quotas: Arc<Quotas>,
    pub authorities: Arc<Authorities>,
    pub node_keys: Arc<NodeKeys>,
    pub logouts: Arc<Logouts>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecurityCommand {
    Users(UserCommand),
    Acls(AclCommand),
    Quotas(QuotaCommand),
    Authorities(AuthorityCommand),
    NodeKeys(NodeKeyCommand),
    Logout(Logout),
}

/// Why a command has changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecurityRejection {
    /// Occurs only in the replay of an entry from before the level of logins.
    #[error(
        "the upgrade of the cluster is not finalized; run `laminarmq cluster finalize-upgrade`"
    )]
    Level,
    #[error("the cluster has {max} {what}, which is the maximum; delete some first")]
    Full { what: &'static str, max: usize },
    /// The command does not fit the state, for example because a concurrent one came first.
    #[error("{0}")]
    Conflict(&'static str),
}

impl SecurityState {
    pub(super) fn apply(&mut self, command: SecurityCommand) -> Result<(), SecurityRejection> {
        match command {
            SecurityCommand::Users(it) => Arc::make_mut(&mut self.users).apply(it),
            SecurityCommand::Acls(it) => Arc::make_mut(&mut self.acls).apply(it),
            SecurityCommand::Quotas(it) => Arc::make_mut(&mut self.quotas).apply(it),
            SecurityCommand::Authorities(it) => Arc::make_mut(&mut self.authorities).apply(it),
            SecurityCommand::NodeKeys(it) => Arc::make_mut(&mut self.node_keys).apply(it),
            SecurityCommand::Logout(logout) => Arc::make_mut(&mut self.logouts).apply(logout),
        }
    }

    /// A node that has left the cluster can neither connect nor log in.
    pub(super) fn remove_node(&mut self, node: NodeId) {
        Arc::make_mut(&mut self.users).remove_operator(node);
        Arc::make_mut(&mut self.node_keys).remove_node(node);
    }

    /// Returns the commands that rebuild this state from an empty one.
    fn snapshot(&self) -> impl Iterator<Item = SecurityCommand> {
        let of_nodes = self.users.operator_snapshot().map(SecurityCommand::Users);
        let keys = self.node_keys.snapshot().into_iter();
        self.without_nodes()
            .chain(of_nodes)
            .chain(keys.map(SecurityCommand::NodeKeys))
    }

    /// Like [`Self::snapshot`], without what belongs to single nodes: a recovered cluster has other ones.
    pub(super) fn without_nodes(&self) -> impl Iterator<Item = SecurityCommand> {
        let authorities = self.authorities.snapshot();
        (self.users.snapshot().map(SecurityCommand::Users))
            .chain(self.acls.snapshot().map(SecurityCommand::Acls))
            .chain(self.quotas.snapshot().map(SecurityCommand::Quotas))
            .chain(authorities.map(SecurityCommand::Authorities))
            .chain(self.logouts.snapshot().map(SecurityCommand::Logout))
    }

    pub(super) fn encode(&self, out: &mut Encoder) {
        let commands: Vec<_> = self.snapshot().collect();
        out.count(commands.len());
        commands.iter().for_each(|it| it.encode(out));
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        let mut state = Self::default();
        for _ in 0..input.u32()? {
            let applied = state.apply(SecurityCommand::decode(input)?);
            applied.map_err(|_| CommandError::Field("security state"))?;
        }
        Ok(state)
    }
}

impl SecurityCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Users(it) => it.encode(out.kind(USERS)),
            Self::Acls(it) => it.encode(out.kind(ACLS)),
            Self::Quotas(it) => it.encode(out.kind(QUOTAS)),
            Self::Authorities(it) => it.encode(out.kind(AUTHORITIES)),
            Self::NodeKeys(it) => it.encode(out.kind(NODE_KEYS)),
            Self::Logout(logout) => logout.encode(out.kind(LOGOUTS)),
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        match input.u8()? {
            USERS => UserCommand::decode(input).map(Self::Users),
            ACLS => AclCommand::decode(input).map(Self::Acls),
            QUOTAS => QuotaCommand::decode(input).map(Self::Quotas),
            AUTHORITIES => AuthorityCommand::decode(input).map(Self::Authorities),
            NODE_KEYS => NodeKeyCommand::decode(input).map(Self::NodeKeys),
            LOGOUTS => Logout::decode(input).map(Self::Logout),
            _ => Err(CommandError::Field("security command")),
        }
    }
}
