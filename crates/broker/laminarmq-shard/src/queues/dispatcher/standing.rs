//! Says why one job waits, and how a finished one has ended.

use super::Dispatcher;
use crate::queues::request::Standing;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{KeyHash, Stage};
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
            JobState::Finished => Standing::Finished(self.endings.all().fate_of(offset)),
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

    /// An estimate, in which each unread offset counts as a ready job.
    fn jobs_ahead_of(&self, offset: Offset) -> u64 {
        let loaded = self.jobs.deliverable().range(..offset).count() as u64;
        match offset.get().checked_sub(self.cursor.get()) {
            Some(unread) => loaded + self.timetables.due_count(self.now.wall_ms) + unread,
            None => loaded,
        }
    }
}
