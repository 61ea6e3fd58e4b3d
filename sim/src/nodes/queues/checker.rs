//! Checks what the workers of one share group get from one partition, against what producers and workers did. It knows nothing of
//! ledgers, dispatchers or logs.
//!
//! A request takes effect at some time between its start and its response, and one without a response may have taken effect. So a
//! delivery contradicts only what was acknowledged before the worker asked for it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::skews::Skews;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::backup::Partition;

pub(super) mod endings;
mod ids;
#[cfg(test)]
mod tests;

use self::ids::Ids;
pub(super) use self::ids::Original;

/// Nodes read their clocks in whole milliseconds, once when a wait begins and once when it ends.
const ROUNDING_MILLIS: u64 = 2;

/// What a producer has put into a record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) key: Option<String>,
    pub(super) value: String,
    pub(super) due: Option<Time>,
}

/// A request with its response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exchange {
    pub(super) asked: Time,
    pub(super) answered: Time,
    /// The term of the leader that has responded.
    pub(super) term: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Delivery {
    pub(super) exchange: Exchange,
    pub(super) worker: u64,
    pub(super) grant: Grant,
    /// The group counts all deliveries, also those that reach no worker, and has counted none before.
    pub(super) is_first: bool,
}

/// What a delivery guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Grant {
    /// Nothing: a replaced leader may still give out such locks.
    LocalLock,
    /// The job was unfinished. The lock ends with its leader.
    CommittedLock,
    /// Also that no other worker gets the job for so many milliseconds.
    Lease(u64),
}

/// What a worker says about a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It must not be delivered again.
    Finish,
    /// Nobody may get it for so many milliseconds, and anybody afterwards.
    Reserve(u64),
}

/// A time in which a job must not be delivered: a lease, or the delay of a release.
#[derive(Debug, Clone, Copy)]
struct Reservation {
    worker: u64,
    granted: Exchange,
    until: Time,
}

#[derive(Debug, Default)]
struct Job {
    content: Content,
    first_delivered: Option<Time>,
    /// The starts of the requests that may have finished it.
    possible_accepts: Vec<Time>,
    accepted: Option<Exchange>,
    has_dead_letter: bool,
    /// The offsets of its acknowledged dead letters.
    letters: Vec<u64>,
    /// Whether it is a dead letter that has become a job again.
    is_redriven: bool,
    reservation: Option<Reservation>,
    /// The number of cancellations that may have taken effect, or still may.
    possible_cancellations: u32,
    cancelled: Option<Exchange>,
    /// Whether an operator may have ended a delay of the job.
    may_come_early: bool,
    /// Whether an operator has asked to remove it before it was known to be accepted.
    was_to_be_removed: bool,
    /// Whether a purge of its offset was requested before any client saw it.
    seen_after_purge: bool,
}

#[derive(Default)]
pub(super) struct Checker {
    is_ordered: bool,
    /// When each value with a due time was sent.
    sent: BTreeMap<String, Time>,
    /// Those that were acknowledged to a producer or delivered to a worker, by their offsets.
    jobs: BTreeMap<u64, Job>,
    /// Jobs before this offset may be removed unfinished.
    removable_before: u64,
    pub(super) skews: Skews,
    /// Set if the value of each job is its id.
    ids: Option<Ids>,
    /// The ends of the acknowledged purges.
    purges: Vec<(u64, Exchange)>,
    /// The offsets of the jobs that were to be replaced, by the values of their replacements.
    replaced: BTreeMap<String, u64>,
    pub(super) paused_since: Option<Time>,
}

impl Delivery {
    /// Whether its leader must have known the effect of that request.
    fn follows(&self, earlier: Exchange) -> bool {
        let may_be_stale = self.grant == Grant::LocalLock && self.exchange.term < earlier.term;
        earlier.answered < self.exchange.asked && !may_be_stale
    }
}

impl Job {
    fn may_be_finished(&self) -> bool {
        self.accepted.is_some()
            || self.has_dead_letter
            || !self.possible_accepts.is_empty()
            || self.possible_cancellations > 0
    }
}

impl Checker {
    pub(super) fn ordered_per_key() -> Self {
        Self {
            is_ordered: true,
            ..Self::default()
        }
    }

    pub(super) fn with_ids(self) -> Self {
        Self {
            ids: Some(Ids::default()),
            ..self
        }
    }

    pub(super) fn sent(&mut self, content: &Content, now: Time) {
        if content.due.is_some() {
            self.sent.insert(content.value.clone(), now);
        }
    }

    /// A client has learned that the partition has this job.
    pub(super) fn stored(&mut self, offset: u64, content: &Content) -> Result<(), Broken> {
        if let Some(ids) = &mut self.ids {
            ids.stored(offset, &content.value)?;
        }
        let job = self.jobs.entry(offset).or_insert_with(|| Job {
            content: content.clone(),
            seen_after_purge: offset < self.removable_before,
            ..Job::default()
        });
        if job.content != *content {
            return Err(format!(
                "job {offset} is both {:?} and {content:?}",
                job.content
            ));
        }
        Ok(())
    }

    pub(super) fn delivered(
        &mut self,
        offset: u64,
        content: &Content,
        delivery: Delivery,
    ) -> Result<(), Broken> {
        self.stored(offset, content)?;
        let exchange = delivery.exchange;
        if self
            .job(offset)
            .accepted
            .is_some_and(|it| delivery.follows(it))
        {
            return Err(format!("job {offset} returns after an acknowledged accept"));
        }
        self.check_operations(offset, delivery)?;
        self.check_replacement(content, exchange)?;
        if !self.job(offset).may_come_early {
            self.check_due_time(offset, delivery)?;
            self.check_reservation(offset, delivery)?;
        }
        self.check_order(offset, exchange.asked)?;
        let job = self.job(offset);
        job.first_delivered.get_or_insert(exchange.answered);
        if delivery.grant != Grant::LocalLock {
            job.possible_accepts.retain(|it| *it >= exchange.asked);
        }
        if let Grant::Lease(millis) = delivery.grant {
            self.confirmed(offset, delivery.worker, Verdict::Reserve(millis), exchange);
        }
        Ok(())
    }

    fn check_operations(&self, offset: u64, delivery: Delivery) -> Result<(), Broken> {
        let operation = if self.jobs[&offset]
            .cancelled
            .is_some_and(|cancelled| delivery.follows(cancelled))
        {
            "cancellation"
        } else if self
            .purges
            .iter()
            .any(|(end, purged)| offset < *end && delivery.follows(*purged))
        {
            "purge"
        } else if self
            .paused_since
            .is_some_and(|since| since < delivery.exchange.asked)
        {
            "pause"
        } else {
            return Ok(());
        };
        Err(format!(
            "job {offset} is delivered after an acknowledged {operation}"
        ))
    }

    /// Workers get a job or its replacement, even if the operator had no response.
    fn check_replacement(&mut self, content: &Content, by: Exchange) -> Result<(), Broken> {
        let Some(&offset) = self.replaced.get(&content.value) else {
            return Ok(());
        };
        let old = self.job(offset);
        if old.accepted.is_some() || old.has_dead_letter {
            return Err(format!("job {offset} was both finished and replaced"));
        }
        old.cancelled = old.cancelled.or(Some(by));
        Ok(())
    }

    /// A job may be as early as the clock of its leader was ahead at its first delivery.
    fn check_due_time(&self, offset: u64, delivery: Delivery) -> Result<(), Broken> {
        let Job {
            content,
            first_delivered,
            ..
        } = &self.jobs[&offset];
        let Some(due) = content.due else {
            return Ok(());
        };
        let Some(sent) = self.sent.get(&content.value) else {
            return Err(format!("job {offset} has a due time that nobody has sent"));
        };
        let undelivered_until = match first_delivered {
            None if delivery.is_first => delivery.exchange.asked,
            _ => *sent,
        };
        let now = delivery.exchange.answered;
        if now.after_millis(self.skews.lead_since(undelivered_until) + ROUNDING_MILLIS) < due {
            let early = due.millis() - now.millis();
            return Err(format!("job {offset} comes {early} ms before its time"));
        }
        Ok(())
    }

    /// A reservation may be shorter by the difference between the clocks of its leaders.
    fn check_reservation(&self, offset: u64, delivery: Delivery) -> Result<(), Broken> {
        let reservation = self.jobs[&offset].reservation;
        let Some(reservation) = reservation.filter(|it| delivery.follows(it.granted)) else {
            return Ok(());
        };
        let tolerance = self.skews.spread_since(reservation.granted.asked) + ROUNDING_MILLIS;
        if delivery.exchange.answered.after_millis(tolerance) < reservation.until {
            return Err(format!(
                "job {offset} comes during a lease or the delay of a release: {reservation:?}"
            ));
        }
        Ok(())
    }

    fn check_order(&self, offset: u64, asked: Time) -> Result<(), Broken> {
        let key = &self.jobs[&offset].content.key;
        if !self.is_ordered || key.is_none() {
            return Ok(());
        }
        let kept = self.jobs.range(self.removable_before..);
        for (other, job) in kept.filter(|(_, it)| it.content.key == *key) {
            if *other < offset && !job.may_be_finished() {
                return Err(format!(
                    "job {offset} is out of order: job {other} with its key is unfinished"
                ));
            }
            if *other > offset && job.first_delivered.is_some_and(|it| it < asked) {
                return Err(format!(
                    "job {offset} is out of order: job {other} with its key came before it"
                ));
            }
        }
        Ok(())
    }

    /// A worker has sent its verdict, which may take effect from now on.
    pub(super) fn requested(&mut self, offset: u64, worker: u64, verdict: Verdict, now: Time) {
        let job = self.job(offset);
        match (verdict, &mut job.reservation) {
            (Verdict::Finish, _) => job.possible_accepts.push(now),
            (Verdict::Reserve(millis), Some(it)) if it.worker == worker => {
                it.until = it.until.min(now.after_millis(millis));
            }
            (Verdict::Reserve(_), _) => {}
        }
    }

    pub(super) fn confirmed(&mut self, offset: u64, worker: u64, verdict: Verdict, by: Exchange) {
        let job = self.job(offset);
        match verdict {
            Verdict::Finish => job.accepted = job.accepted.or(Some(by)),
            Verdict::Reserve(millis) => {
                job.reservation = Some(Reservation {
                    worker,
                    granted: by,
                    until: by.asked.after_millis(millis),
                });
            }
        }
    }

    /// The verdict that was sent at this time has had no effect.
    pub(super) fn refused(&mut self, offset: u64, verdict: Verdict, asked: Time) {
        let accepts = &mut self.job(offset).possible_accepts;
        if verdict == Verdict::Finish
            && let Some(place) = accepts.iter().position(|it| *it == asked)
        {
            accepts.swap_remove(place);
        }
    }

    /// The destination has acknowledged this letter for a job that is [stored](Self::stored).
    pub(super) fn dead_lettered(&mut self, offset: u64, letter: &Content) -> Result<(), Broken> {
        let job = self.job(offset);
        job.has_dead_letter = true;
        if job.accepted.is_some() {
            return Err(format!(
                "job {offset} returns after an acknowledged accept, as a dead letter"
            ));
        }
        let expected = Content {
            due: None,
            ..job.content.clone()
        };
        if *letter != expected {
            return Err(format!(
                "the dead letter of job {offset} is {letter:?}, not {expected:?}"
            ));
        }
        Ok(())
    }

    /// The worker returns all of its jobs.
    pub(super) fn closed(&mut self, worker: u64, now: Time) {
        for offset in Vec::from_iter(self.jobs.keys().copied()) {
            self.requested(offset, worker, Verdict::Reserve(0), now);
        }
    }

    pub(super) fn unfinished(&self) -> Vec<u64> {
        let kept = self.jobs.range(self.removable_before..);
        kept.filter_map(|(offset, job)| (!job.may_be_finished()).then_some(*offset))
            .collect()
    }

    pub(super) fn cancellation_requested(&mut self, offset: u64) {
        let job = self.job(offset);
        job.possible_cancellations += 1;
        job.was_to_be_removed = true;
    }

    pub(super) fn replacement_requested(&mut self, offset: u64, replacement: &Content) {
        self.cancellation_requested(offset);
        self.replaced.insert(replacement.value.clone(), offset);
    }

    /// `None`: the cancellation was refused.
    pub(super) fn cancellation_answered(&mut self, offset: u64, confirmed: Option<Exchange>) {
        let job = self.job(offset);
        job.cancelled = job.cancelled.or(confirmed);
        job.possible_cancellations -= u32::from(confirmed.is_none());
    }

    pub(super) fn allow_early_delivery(&mut self, offset: u64) {
        self.job(offset).may_come_early = true;
    }

    pub(super) fn purged(&mut self, end: u64, by: Exchange) {
        self.purges.push((end, by));
    }

    /// The contents of the jobs at these offsets that clients have seen.
    pub(super) fn contents(&self, offsets: Range<u64>) -> impl Iterator<Item = &Content> {
        self.jobs.range(offsets).map(|(_, job)| &job.content)
    }

    pub(super) fn allow_removal(&mut self, before: u64) {
        for (_, job) in self.jobs.range_mut(..before) {
            job.was_to_be_removed |= job.accepted.is_none();
        }
        self.removable_before = self.removable_before.max(before);
    }

    /// Checks the promise for the jobs before this offset.
    pub(super) fn check_finished(&self, before: u64) -> Result<(), Broken> {
        let mut kept = self.jobs.range(self.removable_before.min(before)..before);
        match kept.find(|(_, it)| !it.may_be_finished()) {
            Some((offset, job)) => Err(format!(
                "job {offset} is neither accepted nor among the dead letters: {job:?}"
            )),
            None => Ok(()),
        }
    }

    /// The values that clients have seen before this offset.
    pub(super) fn values_before(&self, end: u64) -> impl Iterator<Item = &str> {
        self.jobs
            .range(..end)
            .map(|(_, it)| it.content.value.as_str())
    }

    /// Checks the partition in a complete point of this time, which has these dead letters. Returns the number of unfinished jobs.
    pub(super) fn check_restored(
        &self,
        partition: &Partition,
        group: &str,
        letters: &BTreeSet<&str>,
        time: Time,
    ) -> Result<u64, Broken> {
        let mut unfinished = 0;
        for (&offset, job) in self.jobs.range(self.removable_before..) {
            let value = job.content.value.as_str();
            // It came after the point, or the restore has aborted its transaction.
            if partition.lacks(offset, value) {
                continue;
            }
            if partition.is_unfinished(group, offset) {
                if job
                    .accepted
                    .or(job.cancelled)
                    .is_some_and(|finished| finished.answered < time)
                {
                    return Err(format!("job {offset} returns after an acknowledged accept"));
                }
                unfinished += 1;
            } else if job.accepted.is_none()
                && job.possible_accepts.is_empty()
                && job.possible_cancellations == 0
                && !letters.contains(value)
            {
                return Err(format!(
                    "job {offset} is gone, but neither accepted nor among the dead letters: {job:?}"
                ));
            }
        }
        Ok(unfinished)
    }

    fn job(&mut self, offset: u64) -> &mut Job {
        self.jobs.get_mut(&offset).expect("a client has seen it")
    }
}
