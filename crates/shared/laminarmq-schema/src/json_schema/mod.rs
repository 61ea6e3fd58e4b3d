//! JSON Schema, drafts 4 to 2020-12. Without `$schema`, a schema has draft 7.

mod compatibility;
mod conditions;
mod depth;
mod documents;
mod guarded;
mod node;
mod objects;
mod records;
mod scalars;
mod tidy;
mod writer;

pub(crate) use compatibility::compare;
pub(crate) use documents::Schema;
pub(crate) use records::decode;

pub(crate) use depth::DepthLimitedValidator;
pub(crate) use guarded::GuardedValidator;
