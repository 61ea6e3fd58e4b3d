//! Judges the partition of a batch of jobs by what its queue has learned, and by the keys that this node has seen.

use laminarmq_kafka::Uuid;
use laminarmq_kafka::partitioner::Partitioner;
use laminarmq_metadata::TopicImage;
use laminarmq_replica::queues::{KeyHash, key_hash};
use laminarmq_types::queues::partitioning::{Knowledge, Misplaced};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A partitioner is certain once the chance that it explains all keys by accident is below 2 to the power of minus this number.
/// Each key gives at least one bit, so this also bounds the keys that are kept.
const CERTAINTY_BITS: usize = 24;
/// Maximum number of queues for which a node collects keys.
const LEARNING_QUEUES_MAX: usize = 1024;

/// How the keys of one batch fit its partition.
pub(crate) struct Placement {
    partition: usize,
    partitions: usize,
    /// The partitioners that select this partition for all keys.
    matching: Vec<Partitioner>,
    first_keys: BTreeSet<KeyHash>,
}

impl Placement {
    /// `None`: there is no other partition.
    pub(crate) fn new(partition: i32, partitions: usize) -> Option<Self> {
        (partitions > 1).then(|| Self {
            partition: partition.unsigned_abs() as usize,
            partitions,
            matching: Partitioner::ALL.to_vec(),
            first_keys: BTreeSet::new(),
        })
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.first_keys.is_empty()
    }

    pub(crate) fn add(&mut self, key: &[u8]) {
        self.matching
            .retain(|partitioner| partitioner.partition(key, self.partitions) == self.partition);
        if self.first_keys.len() < CERTAINTY_BITS {
            self.first_keys.insert(key_hash(key));
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct SeenKeys {
    /// For each queue whose partitioner is not certain yet: the keys that this node has seen, with their partitions.
    queues: Mutex<BTreeMap<Uuid, BTreeMap<KeyHash, usize>>>,
    /// The first minute of the monotonic clock in which a further rejection is logged.
    next_log_minute: AtomicU64,
}

impl SeenKeys {
    /// Some clients do not show the message of a rejection.
    pub(crate) fn log_rejection(&self, now: Duration, topic: &TopicImage, error: &Misplaced) {
        let minute = now.as_secs() / 60;
        if self
            .next_log_minute
            .fetch_max(minute + 1, Ordering::Relaxed)
            <= minute
        {
            tracing::warn!(queue = topic.topic.name, %error, "rejected a batch of jobs");
        }
    }

    /// The knowledge after a batch. It uses the seen keys to tell a wrong partition from an unknown partitioner.
    pub(crate) fn judge(
        &self,
        topic: &TopicImage,
        sender: &str,
        placement: &Placement,
    ) -> Result<Knowledge, Misplaced> {
        let stored = Knowledge::of(&topic.topic.settings);
        let known = stored.clone().unwrap_or_else(|| Knowledge::initial(sender));
        let mut next = known.after(sender, &placement.matching)?;
        if next.sole_sender.is_none() || known.candidates.is_empty() {
            return Ok(next);
        }
        let mut queues = self.queues.lock().expect("no holder panics");
        if queues.len() > LEARNING_QUEUES_MAX {
            queues.clear();
        }
        let seen = queues.entry(topic.topic.id).or_default();
        if stored.is_none() {
            seen.clear();
        }
        if next.candidates.is_empty() {
            let has_moved = |key| {
                seen.get(key)
                    .is_some_and(|partition| *partition != placement.partition)
            };
            return if placement.first_keys.iter().any(has_moved) {
                Err(known.rejection())
            } else {
                Ok(next)
            };
        }
        if seen.len() < CERTAINTY_BITS {
            seen.extend(
                placement
                    .first_keys
                    .iter()
                    .map(|key| (*key, placement.partition)),
            );
        }
        next.sole_sender
            .take_if(|_| seen.len() * placement.partitions.ilog2() as usize >= CERTAINTY_BITS);
        Ok(next)
    }
}
