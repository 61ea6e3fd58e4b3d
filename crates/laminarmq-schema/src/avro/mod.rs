//! Avro: schemas, their resolution rules, and the binary encoding.

mod compatibility;
mod decode;
mod encode;
mod parse;
mod types;

pub(crate) use compatibility::compare;
pub(crate) use decode::decode;
pub(crate) use encode::encode;
pub(crate) use types::Schema;
