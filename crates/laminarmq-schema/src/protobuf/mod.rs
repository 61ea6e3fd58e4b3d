//! Protobuf: schemas as text or as descriptors, their compatibility, and records as JSON.

mod built_in;
mod compatibility;
mod extent;
mod options;
mod parse;
mod print;
mod records;
mod repair;

pub(crate) use compatibility::compare;
pub(crate) use parse::Schema;
pub(crate) use records::encode;
