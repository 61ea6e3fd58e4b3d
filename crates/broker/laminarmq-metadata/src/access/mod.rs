//! The authorizer: decides by the ACLs what a principal may do.
//!
//! - Only [`Authorizer::authorize`] constructs a [`Permit`], and services take one.
//! - A decision reads an [`AclIndex`], which follows each change of the ACLs. It neither locks nor allocates, unless it denies.

mod authorizer;
mod explain;
mod host;
mod index;
mod permit;
mod rights;
#[cfg(test)]
mod tests;

pub use authorizer::{Authorizer, Enforcement, Subject, Verdict};
pub use explain::Reason;
pub use host::{Host, parse_host};
pub use index::AclIndex;
pub use permit::{Cluster, Group, Named, Op, Permit, Resource, Topic, TransactionalId, op};
pub use rights::Operations;
