//! Blocks of consecutive entries of one log. An entry that is larger than a block begins one, and continues in the next.

use super::block::TRAILER_BYTES_MAX;
use bytes::{Buf, BufMut, Bytes};
use laminarmq::Record;
use laminarmq_replica::{ENTRY_BYTES_CEILING, EntryKind, LogIndex};
use serde::{Deserialize, Serialize};

const BLOCK_HEADER_BYTES: usize = 12;
/// Term, kind, flags, key and timestamp. The length follows them.
const FIELDS_BYTES: usize = 22;
const ENTRY_HEADER_BYTES: usize = FIELDS_BYTES + 4;
/// A larger block gets its full size at once, so that it is not copied again and again.
const GROWN_BYTES_MAX: usize = 64 << 10;
const FILLER: u8 = EntryKind::Filler.as_u8();

#[derive(Debug, Clone)]
pub struct Entry {
    pub record: Record,
    /// Number of equal consecutive entries. It is 1 except for fillers.
    pub count: u32,
}

/// The entries of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    /// The first of which it has a part.
    pub(crate) first: LogIndex,
    /// The first that does not end in it.
    pub(crate) end: LogIndex,
}

impl Span {
    /// Whether it has a part of this entry or of a later one.
    pub(crate) fn reaches(self, index: LogIndex) -> bool {
        self.end > index || self.first >= index
    }
}

pub(crate) struct BlockBuilder {
    bytes_max: usize,
    content: Vec<u8>,
    span: Span,
    /// Number of bytes of the next entry that are in earlier blocks.
    written: usize,
    /// The fields and the count of the fillers with which the block ends.
    fillers: Option<([u8; FIELDS_BYTES], u32)>,
}

impl BlockBuilder {
    pub(crate) fn new(first: LogIndex, bytes_max: usize) -> Self {
        assert!(bytes_max > BLOCK_HEADER_BYTES + ENTRY_HEADER_BYTES);
        Self {
            bytes_max,
            content: Vec::new(),
            span: Span { first, end: first },
            written: 0,
            fillers: None,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.content.len()
    }

    /// The first entry that is not added completely.
    pub(crate) fn next(&self) -> LogIndex {
        self.span.end
    }

    pub(crate) fn is_within_entry(&self) -> bool {
        self.written > 0
    }

    /// Returns false if the block is full. Then take it, and add the same record again.
    pub(crate) fn add(&mut self, record: &Record) -> bool {
        assert_eq!(record.index, self.span.end.get(), "entries are consecutive");
        let fields = fields_of(record);
        let is_complete = self.repeat_filler(fields) || self.write(record, fields);
        self.span.end.0 += u64::from(is_complete);
        is_complete
    }

    pub(crate) fn take(&mut self) -> (Span, Vec<u8>) {
        let span = self.span;
        self.span.first = span.end;
        self.fillers = None;
        (span, std::mem::take(&mut self.content))
    }

    /// Builds the next block in this buffer, with at most this size.
    pub(crate) fn reuse(&mut self, buffer: Vec<u8>, bytes_max: usize) {
        assert!(self.content.is_empty() && buffer.is_empty());
        assert!(bytes_max > BLOCK_HEADER_BYTES + ENTRY_HEADER_BYTES);
        self.content = buffer;
        self.bytes_max = bytes_max;
    }

    fn repeat_filler(&mut self, fields: [u8; FIELDS_BYTES]) -> bool {
        let Some((_, count)) = self
            .fillers
            .as_mut()
            .filter(|(last, count)| *last == fields && *count < u32::MAX)
        else {
            return false;
        };
        *count += 1;
        *self
            .content
            .last_chunk_mut()
            .expect("it ends with their count") = count.to_le_bytes();
        true
    }

    fn write(&mut self, record: &Record, fields: [u8; FIELDS_BYTES]) -> bool {
        let length = |bytes: usize| u32::try_from(bytes).expect("entries are limited");
        let rest = &record.value[self.written..];
        if self.content.is_empty() {
            self.content.put_u64_le(record.index);
            self.content.put_u32_le(length(self.written));
        } else if self.bytes() + ENTRY_HEADER_BYTES + rest.len() > self.bytes_max {
            return false;
        }
        self.fillers = (record.kind == FILLER).then_some((fields, 1));
        self.content.put_slice(&fields);
        self.content.put_u32_le(
            self.fillers
                .map_or(length(record.value.len()), |(_, count)| count),
        );
        let fitting = rest.len().min(self.bytes_max - self.bytes());
        if self.bytes() + fitting > GROWN_BYTES_MAX {
            self.content
                .reserve_exact(self.bytes_max + TRAILER_BYTES_MAX - self.bytes());
        }
        self.content.put_slice(&rest[..fitting]);
        let is_complete = fitting == rest.len();
        self.written = if is_complete {
            0
        } else {
            self.written + fitting
        };
        is_complete
    }
}

fn fields_of(record: &Record) -> [u8; FIELDS_BYTES] {
    let mut fields = [0; FIELDS_BYTES];
    let mut out = &mut fields[..];
    out.put_u32_le(record.term);
    out.put_u8(record.kind);
    out.put_u8(record.flags);
    out.put_u64_le(record.key);
    out.put_i64_le(record.timestamp);
    fields
}

/// Decodes the blocks of one log sequentially.
pub(crate) struct BlockReader {
    /// The next entry to return. Earlier ones are skipped.
    pub(crate) next: LogIndex,
    /// The part of its value that was in earlier blocks.
    begun: Vec<u8>,
}

impl BlockReader {
    pub(crate) fn new(next: LogIndex) -> Self {
        Self {
            next,
            begun: Vec::new(),
        }
    }

    /// `None`: the block is invalid, or does not follow the previous one.
    pub(crate) fn read(&mut self, mut block: Bytes, out: &mut Vec<Entry>) -> Option<()> {
        let mut index = block
            .try_get_u64_le()
            .ok()
            .filter(|first| *first <= self.next.get())?;
        let mut skipped = block.try_get_u32_le().ok()? as usize;
        while !block.is_empty() {
            let (mut entry, length) = read_header(&mut block, self.next)?;
            let part = block.split_to(length.checked_sub(skipped)?.min(block.len()));
            index = index.checked_add(entry.count.into())?;
            let earlier = std::mem::take(&mut skipped);
            if index <= self.next.get() {
                continue;
            }
            if earlier != self.begun.len() {
                return None;
            }
            if let Some(value) = self.join(part, length) {
                entry.record.value = value;
                entry.count = u32::try_from(index - self.next.get()).ok()?;
                self.next = LogIndex(index);
                out.push(entry);
            }
        }
        Some(())
    }

    /// Returns the value once it is complete.
    fn join(&mut self, part: Bytes, length: usize) -> Option<Bytes> {
        if part.len() == length {
            return Some(part);
        }
        self.begun.reserve_exact(length - self.begun.len());
        self.begun.put_slice(&part);
        (self.begun.len() == length).then(|| std::mem::take(&mut self.begun).into())
    }
}

/// Returns a block without its entries before `start`. `None`: it is invalid, or does not have the beginning of that entry.
pub(crate) fn without_entries_before(mut block: Bytes, start: LogIndex) -> Option<Vec<u8>> {
    let mut index = block
        .try_get_u64_le()
        .ok()
        .filter(|first| *first < start.get())?;
    let mut in_earlier_blocks = block.try_get_u32_le().ok()? as usize;
    loop {
        let (entry, length) = read_header(&mut block, start)?;
        index = index.checked_add(entry.count.into())?;
        if index > start.get() {
            let length_or_count = match entry.record.kind {
                FILLER => u32::try_from(index - start.get()).ok()?,
                _ => u32::try_from(length).ok()?,
            };
            let mut rest = Vec::with_capacity(block.len() + 2 * TRAILER_BYTES_MAX);
            rest.put_u64_le(start.get());
            rest.put_u32_le(0);
            rest.put_slice(&fields_of(&entry.record));
            rest.put_u32_le(length_or_count);
            rest.put_slice(&block);
            return Some(rest);
        }
        let stored = length.checked_sub(std::mem::take(&mut in_earlier_blocks))?;
        block.advance(stored.min(block.len()));
    }
}

/// Returns an entry without its value, and the length of that.
fn read_header(block: &mut Bytes, index: LogIndex) -> Option<(Entry, usize)> {
    if block.len() < ENTRY_HEADER_BYTES {
        return None;
    }
    let record = Record {
        index: index.get(),
        term: block.get_u32_le(),
        kind: block.get_u8(),
        flags: block.get_u8(),
        key: block.get_u64_le(),
        timestamp: block.get_i64_le(),
        value: Bytes::new(),
    };
    let (count, length) = match record.kind {
        FILLER => (block.get_u32_le(), 0),
        _ => (1, block.get_u32_le()),
    };
    (length <= ENTRY_BYTES_CEILING).then_some((Entry { record, count }, length as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A length of 0 stands for a filler.
    fn log(lengths: &[u8]) -> Vec<Record> {
        let record = |(index, &length)| Record {
            index,
            term: 3,
            kind: if length == 0 { FILLER } else { 1 },
            flags: 2,
            key: 5,
            timestamp: -1,
            value: (0..length).collect(),
        };
        (1..).zip(lengths).map(record).collect()
    }

    fn blocks(records: &[Record], bytes_max: usize) -> Vec<(Span, Vec<u8>)> {
        let mut builder = BlockBuilder::new(LogIndex(1), bytes_max);
        let mut blocks = Vec::new();
        for record in records {
            while !builder.add(record) {
                blocks.push(builder.take());
            }
        }
        blocks.push(builder.take());
        blocks
    }

    fn read(blocks: &[(Span, Vec<u8>)], first: u64) -> Option<Vec<Record>> {
        let mut reader = BlockReader::new(LogIndex(first));
        let mut entries = Vec::new();
        for (_, block) in blocks
            .iter()
            .filter(|(span, _)| span.reaches(LogIndex(first)))
        {
            reader.read(block.clone().into(), &mut entries)?;
        }
        let expand = |Entry { record, count }| {
            (record.index..)
                .take(count as usize)
                .map(move |index| Record {
                    index,
                    ..record.clone()
                })
        };
        Some(entries.into_iter().flat_map(expand).collect())
    }

    #[test]
    fn any_suffix_is_read_back_with_any_size_of_blocks() {
        let records = log(&[10, 0, 0, 0, 200, 255, 1, 0, 30, 0, 0]);
        for bytes_max in 39..330 {
            let blocks = blocks(&records, bytes_max);
            assert!(blocks.iter().all(|(_, block)| block.len() <= bytes_max));
            for skipped in 0..records.len() {
                assert_eq!(
                    read(&blocks, skipped as u64 + 1).unwrap(),
                    records[skipped..]
                );
            }
        }
    }

    #[test]
    fn trimmed_block_begins_with_the_start_and_keeps_the_rest() {
        let records = log(&[10, 0, 0, 0, 200, 5, 1, 0, 30, 0, 0]);
        let mut trimmed = 0;
        for bytes_max in [64, 150, 1000] {
            for start in (2..=11).map(LogIndex) {
                let mut blocks = blocks(&records, bytes_max);
                blocks.retain(|(span, _)| span.reaches(start));
                let (span, block) = &mut blocks[0];
                if span.first < start {
                    *block = without_entries_before(block.clone().into(), start).unwrap();
                    assert_eq!(block[..8], start.get().to_le_bytes());
                    trimmed += 1;
                }
                let skipped = usize::try_from(start.get() - 1).unwrap();
                assert_eq!(read(&blocks, start.get()).unwrap(), records[skipped..]);
            }
        }
        assert!(trimmed > 15);
    }

    #[test]
    fn missing_block_is_noticed() {
        let all = blocks(&log(&[20, 200, 20, 20]), 64);
        for missing in 0..all.len() - 1 {
            let mut blocks = all.clone();
            blocks.remove(missing);
            assert_eq!(read(&blocks, 1), None, "block {missing}");
        }
    }

    #[test]
    fn bytes_are_as_documented() {
        let entry = |kind: u8, length: u8| {
            [
                &[3, 0, 0, 0, kind, 2][..],
                &5_u64.to_le_bytes(),
                &[255; 8],
                &[length, 0, 0, 0],
            ]
            .concat()
        };
        let expected = [
            &1_u64.to_le_bytes()[..],
            &[0; 4],
            &entry(7, 3),
            &entry(1, 2),
            &[0, 1],
        ]
        .concat();
        assert_eq!(blocks(&log(&[0, 0, 0, 2]), 100)[0].1, expected);
    }
}
