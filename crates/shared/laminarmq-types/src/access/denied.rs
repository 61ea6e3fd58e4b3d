//! The error for a missing right.

use crate::access::codes::{Operation, ResourceType};
use crate::access::principal::Principal;

/// A client chooses the names that it is denied. Longer ones are cut in messages and in the audit log.
const DENIED_NAME_BYTES_MAX: usize = 256;

/// A right that a principal does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} lacks the right {operation:?} on {}; an administrator can grant it with `laminarmq acl create`",
    principal.to_string().escape_debug(), self.resource().escape_debug())]
pub struct Denied {
    pub principal: Principal,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub name: Box<str>,
}

impl Denied {
    #[cold]
    pub fn new(
        principal: &Principal,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Self {
        let mut ends = (0..=name.len().min(DENIED_NAME_BYTES_MAX)).rev();
        Self {
            principal: principal.clone(),
            operation,
            resource_type,
            name: ends.find_map(|it| name.get(..it)).unwrap_or("").into(),
        }
    }

    /// Such as `Topic:orders`.
    pub fn resource(&self) -> String {
        format!("{:?}:{}", self.resource_type, self.name)
    }
}
