//! The isolation level of a read.

use schemars::JsonSchema;
use serde::Deserialize;

/// The records of transactions that are read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(super) enum Isolation {
    ReadUncommitted = 0,
    #[default]
    ReadCommitted = 1,
}
