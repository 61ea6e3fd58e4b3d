//! The state of a queue.

use laminarmq_types::queues::Order;
use laminarmq_types::queues::rate::Rate;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueuePage {
    /// In the order of their names. `dlq.NAME` is left out if it has the dead letters of a listed queue `NAME`.
    pub queues: Vec<QueueDescription>,
    pub next: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueueDescription {
    pub name: String,
    /// That of its topic.
    pub id: [u8; 16],
    pub replicas: usize,
    pub policy: QueuePolicy,
    /// The sum of all partitions. `None`: a leader has not responded.
    pub counts: Option<Counts>,
    /// The unfinished jobs of the queue of its dead letters. `None`: it has no such queue, the caller may not describe that, or a
    /// leader has not responded.
    pub dead: Option<u64>,
    /// Of the oldest unfinished job in the partitions that have responded.
    pub oldest_age_ms: Option<u64>,
    /// By their numbers. `None`: the leader has not responded.
    pub partitions: Vec<Option<PartitionProgress>>,
    /// Each names its partitions.
    pub problems: Vec<String>,
    /// The first 100 queues whose dead letters it takes, of those that the caller may describe. A list leaves them out.
    pub sources: Vec<String>,
    /// The number of its schedules.
    pub schedules: usize,
}

/// The configs in effect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueuePolicy {
    /// `None` in a queue of dead letters.
    pub deliveries_max: Option<u16>,
    pub backoff_ms: u64,
    pub backoff_max_ms: u64,
    pub lease_ms: u64,
    pub order: Order,
    /// `None`: jobs cannot be delayed.
    pub delay_max_ms: Option<u64>,
    /// Of each partition.
    pub bytes_max: Option<u64>,
    /// `None` in a queue of dead letters.
    pub dead_letter_topic: Option<String>,
    /// Of all partitions together. `None`: no limit is set.
    pub held_max: Option<u64>,
    /// `None`: the queue stores all duplicates.
    pub id_window_ms: Option<u64>,
    /// The partitioner that senders must use.
    pub partitioner: Option<String>,
    pub is_paused: bool,
    /// When the present pause ends by itself, in milliseconds since the Unix epoch.
    pub paused_until_ms: Option<i64>,
    /// `None`: no limit is set.
    pub rate: Option<Rate>,
    /// Set together with the rate.
    pub burst: Option<u32>,
}

impl QueuePolicy {
    /// The policy after these options are set, apart from a pause.
    pub fn with(&self, options: &super::QueueOptions) -> Self {
        let deliveries_max = options
            .deliveries_max
            .map(|max| u16::try_from(max).unwrap_or(u16::MAX));
        let rate = options.rate.or(self.rate).filter(|rate| rate.is_limit());
        let unless_zero =
            |given: Option<u64>, present| given.or(present).filter(|value| *value > 0);
        Self {
            deliveries_max: deliveries_max.or(self.deliveries_max),
            backoff_ms: options.backoff_ms.unwrap_or(self.backoff_ms),
            backoff_max_ms: options.backoff_max_ms.unwrap_or(self.backoff_max_ms),
            lease_ms: options.lease_ms.unwrap_or(self.lease_ms),
            delay_max_ms: unless_zero(options.delay_max_ms, self.delay_max_ms),
            bytes_max: options.bytes_max.or(self.bytes_max),
            held_max: unless_zero(options.held_max, self.held_max),
            id_window_ms: unless_zero(options.id_window_ms, self.id_window_ms),
            rate,
            burst: rate.map(|_| options.burst.or(self.burst).unwrap_or(1)),
            ..self.clone()
        }
    }
}

/// Numbers of unfinished jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub ready: u64,
    pub held: u64,
    /// They wait for their due time, or for a retry.
    pub delayed: u64,
    /// Their dead letters are not stored yet.
    pub failed: u64,
    /// Whether they include offsets that may be no jobs, or jobs in another state.
    pub is_estimate: bool,
}

impl Counts {
    pub fn unfinished(self) -> u64 {
        [self.ready, self.held, self.delayed, self.failed]
            .into_iter()
            .fold(0, u64::saturating_add)
    }
}

impl std::iter::Sum for Counts {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |sum, part| Self {
            ready: sum.ready.saturating_add(part.ready),
            held: sum.held.saturating_add(part.held),
            delayed: sum.delayed.saturating_add(part.delayed),
            failed: sum.failed.saturating_add(part.failed),
            is_estimate: sum.is_estimate || part.is_estimate,
        })
    }
}

/// Of one share group in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionProgress {
    /// The oldest unfinished job, or the next record if there is none.
    pub start_offset: i64,
    /// The high watermark.
    pub end_offset: i64,
    pub leader_epoch: i32,
    pub counts: Counts,
    /// Whether the leader knows of a pause.
    pub is_paused: bool,
    pub oldest_timestamp_ms: Option<i64>,
    pub problems: Vec<String>,
}

impl PartitionProgress {
    /// The unfinished jobs before an offset. If finished jobs may be on either side of it, this is an upper bound, and an estimate.
    pub fn counts_before(&self, end: i64) -> Counts {
        let span = |start: i64, end: i64| u64::try_from(end.saturating_sub(start)).unwrap_or(0);
        let all = self.counts;
        let most = all.unfinished().min(span(self.start_offset, end));
        let least = all.unfinished().saturating_sub(span(end, self.end_offset));
        let mut left = most;
        let mut take = |count: u64| {
            let taken = count.min(left);
            left -= taken;
            taken
        };
        Counts {
            failed: take(all.failed),
            held: take(all.held),
            delayed: take(all.delayed),
            ready: take(all.ready),
            is_estimate: least < most || all.is_estimate && most > 0,
        }
    }
}
