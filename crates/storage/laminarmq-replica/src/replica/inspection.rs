//! Finds out what a suspected segment has lost: one segment at a time, on other threads, while the replica works.
//!
//! ```text
//! verify   is it corrupt? The read that failed may have been planned before a repair
//! seal     the log is rolled if it is the write segment, and synced
//! survey   which entries are lost? The replica then halts, and is reopened with the result
//! ```

use laminarmq::{Log, LogEnv, ReadError, ScrubStep, SurveyedSegment, SyncDone, poll_ready};

use crate::jobs::Work;
use crate::replica::Replica;
use crate::replica::reopen::Change;
use crate::{Corruption, Fatal, FetchError, OpenError};

impl<E: LogEnv> Replica<E> {
    /// Reports corruption that a read has found, so that the log is repaired. Call [`Replica::advance`] next.
    pub fn report_corruption(&mut self, found: Corruption) {
        self.consensus.store().report(found);
    }

    /// Reports the corruption that has caused an error of a fetch or a lookup, if any.
    pub(super) fn suspect_read(&self, error: &FetchError) {
        if let FetchError::Read(error) = error {
            self.consensus.store().suspect(error);
        }
    }

    /// Starts to inspect the next suspected segment.
    pub(super) fn inspect_next(&mut self) {
        while !self.damage.is_inspecting
            && let Some(segment) = self.consensus.store_mut().suspects.get_mut().pop_first()
        {
            let scrub = self
                .log()
                .scrub(segment)
                .filter(|it| it.info().base_index == segment);
            self.continue_inspection(scrub.map(Work::Verify));
        }
    }

    fn continue_inspection(&mut self, work: Option<Work<E>>) {
        self.damage.is_inspecting = work.is_some();
        self.damage.jobs.extend(work);
    }

    fn inspect_again(&mut self, segment: u64) {
        self.consensus
            .store_mut()
            .suspects
            .get_mut()
            .insert(segment);
        self.continue_inspection(None);
    }

    pub(super) fn verified(
        &mut self,
        segment: u64,
        result: &Result<ScrubStep, ReadError>,
    ) -> Result<(), Fatal> {
        match result {
            Ok(ScrubStep::Outdated) => self.inspect_again(segment),
            Err(error) if error.damaged_segment().is_some() => return self.seal(segment),
            _ => self.continue_inspection(None),
        }
        Ok(())
    }

    fn seal(&mut self, segment: u64) -> Result<(), Fatal> {
        if self.is_log_replaced_soon() {
            self.continue_inspection(None);
            return Ok(());
        }
        let log = self.consensus.store_mut().log_mut();
        let rolled = if is_write_segment(log, segment) {
            poll_ready(log.roll())
        } else {
            Ok(())
        };
        let work = match rolled {
            Err(error) if error.is_out_of_room() => {
                self.postpone_inspection(segment);
                return Ok(());
            }
            Err(error) => return Err(error.into()),
            Ok(())
                if !log
                    .segments()
                    .any(|it| it.base_index == segment && !it.is_write) =>
            {
                None
            }
            Ok(()) => match log.survey(segment) {
                Some(survey) => Some(Work::Survey(segment, survey)),
                None => log.sync_ticket().map(|ticket| Work::Sync(segment, ticket)),
            },
        };
        self.continue_inspection(work);
        Ok(())
    }

    /// A snapshot is about to replace all segments. A reset that a full disk has interrupted allows neither a roll nor a reopening.
    fn is_log_replaced_soon(&self) -> bool {
        self.waits_for_snapshot() && self.halt.is_none()
    }

    /// A replica that has halted for the segment waits for disk space. In any other, the next read of the segment reports it again.
    fn postpone_inspection(&mut self, segment: u64) {
        match self.halt.as_mut().filter(|halt| halt.cause.is_some()) {
            Some(halt) => {
                halt.wait_for_room();
                self.inspect_again(segment);
            }
            None => self.continue_inspection(None),
        }
    }

    pub(super) fn sealed(&mut self, segment: u64, done: SyncDone) -> Result<(), Fatal> {
        self.consensus.store_mut().log_mut().complete(done)?;
        self.seal(segment)
    }

    pub(super) fn surveyed(&mut self, segment: u64, result: Result<SurveyedSegment, ReadError>) {
        let group = self.config.group;
        self.continue_inspection(None);
        if self.is_log_replaced_soon() {
            return;
        }
        let surveyed = match result {
            Ok(surveyed) if is_news(self.log(), segment, &surveyed) => surveyed,
            Ok(_) => return,
            Err(error) => {
                return tracing::warn!(group = group.get(), %error, "cannot inspect a corrupt segment");
            }
        };
        if !self.consensus.store_mut().log_mut().mark_damaged(surveyed) {
            return self.inspect_again(segment);
        }
        self.halt(Change::None);
        self.halt.iter_mut().for_each(|it| it.cause = None);
    }
}

fn is_write_segment<E: LogEnv>(log: &Log<E>, segment: u64) -> bool {
    let last = log.segments().last();
    last.is_some_and(|last| last.base_index == segment)
}

fn is_news<E: LogEnv>(log: &Log<E>, segment: u64, surveyed: &SurveyedSegment) -> bool {
    let mut known = log.damaged_segments();
    !known.any(|(info, lost)| info.base_index == segment && lost == surveyed.lost())
}

/// Inspects a segment on this thread, while the replica is opened. Returns whether more is known about it now.
pub(super) fn inspect_now<E: LogEnv>(
    log: &mut Log<E>,
    found: Corruption,
) -> Result<bool, OpenError> {
    let segment = found.segment;
    if is_write_segment(log, segment) {
        poll_ready(log.roll()).map_err(OpenError::Seal)?;
    }
    poll_ready(log.sync())?;
    let Some(survey) = log.survey(segment) else {
        return Ok(false);
    };
    let surveyed = survey.run()?;
    Ok(is_news(log, segment, &surveyed) && log.mark_damaged(surveyed))
}
