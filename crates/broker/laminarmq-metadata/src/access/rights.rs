//! Sets of operations, and what one ACL contributes to them.

use crate::AclEntry;
use laminarmq_types::access::{Operation, Permission, ResourceType};
use std::ops::BitOr;

/// A set of operations. Bit `n` stands for the operation with the code `n`, as in Kafka's responses.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Operations(u16);

impl Operations {
    pub(super) const ALL: Self = Self(u16::MAX);
    pub(super) const NONE: Self = Self(0);

    pub(super) fn of(operations: &[Operation]) -> Self {
        Self(operations.iter().fold(0, |all, it| all | 1 << *it as u16))
    }

    pub fn contains(self, operation: Operation) -> bool {
        self.0 & 1 << operation as u16 != 0
    }

    pub fn bits(self) -> i32 {
        self.0.into()
    }

    /// Those that exist for resources of a type.
    pub(super) fn on(self, resource_type: ResourceType) -> Self {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, Write,
        };
        let configs = Self::of(&[Describe, DescribeConfigs, AlterConfigs]).0;
        let existing = match resource_type {
            ResourceType::Topic => configs | Self::of(&[Read, Write, Create, Delete, Alter]).0,
            ResourceType::Group => configs | Self::of(&[Read, Delete]).0,
            ResourceType::Cluster => {
                configs | Self::of(&[Create, Alter, ClusterAction, IdempotentWrite]).0
            }
            ResourceType::TransactionalId => Self::of(&[Describe, Write]).0,
            ResourceType::DelegationToken => Self::of(&[Describe]).0,
            ResourceType::User => Self::of(&[CreateTokens, DescribeTokens]).0,
        };
        Self(self.0 & existing)
    }
}

/// What some ACLs allow and deny.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Rights {
    pub(super) allowed: Operations,
    pub(super) denied: Operations,
}

impl Rights {
    /// Only an ACL that allows implies other operations: who may not read a topic may still describe it.
    pub(super) fn of(entry: &AclEntry) -> Self {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        let operations = match (entry.operation, entry.permission) {
            (All, _) => Operations::ALL,
            (it @ (Read | Write | Delete | Alter), Permission::Allow) => {
                Operations::of(&[it, Describe])
            }
            (AlterConfigs, Permission::Allow) => Operations::of(&[AlterConfigs, DescribeConfigs]),
            (it, _) => Operations::of(&[it]),
        };
        let (allowed, denied) = match entry.permission {
            Permission::Allow => (operations, Operations::NONE),
            Permission::Deny => (Operations::NONE, operations),
        };
        Self { allowed, denied }
    }

    pub(super) fn granted(self) -> Operations {
        Operations(self.allowed.0 & !self.denied.0)
    }
}

impl BitOr for Rights {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self {
            allowed: Operations(self.allowed.0 | other.allowed.0),
            denied: Operations(self.denied.0 | other.denied.0),
        }
    }
}
