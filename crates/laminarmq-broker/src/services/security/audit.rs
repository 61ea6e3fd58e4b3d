//! The audit log.

use super::Setup;

#[derive(Debug)]
pub(crate) struct Audit {}

impl Audit {
    pub(super) fn new(_setup: Setup<'_>) -> Result<Self, String> {
        Ok(Self {})
    }
}

/// One line of the audit log, besides the time and the caller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    /// A request such as `CreateTopics`, or `Login`.
    pub(crate) request: &'a str,
    /// Such as `Alter`; empty for a login.
    pub(crate) operation: &'a str,
    /// Such as `Topic:orders`; empty for a login.
    pub(crate) resource: &'a str,
    pub(crate) outcome: Outcome,
    /// What was asked for, or why it failed. Never a secret.
    pub(crate) detail: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Allowed,
    Denied,
    /// Served although the ACLs deny it, because they are not enforced.
    WouldBeDenied,
}

/// Queues a line. It never waits for the disk.
pub(crate) fn record(_context: crate::services::RequestContext<'_>, _event: Event<'_>) {}
