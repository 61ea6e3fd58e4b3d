//! What is wrong with the jobs of a partition.

use serde::{Deserialize, Serialize};

/// A finding of the leader of a partition about one of its share groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueTrouble {
    /// Names the group and the partition, as far as the caller may describe them.
    pub subject: String,
    pub cause: QueueCause,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum QueueCause {
    Stalled {
        reason: String,
    },
    DeadLetters {
        count: u64,
        reason: String,
    },
    /// It is a problem only while a disk is full, which may be that of another replica.
    OldestJob {
        offset: u64,
        log_bytes: u64,
    },
    /// The subject is a node, whose free disk space is kept for outcomes and dead letters.
    NoRoom,
    /// The queue has reached its size, and no job is held or can be delivered.
    Full,
    OutOfIds,
    /// One of a later version.
    #[serde(other)]
    Other,
}

impl QueueTrouble {
    /// What is wrong, and the next step.
    pub(crate) fn texts(&self) -> (String, &'static str) {
        let subject = &self.subject;
        match &self.cause {
            QueueCause::Stalled { reason } => (
                format!("{subject} takes up no further jobs, because {reason}"),
                "check why its workers do not finish their jobs, and the log of the node; raise --memory if that is full",
            ),
            QueueCause::DeadLetters { count, reason } => (
                format!(
                    "{subject} cannot store its dead letters, of which it has {count}: {reason}"
                ),
                "the jobs are kept; their destination must exist, have a leader and room, and have errors.deadletterqueue.group.enable=true",
            ),
            QueueCause::OldestJob { offset, log_bytes } => (
                format!(
                    "{subject} has {} MiB, and its unfinished job at offset {offset} keeps all later records",
                    log_bytes.div_ceil(1 << 20)
                ),
                "let workers finish the oldest jobs, which `laminarmq queue peek` shows, or remove all with `laminarmq queue purge`",
            ),
            QueueCause::NoRoom => (
                format!(
                    "the queues of {subject} reject new jobs, because the rest of its disk is needed to finish those that they have"
                ),
                "run workers, or make the disk larger",
            ),
            QueueCause::Full => (
                format!(
                    "{subject} rejects new jobs, because jobs that workers cannot take yet fill it"
                ),
                "raise its limit with `laminarmq queue alter --max-bytes`, or remove jobs with `laminarmq queue cancel`",
            ),
            QueueCause::OutOfIds => (
                format!("{subject} rejects jobs with new ids, because it can remember no more"),
                "shorten its window with `laminarmq queue alter --id-window`, or raise --memory",
            ),
            QueueCause::Other => (
                format!("{subject} has a problem"),
                "check the log of its leader",
            ),
        }
    }
}
