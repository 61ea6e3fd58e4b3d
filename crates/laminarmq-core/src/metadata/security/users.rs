//! The SCRAM credentials of users. PLAIN and HTTP logins are verified against them too.

use super::SecurityRejection;
use crate::ids::NodeId;
use crate::metadata::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub const USERS_MAX: usize = 10_000;

/// The first user of a cluster, who is a super user by default.
pub const ADMIN: &str = "admin";

/// With the id of a node, the name under which commands on that node's machine log in. No user has such a name.
pub const OPERATOR_PREFIX: &str = "laminarmq-node-";

const ALTER: u8 = 1;
const FIRST_ADMIN: u8 = 2;
const SET_OPERATOR: u8 = 3;
const SET_DECOY_KEY: u8 = 4;

/// The numbers are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScramMechanism {
    Sha256 = 1,
    Sha512 = 2,
}

impl ScramMechanism {
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|it| *it as i8 == code)
    }
}

/// What a server stores of a password (RFC 5802).
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub iterations: u32,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramCredential(..)")
    }
}

pub type Credentials = BTreeMap<ScramMechanism, ScramCredential>;

/// `None` deletes the credential of a mechanism. A user without any does not exist.
pub type CredentialChanges = BTreeMap<ScramMechanism, Option<ScramCredential>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserCommand {
    Alter {
        name: String,
        changes: CredentialChanges,
    },
    /// Replaces the credentials of [`ADMIN`], once in the life of a cluster. Any client could set them before it had logins.
    FirstAdmin(Credentials),
    /// Replaces the credentials of the commands on a node's machine.
    SetOperator(NodeId, Credentials),
    /// Sets [`Users::decoy_key`], unless the cluster has one.
    SetDecoyKey([u8; 32]),
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Users {
    users: BTreeMap<Arc<str>, Arc<Credentials>>,
    operators: BTreeMap<NodeId, Arc<Credentials>>,
    has_first_admin: bool,
    decoy_key: Option<[u8; 32]>,
}

impl Users {
    pub fn get(&self, name: &str) -> Option<&Arc<Credentials>> {
        self.users.get(name)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<str>, &Arc<Credentials>)> {
        self.users.iter()
    }

    pub fn operator(&self, node: NodeId) -> Option<&Arc<Credentials>> {
        self.operators.get(&node)
    }

    pub fn has_first_admin(&self) -> bool {
        self.has_first_admin
    }

    /// The salts of unknown users are derived from it. It is the same on all nodes, so that they cannot be told from real ones.
    pub fn decoy_key(&self) -> Option<&[u8; 32]> {
        self.decoy_key.as_ref()
    }

    pub(super) fn apply(&mut self, command: UserCommand) -> Result<(), SecurityRejection> {
        match command {
            UserCommand::Alter { name, changes } => return self.alter(&name, changes),
            UserCommand::FirstAdmin(_) if self.has_first_admin => {
                return Err(SecurityRejection::Conflict("the first user exists already"));
            }
            UserCommand::FirstAdmin(credentials) => {
                self.has_first_admin = true;
                self.set(ADMIN, credentials);
            }
            UserCommand::SetOperator(node, credentials) => {
                self.operators.insert(node, Arc::new(credentials));
            }
            UserCommand::SetDecoyKey(key) => self.decoy_key = self.decoy_key.or(Some(key)),
        }
        Ok(())
    }

    fn alter(&mut self, name: &str, changes: CredentialChanges) -> Result<(), SecurityRejection> {
        let present = self.users.get(name);
        let mut credentials = present.map(|it| (**it).clone()).unwrap_or_default();
        for (mechanism, change) in changes {
            match change {
                Some(credential) => credentials.insert(mechanism, credential),
                None => credentials.remove(&mechanism),
            };
        }
        // The administrator does not count, so that `FirstAdmin` never exceeds the limit.
        let others = self.users.len() - usize::from(self.users.contains_key(ADMIN));
        if present.is_none() && !credentials.is_empty() && name != ADMIN && others >= USERS_MAX {
            let (what, max) = ("users", USERS_MAX);
            return Err(SecurityRejection::Full { what, max });
        }
        self.set(name, credentials);
        Ok(())
    }

    fn set(&mut self, name: &str, credentials: Credentials) {
        match credentials.is_empty() {
            true => self.users.remove(name),
            false => self.users.insert(name.into(), Arc::new(credentials)),
        };
    }

    pub(super) fn remove_operator(&mut self, node: NodeId) {
        self.operators.remove(&node);
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = UserCommand> {
        let first = self.has_first_admin.then(Credentials::new);
        let users = self.users.iter().map(|(name, credentials)| {
            let changes = credentials.iter().map(|(of, it)| (*of, Some(it.clone())));
            let (name, changes) = (name.to_string(), changes.collect());
            UserCommand::Alter { name, changes }
        });
        (first.map(UserCommand::FirstAdmin).into_iter())
            .chain(self.decoy_key.map(UserCommand::SetDecoyKey))
            .chain(users)
    }

    pub(super) fn operator_snapshot(&self) -> impl Iterator<Item = UserCommand> {
        let operators = self.operators.iter();
        operators.map(|(node, it)| UserCommand::SetOperator(*node, (**it).clone()))
    }
}

impl UserCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Alter { name, changes } => {
                out.kind(ALTER).text(name);
                out.count(changes.len());
                for (mechanism, change) in changes {
                    out.kind(*mechanism as u8).kind(change.is_some().into());
                    change.iter().for_each(|it| encode_credential(it, out));
                }
            }
            Self::FirstAdmin(credentials) => encode_credentials(credentials, out.kind(FIRST_ADMIN)),
            Self::SetOperator(node, credentials) => {
                out.kind(SET_OPERATOR).u32(node.number());
                encode_credentials(credentials, out);
            }
            Self::SetDecoyKey(key) => out.kind(SET_DECOY_KEY).0.extend_from_slice(key),
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(match input.u8()? {
            ALTER => Self::Alter {
                name: input.text()?,
                changes: input.list(|it| Ok((mechanism(it)?, it.optional(credential)?)))?,
            },
            FIRST_ADMIN => Self::FirstAdmin(credentials(input)?),
            SET_OPERATOR => {
                let node = NodeId::from_number(input.u32()?).ok_or(CommandError::Field("node"))?;
                Self::SetOperator(node, credentials(input)?)
            }
            SET_DECOY_KEY => Self::SetDecoyKey(input.array()?),
            _ => return Err(CommandError::Field("user command")),
        })
    }
}

fn encode_credentials(credentials: &Credentials, out: &mut Encoder) {
    out.count(credentials.len());
    for (mechanism, credential) in credentials {
        encode_credential(credential, out.kind(*mechanism as u8));
    }
}

fn encode_credential(credential: &ScramCredential, out: &mut Encoder) {
    out.u32(credential.iterations);
    out.bytes(&credential.salt);
    out.bytes(&credential.stored_key);
    out.bytes(&credential.server_key);
}

fn credentials(input: &mut Decoder<'_>) -> Result<Credentials, CommandError> {
    input.list(|it| Ok((mechanism(it)?, credential(it)?)))
}

fn mechanism(input: &mut Decoder<'_>) -> Result<ScramMechanism, CommandError> {
    ScramMechanism::from_code(input.u8()?.cast_signed()).ok_or(CommandError::Field("mechanism"))
}

fn credential(input: &mut Decoder<'_>) -> Result<ScramCredential, CommandError> {
    Ok(ScramCredential {
        iterations: input.u32()?,
        salt: input.short_bytes()?.to_vec(),
        stored_key: input.short_bytes()?.to_vec(),
        server_key: input.short_bytes()?.to_vec(),
    })
}
