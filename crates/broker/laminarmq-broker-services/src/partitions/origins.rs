//! Remembers where the large buffers of a fetch come from, so that a connection can drop them while its client takes no bytes.

use super::memory;
use super::plan::{Target, plan};
use super::read::{Batches, read};
use crate::NodeContext;
use crate::tiering::Filling;
use bytes::Bytes;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_broker_node::limits::DROPPED_BUFFER_BYTES_MIN;
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES};
use laminarmq_replica::{FetchQuery, Isolation, Offset};
use laminarmq_shard::ReadFrom;
use std::fmt;

/// The batch in the local log that ends with a buffer.
#[derive(Clone)]
pub struct Origin {
    /// Reads only that batch.
    target: Target,
    header: BatchHeader,
    /// The address after the buffer, which stays the same while it is sent.
    end: usize,
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Origin").field(&self.header).finish()
    }
}

fn end_of(buffer: &[u8]) -> usize {
    buffer.as_ptr_range().end.addr()
}

impl Origin {
    /// Adds the origins of the large buffers that a target has read.
    pub(super) fn collect(target: &Target, batches: &Batches, origins: &mut Vec<Self>) {
        if !batches.are_stored || !matches!(target.filling, Filling::Local) {
            return;
        }
        for (at, buffer) in batches.records.iter().enumerate() {
            if buffer.len() >= DROPPED_BUFFER_BYTES_MIN
                && let Some(header) = header_of(&batches.records[..=at])
            {
                origins.push(Self::new(target, header, buffer));
            }
        }
    }

    fn new(target: &Target, header: BatchHeader, buffer: &[u8]) -> Self {
        // A trim may have removed the first offset of the batch. A committed batch is the same under every leader.
        let query = FetchQuery {
            offset: Offset((header.next_offset() - 1).unsigned_abs()),
            max_bytes: 0,
            at_least_one: true,
            isolation: Isolation::ReadUncommitted,
        };
        let target = Target {
            query: Some(query),
            epoch: None,
            from: ReadFrom::AnyVoter,
            ..target.clone()
        };
        Self {
            target,
            header,
            end: end_of(buffer),
        }
    }

    /// Whether `rest` is its buffer, or the end of it.
    pub fn is_of(&self, rest: &[u8]) -> bool {
        self.end == end_of(rest)
    }

    /// Reads the last `length` bytes of the batch again, once the account has memory for it. Returns `None` if this node has deleted
    /// or compacted the batch meanwhile, or cannot read it.
    pub async fn read_again(
        &mut self,
        context: &NodeContext,
        account: &Account,
        length: usize,
    ) -> Option<(Bytes, Reservation)> {
        let targets = std::slice::from_mut(&mut self.target);
        let plans = plan(context, targets).await;
        let (plans, memory) = memory::reserve(context, account, targets, plans, 0).await;
        let records = read(context, plans).await.pop()?.ok()?.records;
        if header_of(&records)? != self.header {
            return None;
        }
        let rest = last_bytes(&records, length)?;
        self.end = end_of(&rest);
        Some((rest, memory))
    }
}

/// The header of the batch that ends with the last buffer. The tail cache has it in a buffer of its own.
fn header_of(buffers: &[Bytes]) -> Option<BatchHeader> {
    let (last, earlier) = buffers.split_last()?;
    let separate = earlier.last().and_then(|head| {
        let header = BatchHeader::parse(head).ok()?;
        (head.len() == HEAD_BYTES && header.size == HEAD_BYTES + last.len()).then_some(header)
    });
    separate.or_else(|| {
        BatchHeader::parse(last)
            .ok()
            .filter(|it| it.size == last.len())
    })
}

/// A batch that was one buffer when it came from a file may be two when it comes from the tail cache.
fn last_bytes(batch: &[Bytes], length: usize) -> Option<Bytes> {
    let buffer = match batch.last()? {
        last if last.len() >= length => last.clone(),
        _ => batch.concat().into(),
    };
    Some(buffer.slice(buffer.len().checked_sub(length)?..))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_of_a_batch_may_begin_in_its_separate_header() {
        let batch = ["head", "body"].map(Bytes::from);
        let rests = [3, 6, 9].map(|length| last_bytes(&batch, length));
        assert_eq!(rests, [Some("ody".into()), Some("adbody".into()), None]);
    }
}
