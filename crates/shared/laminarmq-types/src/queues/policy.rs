//! How a partition treats the jobs of one share group. It follows from the configs of the group and of the topic.

use super::rate::Pace;
use laminarmq_replica::Isolation;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Which of the two sets of defaults and guarantees a share group has on a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Those of Kafka.
    Plain,
    /// The topic is a declared queue, and the group has its name. Deliveries are committed before a worker sees them.
    Queue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    #[default]
    None,
    /// A job is delivered once all earlier jobs with its key are finished.
    Key,
}

/// What happens to a job that was rejected, or has had its last delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnFailure {
    Drop,
    /// It stays until its dead letter is stored.
    DeadLetter,
    /// It is delivered again. This is for queues of dead letters, from which no job moves on, so that there are no cycles.
    Retry,
}

/// The wait before a job is delivered again. It doubles with each delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Backoff {
    pub first: Duration,
    pub max: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    pub kind: Kind,
    pub isolation: Isolation,
    pub order: Order,
    /// Whether the header [`DUE_HEADER`](super::delay::DUE_HEADER) has an effect.
    pub has_delays: bool,
    /// At least 1. It has no effect with [`OnFailure::Retry`].
    pub deliveries_max: u16,
    pub on_failure: OnFailure,
    pub backoff: Backoff,
    /// The duration of a lock, and the default for that of a lease.
    pub lock_duration: Duration,
    /// Maximum number of jobs of the partition that workers hold.
    pub held_max: usize,
    pub is_paused: bool,
    /// It is also paused before this time, in milliseconds since the Unix epoch.
    pub paused_until_ms: i64,
    /// `None`: its deliveries have no rate.
    pub pace: Option<Pace>,
    /// For how long a queue remembers the id of a job.
    pub id_window: Duration,
    /// The size of the unfinished jobs from which a queue rejects new ones, in bytes.
    pub bytes_max: Option<u64>,
}

impl Policy {
    /// The defaults of Kafka.
    pub const PLAIN: Self = Self {
        kind: Kind::Plain,
        isolation: Isolation::ReadUncommitted,
        order: Order::None,
        has_delays: false,
        deliveries_max: 5,
        on_failure: OnFailure::Drop,
        backoff: Backoff {
            first: Duration::ZERO,
            max: Duration::from_mins(15),
        },
        lock_duration: Duration::from_secs(30),
        held_max: 2000,
        is_paused: false,
        paused_until_ms: 0,
        pace: None,
        id_window: super::ids::WINDOW_DEFAULT,
        bytes_max: None,
    };

    /// The defaults of a declared queue.
    pub const QUEUE: Self = Self {
        kind: Kind::Queue,
        isolation: Isolation::ReadCommitted,
        has_delays: true,
        on_failure: OnFailure::DeadLetter,
        backoff: Backoff {
            first: Duration::from_secs(1),
            ..Self::PLAIN.backoff
        },
        held_max: super::limits::HELD_MAX,
        ..Self::PLAIN
    };

    /// `now_ms` is in milliseconds since the Unix epoch.
    pub fn is_paused_at(&self, now_ms: i64) -> bool {
        self.is_paused || self.end_of_pause(now_ms).is_some()
    }

    /// The time at which the present pause ends by itself.
    pub fn end_of_pause(&self, now_ms: i64) -> Option<i64> {
        Some(self.paused_until_ms).filter(|end_ms| !self.is_paused && now_ms.max(0) < *end_ms)
    }

    /// Only a queue has notes, parked jobs, ids and endings. Only there does an outcome count after the end of its lease.
    pub fn is_queue(&self) -> bool {
        self.kind == Kind::Queue
    }
}

impl Backoff {
    /// The wait after so many deliveries. `salt` selects a jitter of up to a quarter more, so that jobs which failed together do
    /// not return together.
    pub fn after(self, deliveries: u16, salt: u64) -> Duration {
        const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
        let factor = 2u32.saturating_pow(deliveries.saturating_sub(1).into());
        let wait = self
            .first
            .saturating_mul(factor)
            .min(self.max.max(self.first));
        let [fraction, ..] = salt.wrapping_mul(GOLDEN_RATIO).to_be_bytes();
        wait + wait / 4 * fraction.into() / 256
    }
}
