//! Finds the finished jobs that are still records of a queue. In another queue, each of them would be a new job.

use std::collections::BTreeMap;

use laminarmq_client::{Assignment, CLIENT_ID, Client, ClientError, Consumer, Coordinator};

/// Where the unfinished jobs of a queue are.
#[derive(Debug)]
pub(crate) struct UnfinishedJobs {
    /// For each partition, the offset of its oldest unfinished job, and its end.
    pub(crate) bounds: BTreeMap<i32, (i64, i64)>,
    /// A partition that has finished jobs within these bounds.
    pub(crate) mixed_partition: Option<i32>,
}

impl UnfinishedJobs {
    /// `bounds` are those of the records of the queue.
    pub(crate) async fn find(
        client: &Client,
        queue: &str,
        bounds: &BTreeMap<i32, (i64, i64)>,
    ) -> Result<Self, ClientError> {
        let mut found = Self {
            bounds: bounds.clone(),
            mixed_partition: None,
        };
        let mut offsets = match Coordinator::shared(client, queue, CLIENT_ID)
            .share_offsets()
            .await
        {
            Err(ClientError::NoSuchGroup(_)) => return Ok(found),
            offsets => offsets?,
        };
        if let Some((_, error)) = offsets
            .missing
            .remove(queue)
            .and_then(|mut errors| errors.pop_first())
        {
            return Err(error);
        }
        let counts = offsets.unfinished.remove(queue).unwrap_or_default();
        for (partition, oldest) in offsets.start.remove(queue).unwrap_or_default() {
            let Some((start, end)) = found.bounds.get_mut(&partition) else {
                continue;
            };
            let unfinished = counts.get(&partition).copied().unwrap_or(i64::MAX);
            *start = if unfinished == 0 {
                *end
            } else {
                oldest.max(*start).min(*end)
            };
            let range = Assignment {
                partition,
                from: *start,
                to: Some(*end),
            };
            if found.mixed_partition.is_none()
                && *end - *start > unfinished
                && has_more_records(client, queue, range, unfinished).await?
            {
                found.mixed_partition = Some(partition);
            }
        }
        Ok(found)
    }
}

/// Offsets do not tell: those of markers and of duplicates have no records.
async fn has_more_records(
    client: &Client,
    queue: &str,
    range: Assignment,
    count: i64,
) -> Result<bool, ClientError> {
    let mut consumer = Consumer::open(client, queue, &[range]);
    let mut records = 0;
    while records <= count
        && let Some(delivery) = consumer.next().await
    {
        for record in delivery?.records() {
            record?;
            records += 1;
        }
    }
    Ok(records > count)
}
