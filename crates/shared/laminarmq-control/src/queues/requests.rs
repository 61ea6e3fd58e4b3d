//! What a client can ask of a queue.

use super::schedules::{ScheduleAction, ScheduleCursor};
use super::{Counts, JobId, JobSelector, Priorities, Rate, Verdict};
use laminarmq_types::queues::{JobAction, Order, RemovedIds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum QueueRequest {
    /// Returns a [`QueuePage`](super::QueuePage) of those that the caller may describe.
    List {
        /// The field `next` of the previous page.
        after: Option<String>,
    },
    /// With the name of the queue.
    On(String, QueueAction),
    /// As [`QueueAction::Receive`], from the first of the queues that has jobs. Returns an `Option` of [`ReceivedFrom`](super::ReceivedFrom).
    Receive {
        queues: Priorities,
        jobs_max: usize,
        lease_ms: Option<u64>,
    },
    /// As [`QueueAction::Wait`], for a job in any of the queues.
    Wait { queues: Priorities, wait_ms: u64 },
    /// Returns a [`SchedulePage`](super::schedules::SchedulePage) of one queue, or of all that the caller may describe.
    Schedules {
        queue: Option<String>,
        /// The field `next` of the previous page.
        after: Option<ScheduleCursor>,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum QueueAction {
    /// Creates the queue, and that of its dead letters. It can be repeated after a failure. Returns nothing.
    Create(NewQueue),
    /// Sets the options that are not `None`. Returns nothing.
    Alter(QueueOptions),
    /// Returns a [`QueueDescription`](super::QueueDescription).
    Describe,
    /// Fails unless the queue exists. It needs no right on the group, and asks no leader. Returns
    /// [`delay_max_ms`](super::QueuePolicy::delay_max_ms).
    Find,
    /// Returns `true` once a job may be ready, or `false` after this time, which is at most
    /// [`JOB_WAIT_MAX`](crate::limits::JOB_WAIT_MAX). It takes no job, so the client may close its connection meanwhile.
    Wait { wait_ms: u64 },
    /// Leases ready jobs, and does not wait for new ones. Returns what was [`Received`](super::Received).
    Receive {
        /// A number above [`JOBS_MAX`](crate::limits::JOBS_MAX) means that.
        jobs_max: usize,
        /// `None`: the default of the queue.
        lease_ms: Option<u64>,
    },
    /// Takes at most [`JOBS_MAX`](crate::limits::JOBS_MAX) receipts. Returns a `Result<(), QueueError>` for each.
    Report(Vec<Verdict>),
    /// Returns the oldest unfinished jobs as [`Peeked`](super::Peeked), and takes none.
    Peek { jobs_max: usize },
    /// Removes all unfinished jobs, but no dead letters. Returns what was [`Purged`].
    PurgeWith(RemovedIds),
    /// Moves dead letters back into the queue, for a few seconds. Returns a [`RedriveStep`].
    Redrive {
        /// [`RedriveStep::next`] of the previous step.
        cursor: Option<String>,
    },
    /// Returns nothing.
    Delete(DeadLetters),
    /// Returns a [`JobReport`](super::JobReport).
    Job(JobSelector, JobAction),
    /// Moves one dead letter back into the queue. Returns a [`RedriveStep`].
    RedriveLetter(JobId),
    /// Returns the name of the partitioner that senders must use, if the queue has one.
    Partitioner,
    /// Returns the time that the node compares with due times, in milliseconds since the Unix epoch.
    Time,
    /// As [`Self::PurgeWith`], and leaves the jobs that have arrived since a description. It is safe to repeat.
    PurgeBefore(PurgeBounds, RemovedIds),
    /// With the name of the schedule.
    Schedule(String, ScheduleAction),
    /// Replaces a job that waits with one that is due at this time, in milliseconds since the Unix epoch. Returns its [`JobId`].
    Move(JobSelector, i64),
}

/// Where the jobs of a queue ended when it was described.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeBounds {
    /// That of the topic. A later queue with the same name is not purged.
    pub id: [u8; 16],
    /// The end offset of each partition. Partitions that were added since are not purged.
    pub ends: Vec<i64>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Purged {
    /// The jobs that were unfinished just before.
    pub jobs: Counts,
    /// The number of ids of removed jobs that the purge has kept or freed.
    pub id_count: u64,
}

/// What is `None` has its default.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NewQueue {
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub order: Order,
    #[serde(flatten)]
    pub options: QueueOptions,
    /// Further configs of the topic.
    pub configs: BTreeMap<String, String>,
}

/// What can be changed while a queue has jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueOptions {
    pub deliveries_max: Option<u32>,
    pub backoff_ms: Option<u64>,
    pub backoff_max_ms: Option<u64>,
    pub lease_ms: Option<u64>,
    pub delay_max_ms: Option<u64>,
    /// The size of a partition from which it rejects new jobs.
    pub bytes_max: Option<u64>,
    /// The number of jobs that workers may hold at once; 0 for no limit.
    pub held_max: Option<u64>,
    pub id_window_ms: Option<u64>,
    pub is_paused: Option<bool>,
    /// With `is_paused`: the pause ends by itself after this time.
    pub pause_ms: Option<u64>,
    pub rate: Option<Rate>,
    /// The number of deliveries that a queue with a rate saves up.
    pub burst: Option<u32>,
}

impl QueueOptions {
    pub fn pause() -> Self {
        Self {
            is_paused: Some(true),
            ..Self::default()
        }
    }

    pub fn resume() -> Self {
        Self {
            is_paused: Some(false),
            ..Self::default()
        }
    }
}

/// What the deletion of a queue does to the topic `dlq.NAME`. It is kept in any case if another queue uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeadLetters {
    Delete,
    Keep,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RedriveStep {
    pub moved: u64,
    /// Letters that stay, because they are of another topic, or the queue rejects them.
    pub skipped: u64,
    /// Why the last of those stays.
    pub skip_reason: Option<String>,
    /// `None`: it has reached the letters that arrived after its first step.
    pub next: Option<String>,
}
