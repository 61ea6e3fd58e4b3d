//! Finds the jobs to which their senders have given an id.

use super::queue::Queue;
use crate::queues::leaders::concurrently;
use crate::queues::limits::SEARCH_TIME_MAX;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{JobId, JobRefusal, QueueError};
use laminarmq_metadata::access::Op;
use laminarmq_types::queues::ids;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Matches {
    pub(super) jobs: BTreeSet<JobId>,
    /// Why there may be more.
    pub(super) error: Option<QueueError>,
}

impl Matches {
    pub(super) fn join(mut self, other: Self) -> Self {
        self.jobs.extend(other.jobs);
        self.error = self.error.or(other.error);
        self
    }

    /// Whether the window has the id, so that only jobs from outside of it remain to be searched.
    pub(super) fn cover_window(&self) -> bool {
        self.error.is_none() && !self.jobs.is_empty()
    }

    pub(super) fn only(self) -> Result<JobId, QueueError> {
        let mut jobs = self.jobs.into_iter();
        match (jobs.next(), jobs.next()) {
            (Some(job), None) => Ok(job),
            (None, _) => Err(self.error.unwrap_or(JobRefusal::Unknown.into())),
            (Some(first), Some(second)) => Err(QueueError::Invalid(format!(
                "the jobs {first} and {second} both have this id; name one of them"
            ))),
        }
    }
}

/// The jobs that have got the id within the window, whether they are finished or not. It reads no record.
pub(super) async fn recent(
    queue: &Queue<'_, impl Op>,
    partitions: Vec<i32>,
    id: &str,
) -> Result<Matches, QueueError> {
    ids::checked(id.as_bytes()).map_err(|error| QueueError::Invalid(error.to_string()))?;
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    let requests = Vec::from_iter(partitions.into_iter().map(|partition| async move {
        let found = queue
            .partition(partition, deadline)
            .find_id(queue.name(), id)
            .await;
        let offsets = found.iter().flatten();
        Matches {
            jobs: offsets.map(|&offset| JobId { partition, offset }).collect(),
            error: found.err().map(QueueError::from),
        }
    }));
    let matches = concurrently(requests).await.into_iter();
    Ok(matches.fold(Matches::default(), Matches::join))
}

/// The unfinished jobs with the id, however old they are. `began` is the monotonic time of the request. If the caller has the
/// [`recent`] ones, `skips_window` leaves out the jobs that only they can be.
pub(super) async fn unfinished(
    queue: &Queue<'_, impl Op>,
    id: &str,
    began: Duration,
    skips_window: bool,
) -> Matches {
    let partitions = queue.partitions().into_iter();
    let searches = partitions
        .map(|partition| search(queue, partition, id, began + SEARCH_TIME_MAX, skips_window));
    let matches = concurrently(searches.collect()).await.into_iter();
    matches.fold(Matches::default(), Matches::join)
}

async fn search(
    queue: &Queue<'_, impl Op>,
    partition: i32,
    id: &str,
    deadline: Duration,
    skips_window: bool,
) -> Matches {
    let mut matches = Matches::default();
    let mut next = Some(0);
    while let Some(from) = next {
        if queue.node.env.monotonic() >= deadline {
            matches.error = Some(QueueError::Invalid(format!(
                "the search for the id has reached its limit of {} s at job {partition}-{from}; name a later job by its partition and offset",
                SEARCH_TIME_MAX.as_secs()
            )));
            break;
        }
        match queue
            .partition(partition, deadline)
            .search(queue.name(), id, from, skips_window)
            .await
        {
            Ok(step) => {
                let offsets = step.offsets.into_iter();
                matches
                    .jobs
                    .extend(offsets.map(|offset| JobId { partition, offset }));
                next = step.next;
            }
            Err(error) => {
                matches.error = Some(error.into());
                break;
            }
        }
    }
    matches
}
