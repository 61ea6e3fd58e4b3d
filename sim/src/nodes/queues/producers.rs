//! Producers of jobs. They do not repeat a batch, so the logs also have jobs that were never acknowledged.

use laminarmq_kafka::batch::Compression;

use super::QueueEvent;
use super::checker::Content;
use super::host::Sender;
use super::records::{encode, true_wall_ms};
use super::setup::DELAYED;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::world::{Event, World};

pub(super) struct Producer {
    topic: &'static str,
    jobs_sent: u64,
    /// Whether it had an acknowledgement after the last fault, and has stopped.
    pub(super) is_done: bool,
}

impl Producer {
    pub(super) fn new(topic: &'static str) -> Self {
        Self {
            topic,
            jobs_sent: 0,
            is_done: false,
        }
    }
}

impl World {
    pub(super) fn send_jobs(&mut self, producer: usize) {
        let Producer { topic, is_done, .. } = self.queues.producers[producer];
        if is_done {
            return;
        }
        let pause = self.random.pick(&[10, 300, 2_500]);
        self.within(pause, Event::Queue(QueueEvent::Produce(producer)));
        let count = self.random.pick(&[1, 1, 2, 4, 12]);
        let jobs: Vec<_> = (0..count).map(|_| self.next_job(producer)).collect();
        let now = self.clock.now();
        for share in self.queues.shares_of(topic, 0) {
            jobs.iter().for_each(|job| share.checker.sent(job, now));
        }
        // By the first timestamp, the jobs have expired when they arrive.
        let timestamp = self.random.pick(&[1, true_wall_ms(now)]);
        let codec = self.random.pick(&[Compression::None, Compression::Snappy]);
        let batch = encode(&jobs, timestamp, codec);
        self.append_to_queue(topic, batch, Sender::Producer { producer, jobs });
    }

    fn next_job(&mut self, producer: usize) -> Content {
        let sender = &mut self.queues.producers[producer];
        sender.jobs_sent += 1;
        let value = format!("{producer}.{}", sender.jobs_sent);
        let is_delayed = sender.topic == DELAYED && self.random.per_mille(600);
        let key = self
            .random
            .pick(&[None, Some("a"), Some("a"), Some("b"), Some("c")]);
        Content {
            key: key.map(str::to_owned),
            value,
            due: is_delayed.then(|| self.choose_due_time()),
        }
    }

    fn choose_due_time(&mut self) -> Time {
        let now = self.clock.now().millis();
        let due = match self.random.below(6) {
            // It arrives behind jobs that were due later, and are delivered already.
            0 => now.saturating_sub(self.random.below(5_000)),
            // Many jobs have the same time.
            1 => now.next_multiple_of(4_000),
            2 => now + self.random.below(200),
            _ => now + self.random.below(12_000),
        };
        Time::default().after_millis(due)
    }

    pub(super) fn on_jobs_stored(
        &mut self,
        producer: usize,
        base_offset: u64,
        jobs: &[Content],
    ) -> Result<(), Broken> {
        self.queues.producers[producer].is_done = self.is_calm();
        self.expect_jobs(self.queues.producers[producer].topic, base_offset, jobs)
    }

    /// From now on, the promise covers these jobs.
    pub(super) fn expect_jobs(
        &mut self,
        topic: &str,
        base_offset: u64,
        jobs: &[Content],
    ) -> Result<(), Broken> {
        self.note(format_args!("{topic} has from {base_offset}: {jobs:?}"));
        self.counts.jobs += jobs.len() as u64;
        self.expect_in_backups(
            topic,
            0,
            (base_offset..).zip(jobs.iter().map(|it| it.value.clone())),
        );
        for share in self.queues.shares_of(topic, 0) {
            for (offset, job) in (base_offset..).zip(jobs) {
                share.check(|it| it.stored(offset, job))?;
            }
        }
        Ok(())
    }
}
