//! Decides how far a dispatcher reads ahead of its workers.

use super::Dispatcher;
use crate::queues::limits::{IDLE_TIMEOUT, READ_AHEAD_BYTES_MAX};
use crate::queues::request::{Listing, Request};

/// `None`: the request does not ask for jobs.
fn jobs_wanted(request: &Request) -> Option<usize> {
    match request {
        Request::Acquire(acquire) => Some(acquire.amount.records_max),
        Request::List(Listing::Unfinished, amount) => Some(amount.records_max),
        Request::Wait(_) => Some(0),
        _ => None,
    }
}

impl Dispatcher {
    /// Notes a request before it is served, so that the next reads provide what it needs.
    pub(crate) fn expect(&mut self, request: &Request) {
        if let Some(wanted) = jobs_wanted(request) {
            self.demand.largest_request = self.demand.largest_request.max(Some(wanted));
            self.demand.requested_at = self.now.steady;
        } else if matches!(request, Request::Describe) && self.policy.is_queue() {
            self.census.allow_reads();
        }
    }

    /// Whether the request should wait, because a read in progress may change its answer.
    pub(crate) fn is_reading_for(&self, request: &Request) -> bool {
        if matches!(request, Request::Describe) {
            return self.intake.is_reading_locally() || self.census.is_reading;
        }
        let lacks_jobs = |wanted: usize| {
            self.jobs.deliverable().len() < wanted.min(self.refill_level().div_ceil(2))
        };
        self.intake.is_reading_locally() && jobs_wanted(request).is_some_and(lacks_jobs)
    }

    /// The dispatcher reads new records while fewer jobs than this are deliverable: enough for two requests. A queue reads a few
    /// without workers too, so that it knows which jobs are delayed.
    pub(super) fn refill_level(&self) -> usize {
        let wanted = match self.demand.largest_request {
            Some(jobs) => jobs.saturating_mul(2).max(self.limits.jobs_guaranteed),
            None if self.policy.is_queue() => self.limits.jobs_guaranteed / 2,
            None => 0,
        };
        let cacheable = READ_AHEAD_BYTES_MAX.div_ceil(self.demand.bytes_per_job.max(1));
        wanted
            .min(self.limits.ready_max)
            .min(usize::try_from(cacheable).unwrap_or(usize::MAX))
    }

    /// A read adds jobs until this number is deliverable. The rest of its records are read again later.
    pub(super) fn deliverable_max(&self) -> usize {
        if self.demand.is_idle() {
            self.refill_level()
        } else {
            self.limits.ready_max
        }
    }

    /// Frees the memory of the jobs that were read ahead, once the workers have left.
    pub(super) fn end_demand_if_idle(&mut self) {
        let have_left =
            self.waiters.is_empty() && self.now.steady >= self.demand.requested_at + IDLE_TIMEOUT;
        if have_left
            && self.demand.largest_request.take().is_some()
            && self.jobs.deliverable().len() > self.deliverable_max()
        {
            self.forget_read_ahead();
        }
    }
}
