//! The SCRAM credentials of users. PLAIN and HTTP logins are verified against them too.

#[cfg(test)]
mod tests;

use super::SecurityRejection;
use crate::codec::{CommandError, Decoder, Encoder};
use crate::shared_map::SharedMap;
use laminarmq_replica::wire::Decode;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub use laminarmq_types::access::USER_NAME_BYTES_MAX;

pub const USERS_MAX: usize = 10_000;
pub const SALT_BYTES_MAX: usize = 128;

/// The output of SHA-512.
const KEY_BYTES_MAX: usize = 64;

/// The size of a user in a command: the name, and two credentials with their codes and lengths. It bounds all users by 10 MB.
pub const USER_BYTES_MAX: usize =
    6 + USER_NAME_BYTES_MAX + 2 * (12 + SALT_BYTES_MAX + 2 * KEY_BYTES_MAX);
const _: () = assert!(USERS_MAX * USER_BYTES_MAX < 10_000_000);

/// The first user of a cluster, who is a super user by default.
pub const ADMIN: &str = "admin";

const ALTER: u8 = 1;
const FIRST_ADMIN: u8 = 2;
const SET_OPERATOR: u8 = 3;
const SET_DECOY_KEY: u8 = 4;
const ALTER_ALL: u8 = 5;
const SET_CREATED: u8 = 6;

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
    /// Changes all of these users, or none.
    AlterAll(BTreeMap<String, CredentialChanges>),
    /// Replaces the credentials of [`ADMIN`], once in the life of a cluster. Any client could set them before it had logins.
    FirstAdmin(Credentials),
    /// Replaces the credentials of the commands on a node's machine.
    SetOperator(NodeId, Credentials),
    /// Sets [`Users::decoy_key`], unless the cluster has one.
    SetDecoyKey([u8; 32]),
    /// Sets the [number](Users::number) after which the next new user follows. Only snapshots have it.
    SetCreated(u64),
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Users {
    users: SharedMap<Arc<str>, Arc<Credentials>>,
    /// It has the same keys as `users`, and no value above `created`.
    numbers: SharedMap<Arc<str>, u64>,
    created: u64,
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

    /// A user keeps this number when passwords change, and no later user gets it. So a node notices that a user was deleted and
    /// created again, even if it has not seen the state in between.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.numbers.get(name).copied()
    }

    pub fn operator(&self, node: NodeId) -> Option<&Arc<Credentials>> {
        self.operators.get(&node)
    }

    pub fn has_first_admin(&self) -> bool {
        self.has_first_admin
    }

    /// The salts of unknown users are derived from it. It is the same on all nodes, so that they look like real ones.
    pub fn decoy_key(&self) -> Option<&[u8; 32]> {
        self.decoy_key.as_ref()
    }

    pub(super) fn apply(&mut self, command: UserCommand) -> Result<(), SecurityRejection> {
        match command {
            UserCommand::Alter { name, changes } => return self.alter([(name, changes)].into()),
            UserCommand::AlterAll(users) => return self.alter(users),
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
            UserCommand::SetCreated(created) => self.created = created,
        }
        Ok(())
    }

    fn alter(
        &mut self,
        users: BTreeMap<String, CredentialChanges>,
    ) -> Result<(), SecurityRejection> {
        // The administrator does not count, so that `FirstAdmin` never exceeds the limit.
        let mut others = self.users.len() - usize::from(self.users.get(ADMIN).is_some());
        let mut altered = Vec::with_capacity(users.len());
        for (name, changes) in users {
            if !is_within_limits(&name, &changes) {
                return Err(SecurityRejection::Conflict(
                    "a name or a credential is too long",
                ));
            }
            let present = self.users.get(name.as_str());
            let mut credentials = present.map(|it| (**it).clone()).unwrap_or_default();
            for (mechanism, change) in changes {
                match change {
                    Some(credential) => credentials.insert(mechanism, credential),
                    None => credentials.remove(&mechanism),
                };
            }
            if name != ADMIN {
                others += usize::from(!credentials.is_empty());
                others -= usize::from(present.is_some());
            }
            altered.push((name, credentials));
        }
        if others > USERS_MAX {
            let what = "users";
            let max = USERS_MAX;
            return Err(SecurityRejection::Full { what, max });
        }
        for (name, credentials) in altered {
            self.set(&name, credentials);
        }
        Ok(())
    }

    fn set(&mut self, name: &str, credentials: Credentials) {
        if credentials.is_empty() {
            self.users.remove(name);
            self.numbers.remove(name);
            return;
        }
        let name = Arc::<str>::from(name);
        if self
            .users
            .insert(Arc::clone(&name), Arc::new(credentials))
            .is_none()
        {
            self.created = self.created.wrapping_add(1);
            self.numbers.insert(name, self.created);
        }
    }

    pub(super) fn remove_operator(&mut self, node: NodeId) {
        self.operators.remove(&node);
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = UserCommand> {
        let first = self.has_first_admin.then(Credentials::new);
        let users = self.users.iter().flat_map(|(name, credentials)| {
            let number = self.number(name).expect("each user has a number");
            let before = UserCommand::SetCreated(number.wrapping_sub(1));
            let changes = credentials
                .iter()
                .map(|(of, credential)| (*of, Some(credential.clone())));
            let name = name.to_string();
            let changes = changes.collect();
            [before, UserCommand::Alter { name, changes }]
        });
        (first.map(UserCommand::FirstAdmin).into_iter())
            .chain(self.decoy_key.map(UserCommand::SetDecoyKey))
            .chain(users)
            .chain((self.created != 0).then_some(UserCommand::SetCreated(self.created)))
    }

    pub(super) fn operator_snapshot(&self) -> impl Iterator<Item = UserCommand> {
        let operators = self.operators.iter();
        operators.map(|(node, it)| UserCommand::SetOperator(*node, (**it).clone()))
    }
}

fn is_within_limits(name: &str, changes: &CredentialChanges) -> bool {
    let fits = |credential: &ScramCredential| {
        credential.salt.len() <= SALT_BYTES_MAX
            && credential.stored_key.len().max(credential.server_key.len()) <= KEY_BYTES_MAX
    };
    name.len() <= USER_NAME_BYTES_MAX && changes.values().flatten().all(fits)
}

impl UserCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Alter { name, changes } => encode_changes(name, changes, out.kind(ALTER)),
            Self::AlterAll(users) => {
                out.kind(ALTER_ALL).count(users.len());
                for (name, changes) in users {
                    encode_changes(name, changes, out);
                }
            }
            Self::FirstAdmin(credentials) => encode_credentials(credentials, out.kind(FIRST_ADMIN)),
            Self::SetOperator(node, credentials) => {
                out.kind(SET_OPERATOR).u32(node.number());
                encode_credentials(credentials, out);
            }
            Self::SetDecoyKey(key) => out.kind(SET_DECOY_KEY).0.extend_from_slice(key),
            Self::SetCreated(created) => out.kind(SET_CREATED).u64(*created),
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(match input.u8()? {
            ALTER => Self::Alter {
                name: input.text()?,
                changes: changes(input)?,
            },
            ALTER_ALL => Self::AlterAll(input.list(|it| Ok((it.text()?, changes(it)?)))?),
            FIRST_ADMIN => Self::FirstAdmin(credentials(input)?),
            SET_OPERATOR => {
                let node = NodeId::from_number(input.u32()?).ok_or(CommandError::Field("node"))?;
                Self::SetOperator(node, credentials(input)?)
            }
            SET_DECOY_KEY => Self::SetDecoyKey(input.array()?),
            SET_CREATED => Self::SetCreated(input.u64()?),
            _ => return Err(CommandError::Field("user command")),
        })
    }
}

fn encode_changes(name: &str, changes: &CredentialChanges, out: &mut Encoder) {
    out.text(name);
    out.count(changes.len());
    for (mechanism, change) in changes {
        out.kind(*mechanism as u8).kind(change.is_some().into());
        change.iter().for_each(|it| encode_credential(it, out));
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

fn changes(input: &mut Decoder<'_>) -> Result<CredentialChanges, CommandError> {
    input.list(|it| Ok((mechanism(it)?, it.optional(credential)?)))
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
