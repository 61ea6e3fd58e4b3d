//! Moves dead letters as the broker does: a leader lists its failed jobs, appends a letter for each, and archives the job once that is
//! acknowledged. Its process may end between any two of these steps.

use laminarmq_core::queues::{Amount, JobState, Jobs, Listing, Request, dead_letter};
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, validate};
use laminarmq_replica::Offset;

use super::checker::Content;
use super::host::{Caller, Sender, Target};
use super::records::{content_of, decode};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::world::World;

/// The time between two attempts. A letter that takes longer is stored twice.
const PAUSE_MILLIS: u64 = 300;

/// A dead letter in flight.
pub(super) struct Letter {
    source: Target,
    /// Of the process that has sent it.
    lifetime: u64,
    /// Of the failed job.
    offset: u64,
    content: Content,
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

    pub(super) fn send_letters(&mut self, source: Target, jobs: Jobs<Disk>) -> Result<(), Broken> {
        let now_ms = self.clocks_of(source.node).wall_ms;
        for (run, record) in self.read_jobs(source, jobs)? {
            let share = &mut self.queues.shares[source.share];
            let (JobState::Failed(_), Some(destination)) = (run.state, share.destination) else {
                return Err(format!("{}: {run:?} needs no dead letters", share.name()));
            };
            let offset = record.offset.unsigned_abs();
            share.check(|it| it.stored(offset, &content_of(&record)))?;
            let origin = dead_letter::Source {
                topic: share.topic,
                partition: i32::try_from(share.partition).expect("a few"),
                group: share.group,
                content: dead_letter::Content::Record,
            };
            let mut builder = BatchBuilder::new(Compression::None);
            dead_letter::letter(&mut builder, &origin, &run, &record, now_ms)
                .expect("a small record");
            let bytes = builder.build();
            let batch = validate(bytes.clone(), &BatchLimits::default()).expect("a valid batch");
            let letter = Letter {
                source,
                lifetime: self.nodes[&source.node].lifetime,
                offset,
                content: content_of(&decode(bytes)?[&0]),
            };
            self.append_to_queue(destination, batch, Sender::Mover(letter));
        }
        Ok(())
    }

    pub(super) fn on_letter_stored(
        &mut self,
        letter: Letter,
        stored_at: u64,
    ) -> Result<(), Broken> {
        self.counts.dead_letters += 1;
        let share = &mut self.queues.shares[letter.source.share];
        share.check(|it| it.dead_lettered(letter.offset, &letter.content))?;
        let destination = share.destination.expect("the letter was sent there");
        if self.is_running(letter.source.node, letter.lifetime) {
            let request = Request::Archive(vec![Offset(letter.offset)]);
            self.ask_share(letter.source, request, Caller::Nobody);
        }
        self.expect_jobs(destination, stored_at, &[letter.content])
    }
}
