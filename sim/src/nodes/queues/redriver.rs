//! Runs rounds of the product's redrive on a place that also has the dead letters of another group. A round may end at any step.

use std::time::Duration;

use laminarmq_kafka::batch::{BatchLimits, validate};
use laminarmq_replica::Offset;
use laminarmq_shard::queues::{
    Acknowledgement, Acquire, AcquireMode, Amount, Atomicity, Hold, Holder, Jobs, Request,
};
use laminarmq_types::queues::Outcome;
use laminarmq_types::queues::redrive::{Home, Round};

use super::checker::Content;
use super::host::{Caller, Sender, Target};
use super::records::{content_of, decode, true_wall_ms};
use super::setup::{DELAYED, DELAYED_LETTERS};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::world::World;

/// Longer than the delay of any release, which a lost lease would otherwise shorten.
const LEASE: Duration = Duration::from_secs(6);
/// Small, so that rounds must split their batches.
const BATCH_BYTES_MAX: usize = 100;
/// Replaces the wait of a skipped letter, which would outlast the run.
const SKIP_MILLIS: u64 = 1000;

pub(super) struct Redrive {
    share: usize,
    holder: Holder,
    round: Round,
    /// The leased letters, with their offsets.
    letters: Vec<(u64, Content)>,
    /// Those of the batch in flight.
    jobs: Vec<Content>,
}

impl World {
    pub(super) fn begin_redrive(&mut self) {
        let share = self
            .queues
            .shares
            .iter()
            .position(|share| share.topic == DELAYED_LETTERS);
        let Some(target) = share.and_then(|share| self.connect_to_share(share)) else {
            return;
        };
        self.queues.sessions += 1;
        let holder = Holder(self.queues.sessions);
        let amount = Amount {
            records_max: 8,
            bytes_max: 1 << 20,
        };
        let acquire = Acquire {
            holder,
            hold: Hold::Lease(LEASE),
            amount,
            mode: AcquireMode::From(Offset(0)),
            waiter: None,
        };
        self.ask_share(target, Request::Acquire(acquire), Caller::Redriver(holder));
    }

    pub(super) fn on_letters_leased(
        &mut self,
        source: Target,
        holder: Holder,
        jobs: Jobs<Disk>,
    ) -> Result<(), Broken> {
        let records = Vec::from_iter(
            self.read_jobs(source, jobs)?
                .into_iter()
                .map(|(_, record)| record),
        );
        let letters = Vec::from_iter(
            records
                .iter()
                .map(|record| (record.offset.unsigned_abs(), content_of(record))),
        );
        let share = &mut self.queues.shares[source.share];
        for (offset, content) in &letters {
            share.check(|checker| checker.stored(*offset, content))?;
            share.checker.allow_early_delivery(*offset);
        }
        let home = Home {
            names: vec![DELAYED.to_owned()],
            partitions: 1,
            partitioner: None,
            batch_bytes_max: BATCH_BYTES_MAX,
        };
        let round = Round::new(&home, records, i64::MAX);
        self.continue_redrive(Box::new(Redrive {
            share: source.share,
            holder,
            round,
            letters,
            jobs: Vec::new(),
        }))
    }

    fn continue_redrive(&mut self, mut redrive: Box<Redrive>) -> Result<(), Broken> {
        let limits = BatchLimits {
            batch_bytes_max: BATCH_BYTES_MAX,
            ..BatchLimits::default()
        };
        while self.random.per_mille(900)
            && let Some((_, bytes)) = redrive.round.next_batch(true_wall_ms(self.clock.now()))
        {
            match validate(bytes.clone(), &limits) {
                Err(error) => redrive.round.rejected(error.to_string()),
                Ok(batch) => {
                    redrive.jobs = decode(bytes)?.values().map(content_of).collect();
                    self.append_to_queue(DELAYED, batch, Sender::Redriver(redrive));
                    return Ok(());
                }
            }
        }
        redrive.round.stop();
        self.end_redrive(&redrive);
        Ok(())
    }

    /// Only now may the letters with the content of these jobs disappear.
    pub(super) fn on_redriven(
        &mut self,
        mut redrive: Box<Redrive>,
        base_offset: u64,
    ) -> Result<(), Broken> {
        self.counts.redriven_jobs += redrive.jobs.len() as u64;
        self.expect_jobs(DELAYED, base_offset, &redrive.jobs)?;
        for (offset, _) in redrive
            .letters
            .iter()
            .filter(|(_, content)| redrive.jobs.contains(content))
        {
            self.queues.shares[redrive.share].checker.redriven(*offset);
        }
        redrive.round.stored();
        self.continue_redrive(redrive)
    }

    fn end_redrive(&mut self, redrive: &Redrive) {
        let list = redrive.round.outcomes.iter().map(|(offset, outcome)| {
            let offset = Offset(offset.unsigned_abs());
            let outcome = match *outcome {
                Outcome::Postpone { .. } => Outcome::Postpone {
                    delay_ms: Some(SKIP_MILLIS),
                },
                other => other,
            };
            Acknowledgement {
                holder: redrive.holder,
                offsets: offset..offset.next(),
                outcome,
                reason: None,
                detail: None,
            }
        });
        if let Some(target) = self.connect_to_share(redrive.share) {
            self.ask_share(
                target,
                Request::Acknowledge(list.collect(), Atomicity::Each),
                Caller::Nobody,
            );
        }
    }
}
