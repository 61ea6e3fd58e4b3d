//! Avro: schemas, their resolution rules, and the binary encoding.

mod arrange;
mod compatibility;
mod datum;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod names;
mod parse;
mod types;

pub(crate) use arrange::inline;
pub(crate) use compatibility::compare;
pub use decode::TopLevelBytes;
pub(crate) use decode::{decode, decode_with_branches};
pub(crate) use encode::encode;
pub(crate) use types::Schema;
