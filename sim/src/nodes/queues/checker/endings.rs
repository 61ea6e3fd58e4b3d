//! Checks what a leader tells about the end of a job, and the details in dead letters.

use laminarmq_replica::queues::Fate;

use super::Checker;
use crate::checkers::Broken;

/// The reasons of rejections begin with this word. A rejection is always the last failure of its job.
pub(in crate::nodes::queues) const REJECTED: &str = "rejected";
/// The only reason that workers give without a detail.
pub(in crate::nodes::queues) const PLAIN_REASON: &str = "failed";

/// The detail that workers send with this reason.
pub(in crate::nodes::queues) fn detail_of(reason: &str) -> Option<String> {
    (reason != PLAIN_REASON).then(|| format!("trace of {reason}"))
}

/// Checks the headers of a dead letter. `is_kept`: the source can still read all details of its failed jobs.
pub(in crate::nodes::queues) fn check_detail(
    reason: Option<&str>,
    detail: Option<&str>,
    is_kept: bool,
) -> Result<(), Broken> {
    let is_required = is_kept && reason.is_some_and(|reason| reason.starts_with(REJECTED));
    // A queue that is short of memory drops reasons.
    let is_comparable = is_required || (detail.is_some() && reason.is_some());
    if is_comparable && detail != reason.and_then(detail_of).as_deref() {
        return Err(format!(
            "a dead letter has the reason {reason:?}, but the detail {detail:?}"
        ));
    }
    Ok(())
}

impl Checker {
    /// The destination has acknowledged a letter of this job at that offset.
    pub(in crate::nodes::queues) fn letter_stored(&mut self, offset: u64, letter: u64) {
        self.job(offset).letters.push(letter);
    }

    /// An operator's redrive may accept this letter from now on.
    pub(in crate::nodes::queues) fn redriven(&mut self, offset: u64) {
        self.cancellation_requested(offset);
        self.job(offset).is_redriven = true;
    }

    pub(in crate::nodes::queues) fn known_jobs(&self) -> Vec<u64> {
        self.jobs.keys().copied().collect()
    }

    /// Whether any client has asked for something that finishes the job.
    pub(in crate::nodes::queues) fn may_be_gone(&self, offset: u64) -> bool {
        offset < self.removable_before || self.jobs[&offset].may_be_finished()
    }

    /// A leader shows the job as finished. `None`: it does not know how.
    pub(in crate::nodes::queues) fn shown_finished(
        &self,
        offset: u64,
        fate: Option<Fate>,
    ) -> Result<(), Broken> {
        let job = &self.jobs[&offset];
        let is_possible = match fate {
            None => self.may_be_gone(offset),
            Some(Fate::Accepted) => {
                job.accepted.is_some() || !job.possible_accepts.is_empty() || job.is_redriven
            }
            Some(Fate::Cancelled) => {
                offset < self.removable_before || job.possible_cancellations > 0
            }
            Some(Fate::Dead { letter, .. }) => job.letters.contains(&letter.get()),
        };
        if !is_possible {
            return Err(format!(
                "job {offset} is shown as finished with {fate:?}, but clients know {job:?}"
            ));
        }
        Ok(())
    }
}
