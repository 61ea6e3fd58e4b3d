//! Access control lists, as in Kafka.

mod filter;
#[cfg(test)]
pub(super) mod tests;

pub use filter::{AclFilter, PatternFilter};
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};

use super::SecurityRejection;
use crate::codec::{CommandError, Decoder, Encoder};
use crate::shared_map::SharedMap;
use laminarmq_replica::wire::Decode;
use std::collections::BTreeSet;
use std::sync::Arc;

pub const ACLS_MAX: usize = 50_000;

/// The sum of [`Acl::bytes`]. It is reached before [`ACLS_MAX`] only if ACLs have more than 167 bytes on average.
pub const ACLS_BYTES_MAX: usize = 8 << 20;

/// The codes of an encoded ACL, and the lengths of its texts.
const FIXED_BYTES: usize = 4 + 3 * 2;

/// The name of the only resource of the type [`ResourceType::Cluster`].
pub const CLUSTER_RESOURCE: &str = "kafka-cluster";

const CREATE: u8 = 1;
const DELETE: u8 = 2;

fn decode_code<T>(
    input: &mut Decoder<'_>,
    from_code: fn(i8) -> Option<T>,
) -> Result<T, CommandError> {
    from_code(input.u8()?.cast_signed()).ok_or(CommandError::Field("ACL"))
}

/// The resources to which an ACL applies. The literal name `*` stands for all of a type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourcePattern {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclEntry {
    /// `User:NAME`, or `User:*` for all.
    pub principal: String,
    /// An IP address, a CIDR range, or `*`.
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub pattern: ResourcePattern,
    pub entry: AclEntry,
}

impl Acl {
    /// Its size in a command.
    pub fn bytes(&self) -> usize {
        FIXED_BYTES + self.pattern.name.len() + self.entry.principal.len() + self.entry.host.len()
    }
}

/// Each is applied as a whole. ACLs that exist already, or do not exist, are skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AclCommand {
    Create(Vec<Acl>),
    Delete(Vec<Acl>),
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Acls {
    entries: SharedMap<Arc<Acl>, ()>,
    bytes: usize,
}

impl Acls {
    pub fn iter(&self) -> impl Iterator<Item = (&ResourcePattern, &AclEntry)> {
        let acls = self.entries.iter();
        acls.map(|(acl, ())| (&acl.pattern, &acl.entry))
    }

    /// The ACLs of a pattern in order, from this principal and this host on.
    pub(crate) fn of_pattern<'a>(
        &'a self,
        pattern: &ResourcePattern,
        principal: &str,
        host: &str,
    ) -> impl Iterator<Item = &'a Acl> + use<'a> {
        let pattern = pattern.clone();
        let first = (pattern.clone(), principal.to_owned(), host.to_owned());
        let acls = self.entries.iter_from(move |acl| {
            (&acl.pattern, &acl.entry.principal, &acl.entry.host) < (&first.0, &first.1, &first.2)
        });
        acls.map(|(acl, ())| &**acl)
            .take_while(move |acl| acl.pattern == pattern)
    }

    /// The ACLs that were created or deleted since `earlier`, in order.
    pub(crate) fn changed_since<'a>(&'a self, earlier: &'a Self) -> Vec<&'a Arc<Acl>> {
        self.entries.unshared_keys(&earlier.entries)
    }

    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// The sum of [`Acl::bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        self.entries.get(acl).is_some()
    }

    pub(super) fn apply(&mut self, command: AclCommand) -> Result<(), SecurityRejection> {
        match command {
            AclCommand::Create(acls) => {
                let new: BTreeSet<_> = acls.into_iter().filter(|it| !self.contains(it)).collect();
                if self.count() + new.len() > ACLS_MAX {
                    let what = "ACLs";
                    let max = ACLS_MAX;
                    return Err(SecurityRejection::Full { what, max });
                }
                let bytes = self.bytes + new.iter().map(Acl::bytes).sum::<usize>();
                if bytes > ACLS_BYTES_MAX {
                    let what = "bytes of ACLs";
                    let max = ACLS_BYTES_MAX;
                    return Err(SecurityRejection::Full { what, max });
                }
                self.bytes = bytes;
                for acl in new {
                    self.entries.insert(Arc::new(acl), ());
                }
            }
            AclCommand::Delete(acls) => acls.iter().for_each(|it| self.delete(it)),
        }
        Ok(())
    }

    fn delete(&mut self, acl: &Acl) {
        if self.entries.remove(acl).is_some() {
            self.bytes -= acl.bytes();
        }
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = AclCommand> {
        self.iter().map(|(pattern, entry)| {
            let pattern = pattern.clone();
            let entry = entry.clone();
            AclCommand::Create(vec![Acl { pattern, entry }])
        })
    }
}

impl AclCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        let (kind, acls) = match self {
            Self::Create(acls) => (CREATE, acls),
            Self::Delete(acls) => (DELETE, acls),
        };
        out.kind(kind).count(acls.len());
        for Acl { pattern, entry } in acls {
            out.kind(pattern.resource_type as u8);
            out.kind(pattern.pattern_type as u8).text(&pattern.name);
            out.text(&entry.principal);
            out.text(&entry.host);
            out.kind(entry.operation as u8).kind(entry.permission as u8);
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        match input.u8()? {
            CREATE => input.list(decode_acl).map(Self::Create),
            DELETE => input.list(decode_acl).map(Self::Delete),
            _ => Err(CommandError::Field("ACL command")),
        }
    }
}

fn decode_acl(input: &mut Decoder<'_>) -> Result<Acl, CommandError> {
    Ok(Acl {
        pattern: ResourcePattern {
            resource_type: decode_code(input, ResourceType::from_code)?,
            pattern_type: decode_code(input, PatternType::from_code)?,
            name: input.text()?,
        },
        entry: AclEntry {
            principal: input.text()?,
            host: input.text()?,
            operation: decode_code(input, Operation::from_code)?,
            permission: decode_code(input, Permission::from_code)?,
        },
    })
}
