//! The state of a coordinator as a participant of transactions.

use crate::groups::request::Commit;
use crate::transactions::pending_offsets::PendingOffsets;
use laminarmq_types::transactions::{Inquiry, Registrations};
use std::time::Duration;

/// What an active coordinator has about transactions.
pub(crate) struct Participation<R> {
    /// The group, the commit and its reply handle.
    pub(crate) registrations: Registrations<(String, Commit, R)>,
    /// The pending offsets after all proposals.
    pub(crate) pending: PendingOffsets,
    pub(crate) serial: u64,
    pub(crate) inquiries: Vec<Inquiry>,
    pub(crate) sweeps: u32,
    pub(crate) next_sweep: Duration,
}

impl<R> Default for Participation<R> {
    fn default() -> Self {
        Self {
            registrations: Registrations::default(),
            pending: PendingOffsets::default(),
            serial: 0,
            inquiries: Vec::new(),
            sweeps: 0,
            next_sweep: Duration::ZERO,
        }
    }
}
