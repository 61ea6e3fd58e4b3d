//! Selects jobs, and plans the reads of their batches.

use super::Dispatcher;
use crate::queues::job_table::{Recorded, Tracked, deadline};
use crate::queues::limits::PLANS_MAX;
use crate::queues::request::{Acquire, AcquireMode, Amount, Hold, Jobs};
use laminarmq::LogEnv;
use laminarmq_replica::queues::{Grace, Job, Stage};
use laminarmq_replica::{FetchError, FetchPlan, Offset, Replica};
use laminarmq_types::queues::limits::LEASE_MAX;
use laminarmq_types::queues::{Kind, OnFailure, Order, Run};
use std::collections::BTreeSet;
use std::ops::Range;

/// Where the count of deliveries stops if there is no limit.
const COUNTED_MAX: u16 = i16::MAX.unsigned_abs();

/// Jobs, ascending, and the reads that cover all offsets of them.
struct Selection<E: LogEnv> {
    offsets: Vec<Offset>,
    reads: Vec<FetchPlan<E>>,
    /// The offset after the last batch.
    end: Offset,
}

impl Dispatcher {
    pub(super) fn acquire<E: LogEnv>(
        &mut self,
        acquire: Acquire,
        replica: &Replica<E>,
    ) -> Result<Jobs<E>, FetchError> {
        let Acquire {
            holder,
            hold,
            amount,
            mode,
            waiter,
        } = acquire;
        self.waiters.arrived(amount.records_max);
        let mut selection = match mode {
            AcquireMode::From(first) => {
                self.select(self.candidates_from(first), amount, replica)?
            }
            AcquireMode::BatchOptimized | AcquireMode::RecordLimit => {
                self.select(self.candidates(), amount, replica)?
            }
        };
        if mode == AcquireMode::BatchOptimized && self.policy.kind == Kind::Plain {
            selection.offsets = self
                .candidates()
                .take_while(|offset| *offset < selection.end)
                .collect();
        }
        let (duration, recorded) = self.terms(hold);
        let stage = Stage::Held(
            holder,
            deadline(duration.min(LEASE_MAX), self.now),
            Grace::Unused,
        );
        if self.policy.pace.is_some() && !matches!(mode, AcquireMode::From(_)) {
            self.pacer.record_deliveries(selection.offsets.len());
        }
        for &offset in &selection.offsets {
            let Tracked { job, ready_ms, .. } = self.jobs.all()[&offset];
            let Job {
                deliveries, key, ..
            } = job;
            if ready_ms > 0 {
                let wait_ms = self.now.wall_ms.saturating_sub(ready_ms).max(0);
                self.totals.waits.record(wait_ms.unsigned_abs());
            }
            let job = Job {
                stage,
                deliveries: deliveries.saturating_add(1).min(COUNTED_MAX),
                key,
            };
            self.jobs.set(offset, Tracked::new(job, recorded, self.now));
            match recorded {
                Recorded::Lease | Recorded::Delivery => self.record(offset),
                Recorded::Nothing => self.touch(offset),
            }
            self.totals.delivered += 1;
            self.served_at = self.now.steady;
        }
        if let Some(waiter) = waiter.filter(|_| selection.offsets.is_empty()) {
            self.waiters.add(waiter, amount.records_max);
        }
        Ok(self.describe(selection))
    }

    fn terms(&self, hold: Hold) -> (std::time::Duration, Recorded) {
        let recorded = match (hold, self.policy.order, self.policy.kind) {
            (Hold::Lease(duration), ..) => return (duration, Recorded::Lease),
            // The worker may go on after its session or its leader has ended, and the key must stay blocked meanwhile.
            (Hold::Lock, Order::Key, _) => Recorded::Lease,
            (Hold::Lock, Order::None, Kind::Queue) => Recorded::Delivery,
            (Hold::Lock, Order::None, Kind::Plain) => Recorded::Nothing,
        };
        (self.policy.lock_duration, recorded)
    }

    /// The jobs that one worker may take together. A job that has failed repeatedly gets its last delivery alone, so that one
    /// which crashes its workers does not take others with it.
    fn candidates(&self) -> impl Iterator<Item = Offset> {
        // As in Kafka, one failure does not count as repeated for a plain group.
        let least = if self.policy.is_queue() { 1 } else { 2 };
        let goes_alone = move |offset: &Offset| {
            self.policy.on_failure != OnFailure::Retry
                && self.job(*offset).deliveries
                    >= self.policy.deliveries_max.saturating_sub(1).max(least)
        };
        let mut available = self
            .jobs
            .deliverable()
            .iter()
            .copied()
            .take(self.available())
            .peekable();
        let alone = available.next_if(goes_alone);
        alone
            .into_iter()
            .chain(available.take_while(move |offset| alone.is_none() && !goes_alone(offset)))
    }

    fn candidates_from(&self, first: Offset) -> impl Iterator<Item = Offset> {
        self.jobs.offsets(first..).filter(|offset| {
            self.jobs.deliverable().contains(offset)
                || matches!(self.job(*offset).stage, Stage::Retry(_))
        })
    }

    pub(super) fn list_unfinished<E: LogEnv>(
        &self,
        amount: Amount,
        replica: &Replica<E>,
    ) -> Result<Jobs<E>, FetchError> {
        Ok(self.describe(self.select(self.jobs.offsets(..), amount, replica)?))
    }

    pub(super) fn list_failed<E: LogEnv>(
        &mut self,
        amount: Amount,
        replica: &Replica<E>,
    ) -> Result<Jobs<E>, FetchError> {
        let failed = self.jobs.failed();
        if failed.last().is_none_or(|last| *last < self.next_failed) {
            self.next_failed = Offset(0);
        }
        // A job that has failed in this step would get a letter without its detail. Its failure starts another move.
        let awaits_detail = BTreeSet::from_iter(self.details.iter().map(|(offset, _)| *offset));
        let candidates = failed.range(self.next_failed..).copied();
        let candidates = candidates.filter(|offset| !awaits_detail.contains(offset));
        let selection = self.select(candidates, amount, replica)?;
        self.next_failed = selection
            .offsets
            .last()
            .map_or(Offset(0), |last| last.next());
        Ok(self.describe(selection))
    }

    /// Describes a job that is in memory.
    pub(super) fn run_of(&self, offset: Offset) -> Run {
        let tracked = &self.jobs.all()[&offset];
        let mut run = Run {
            deliveries: tracked.job.deliveries,
            reason: self.notes.reason(offset).cloned(),
            detail: self.notes.detail(offset),
            ..Run::of(offset, tracked.state())
        };
        match tracked.job.stage {
            Stage::Delayed(due_ms) => run.due_ms = Some(due_ms),
            Stage::Retry(deadline) => run.due_ms = Some(deadline.at_ms),
            Stage::Failed(failure) => run.failure = Some(failure),
            Stage::Ready | Stage::Lapsed(_) | Stage::Held(..) => {}
        }
        run
    }

    fn describe<E: LogEnv>(&self, selection: Selection<E>) -> Jobs<E> {
        let mut runs: Vec<Run> = Vec::new();
        for offset in selection.offsets {
            let next = self.run_of(offset);
            match runs.last_mut() {
                Some(run) if run.is_continued_by(&next) => run.offsets.end = next.offsets.end,
                _ => runs.push(next),
            }
        }
        Jobs {
            runs,
            reads: selection.reads,
        }
    }

    /// Takes as many of the first candidates as the amount allows.
    fn select<E: LogEnv>(
        &self,
        candidates: impl Iterator<Item = Offset>,
        amount: Amount,
        replica: &Replica<E>,
    ) -> Result<Selection<E>, FetchError> {
        let mut offsets: Vec<_> = candidates.take(amount.records_max).collect();
        let mut reads = Vec::new();
        let mut end = Offset(0);
        let mut bytes_left = amount.bytes_max;
        for run in offsets.chunk_by(|offset, next| offset.next() == *next) {
            let uncovered = run[0].max(end)..run[run.len() - 1].next();
            if uncovered.is_empty() {
                continue;
            }
            match self.plan_jobs(uncovered.clone(), bytes_left, replica) {
                Ok((plan, covered, bytes)) if reads.is_empty() || bytes <= bytes_left => {
                    (end, bytes_left) = (covered, bytes_left.saturating_sub(bytes));
                    reads.push(plan);
                }
                Err(error) if reads.is_empty() => return Err(error),
                Ok(_) | Err(_) => break,
            }
            if end < uncovered.end || reads.len() >= PLANS_MAX {
                break;
            }
        }
        offsets.retain(|offset| *offset < end);
        Ok(Selection {
            offsets,
            reads,
            end,
        })
    }

    /// Plans a read of about `bytes_max`. Also returns the first offset that it does not cover, and its size in bytes.
    fn plan_jobs<E: LogEnv>(
        &self,
        mut offsets: Range<Offset>,
        bytes_max: u64,
        replica: &Replica<E>,
    ) -> Result<(FetchPlan<E>, Offset, u64), FetchError> {
        if offsets.start >= replica.first_local_read() {
            let (plan, covered) = replica.fetch_range(offsets, bytes_max)?;
            let bytes = plan.bytes;
            return Ok((plan, covered, bytes));
        }
        // Only the download tells the size of batches in the tier. If this estimate is too low, the jobs that do not fit are given back.
        let bytes_per_job = self.demand.bytes_per_job.max(1);
        let jobs_max = (bytes_max / bytes_per_job).max(1);
        offsets.end = offsets
            .end
            .min(Offset(offsets.start.get().saturating_add(jobs_max)));
        let (plan, covered) = replica.fetch_range(offsets.clone(), bytes_max)?;
        let bytes = (covered.get() - offsets.start.get()) * bytes_per_job;
        Ok((plan, covered, bytes))
    }
}
