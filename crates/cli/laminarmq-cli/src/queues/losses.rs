//! The warning of a command of topics that removes unfinished jobs.
//!
//! It never makes the command fail: the broker may be a Kafka, and deletions are how an operator frees a full disk.

use laminarmq_client::Client;
use laminarmq_control::queues::{PartitionProgress, QueueAction, QueueDescription, QueueRequest};
use laminarmq_text::output::{self, human};
use serde::de::IgnoredAny;

use super::client::QueueClient;
use super::limits::RESPONSE_WAIT_MAX;

/// What a command removes of a topic.
pub(crate) enum Removal {
    Everything,
    /// Partitions, each with the first offset that it keeps.
    Before(Vec<(i32, i64)>),
}

/// A number of unfinished jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Exactly(u64),
    /// Some of the removed records may be finished.
    AtMost(u64),
    /// A leader has not responded, or the user may not describe the group.
    Unknown,
}

/// Prints a warning for each of these topics that is a queue and loses jobs.
pub(crate) async fn warn(client: &Client, removals: Vec<(&String, Removal)>) {
    let Ok(queues) = QueueClient::new(client.clone()).await else {
        return;
    };
    for (name, removal) in removals {
        let request = |action| QueueRequest::On(name.clone(), action);
        let found = queues
            .call::<IgnoredAny>(request(QueueAction::Find), RESPONSE_WAIT_MAX)
            .await;
        let described = match found {
            Ok(_) => {
                queues
                    .call(request(QueueAction::Describe), RESPONSE_WAIT_MAX)
                    .await
            }
            Err(error) if error.is_transient() => return,
            Err(_) => continue,
        };
        let loss = described.map(|queue: QueueDescription| removal.loss(&queue.partitions));
        let jobs = match loss.unwrap_or(Loss::Unknown) {
            Loss::Exactly(0) => continue,
            Loss::Exactly(count) => human::plural(count, "unfinished job"),
            Loss::AtMost(count) => format!("up to {}", human::plural(count, "unfinished job")),
            Loss::Unknown => String::from("an unknown number of unfinished jobs"),
        };
        output::warn(format_args!(
            "`{name}` is a queue, and the records to delete include {jobs}"
        ));
    }
}

impl Removal {
    fn loss(&self, partitions: &[Option<PartitionProgress>]) -> Loss {
        let losses = (0..).zip(partitions).filter_map(|(partition, progress)| {
            let kept = self.first_kept(partition)?;
            Some(
                progress
                    .as_ref()
                    .map_or(Loss::Unknown, |progress| Loss::before(kept, progress)),
            )
        });
        losses.fold(Loss::Exactly(0), Loss::plus)
    }

    /// `None`: the partition is not changed.
    fn first_kept(&self, partition: i32) -> Option<i64> {
        match self {
            Self::Everything => Some(i64::MAX),
            Self::Before(starts) => starts
                .iter()
                .find(|(number, _)| *number == partition)
                .map(|(_, start)| *start),
        }
    }
}

impl Loss {
    fn before(kept: i64, progress: &PartitionProgress) -> Self {
        let span = |start: i64, end: i64| u64::try_from(end.saturating_sub(start)).unwrap_or(0);
        let unfinished = progress.counts.unfinished();
        let most = unfinished.min(span(progress.start_offset, kept));
        let least = unfinished.saturating_sub(span(kept, progress.end_offset));
        if least < most || progress.counts.is_estimate && most > 0 {
            Self::AtMost(most)
        } else {
            Self::Exactly(most)
        }
    }

    fn plus(self, other: Self) -> Self {
        match (self, other) {
            (Self::Unknown, _) | (_, Self::Unknown) => Self::Unknown,
            (Self::Exactly(one), Self::Exactly(other)) => Self::Exactly(one.saturating_add(other)),
            (
                Self::Exactly(one) | Self::AtMost(one),
                Self::Exactly(other) | Self::AtMost(other),
            ) => Self::AtMost(one.saturating_add(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_control::queues::Counts;

    use super::*;

    #[test]
    fn loss_is_exact_unless_finished_jobs_may_be_on_either_side() {
        let with = |ready| {
            Some(PartitionProgress {
                start_offset: 10,
                end_offset: 20,
                counts: Counts {
                    ready,
                    ..Counts::default()
                },
                ..PartitionProgress::default()
            })
        };
        let partitions = [with(10), with(4), None];
        for (starts, loss) in [
            (vec![(0, 10), (1, 3)], Loss::Exactly(0)),
            (vec![(0, 13)], Loss::Exactly(3)),
            (vec![(1, 20)], Loss::Exactly(4)),
            (vec![(0, 13), (1, 16)], Loss::AtMost(7)),
            (vec![(0, 13), (2, 1)], Loss::Unknown),
        ] {
            assert_eq!(Removal::Before(starts).loss(&partitions), loss);
        }
        assert_eq!(
            Removal::Everything.loss(&partitions[..2]),
            Loss::Exactly(14)
        );
    }
}
