//! Isolation levels.

use schemars::JsonSchema;
use serde::Deserialize;

/// The records of transactions that are read.
// The variants have plain comments, so that OpenAPI lists them as the values of one string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Isolation {
    // Also those of aborted and open transactions. A partition ends at its high watermark.
    ReadUncommitted = 0,
    // Only those of committed transactions. A partition ends at its last stable offset, before the first transaction
    // that is still open.
    #[default]
    ReadCommitted = 1,
}

impl Isolation {
    /// The value in the protocol.
    pub const fn number(self) -> i8 {
        self as i8
    }
}
