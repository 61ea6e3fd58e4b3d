//! Serves the requests that may have to read the log first: purges, and actions on single jobs. A group serves one at a time.
//!
//! A request starts again after each of its reads, because workers and the intake continue meanwhile. What it has read stays valid:
//! committed entries never change, and a timetable only loses jobs.

use super::read_state::Lookup;
use super::{Dispatcher, Served};
use crate::queues::budget::Room;
use crate::queues::read::{NewJob, Purpose, ReadJob, Scan, ScanRules, Source};
use crate::queues::request::Request;
use laminarmq::LogEnv;
use laminarmq_replica::queues::DueJob;
use laminarmq_replica::{FetchError, Isolation, LogIndex, Offset, ProposeError, Replica};

/// Why a request has no answer after a step.
pub(crate) enum Step<E: LogEnv> {
    /// The request continues after this read.
    Read(Box<ReadJob<E>>),
    /// The request continues after a read in progress, or after a commit.
    Wait,
    /// The request has failed for this reason.
    Unreadable(String),
    /// The dispatcher must be dropped.
    Lost(ProposeError),
}

impl<E: LogEnv> From<FetchError> for Step<E> {
    fn from(error: FetchError) -> Self {
        Self::Unreadable(error.to_string())
    }
}

impl Dispatcher {
    /// Continues a [`Request::Purge`], a [`Request::PrepareTrim`] or a [`Request::Job`]. Pass the same request until it is served or has failed.
    pub(crate) fn step<E: LogEnv>(
        &mut self,
        request: &Request,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, Step<E>> {
        self.forget_trimmed(replica).map_err(Step::Lost)?;
        let result = match (self.lookup.error.take(), request) {
            (Some(error), _) => Err(Step::Unreadable(error.to_string())),
            _ if self.lookup.is_reading => Err(Step::Wait),
            (None, Request::Purge(end, ids)) => self.purge(*end, *ids, replica),
            (None, Request::PrepareTrim(to)) => self.prepare_trim(*to, replica),
            (None, Request::Job(offset, action)) => {
                self.act_on_job(*offset, *action, room, replica)
            }
            (None, _) => unreachable!("other requests need no lookup"),
        };
        if !matches!(result, Err(Step::Read(_) | Step::Wait)) {
            self.lookup = Lookup::default();
        }
        result
    }

    /// The job at a committed offset, as its record describes it. `None`: the offset has no job.
    pub(super) fn look_up_record<E: LogEnv>(
        &mut self,
        offset: Offset,
        replica: &Replica<E>,
    ) -> Result<Option<NewJob>, Step<E>> {
        if let Some((_, job)) = self.lookup.record.filter(|(read, _)| *read == offset) {
            return Ok(job);
        }
        let mut rules = ScanRules::of(&self.policy);
        if offset >= replica.visible_end(rules.isolation) {
            rules.isolation = Isolation::ReadUncommitted;
        }
        let scan = Scan {
            from: offset,
            rules,
            jobs_max: 1,
        };
        scan.plan(1, replica)?
            .map_or(Ok(None), |source| Err(self.begin_read(source)))
    }

    /// The jobs that a timetable has now. If its entry is lost, the request waits for the restart of the group, which fails it.
    pub(super) fn look_up_timetable<E: LogEnv>(
        &mut self,
        index: LogIndex,
        replica: &Replica<E>,
    ) -> Result<Vec<DueJob>, Step<E>> {
        if let Some((_, listed)) = self.lookup.timetable.take_if(|(read, _)| *read == index) {
            return Ok(self
                .remaining_of(index, &listed)
                .ok_or(Step::Wait)?
                .to_vec());
        }
        if !replica.is_visible(index) {
            return Err(Step::Wait);
        }
        let source = self.plan_timetable(index, replica)?.ok_or(Step::Wait)?;
        Err(self.begin_read(source))
    }

    fn begin_read<E: LogEnv>(&mut self, source: Source<E>) -> Step<E> {
        self.lookup.is_reading = true;
        Step::Read(Box::new(self.read_job(Purpose::Lookup, source)))
    }
}
