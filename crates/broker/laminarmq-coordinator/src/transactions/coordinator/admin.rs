//! Describes transactional ids.

use super::Coordinator;
use crate::transactions::record::Status;
use crate::transactions::request::{Description, StateName};
use crate::transactions::state::Stored;
use laminarmq_types::transactions::{Outcome, TransactionError};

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
}
