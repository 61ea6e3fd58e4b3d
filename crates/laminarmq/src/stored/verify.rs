//! Reads a stored log and cross-checks headers, links, checksums of values, index entries and footers.
//!
//! The stored bytes are read once: each segment is scanned by itself. Then the results are judged together: whether
//! the segments follow each other, and which records had been durable.

use std::io;
use std::ops::RangeInclusive;

use super::source::StoredFile;
use super::store::{Store, is_written_now};
use super::{FooterState, StoredLog, StoredSegment, removed};
use crate::checksum;
use crate::env::{LogFile, Part, poll_ready};
use crate::error::{Damage, OpenError};
use crate::format::{
    ChunkHeader, FILE_HEADER_LENGTH, Footer, INDEX_ENTRY_LENGTH, INDEX_HEADER_LENGTH, IndexEntry,
};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::log::open::io_in;
use crate::log::segment_probe::SegmentProbe;
use crate::segment::{Segment, Step, Summary, Window, entry_of, search, step, stored_entry};

/// Progress of a verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Bytes of stores that have been verified.
    pub bytes_done: u64,
    /// Bytes of all stores.
    pub bytes_total: u64,
}

/// Result of a verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Index of the first record.
    pub start_index: u64,
    /// One past the last record that can be read from the start of the log without a gap.
    pub end_index: u64,
    /// Bytes of stores that were read and verified.
    pub bytes_verified: u64,
    /// All existing segments, ordered by index.
    pub segments: Vec<StoredSegment>,
    /// All deviations from the state after a clean shutdown, in order of the segments; at most two per segment.
    pub findings: Vec<Finding>,
}

/// A deviation from the state after a clean shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Severity of the finding.
    pub severity: Severity,
    /// The file of the segment that is affected.
    pub part: Part,
    /// Position and description.
    pub place: Damage,
}

/// Severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// Durable records are corrupt or missing.
    Damage,
    /// A partial write that never became durable. The next open truncates this number of bytes, including later
    /// segments.
    TornEnd {
        /// Bytes of stores that will be truncated.
        bytes: u64,
    },
    /// Records that had been truncated, but reappeared because the truncation was not synced. The next open
    /// truncates this number of bytes.
    Truncated {
        /// Bytes of the store that will be truncated.
        bytes: u64,
    },
    /// The index of a complete segment does not match its valid store. Lookups fail. To rebuild the index, close
    /// the log and remove the index file.
    Index,
    /// The index does not match the store and is not marked as complete. The next open rebuilds it.
    StaleIndex,
}

impl Report {
    /// Whether all durable records can be read and looked up.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        let is_bad =
            |finding: &Finding| matches!(finding.severity, Severity::Damage | Severity::Index);
        !self.findings.iter().any(is_bad)
    }

    /// The first finding with corrupt or missing durable records.
    #[must_use]
    pub fn first_damage(&self) -> Option<&Finding> {
        let is_damage = |finding: &&Finding| finding.severity == Severity::Damage;
        self.findings.iter().find(is_damage)
    }
}

/// Result of scanning one segment.
struct Walked {
    end: u64,
    /// Position at which the record `end` would start.
    position: u64,
    stop: Option<&'static str>,
    is_sparse: bool,
    /// Only zeros follow.
    is_unused: bool,
    /// Records below this index were durable.
    proven: u64,
    /// Position of the record with which the next segment begins, if this one contains it.
    next_at: Option<u64>,
    index: Option<Damage>,
    /// Base index of the previous segment, according to the file header.
    previous: Option<u64>,
    /// What the next segment may have as `previous`.
    bases: RangeInclusive<u64>,
}

impl Walked {
    /// Examines the rest of the store after the record at `place` could not be read.
    fn stop_at(
        &mut self,
        segment: &Segment<StoredFile>,
        place: (u64, u64, u32),
        why: &'static str,
        search_from: u64,
    ) -> io::Result<()> {
        let store = &segment.files.store;
        let behind = poll_ready(search(
            &mut Window::default(),
            store,
            search_from,
            segment.base(),
        ))?;
        if is_written_now(store, place, segment.framing)? {
            (self.is_unused, self.stop) = (true, None);
            return Ok(());
        }
        self.proven = self.proven.max(behind.proven);
        // Preallocated zeros that were never used are not a partial write.
        self.is_unused = behind.only_zeros && search_from == self.position;
        self.stop = (!self.is_unused).then_some(why);
        Ok(())
    }

    fn precedes(&self, next: &Self) -> bool {
        next.previous
            .is_none_or(|named| self.bases.contains(&named))
    }
}

impl StoredLog {
    /// Verifies the whole log, and returns the position of the first corruption. `progress` is called about once
    /// per MiB and at the end of each segment.
    ///
    /// # Errors
    ///
    /// I/O errors, a corrupt start file or position of a consumer, and formats of a newer version.
    /// Corruption of segments is not an error but
    /// a [`Finding`].
    pub fn verify(&self, progress: &mut dyn FnMut(Progress)) -> Result<Report, OpenError> {
        self.source
            .verify_positions()
            .map_err(crate::log::open::io("verify stream.positions"))?;
        // First, because the writer of a stream raises it.
        let durable = self.source.durable_end();
        let (start, mut looks) = self.look_at_all()?;
        let bases = Vec::from_iter(looks.iter().map(|look| look.info.base_index));
        let skipped = removed(start, &bases);
        let floor = start.map_or(0, |said| said.start);
        for look in &mut looks[..skipped] {
            look.info.is_removed = true;
        }
        let live = &looks[skipped..];
        let bytes_total = live.iter().map(|look| look.info.store_bytes).sum();
        let mut bytes_done = 0;
        let mut mark = floor.max(durable.unwrap_or(0));
        let mut walks = Vec::with_capacity(live.len());
        for (number, look) in live.iter().enumerate() {
            let next = live.get(number + 1).map(|next| next.info.base_index);
            let Some(found) = &look.found else {
                walks.push(None);
                bytes_done += look.info.store_bytes;
                continue;
            };
            let mut tell = |position| {
                progress(Progress {
                    bytes_done: bytes_done + position,
                    bytes_total,
                });
            };
            let base = look.info.base_index;
            let mut walked = walk(found, None, next, &mut tell).map_err(io_in("read", base))?;
            // As in an open, corruption of deleted records does not count.
            if walked.end < floor
                && let Ok(Some(store)) = Store::open(&self.source, base)
                && let Ok(start @ Some(_)) = store.find(&self.source, floor)
            {
                walked = walk(found, start, next, &mut |_| {}).map_err(io_in("read", base))?;
            }
            bytes_done += look.info.store_bytes;
            mark = mark.max(found.mark());
            walks.push(Some(walked));
        }
        progress(Progress {
            bytes_done,
            bytes_total,
        });
        let segments: Vec<StoredSegment> = looks.into_iter().map(|look| look.info).collect();
        let first = segments.get(skipped).map_or(0, |first| first.base_index);
        let mut report = Report {
            start_index: floor.max(first),
            end_index: floor.max(first),
            bytes_verified: bytes_total,
            segments,
            findings: Vec::new(),
        };
        judge(&mut report, skipped, &walks, mark);
        Ok(report)
    }
}

/// Scans a segment's store together with its index, or without it from the record at `start`.
fn walk(
    found: &SegmentProbe<StoredFile>,
    start: Option<(u64, ChunkHeader)>,
    next: Option<u64>,
    tell: &mut dyn FnMut(u64),
) -> io::Result<Walked> {
    let segment = &found.segment;
    let store = &segment.files.store;
    let base = segment.base();
    let mut walked = Walked {
        end: base,
        position: 0,
        stop: Some("no file header"),
        is_sparse: segment.framing.is_sparse,
        is_unused: false,
        proven: 0,
        next_at: None,
        index: None,
        previous: found.has_header.then_some(segment.header.previous_base),
        bases: segment.header.bases(),
    };
    let mut window = Window::default();
    if !found.has_header {
        walked.proven = poll_ready(search(&mut window, store, 0, segment.base()))?.proven;
        return Ok(walked);
    }
    walked.position = FILE_HEADER_LENGTH as u64;
    let mut summary = Summary::empty(segment.header_crc);
    let mut index = IndexWalk::new(found)?;
    if let Some((position, head)) = start {
        (walked.position, walked.end, summary.last_chunk_crc) = (position, head.index, head.link);
    }
    let mut told = 0;
    loop {
        if next == Some(walked.end) {
            walked.next_at = Some(walked.position);
        }
        if walked.position - told >= SCAN_WINDOW_BYTES as u64 {
            told = walked.position;
            tell(told);
        }
        let place = (walked.position, walked.end, summary.last_chunk_crc);
        let found = step(&mut window, store, place, segment.framing, true);
        let extent = match poll_ready(found)? {
            Step::Record(extent) => extent,
            Step::End => {
                walked.stop = None;
                break;
            }
            Step::Stop { why, search_from } => {
                walked.stop_at(segment, place, why, search_from)?;
                break;
            }
        };
        let entry = entry_of(&extent, walked.position, summary.max_timestamp);
        let entry = stored_entry(entry, walked.end - base, segment.framing);
        index.compare(segment, walked.end - summary.skipped, &entry)?;
        let last_chunk = (walked.position + extent.last_at, extent.last_crc);
        summary.push(walked.end == base, &entry, last_chunk);
        walked.proven = walked.proven.max(extent.head.durable_index());
        walked.position += extent.stored;
        summary.skipped += extent.head.end() - walked.end - 1;
        walked.end = extent.head.end();
    }
    index.finish(found, walked.end, walked.position, &summary);
    walked.index = index.wrong.filter(|_| start.is_none());
    tell(store.len());
    Ok(walked)
}

/// Compares the entries of an index file, in order, with those derived from the store.
struct IndexWalk {
    window: Window,
    /// Number of entries in the file; 0 if its header does not belong to this store.
    entries: u64,
    crc: u32,
    wrong: Option<Damage>,
}

impl IndexWalk {
    fn new(found: &SegmentProbe<StoredFile>) -> io::Result<Self> {
        let file = &found.segment.files.index;
        let mut walk = Self {
            window: Window::default(),
            entries: 0,
            crc: 0,
            wrong: None,
        };
        // A missing file, or one without a header, has no entries.
        if file.is_empty() {
            return Ok(walk);
        }
        if !poll_ready(found.segment.has_index_header())? {
            walk.note(
                &found.segment,
                found.segment.base(),
                0,
                "the index header does not belong to this store",
            );
            return Ok(walk);
        }
        let bytes = file.len() - INDEX_HEADER_LENGTH as u64;
        walk.entries = match &found.footer {
            Some(footer) => footer.count,
            None => bytes / INDEX_ENTRY_LENGTH as u64,
        };
        Ok(walk)
    }

    fn note(
        &mut self,
        segment: &Segment<StoredFile>,
        index: u64,
        position: u64,
        what: &'static str,
    ) {
        let segment = segment.base();
        self.wrong.get_or_insert(Damage {
            segment,
            index,
            position,
            what,
        });
    }

    fn compare(
        &mut self,
        segment: &Segment<StoredFile>,
        index: u64,
        entry: &IndexEntry,
    ) -> io::Result<()> {
        let number = index - segment.base();
        if number >= self.entries {
            return Ok(());
        }
        let position = INDEX_HEADER_LENGTH as u64 + number * INDEX_ENTRY_LENGTH as u64;
        let file = &segment.files.index;
        let stored = self.window.forward(file, position, INDEX_ENTRY_LENGTH);
        let stored = poll_ready(stored)?;
        let want = entry.encode(index);
        if stored[..] != want {
            self.note(
                segment,
                index,
                position,
                "the index entry does not match the record",
            );
        }
        self.crc = checksum::crc32c_append(self.crc, &want);
        Ok(())
    }

    fn finish(
        &mut self,
        found: &SegmentProbe<StoredFile>,
        end: u64,
        length: u64,
        summary: &Summary,
    ) {
        let segment = &found.segment;
        let Some(footer) = found
            .footer
            .filter(|footer| footer.count == end - summary.skipped - segment.base())
        else {
            return;
        };
        let want = Footer {
            is_sealed: footer.is_sealed,
            count: footer.count,
            store_length: length,
            entries_crc: self.crc,
            last_chunk_crc: summary.last_chunk_crc,
            max_timestamp: summary.max_timestamp,
            first_key: summary.first_key,
            last_key: summary.last_key,
            last_chunk_at: summary.last_chunk_at,
        };
        if footer != want {
            let position = INDEX_HEADER_LENGTH as u64 + footer.count * INDEX_ENTRY_LENGTH as u64;
            self.note(
                segment,
                end,
                position,
                "the footer does not match the store",
            );
        }
    }
}

/// Checks the segments after segment `number`, in which the records end. If the header of one is corrupt or names
/// another predecessor, the log cannot be opened, because truncating it could lose records.
fn refused_behind(
    number: usize,
    live: &[StoredSegment],
    walks: &[Option<Walked>],
) -> Option<Damage> {
    for (at, info) in live.iter().enumerate().skip(number + 1) {
        let Some(walked) = &walks[at] else {
            return info.damage.clone();
        };
        let before = &live[at - 1];
        if walks[at - 1]
            .as_ref()
            .is_some_and(|it| !it.precedes(walked))
        {
            return Some(Damage {
                segment: before.base_index,
                index: before.end_index,
                position: before.store_bytes,
                what: "the segment after this one is missing",
            });
        }
    }
    None
}

/// Records below this index were durable, as far as segment `number` is concerned: according to `mark`, and to
/// chunks in this segment and later ones. Chunks of earlier segments do not count: those after the start of this
/// segment had been truncated.
fn proven_from(number: usize, walks: &[Option<Walked>], mark: u64) -> u64 {
    let from = walks[number..].iter().flatten();
    from.map(|walked| walked.proven).fold(mark, u64::max)
}

/// Checks that the segments follow each other, and classifies the deviations. Records below `mark` were durable,
/// according to footers, file headers and the start file.
#[expect(clippy::too_many_lines, reason = "older than the limit")]
fn judge(report: &mut Report, skipped: usize, walks: &[Option<Walked>], mark: u64) {
    let live = &report.segments[skipped..];
    let mut findings = Vec::new();
    let mut end = report.end_index;
    for (number, (info, walked)) in live.iter().zip(walks).enumerate() {
        let base = info.base_index;
        let at = |index, position, what| Damage {
            segment: base,
            index,
            position,
            what,
        };
        let mut note = |severity, part, place| {
            findings.push(Finding {
                severity,
                part,
                place,
            });
        };
        let Some(walked) = walked else {
            let what = info.damage.as_ref().map_or("unknown", |damage| damage.what);
            note(Severity::Damage, Part::Store, at(base, 0, what));
            break;
        };
        end = walked.end;
        let next = live.get(number + 1).map(|next| next.base_index);
        let behind = walks.get(number + 1).and_then(Option::as_ref);
        if behind.is_some_and(|next| !walked.precedes(next)) {
            let what = "the segment after this one is missing";
            note(
                Severity::Damage,
                Part::Store,
                at(end, walked.position, what),
            );
            break;
        }
        if let Some(next) = next.filter(|next| walked.is_sparse && *next < end) {
            let what = "the next segment begins inside this sparse segment";
            note(Severity::Damage, Part::Store, at(next, 0, what));
            end = next;
            break;
        }
        if let Some(cut) = walked.next_at {
            end = next.unwrap_or(end);
            let bytes = info.store_bytes - cut;
            let is_unused = walked.is_unused && cut == walked.position;
            if bytes > 0 && !is_unused {
                let what = "records that had been truncated";
                note(
                    Severity::Truncated { bytes },
                    Part::Store,
                    at(end, cut, what),
                );
            }
        } else if walked.end < proven_from(number, walks, mark) {
            let what = walked
                .stop
                .unwrap_or("the store ends before the last durable record");
            note(
                Severity::Damage,
                Part::Store,
                at(end, walked.position, what),
            );
        } else if let Some(place) = refused_behind(number, live, walks) {
            note(Severity::Damage, Part::Store, place);
        } else if walked.stop.is_some() || next.is_some() {
            let here = if walked.is_unused {
                0
            } else {
                info.store_bytes - walked.position
            };
            let later = live[number + 1..].iter().map(|later| later.store_bytes);
            let bytes = here + later.sum::<u64>();
            let what = walked.stop.unwrap_or("the store ends");
            let severity = Severity::TornEnd { bytes };
            note(severity, Part::Store, at(end, walked.position, what));
        }
        if let Some(wrong) = walked.index.as_ref().filter(|wrong| wrong.index <= end) {
            let severity = if info.footer == FooterState::Fits {
                Severity::Index
            } else {
                Severity::StaleIndex
            };
            let place = at(wrong.index, wrong.position, wrong.what);
            note(severity, Part::Index, place);
        }
        if walked.next_at.is_none() {
            break;
        }
    }
    report.end_index = end.max(report.start_index);
    report.findings = findings;
}
