//! Reads like a client: decodes the bytes of a fetch into records.

use bytes::Bytes;
use laminarmq::poll_ready;
use laminarmq_kafka::batch::{BatchLimits, batches};
use laminarmq_replica::{EntryKind, FetchPlan, FetchQuery, Isolation, Offset, Replica};

use crate::disk::Disk;
use crate::history::Read;

/// Reads the batches of a plan that are in a tier.
pub(crate) type Fill<'a> = &'a dyn Fn(&mut FetchPlan<Disk>) -> Result<(), String>;

/// The response of a node to a fetch.
pub(crate) struct Fetched {
    pub(crate) records: Vec<Read>,
    /// The offset after the last batch, from which a client continues. It may have no records.
    pub(crate) next: u64,
    /// The log start offset and the high watermark.
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// One fetch. `None` if the node does not know the high watermark yet, or if the offset is past it.
pub(crate) fn fetch(
    node: u64,
    replica: &Replica<Disk>,
    from: u64,
    max_bytes: u64,
) -> Result<Option<Fetched>, String> {
    fetch_with(node, replica, from, max_bytes, &|_| Ok(()))
}

fn fetch_with(
    node: u64,
    replica: &Replica<Disk>,
    from: u64,
    max_bytes: u64,
    fill: Fill<'_>,
) -> Result<Option<Fetched>, String> {
    let query = FetchQuery {
        offset: Offset(from),
        max_bytes,
        at_least_one: true,
        isolation: Isolation::ReadCommitted,
    };
    let Ok(mut plan) = replica.fetch(query) else {
        return Ok(None);
    };
    fill(&mut plan)?;
    let (start, end) = (plan.start_offset.get(), plan.high_watermark.get());
    let bytes = plan
        .read()
        .map_err(|error| format!("node {node} cannot read {from}: {error}"))?;
    let (records, next) = decode(node, Bytes::from(bytes.concat()), from)?;
    Ok(Some(Fetched {
        records,
        next,
        start,
        end,
    }))
}

/// The records of consecutive batches.
pub(crate) fn records_of(node: u64, bytes: Bytes, from: u64) -> Result<Vec<Read>, String> {
    Ok(decode(node, bytes, from)?.0)
}

/// The records of consecutive batches, and the offset after the last batch.
fn decode(node: u64, bytes: Bytes, from: u64) -> Result<(Vec<Read>, u64), String> {
    let (mut records, mut next) = (Vec::new(), from);
    for batch in batches(bytes) {
        let bad = |error| format!("node {node} returned an invalid batch near {from}: {error}");
        let batch = batch.map_err(bad)?;
        batch.verify().map_err(bad)?;
        next = u64::try_from(batch.header().next_offset()).map_err(|_| "a negative offset")?;
        for record in batch.records(&BatchLimits::default()).map_err(bad)? {
            let record = record.map_err(bad)?;
            let offset =
                u64::try_from(record.offset).map_err(|_| "a negative offset".to_owned())?;
            // A tombstone is identified by its header.
            let header = || {
                record
                    .headers
                    .first()
                    .and_then(|header| header.value.clone())
            };
            let value = record.value.clone().or_else(header).unwrap_or_default();
            let value = String::from_utf8(value.to_vec()).map_err(|_| "not text".to_owned())?;
            records.push(Read {
                node,
                offset,
                value,
            });
        }
    }
    Ok((records, next))
}

/// Whether a follower has applied fillers, but not the batch after them yet.
pub(crate) fn ends_in_gap(replica: &Replica<Disk>) -> bool {
    let last = poll_ready(replica.log().entry(replica.applied_index().get()));
    !replica.is_leader() && !last.is_ok_and(|last| EntryKind::stored_has_offsets(last.kind))
}

/// Reads all visible records of a node.
pub(crate) fn read_all(node: u64, replica: &Replica<Disk>) -> Result<Vec<Read>, String> {
    read_all_with(node, replica, &|_| Ok(()))
}

/// The same for a partition that may have a tier.
pub(crate) fn read_all_with(
    node: u64,
    replica: &Replica<Disk>,
    fill: Fill<'_>,
) -> Result<Vec<Read>, String> {
    let (start, end) = (replica.start_offset().get(), replica.high_watermark().get());
    let mut records: Vec<Read> = Vec::new();
    let mut next = start;
    while next < end {
        let more = fetch_with(node, replica, next, 1 << 20, fill)?;
        let (more, after) = more.map_or((Vec::new(), next), |it| (it.records, it.next));
        if after <= next && ends_in_gap(replica) {
            break;
        }
        if after <= next {
            return Err(format!(
                "node {node} has nothing at {next}, below its high watermark {end}"
            ));
        }
        records.extend(more.into_iter().filter(|record| record.offset >= next));
        next = after;
    }
    Ok(records)
}
