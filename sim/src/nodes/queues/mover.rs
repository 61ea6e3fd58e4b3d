//! Moves dead letters as the broker does: a leader lists its failed jobs, reads their details, appends the product's batches of
//! letters, and archives the jobs once those are acknowledged. Its process may end between any two of these steps.

use bytes::Bytes;
use laminarmq::ReadPlan;
use laminarmq_kafka::batch::{BatchLimits, Record, batches, validate};
use laminarmq_replica::{LogIndex, Offset};
use laminarmq_shard::queues::{Amount, Jobs, Listing, Request, letter_batches};
use laminarmq_types::queues::{JobState, Run, dead_letter};

use super::checker::Content;
use super::checker::endings::check_detail;
use super::host::{Caller, Sender, Target};
use super::records::{content_of, decode, header, numbers};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::world::World;

/// The time between two attempts. A letter that takes longer is stored twice.
const PAUSE_MILLIS: u64 = 300;

/// As the documentation has them.
const REASON_HEADER: &str = "__dlq.errors.reason";
const DETAIL_HEADER: &str = "__dlq.errors.detail";

pub(super) struct FailedJobs {
    runs: Vec<Run>,
    /// The batches with their records.
    stored: Bytes,
}

/// A batch of dead letters in flight.
pub(super) struct Letters {
    source: Target,
    /// Of the process that has sent it.
    lifetime: u64,
    /// The failed jobs.
    jobs: Vec<Offset>,
    contents: Vec<Content>,
}

impl World {
    pub(super) fn list_failed_jobs(&mut self, source: Target) {
        let (share, now) = (&mut self.queues.shares[source.share], self.clock.now());
        if now < share.mover_busy_until {
            return;
        }
        share.mover_busy_until = now.after_millis(PAUSE_MILLIS);
        let amount = Amount {
            records_max: self.random.pick(&[2, 50]),
            bytes_max: self.random.pick(&[400, 1 << 20]),
        };
        self.ask_share(
            source,
            Request::List(Listing::Failed, amount),
            Caller::Mover,
        );
    }

    pub(super) fn on_failed_jobs(
        &mut self,
        source: Target,
        mut jobs: Jobs<Disk>,
    ) -> Result<(), Broken> {
        let entries = letter_batches::limit_details(&mut jobs);
        let Some(stored) = self.read_batches(source, jobs.reads)? else {
            return Ok(());
        };
        let share = &mut self.queues.shares[source.share];
        let records = decode(stored.clone())?;
        for run in &jobs.runs {
            if run.state != JobState::Failed || share.destination.is_none() {
                return Err(format!("{}: {run:?} needs no dead letters", share.name()));
            }
            for offset in numbers(&run.offsets) {
                share.check(|checker| checker.stored(offset, &content_of(&records[&offset])))?;
            }
        }
        let runs = jobs.runs;
        let reader = Caller::DetailReader(FailedJobs { runs, stored });
        self.ask_share(source, Request::Details(entries), reader);
        Ok(())
    }

    pub(super) fn send_letters(
        &mut self,
        source: Target,
        failed: &FailedJobs,
        details: Vec<(LogIndex, ReadPlan<Disk>)>,
    ) -> Result<(), Broken> {
        let details = letter_batches::read_details(details);
        let share = &self.queues.shares[source.share];
        let origin = dead_letter::Source {
            topic: share.topic,
            partition: i32::try_from(share.partition).expect("a few"),
            group: share.group,
            content: dead_letter::Content::Record,
        };
        let destination = share.destination.unwrap_or_default();
        let stored = Vec::from_iter(
            batches(failed.stored.clone())
                .map(|batch| batch.expect("it was decoded").bytes().clone()),
        );
        let (bytes_max, now_ms) = (
            self.random.pick(&[600, 2000]),
            self.clocks_of(source.node).wall_ms,
        );
        let built =
            letter_batches::build(&origin, &stored, &failed.runs, &details, bytes_max, now_ms)
                .map_err(|error| error.to_string())?;
        for letter_batches::Letters { batch, jobs } in built {
            let records = decode(batch.clone())?;
            for (job, letter) in jobs.iter().zip(records.values()) {
                self.check_letter(source, job.get(), letter)?;
            }
            let letters = Letters {
                source,
                lifetime: self.nodes[&source.node].lifetime,
                jobs,
                contents: records.values().map(content_of).collect(),
            };
            let batch = validate(batch, &BatchLimits::default()).expect("a valid batch");
            self.append_to_queue(destination, batch, Sender::Mover(letters));
        }
        Ok(())
    }

    fn check_letter(&mut self, source: Target, job: u64, letter: &Record) -> Result<(), Broken> {
        let detail = header(letter, DETAIL_HEADER);
        self.counts.detailed_letters += u64::from(detail.is_some());
        let share = &self.queues.shares[source.share];
        let is_kept = share.policy.is_queue() && job >= share.log_start;
        let checked = check_detail(header(letter, REASON_HEADER), detail, is_kept)
            .map_err(|failure| format!("job {job} of {}: {failure}", share.name()));
        self.unless_suspect(source.node, source.group, checked)
            .map(drop)
    }

    pub(super) fn on_letters_stored(
        &mut self,
        letters: Letters,
        stored_at: u64,
    ) -> Result<(), Broken> {
        self.counts.dead_letters += letters.jobs.len() as u64;
        let share = &mut self.queues.shares[letters.source.share];
        for ((job, content), letter) in letters.jobs.iter().zip(&letters.contents).zip(stored_at..)
        {
            share.checker.letter_stored(job.get(), letter);
            share.check(|checker| checker.dead_lettered(job.get(), content))?;
        }
        let destination = share.destination.expect("the letters were sent there");
        if self.is_running(letters.source.node, letters.lifetime) {
            self.ask_share(
                letters.source,
                Request::Archive(letters.jobs, (0, Offset(stored_at))),
                Caller::Nobody,
            );
        }
        self.expect_jobs(destination, stored_at, &letters.contents)
    }
}
