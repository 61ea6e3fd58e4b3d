//! Says why one job waits, and how a finished one has ended.

use super::Dispatcher;
use crate::queues::request::Standing;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{Fate, IdHash, KeyHash, Stage};
use laminarmq_replica::{Offset, Replica};
use laminarmq_types::queues::{JobState, Run};

impl Dispatcher {
    /// `key` is set if the job is delivered in the order of its key.
    pub(super) fn standing<E: LogEnv>(
        &self,
        job: &Run,
        key: Option<KeyHash>,
        replica: &Replica<E>,
    ) -> Standing {
        let offset = job.offsets.start;
        match job.state {
            JobState::Finished => Standing::Finished(self.fate_of(offset, replica)),
            JobState::Failed => Standing::Failed,
            JobState::Held => match self.job(offset).stage {
                Stage::Held(_, deadline, _) => Standing::Held {
                    until_ms: deadline.at_ms,
                },
                _ => unreachable!("the state follows from the stage"),
            },
            JobState::Ready | JobState::Delayed => Standing::Waiting {
                is_in_transaction: offset >= replica.visible_end(self.policy.isolation),
                earlier_with_key: (key.and_then(|key| self.jobs.first_with(key)))
                    .filter(|first| *first < offset),
                held: self.jobs.held().len(),
                has_credit: self.credit() > 0,
                ahead: self.jobs_ahead_of(offset),
            },
        }
    }

    /// A deleted offset may have had no job, for example in an aborted transaction. Only an id then proves that it had one.
    fn fate_of<E: LogEnv>(&self, offset: Offset, replica: &Replica<E>) -> Option<Fate> {
        let is_job = offset >= self.log_start || self.found_id_of(offset, replica).is_some();
        let fate = self.endings.all().fate_of(offset);
        fate.filter(|fate| is_job || *fate != Fate::Accepted)
    }

    /// The id of a job, if the last request for an id has found that job.
    pub(super) fn found_id_of<E: LogEnv>(
        &self,
        job: Offset,
        replica: &Replica<E>,
    ) -> Option<IdHash> {
        let offset_of = |id| Some(replica.job_ids().find(id, i64::MIN)?.offset);
        self.last_found_id.filter(|id| offset_of(*id) == Some(job))
    }

    /// An estimate, in which each unread offset counts as a ready job.
    fn jobs_ahead_of(&self, offset: Offset) -> u64 {
        let loaded = self.jobs.deliverable().range(..offset).count() as u64;
        match offset.get().checked_sub(self.cursor.get()) {
            Some(unread) => loaded + self.timetables.due_count(self.now.wall_ms) + unread,
            None => loaded,
        }
    }
}
