//! The state of a partition as a participant of transactions.

use std::collections::BTreeSet;

use crate::{Append, ShardTypeConfig};
use laminarmq_replica::{Offset, Term};
use laminarmq_types::transactions::Registrations;

/// What a leader has about transactions, apart from its log.
pub(crate) struct Participation<O: ShardTypeConfig> {
    pub(crate) registrations: Registrations<Append<O>>,
    /// The term in which the registrations were started.
    pub(crate) term: Term,
    pub(crate) ticks: u32,
    /// The end of the log when the coordinators were last asked. Younger transactions are not asked about.
    pub(crate) asked_at: Offset,
    /// The last term at whose start all coordinators were asked.
    pub(crate) asked_in: Term,
    /// The producers that had an open transaction then, and have not written since. If its marker was lost, their next batch belongs
    /// to another one, so it waits for the coordinator.
    pub(crate) unconfirmed: BTreeSet<i64>,
}

impl<O: ShardTypeConfig> Default for Participation<O> {
    fn default() -> Self {
        Self {
            registrations: Registrations::default(),
            term: Term(0),
            ticks: 0,
            asked_at: Offset(0),
            asked_in: Term(0),
            unconfirmed: BTreeSet::new(),
        }
    }
}
