//! Isolation levels.

/// The records of transactions that a consumer receives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Only those of committed transactions. A partition ends at its last stable offset, before the first transaction
    /// that is still open.
    #[default]
    ReadCommitted,
    /// Also those of aborted and open transactions. A partition ends at its high watermark.
    ReadUncommitted,
}

impl Isolation {
    /// The value in the protocol.
    pub const fn number(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}
