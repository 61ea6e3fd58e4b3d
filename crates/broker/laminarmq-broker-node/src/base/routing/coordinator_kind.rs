//! Which coordinators get the commands of a partition.

use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CoordinatorKind {
    Groups,
    Transactions,
}

impl CoordinatorKind {
    pub fn of_topic(name: &str) -> Option<Self> {
        match name {
            GROUPS_TOPIC => Some(Self::Groups),
            TRANSACTIONS_TOPIC => Some(Self::Transactions),
            _ => None,
        }
    }
}

impl fmt::Display for CoordinatorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Groups => "consumer groups",
            Self::Transactions => "transactions",
        })
    }
}
