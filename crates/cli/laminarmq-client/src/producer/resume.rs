//! Finds out how much an idempotent producer has written, so that another process can continue after it.
//!
//! Every batch in the log has the id of its producer and the sequence number of its first record. So the log has the
//! exact answer, also after a crash, and if others have written to the topic.

use std::collections::BTreeMap;

use laminarmq_kafka::batch::Batch;

use super::partition_queue::sequence_after;
use super::{Identity, Sequences};
use crate::{Assignment, Client, ClientError, Consumer, Landmark};

/// What a producer has left in the partitions of a topic.
#[derive(Debug, Default)]
pub struct Trace {
    /// The sequence number after its last record.
    pub sequences: Sequences,
    /// The offset after that record.
    pub ends: BTreeMap<i32, i64>,
    /// The digest of that record, if the partition still has it as it was sent.
    pub digests: BTreeMap<i32, u64>,
}

/// Finds the last record that `producer` has written to each partition of `topic`.
/// `since` has the offset in each partition before which it has written nothing.
pub async fn written_by(
    client: &Client,
    topic: &str,
    producer: Identity,
    since: &BTreeMap<i32, i64>,
) -> Result<Trace, ClientError> {
    let partitions: Vec<i32> = since.keys().copied().collect();
    let bounds = client.bounds(topic, &partitions).await?;
    let ranges = bounds.into_iter().map(|(partition, (start, end))| {
        let start = start.max(since[&partition]);
        (partition, start, end)
    });
    let ranges: Vec<_> = ranges.filter(|(_, start, end)| start < end).collect();
    let mut found = Trace::default();
    // Usually no other producer has written to the partition, and the newest batch is sufficient.
    let newest = ranges.iter().map(|&(partition, _, end)| Assignment {
        partition,
        from: end - 1,
        to: Some(end),
    });
    read(client, topic, producer, newest.collect(), &mut found).await?;
    let others = ranges
        .iter()
        .filter(|(partition, ..)| !found.sequences.contains_key(partition));
    let others = others.map(|&(partition, from, end)| Assignment {
        partition,
        from,
        to: Some(end),
    });
    let others = others.collect();
    read(client, topic, producer, others, &mut found).await?;
    Ok(found)
}

async fn read(
    client: &Client,
    topic: &str,
    producer: Identity,
    ranges: Vec<Assignment>,
    found: &mut Trace,
) -> Result<(), ClientError> {
    let mut consumer = Consumer::open(client, topic, &ranges);
    while let Some(delivery) = consumer.next().await {
        let delivery = delivery?;
        let partition = delivery.partition;
        let mut last = None;
        for batch in delivery.batches() {
            let batch = batch.map_err(|source| ClientError::Batch { partition, source })?;
            let header = batch.header();
            if (header.producer_id, header.producer_epoch) == (producer.id, producer.epoch) {
                // Compaction may have removed some of its records.
                let count = usize::try_from(header.next_offset() - header.base_offset);
                let count = count.unwrap_or(0);
                found
                    .sequences
                    .insert(partition, sequence_after(header.base_sequence, count));
                last = Some(batch);
            }
        }
        if let Some(batch) = last {
            found.ends.insert(partition, batch.header().next_offset());
            match last_digest(&batch) {
                Some(digest) => found.digests.insert(partition, digest),
                None => found.digests.remove(&partition),
            };
        }
    }
    Ok(())
}

fn last_digest(batch: &Batch) -> Option<u64> {
    let header = batch.header();
    let last = Landmark::in_batch(header.next_offset(), batch).ok()??;
    let is_as_sent = !header.attributes.is_log_append_time();
    (is_as_sent && last.offset == header.last_offset()).then_some(last.digest)
}
