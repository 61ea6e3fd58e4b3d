//! Protobuf: schemas as text or as descriptors, their compatibility, and records as JSON.

mod built_in;
mod compatibility;
mod extent;
mod numbers;
mod options;
mod parse;
mod print;
mod records;
mod repair;
mod respell;

pub(crate) use compatibility::compare;
pub(crate) use parse::Schema;
pub(crate) use records::{encode, typed_columns};
