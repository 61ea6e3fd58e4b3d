//! Converts the commands of `__consumer_offsets` to the records that Kafka has there, for lag monitors and other consumers.
//!
//! - The records of an entry have the last ones of its [offsets](command_offsets). These depend on the entry alone, so they are
//!   the same on every replica.
//! - A checkpoint repeats the newest record of each key, with its original timestamp.
//! - Records about deleted topics are left out, because their names are unknown.
//! - Batches always end with a record, if necessary a [placeholder](PLACEHOLDER_GROUP). Monitors wait for the record before the end
//!   offset, and librdkafka takes a response without records for a sign that its fetch size is too small.
//!
//! The formats are in `docs/formats/group-commands.md`.

use super::command::{Change, Command};
use super::kafka_consumer_records::ConsumerItem;
use super::record::{CommittedOffset, GroupRecord, OffsetKey};
use bytes::{BufMut, Bytes, BytesMut};
use laminarmq::Record;
use laminarmq_kafka::batch::{
    BatchBuilder, Compression, NO_TIMESTAMP, NewRecord, set_base_offset_and_epoch,
};
use laminarmq_metadata::Image;
use laminarmq_replica::{EntryKind, LogIndex, Offset, Term, command_offsets};

const OFFSET_KEY_VERSION: i16 = 1;
const GROUP_KEY_VERSION: i16 = 2;
/// The last version without tagged fields, which all readers know.
const VALUE_VERSION: i16 = 3;

/// A tombstone of this group stands for entries without records. Every reader understands it, and it changes nothing.
const PLACEHOLDER_GROUP: &str = "__laminarmq_placeholder";

/// The content of a record; without a value it is a tombstone.
enum Item<'a> {
    Offset(&'a str, OffsetKey, Option<&'a CommittedOffset>),
    Group(&'a str, Option<&'a GroupRecord>),
    /// With the time of the change.
    Consumers(&'a str, i64, ConsumerItem<'a>),
}

/// The changes in an entry. A node stops when it applies an invalid command, so there is nothing to report here.
fn changes(entry: &Record) -> Vec<Change> {
    let command = (entry.kind == EntryKind::Command.as_u8()).then(|| Command::decode(&entry.value));
    match command {
        Some(Ok(Command::Change(change))) => vec![change],
        Some(Ok(Command::CheckpointChunk { changes, .. })) => changes,
        _ => Vec::new(),
    }
}

/// The records for the changes in entry `index`, with their offsets.
fn items(index: u64, changes: &[Change]) -> impl Iterator<Item = (Offset, Item<'_>)> {
    let mut items = Vec::new();
    for change in changes {
        match change {
            Change::Offsets { group, offsets } => items.extend(
                offsets
                    .iter()
                    .map(|(key, offset)| Item::Offset(group, *key, Some(offset))),
            ),
            Change::RemoveOffsets { group, keys } => {
                items.extend(keys.iter().map(|key| Item::Offset(group, *key, None)));
            }
            Change::Group { group, record } => items.push(Item::Group(group, Some(record))),
            Change::RemoveGroup { group } => items.push(Item::Group(group, None)),
            Change::Consumers { group, delta } => items.extend(
                ConsumerItem::all_of(delta)
                    .map(|it| Item::Consumers(group, delta.header.since_ms, it)),
            ),
            Change::Recovered { .. }
            | Change::Share { .. }
            | Change::Generation { .. }
            | Change::RemoveTopics { .. }
            | Change::PendingOffsets { .. }
            | Change::DeletePending { .. }
            | Change::RemovePending { .. } => {}
        }
    }
    let offsets = command_offsets(LogIndex(index));
    // The size limits of commands leave far fewer records than offsets.
    let first = offsets
        .end
        .get()
        .saturating_sub(items.len() as u64)
        .max(offsets.start.get());
    (first..offsets.end.get()).map(Offset).zip(items)
}

/// Returns the offsets and timestamps of the records for an entry, apart from tombstones.
pub fn record_times(entry: &Record) -> Vec<(Offset, i64)> {
    let changes = changes(entry);
    items(entry.index, &changes)
        .filter_map(|(offset, item)| Some((offset, item.timestamp()?)))
        .collect()
}

/// Converts consecutive entries to batches with the records from offset `from` on. Stops after the record that reaches `max_bytes`.
pub fn to_batches(entries: &[Record], from: Offset, max_bytes: u64, image: &Image) -> Vec<Bytes> {
    let mut batches = Vec::new();
    let mut bytes = 0;
    let mut end = from.get();
    let mut builder = BatchBuilder::new(Compression::None);
    for entry in entries {
        let changes = changes(entry);
        for (offset, item) in items(entry.index, &changes).filter(|(offset, _)| *offset >= from) {
            let Some(key) = item.key(image) else {
                batches.extend(finish(&mut builder, end, entry));
                continue;
            };
            let value = item.value();
            let record = NewRecord {
                timestamp: item
                    .timestamp()
                    .map_or(NO_TIMESTAMP, |time| time.clamp(0, i64::MAX - 1)),
                key: Some(&key),
                value: value.as_deref(),
                headers: &[],
            };
            builder
                .push(&record)
                .expect("a group is far smaller than the largest batch");
            end = offset.get() + 1;
            bytes += (key.len() + value.map_or(0, |value| value.len())) as u64;
            if bytes >= max_bytes {
                batches.extend(finish(&mut builder, end, entry));
                return batches;
            }
        }
        batches.extend(finish(&mut builder, end, entry));
    }
    if let Some(last) = entries.last() {
        let last_end = command_offsets(LogIndex(last.index)).end.get();
        batches.extend(
            (end < last_end)
                .then(|| placeholder(last_end, last, image))
                .flatten(),
        );
    }
    batches
}

/// Builds the batch, if it has records. `end` is the offset after the last one.
fn finish(builder: &mut BatchBuilder, end: u64, entry: &Record) -> Option<Bytes> {
    if builder.is_empty() {
        return None;
    }
    let base = end - builder.record_count() as u64;
    let mut batch = BytesMut::from(builder.build());
    set_base_offset_and_epoch(
        batch.first_chunk_mut()?,
        base.cast_signed(),
        Term(entry.term).leader_epoch(),
    );
    Some(batch.freeze())
}

/// A batch that only moves a consumer to offset `end`.
fn placeholder(end: u64, entry: &Record, image: &Image) -> Option<Bytes> {
    let key = Item::Group(PLACEHOLDER_GROUP, None).key(image)?;
    let record = NewRecord {
        timestamp: NO_TIMESTAMP,
        key: Some(&key),
        ..NewRecord::default()
    };
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(&record).ok()?;
    finish(&mut builder, end, entry)
}

impl Item<'_> {
    fn timestamp(&self) -> Option<i64> {
        match self {
            Self::Offset(_, _, offset) => offset.map(|it| it.committed_ms),
            Self::Group(_, record) => record.map(|it| it.since_ms),
            Self::Consumers(_, time_ms, _) => Some(*time_ms),
        }
    }

    fn key(&self, image: &Image) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        match self {
            Self::Offset(group, key, _) => {
                out.put_i16(OFFSET_KEY_VERSION);
                put_text(&mut out, Some(group));
                put_text(&mut out, Some(&image.topic_by_id(key.topic)?.topic.name));
                out.put_i32(key.partition);
            }
            Self::Consumers(group, _, item) => {
                let (version, member) = item.key();
                out.put_i16(version);
                [Some(*group), member]
                    .into_iter()
                    .flatten()
                    .for_each(|it| put_text(&mut out, Some(it)));
            }
            Self::Group(group, _) => {
                out.put_i16(GROUP_KEY_VERSION);
                put_text(&mut out, Some(group));
            }
        }
        Some(out)
    }

    fn value(&self) -> Option<Vec<u8>> {
        let mut out = VALUE_VERSION.to_be_bytes().to_vec();
        match *self {
            Self::Offset(_, _, offset) => {
                let offset = offset?;
                out.put_i64(offset.offset);
                out.put_i32(offset.leader_epoch);
                put_text(&mut out, offset.metadata.as_deref().or(Some("")));
                out.put_i64(offset.committed_ms);
            }
            Self::Group(_, record) => put_group(&mut out, record?),
            Self::Consumers(_, _, item) => return item.value(),
        }
        Some(out)
    }
}

fn put_group(out: &mut Vec<u8>, group: &GroupRecord) {
    put_text(out, Some(&group.protocol_type));
    out.put_i32(group.generation);
    put_text(out, group.protocol.as_deref());
    put_text(out, group.leader.as_deref());
    out.put_i64(group.since_ms);
    put_length(out, group.members.len());
    for member in &group.members {
        put_text(out, Some(&member.id));
        put_text(out, member.instance.as_deref());
        put_text(out, Some(&member.client_id));
        put_text(out, Some(&member.client_host));
        out.put_u32(member.rebalance_timeout_ms);
        out.put_u32(member.session_timeout_ms);
        let chosen = member
            .protocols
            .iter()
            .find(|(name, _)| Some(name) == group.protocol.as_ref());
        for bytes in [
            chosen.map_or(&[][..], |(_, subscription)| subscription),
            &member.assignment,
        ] {
            put_length(out, bytes.len());
            out.put_slice(bytes);
        }
    }
}

fn put_length(out: &mut Vec<u8>, length: usize) {
    out.put_i32(i32::try_from(length).expect("at most the length of a command"));
}

/// Text that is too long for the format becomes null. The coordinator accepts none.
fn put_text(out: &mut Vec<u8>, text: Option<&str>) {
    let fitting = text.and_then(|text| Some((i16::try_from(text.len()).ok()?, text)));
    let (length, text) = fitting.unwrap_or((-1, ""));
    out.put_i16(length);
    out.put_slice(text.as_bytes());
}
