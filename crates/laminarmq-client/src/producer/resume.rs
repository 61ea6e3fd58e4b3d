//! Finds out how much an idempotent producer has written, so that another process can continue after it.
//!
//! Every batch in the log has the id of its producer and the sequence number of its first record. So the log has the
//! exact answer, also after a crash, and if others have written to the topic.

use std::collections::BTreeMap;

use super::partition_queue::sequence_after;
use super::{Identity, Sequences};
use crate::{Assignment, Client, ClientError, Consumer};

/// Returns the sequence number after the last record that `producer` has written to each partition of `topic`.
/// `since` has the offset in each partition before which it has written nothing.
pub async fn written_by(
    client: &Client,
    topic: &str,
    producer: Identity,
    since: &BTreeMap<i32, i64>,
) -> Result<Sequences, ClientError> {
    let partitions: Vec<i32> = since.keys().copied().collect();
    let bounds = client.bounds(topic, &partitions).await?;
    let ranges = bounds.into_iter().map(|(partition, (start, end))| {
        let start = start.max(since[&partition]);
        (partition, start, end)
    });
    let ranges: Vec<_> = ranges.filter(|(_, start, end)| start < end).collect();
    let mut found = Sequences::new();
    // Usually no other producer has written to the partition, and the newest batch is sufficient.
    let newest = ranges.iter().map(|&(partition, _, end)| Assignment {
        partition,
        from: end - 1,
        to: Some(end),
    });
    read(client, topic, producer, newest.collect(), &mut found).await?;
    let others = ranges
        .iter()
        .filter(|(partition, ..)| !found.contains_key(partition));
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
    found: &mut Sequences,
) -> Result<(), ClientError> {
    let mut consumer = Consumer::open(client, topic, &ranges);
    while let Some(delivery) = consumer.next().await {
        let delivery = delivery?;
        let partition = delivery.partition;
        for batch in delivery.batches() {
            let batch = batch.map_err(|source| ClientError::Batch { partition, source })?;
            let header = batch.header();
            if (header.producer_id, header.producer_epoch) == (producer.id, producer.epoch) {
                // Compaction may have removed some of its records.
                let count = usize::try_from(header.next_offset() - header.base_offset);
                let count = count.unwrap_or(0);
                found.insert(partition, sequence_after(header.base_sequence, count));
            }
        }
    }
    Ok(())
}
