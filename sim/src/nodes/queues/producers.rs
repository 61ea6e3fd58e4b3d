//! Producers of jobs. They repeat only some jobs with ids, so the logs also have jobs that were never acknowledged.

use laminarmq_kafka::batch::Compression;
use laminarmq_shard::{Appended, Duplicate};

use super::QueueEvent;
use super::checker::{Content, Original};
use super::host::Sender;
use super::rates::TRIAL_BACKLOG;
use super::records::{encode, true_wall_ms};
use super::setup::{DELAYED, ORDERED};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::world::{Event, World};

pub(super) struct Producer {
    pub(super) topic: &'static str,
    jobs_sent: u64,
    /// The jobs of which it may send some again: those of its last batch, and those that an operator is removing.
    pub(super) to_repeat: Vec<Content>,
    /// Whether it had an acknowledgement after the last fault, and has stopped.
    pub(super) is_done: bool,
}

impl Producer {
    pub(super) fn new(topic: &'static str) -> Self {
        Self {
            topic,
            jobs_sent: 0,
            to_repeat: Vec::new(),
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
        let count = if self.lacks_backlog() {
            150
        } else {
            self.random.pick(&[1, 1, 2, 4, 12])
        };
        let mut jobs = self.jobs_to_repeat(producer);
        jobs.extend((jobs.len()..count).map(|_| self.next_job(producer)));
        self.queues.producers[producer].to_repeat.clone_from(&jobs);
        let now = self.clock.now();
        for share in self.queues.shares_of(topic, 0) {
            jobs.iter().for_each(|job| share.checker.sent(job, now));
        }
        // By the first timestamp, the jobs have expired when they arrive.
        let timestamp = self.random.pick(&[1, true_wall_ms(now)]);
        let codec = self.random.pick(&[Compression::None, Compression::Snappy]);
        let batch = encode(&jobs, timestamp, codec);
        self.append_to_queue(
            topic,
            batch,
            Sender::Producer {
                producer,
                jobs,
                sent: now,
            },
        );
    }

    fn lacks_backlog(&self) -> bool {
        self.queues.is_rate_trial && self.counts.jobs < TRIAL_BACKLOG
    }

    fn jobs_to_repeat(&mut self, producer: usize) -> Vec<Content> {
        let sender = &mut self.queues.producers[producer];
        let mut jobs = std::mem::take(&mut sender.to_repeat);
        jobs.retain(|_| sender.topic == ORDERED && self.random.per_mille(300));
        self.counts.repeated_ids += jobs.len() as u64;
        jobs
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
        appended: &Appended,
        jobs: &[Content],
        sent: Time,
    ) -> Result<(), Broken> {
        self.queues.producers[producer].is_done = self.is_calm() && !self.lacks_backlog();
        let topic = self.queues.producers[producer].topic;
        for (index, job) in (0..).zip(jobs) {
            let offset = appended.base_offset.get() + u64::from(index);
            let mut duplicates = appended.duplicates.iter();
            let Some(Duplicate { original, .. }) =
                duplicates.find(|duplicate| duplicate.index == index)
            else {
                self.expect_jobs(topic, offset, std::slice::from_ref(job))?;
                continue;
            };
            let original = original.map(|stored| Original {
                offset: stored.offset.get(),
                is_removed: stored.removal.is_some(),
            });
            self.note(format_args!(
                "{topic} has at {offset} a duplicate of {original:?}"
            ));
            self.counts.removed_originals += u64::from(original.is_some_and(|job| job.is_removed));
            for share in self.queues.shares_of(topic, 0) {
                share.check(|checker| checker.duplicate(offset, job, original, sent))?;
            }
        }
        Ok(())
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
