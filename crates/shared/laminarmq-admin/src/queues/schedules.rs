//! The schedules of queues.

use laminarmq_control::queues::schedules::{ScheduleDescription, SchedulePage};
use laminarmq_control::queues::{QueueError, QueueRequest};
pub use laminarmq_types::queues::schedules::{ALL_JOBS_BYTES_MAX, PARTITION};

use super::send;
use crate::Admin;

/// Those of one queue, or of all that the caller may describe, in the order of their queues and names.
pub async fn list(
    admin: &Admin,
    queue: Option<&str>,
) -> Result<Vec<ScheduleDescription>, QueueError> {
    let mut schedules = Vec::new();
    let mut after = None;
    loop {
        let request = QueueRequest::Schedules {
            queue: queue.map(str::to_owned),
            after: after.clone(),
        };
        let page: SchedulePage = send(admin, request, QueueError::is_transient).await?;
        schedules.extend(page.schedules);
        if page.next.is_none() || page.next == after {
            return Ok(schedules);
        }
        after = page.next;
    }
}
