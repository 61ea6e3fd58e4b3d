//! Finds the intact records of a corrupt store, also those after the corruption.
//!
//! The result is an index in memory, in the form of a [sparse](super::sparse) segment. Lost records have entries too, so that the
//! log keeps its indexes; reading one is an error. The files are not changed.

use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

use super::read::Extent;
use super::{
    Block, Framing, ReadFile, Segment, SegmentEnd, Step, Summary, View, Window, entry_of, step,
};
use crate::env::LogFile;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH, IndexEntry};
use crate::record::LostRecords;

/// The entries of a segment that has lost records, or may have.
#[derive(Debug)]
pub(crate) struct Survey {
    base: u64,
    /// With the number of its first record in the upper half of each length.
    entries: Vec<IndexEntry>,
    summary: Summary,
    store_length: u64,
    pub(crate) damage: SegmentDamage,
}

/// What a segment has lost.
#[derive(Debug, Clone, Default)]
pub(crate) struct SegmentDamage {
    /// In order. Empty if only the file header or the index is corrupt.
    pub(crate) lost: Vec<LostRecords>,
    /// Whether the store has gaps, so that a copy must be sparse.
    pub(crate) has_gaps: bool,
}

impl Survey {
    /// `key` is that of the record before the segment.
    pub(crate) fn new(base: u64, key: u64) -> Self {
        Self {
            base,
            entries: Vec::new(),
            summary: Summary {
                last_key: key,
                ..Summary::empty(0)
            },
            store_length: FILE_HEADER_LENGTH as u64,
            damage: SegmentDamage::default(),
        }
    }

    /// One past the last record.
    pub(crate) fn end(&self) -> u64 {
        self.base + self.entries.len() as u64 + self.summary.skipped
    }

    pub(crate) fn last_key(&self) -> u64 {
        self.summary.last_key
    }

    fn push(&mut self, entry: IndexEntry, end: u64) -> io::Result<()> {
        if u32::try_from(entry.length).is_err() || u32::try_from(end - self.base).is_err() {
            return Err(io::Error::other(
                "a corrupt segment cannot be used with 2^32 records, or a record of 4 GiB",
            ));
        }
        let index = self.end();
        let entry = IndexEntry {
            length: entry.length | (index - self.base) << 32,
            key: entry.key.max(self.summary.last_key),
            max_timestamp: entry.max_timestamp.max(self.summary.max_timestamp),
            ..entry
        };
        self.summary.push(self.entries.is_empty(), &entry, (0, 0));
        self.summary.skipped += end - index - 1;
        self.entries.push(entry);
        Ok(())
    }

    /// Adds the record or the gap at `position`.
    pub(crate) fn push_intact(&mut self, extent: &Extent, position: u64) -> io::Result<()> {
        self.push(entry_of(extent, position, i64::MIN), extent.head.end())?;
        (self.summary.last_chunk_at, self.summary.last_chunk_crc) =
            (position + extent.last_at, extent.last_crc);
        self.store_length = position + extent.stored;
        self.damage.has_gaps |= extent.head.is_gap();
        Ok(())
    }

    /// Adds lost records up to `end`, with the entry that they had if it is known. They take these bytes of the store.
    pub(crate) fn push_lost(
        &mut self,
        known: Option<IndexEntry>,
        end: u64,
        stored: u64,
    ) -> io::Result<()> {
        let start = self.end();
        let kind = known.map(|it| it.kind);
        let unknown = IndexEntry {
            position: 0,
            length: 0,
            checksum: 0,
            key: 0,
            max_timestamp: i64::MIN,
            term: 0,
            kind: 0,
            flags: 0,
        };
        let position = self.store_length;
        let entry = known.unwrap_or(unknown);
        self.push(IndexEntry { position, ..entry }, end)?;
        self.store_length += stored;
        match self.damage.lost.last_mut() {
            Some(last) if last.records.end == start && last.kind == kind => last.records.end = end,
            _ => self.damage.lost.push(LostRecords {
                records: start..end,
                kind,
            }),
        }
        Ok(())
    }

    /// Removes the records from `from` on, and returns the remaining length of the store.
    pub(crate) fn truncate(&mut self, from: u64) -> u64 {
        let number = from - self.base;
        let kept = self.entries.partition_point(|it| it.length >> 32 < number);
        if let Some(first) = self.entries.get(kept) {
            self.store_length = first.position;
        }
        self.entries.truncate(kept);
        if let Some((first, last)) = self.entries.first().zip(self.entries.last()) {
            self.summary = Summary::of(first, last, (0, 0), 0);
        }
        self.summary.skipped = number - kept as u64;
        self.damage.lost.retain_mut(|lost| {
            lost.records.end = lost.records.end.min(from);
            !lost.records.is_empty()
        });
        self.store_length
    }

    /// Gives the entries at least this key, which a repair has revealed before them. Returns whether any had a lower one.
    pub(crate) fn raise_keys(&mut self, key: u64) -> bool {
        let lower = self.entries.partition_point(|it| it.key < key);
        self.entries[..lower].iter_mut().for_each(|it| it.key = key);
        self.summary.first_key = self.summary.first_key.max(key);
        self.summary.last_key = self.summary.last_key.max(key);
        lower > 0
    }

    /// The entries as a scan would find them, if no record is lost.
    pub(crate) fn into_scan(mut self, framing: Framing) -> super::Scan {
        if !framing.is_sparse {
            for entry in &mut self.entries {
                entry.length &= u64::from(u32::MAX);
            }
        }
        super::Scan {
            count: self.entries.len() as u64,
            entries: self.entries,
            summary: self.summary,
            valid_length: self.store_length,
            stop: None,
            proven: 0,
            is_unused: false,
        }
    }
}

impl<F> Segment<F> {
    /// Sets the state from a survey. The segment must not be the write segment; its index file is not used any more.
    pub(crate) fn set_damaged(&mut self, survey: Survey) {
        self.framing.is_sparse = true;
        self.header.compacted = 0;
        self.count = survey.entries.len() as u64;
        (self.store_length, self.summary) = (survey.store_length, survey.summary);
        self.verified_from.store(u64::MAX, Ordering::Relaxed);
        // Readers keep the entries that match their framing.
        self.entries = super::Entries::new(self.bounds());
        self.entries.restart_with(survey.entries, self.bounds());
        (self.entries_written, self.entries_crc) = (0, 0);
        self.footer = SegmentEnd::Sealed;
        self.fence = super::Fence::default();
        self.damage = Some(survey.damage);
    }

    /// The survey of a damaged segment.
    pub(crate) fn survey(&self) -> Option<Survey> {
        let damage = self.damage.clone()?;
        let mut entries = Vec::new();
        self.entries
            .for_each(0..self.count, |_, entry| entries.push(*entry));
        Some(Survey {
            base: self.base(),
            entries,
            summary: self.summary,
            store_length: self.store_length,
            damage,
        })
    }
}

/// Walks through a store.
pub(crate) struct Surveyor<'a, S, R> {
    pub(crate) store: &'a S,
    pub(crate) framing: Framing,
    /// The index of the segment, if it has one. It knows the terms and kinds of records whose headers are corrupt.
    pub(crate) index: Option<View<'a, R>>,
    /// Unreadable records from this index on were not durable: the segment ends there.
    pub(crate) durable: u64,
    /// The base index of the next segment, or `u64::MAX`.
    pub(crate) limit: u64,
}

impl<S: LogFile, R: ReadFile> Surveyor<'_, S, R> {
    pub(crate) async fn run(&self, mut survey: Survey) -> io::Result<Survey> {
        let framing = Framing {
            is_sparse: true,
            ..self.framing
        };
        let mut window = Window::default();
        let mut link = None;
        while survey.end() < self.limit {
            let position = survey.store_length;
            let index = survey.end();
            let found = self.header_at(&mut window, position).await?;
            let found = found.filter(|(it, _)| it.index == index && it.end() <= self.limit);
            if let Some((header, _)) = found {
                let place = (position, index, link.unwrap_or(header.link));
                if let Step::Record(extent) =
                    step(&mut window, self.store, place, framing, true).await?
                {
                    survey.push_intact(&extent, position)?;
                    link = Some(extent.last_crc);
                    continue;
                }
            }
            if index >= self.durable {
                break;
            }
            let follows = |header: &ChunkHeader| link.is_none_or(|link| link == header.link);
            link = match found.filter(|(it, _)| it.is_last() && follows(it)) {
                Some((header, crc)) => {
                    let entry = entry_of(&Extent::begin(header, crc), position, i64::MIN);
                    let stored = header.stored_length().min(self.store.len() - position);
                    survey.push_lost(Some(entry), header.end(), stored)?;
                    Some(crc)
                }
                None => {
                    self.skip_lost(&mut window, &mut survey).await?;
                    None
                }
            };
        }
        Ok(survey)
    }

    async fn header_at(
        &self,
        window: &mut Window,
        position: u64,
    ) -> io::Result<Option<(ChunkHeader, u32)>> {
        let bytes = window.at(self.store, position, CHUNK_HEADER_LENGTH).await?;
        Ok(ChunkHeader::decode(bytes, self.framing.seed).filter(|(it, _)| it.is_first()))
    }

    /// Adds the records up to the next valid header as lost.
    async fn skip_lost(&self, window: &mut Window, survey: &mut Survey) -> io::Result<()> {
        let last = self.durable.min(self.limit - 1);
        let indexes = survey.end() + 1..last + 1;
        let next = self.resume(window, survey.store_length, indexes).await?;
        let end = next.map_or(self.durable.min(self.limit), |(index, _)| index);
        let mut block = Block::default();
        while survey.end() < end {
            let (known, after) = self.indexed(survey.end()..end, &mut block).await;
            survey.push_lost(known, after, 0)?;
        }
        survey.store_length = next.map_or(survey.store_length, |(_, position)| position);
        Ok(())
    }

    /// What the index knows about the first of these records, and the end of the records for which that holds.
    async fn indexed(&self, records: Range<u64>, block: &mut Block) -> (Option<IndexEntry>, u64) {
        let Range { start, end } = records;
        let Some(view) = self.index.filter(|view| start < view.end()) else {
            return (None, end);
        };
        let found = if view.framing.is_sparse {
            let span = view.sparse_span(start, block).await;
            span.map(|span| (span.entry, span.records.end.min(end)))
        } else {
            view.entry(start).await.map(|entry| (entry, start + 1))
        };
        match found {
            Ok((entry, after)) if !view.is_unknown(&entry) => (Some(entry), after),
            Ok((_, after)) => (None, after),
            Err(_) => (None, start + 1),
        }
    }

    /// Finds the index and the position of the next record with a valid header, among `indexes`.
    async fn resume(
        &self,
        window: &mut Window,
        mut position: u64,
        indexes: Range<u64>,
    ) -> io::Result<Option<(u64, u64)>> {
        // The length in a corrupt header is usually right. It avoids the value, which may contain a copy of a chunk.
        let bytes = window.at(self.store, position, CHUNK_HEADER_LENGTH).await?;
        let after = ChunkHeader::claimed_length(bytes).map(|length| position + length);
        for at in [position].into_iter().chain(after) {
            if let Some((header, _)) = self.header_at(window, at).await?
                && indexes.contains(&header.index)
            {
                return Ok(Some((header.index, at)));
            }
        }
        loop {
            let bytes = window.at(self.store, position, CHUNK_HEADER_LENGTH).await?;
            if bytes.len() < CHUNK_HEADER_LENGTH {
                return Ok(None);
            }
            let mut places = (position..).zip(bytes.windows(CHUNK_HEADER_LENGTH));
            let found = places.find_map(|(at, place)| {
                let (header, _) = ChunkHeader::decode_first(place, self.framing.seed)?;
                indexes
                    .contains(&header.index)
                    .then_some((header.index, at))
            });
            if found.is_some() {
                return Ok(found);
            }
            position += (bytes.len() - CHUNK_HEADER_LENGTH + 1) as u64;
        }
    }
}

impl<R> View<'_, R> {
    /// Whether an earlier survey has made this entry up.
    fn is_unknown(&self, entry: &IndexEntry) -> bool {
        self.framing.is_sparse && (entry.term, entry.kind, entry.length) == (0, 0, 0)
    }
}
