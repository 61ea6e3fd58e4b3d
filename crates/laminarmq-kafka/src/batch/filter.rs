//! Removes records from a stored batch, for log compaction.
//!
//! - Offsets never change. The remaining records keep their offset deltas, and the batch keeps its base offset and last
//!   offset delta, so it has the same range of offsets as before, with gaps.
//! - Producer id, epoch, base sequence and max timestamp are kept as well: duplicates are detected and timestamps are looked
//!   up as before.
//! - A batch of which no record remains is a header with a record count of 0, as in Kafka. Consumers continue after its
//!   last offset.
//! - **Tombstones** (records without a value) are removed later than other records. The time from which they may be removed
//!   is the delete horizon. As in Kafka, it replaces the base timestamp of the batch, with a flag in the attributes. The
//!   timestamp deltas are relative to it, so that consumers need not know about it. Control records count as tombstones.
//!
//! The memory is that for the decompressed records (see [`BatchLimits`]) and for the new batch.

use bytes::Bytes;

use super::compression::{Compression, compress, decompress};
use super::error::BatchError;
use super::header::{BatchHeader, HEAD_BYTES, frame};
use super::input::{Input, SliceInput};
use super::record::{self, Fields};
use super::validate::BatchLimits;
use crate::primitives::varint;
use std::borrow::Cow;
use std::ops::Range;

/// The fields of a record that determine whether compaction retains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordKey<'a> {
    /// The offset of the record.
    pub offset: i64,
    /// The key; `None` if the record has none.
    pub key: Option<&'a [u8]>,
    /// Whether the record has a value. If not, it is a tombstone.
    pub has_value: bool,
}

/// Passes the keys of all records of a batch to `visit`, in order.
///
/// `batch` must be exactly one batch; its CRC is not checked (see [`verify`](super::verify)).
pub fn visit_keys(
    batch: &[u8],
    limits: &BatchLimits,
    mut visit: impl FnMut(RecordKey<'_>),
) -> Result<(), BatchError> {
    let header = frame(batch)?;
    let data = records_of(&batch[HEAD_BYTES..], &header, limits)?;
    each_record(&data, &header, |_, key| visit(key))
}

/// Returns the batch without the records for which `retain` returns false, or `None` if nothing changes.
///
/// If `delete_horizon_ms` is set, and the batch retains tombstones and has no delete horizon yet, the new batch has this one.
///
/// `batch` must be exactly one batch; its CRC is not checked (see [`verify`](super::verify)).
pub fn retain_records(
    batch: &[u8],
    limits: &BatchLimits,
    delete_horizon_ms: Option<i64>,
    retain: impl FnMut(RecordKey<'_>) -> bool,
) -> Result<Option<Bytes>, BatchError> {
    let header = frame(batch)?;
    retain_records_in(
        header,
        &batch[HEAD_BYTES..],
        limits,
        delete_horizon_ms,
        retain,
    )
}

/// As [`retain_records`], for a batch that is given as its header and the bytes after that.
pub fn retain_records_in(
    header: BatchHeader,
    body: &[u8],
    limits: &BatchLimits,
    delete_horizon_ms: Option<i64>,
    mut retain: impl FnMut(RecordKey<'_>) -> bool,
) -> Result<Option<Bytes>, BatchError> {
    let data = records_of(body, &header, limits)?;
    // Consecutive retained records, as ranges of bytes.
    let mut retained: Vec<Range<usize>> = Vec::new();
    let mut records = 0;
    let mut tombstones = 0;
    each_record(&data, &header, |at, key| {
        if !retain(key) {
            return;
        }
        records += 1;
        tombstones += i32::from(!key.has_value || header.attributes.is_control());
        match retained.last_mut() {
            Some(last) if last.end == at.start => last.end = at.end,
            _ => retained.push(at),
        }
    })?;

    let rebased = delete_horizon_ms
        .filter(|_| tombstones > 0 && !header.attributes.has_delete_horizon())
        .and_then(|horizon| Some((horizon, rebase(&header, horizon, &data, &retained)?)));
    if records == header.record_count && rebased.is_none() {
        return Ok(None);
    }
    let mut header = header;
    header.record_count = records;
    if records == 0 {
        header.clear_for_no_records();
    }
    let batch = match (rebased, &retained[..]) {
        (Some((horizon, records)), _) => {
            header.set_delete_horizon(horizon);
            encode(header, &records)
        }
        (None, [one]) => encode(header, &data[one.clone()]),
        (None, parts) => {
            // The gaps are closed in place, so that decompressed records are in memory once.
            let mut records = data.into_owned();
            let mut end = 0;
            for part in parts {
                records.copy_within(part.clone(), end);
                end += part.len();
            }
            encode(header, &records[..end])
        }
    };
    batch.map(Some)
}

/// Returns the batch with the same records and no delete horizon, or `None` if it has none, or needs it for its timestamps.
///
/// `batch` must be exactly one batch; its CRC is not checked (see [`verify`](super::verify)).
pub fn remove_delete_horizon(
    batch: &[u8],
    limits: &BatchLimits,
) -> Result<Option<Bytes>, BatchError> {
    let mut header = frame(batch)?;
    if !header.attributes.has_delete_horizon() {
        return Ok(None);
    }
    let data = records_of(&batch[HEAD_BYTES..], &header, limits)?;
    let base_ms = header.max_timestamp.max(0);
    let all = 0..data.len();
    let Some(records) = rebase(&header, base_ms, &data, &[all]) else {
        return Ok(None);
    };
    header.clear_delete_horizon(base_ms);
    encode(header, &records).map(Some)
}

/// Decompresses the bytes after the header of a batch.
pub(super) fn records_of<'a>(
    records: &'a [u8],
    header: &BatchHeader,
    limits: &BatchLimits,
) -> Result<Cow<'a, [u8]>, BatchError> {
    match header.attributes.codec()? {
        Compression::None => Ok(records.into()),
        codec => Ok(decompress(codec, records, limits.decompressed_bytes_max)?.into()),
    }
}

/// Passes the position and the key of each record to `visit`.
pub(super) fn each_record(
    data: &[u8],
    header: &BatchHeader,
    mut visit: impl FnMut(Range<usize>, RecordKey<'_>),
) -> Result<(), BatchError> {
    let position = |at: u64| usize::try_from(at).expect("a position in a buffer fits into usize");
    let mut input = SliceInput::new(data, 0);
    let mut last = -1;
    let count = u32::try_from(header.record_count).map_err(|_| BatchError::RecordCount {
        record_count: header.record_count,
        last_offset_delta: header.last_offset_delta,
    })?;
    for index in 0..count {
        let start = position(input.position());
        let mut fields = KeyFields::default();
        let deltas = record::scan(&mut input, index, &mut fields)?;
        // Compaction leaves gaps between the offsets, but never changes their order.
        let offset = header.base_offset.checked_add(deltas.offset.into());
        let offset = offset.filter(|_| deltas.offset > last);
        let offset = offset.ok_or(BatchError::OffsetDelta {
            index,
            found: deltas.offset,
        })?;
        last = deltas.offset;
        let key = fields.key.map(|at| position(at.start)..position(at.end));
        let key = RecordKey {
            offset,
            key: key.map(|at| &data[at]),
            has_value: fields.has_value,
        };
        visit(start..position(input.position()), key);
    }
    if last > header.last_offset_delta {
        return Err(BatchError::OffsetDelta {
            index: count - 1,
            found: last,
        });
    }
    if !input.peek()?.is_empty() {
        return Err(BatchError::BytesAfterRecords);
    }
    Ok(())
}

#[derive(Default)]
pub(super) struct KeyFields {
    key: Option<Range<u64>>,
    has_value: bool,
}

impl Fields for KeyFields {
    fn key(&mut self, at: Option<Range<u64>>) {
        self.key = at;
    }

    fn value(&mut self, at: Option<Range<u64>>) {
        self.has_value = at.is_some();
    }

    fn header(&mut self, _: Range<u64>, _: Option<Range<u64>>) {}
}

/// Encodes a batch with these records.
pub(super) fn encode(mut header: BatchHeader, records: &[u8]) -> Result<Bytes, BatchError> {
    let mut batch = Vec::with_capacity(HEAD_BYTES + records.len());
    batch.resize(HEAD_BYTES, 0);
    compress(header.attributes.codec()?, records, &mut batch);
    if i32::try_from(batch.len()).is_err() {
        return Err(BatchError::TooLarge {
            size: batch.len(),
            max: i32::MAX.unsigned_abs() as usize,
        });
    }
    header.seal(&mut batch);
    Ok(batch.into())
}

/// Encodes the retained records with timestamps relative to `base_ms`, usually the delete horizon.
///
/// Returns `None` if a timestamp differs from it by more than the format can represent. Such a batch gets no horizon, and
/// keeps its tombstones.
fn rebase(
    header: &BatchHeader,
    base_ms: i64,
    data: &[u8],
    retained: &[Range<usize>],
) -> Option<Vec<u8>> {
    let shift = header.base_timestamp.checked_sub(base_ms)?;
    let mut out = Vec::with_capacity(retained.iter().map(Range::len).sum());
    for part in retained {
        let mut part = &data[part.clone()];
        while !part.is_empty() {
            let (length, used) = varint::get_i32(part).ok()?;
            let (record, rest) = part[used..].split_at_checked(usize::try_from(length).ok()?)?;
            part = rest;
            let (attributes, record) = record.split_first()?;
            let (delta, used) = varint::get_i64(record).ok()?;
            let delta = delta.checked_add(shift)?;
            // The offset delta and all fields after it.
            let record = &record[used..];
            let length = 1 + varint::len_i64(delta) + record.len();
            varint::put_i32(&mut out, i32::try_from(length).ok()?);
            out.push(*attributes);
            varint::put_i64(&mut out, delta);
            out.extend_from_slice(record);
        }
    }
    Some(out)
}
