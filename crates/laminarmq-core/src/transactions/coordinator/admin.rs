//! Describes transactional ids, and removes those that are no longer used.

use super::Coordinator;
use crate::host::Now;
use crate::limits::{GROUP_QUEUED_MAX, TRANSACTIONAL_ID_RETENTION};
use crate::participant::{Outcome, TransactionError};
use crate::transactions::command::Change;
use crate::transactions::record::Status;
use crate::transactions::request::{Description, StateName};
use crate::transactions::state::Stored;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of ids that are removed at a time, so that their commands leave room for requests.
const EXPIRED_MAX: usize = GROUP_QUEUED_MAX / 2;

impl<R> Coordinator<R> {
    /// `None`: there is no such id.
    pub fn describe(&self, id: &str) -> Result<Option<Description>, TransactionError> {
        self.check_active()?;
        Ok(self.state.get(id).map(|it| self.description(id, it)))
    }

    /// The ids that this node coordinates, and that `is_wanted` accepts.
    pub fn list(
        &self,
        is_wanted: impl Fn(&Description) -> bool,
    ) -> Result<Vec<Description>, TransactionError> {
        self.check_active()?;
        let all = self.state.all().map(|(id, it)| self.description(id, it));
        Ok(all.filter(is_wanted).collect())
    }

    fn description(&self, id: &str, stored: &Stored) -> Description {
        let mut record = stored.record;
        let unmarked = self.activities.get(id).and_then(|it| it.unmarked(&record));
        if unmarked.is_some_and(|it| it.is_empty()) {
            record.complete();
        }
        Description {
            transactional_id: id.to_owned(),
            state: match record.status {
                Status::Empty => StateName::Empty,
                Status::Ongoing(_) => StateName::Ongoing,
                Status::Ending(Outcome::Commit) => StateName::PrepareCommit,
                Status::Ending(Outcome::Abort) => StateName::PrepareAbort,
                Status::Ended(Outcome::Commit) => StateName::CompleteCommit,
                Status::Ended(Outcome::Abort) => StateName::CompleteAbort,
            },
            producer: record.producer,
            timeout_ms: record.timeout_ms,
            started_ms: (record.status != Status::Empty).then_some(record.started_ms),
            participants: unmarked
                .unwrap_or(&stored.participants)
                .iter()
                .copied()
                .collect(),
        }
    }

    pub(super) fn expire(&mut self, now: Now) {
        let age = |it: &Stored| {
            u64::try_from(now.expiry_ms.saturating_sub(it.record.updated_ms)).unwrap_or(0)
        };
        let is_old = |it: &Stored| Duration::from_millis(age(it)) >= TRANSACTIONAL_ID_RETENTION;
        let unused = self
            .state
            .all()
            .filter(|(id, it)| is_old(it) && !self.activities.contains_key(*id));
        let expired: Vec<_> = unused
            .map(|(id, _)| Arc::clone(id))
            .take(EXPIRED_MAX)
            .collect();
        if expired.len() == EXPIRED_MAX {
            self.expiry_due = now.mono.saturating_add(Duration::from_secs(1));
        }
        for id in expired {
            self.host.propose(Change::Remove { id: id.to_string() });
            self.activities.entry(id).or_default().is_writing = true;
        }
    }
}
