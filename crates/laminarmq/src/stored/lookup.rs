//! Looks up single records of a stored log.

use std::io;
use std::ops::Range;

use super::source::StoredFile;
use super::{StoredLog, removed};
use crate::env::{LogFile, poll_ready};
use crate::error::{Damage, OpenError};
use crate::format::{FILE_HEADER_LENGTH, IndexEntry};
use crate::log::open::io_in;
use crate::log::segment_probe::SegmentProbe;
use crate::record::{EntryInfo, Record};
use crate::segment::{Extent, Step, Window, describe, entry_of, parse_record, step};

/// A record that was located, but not read.
struct Located {
    probe: SegmentProbe<StoredFile>,
    entry: IndexEntry,
    /// End of the record in the store.
    end: u64,
}

impl StoredLog {
    /// Returns the index entry of a record without reading its value, or `None` if the log does not contain the record.
    /// Reads one entry of the index if the segment was closed cleanly, otherwise the headers of the records before it.
    ///
    /// # Errors
    ///
    /// As [`StoredLog::inspect`], and if the header of the record's segment is corrupt.
    pub fn entry(&self, index: u64) -> Result<Option<EntryInfo>, OpenError> {
        let found = self.locate(index)?;
        Ok(found.map(|found| describe(index, &found.entry)))
    }

    /// Reads and verifies one record. Returns `None` if the log does not contain it.
    ///
    /// # Errors
    ///
    /// As [`StoredLog::entry`], and if the record is corrupt.
    pub fn record(&self, index: u64) -> Result<Option<Record>, OpenError> {
        let Some(Located { probe, entry, end }) = self.locate(index)? else {
            return Ok(None);
        };
        let segment = &probe.segment;
        let damaged = |position, what| Damage {
            segment: segment.base(),
            index,
            position,
            what,
        };
        let length = end.checked_sub(entry.position);
        let length = length.and_then(|length| usize::try_from(length).ok());
        let length = length.ok_or_else(|| damaged(entry.position, "the index is corrupt"))?;
        let bytes = poll_ready(segment.files.store.read_at(entry.position, length))
            .map_err(io_in("read", segment.base()))?;
        let parsed = parse_record(&bytes, 0, index, None, segment.framing)
            .map_err(|(within, what)| damaged(entry.position + within as u64, what))?;
        Ok(Some(parsed.into_record(&bytes, index)))
    }

    fn locate(&self, index: u64) -> Result<Option<Located>, OpenError> {
        let (start, bases) = self.list()?;
        let floor = start.map_or(0, |said| said.start);
        let below = bases.partition_point(|base| *base <= index);
        if index < floor || below <= removed(start, &bases) {
            return Ok(None);
        }
        let number = below - 1;
        let probe = self.probe(&bases, number)?;
        if probe.trusted {
            if index >= probe.segment.end() {
                return Ok(None);
            }
            // With a corrupt index, the headers are read instead.
            if let Ok((entry, end)) = poll_ready(probe.segment.view().span(index)) {
                return Ok(Some(Located { probe, entry, end }));
            }
        }
        let walked = walk_to(&probe, |extent| index < extent.head.end())
            .map_err(io_in("read", bases[number]))?;
        Ok(walked.map(|(extent, entry)| Located {
            probe,
            entry,
            end: entry.position + extent.stored,
        }))
    }

    /// Returns the first record of `range` whose timestamp is at or after `timestamp`. It reads the headers of one sealed segment and of the
    /// last one. If records cannot be read, it returns the first of those, so that a reader reports them.
    pub(crate) fn first_at_or_after_time(
        &self,
        range: Range<u64>,
        timestamp: i64,
    ) -> Result<Option<u64>, OpenError> {
        let (_, bases) = self.list()?;
        for (number, &base) in bases.iter().enumerate() {
            let end = (bases.get(number + 1)).map_or(range.end, |next| range.end.min(*next));
            let mut unread = range.start.max(base);
            if unread >= end {
                continue;
            }
            let probe = match self.probe(&bases, number) {
                Err(_) if self.deletion_of(end - 1)?.is_some() => continue,
                probe => probe?,
            };
            if probe.trusted
                && probe.segment.end() >= end
                && probe.segment.summary.max_timestamp < timestamp
            {
                continue;
            }
            walk_to(&probe, |Extent { head, .. }| {
                let is_match =
                    head.index >= unread && !head.is_gap() && head.timestamp >= timestamp;
                if !is_match {
                    unread = unread.max(head.end());
                }
                is_match || unread >= end
            })
            .map_err(io_in("read", base))?;
            if unread < end {
                return Ok(Some(unread));
            }
        }
        Ok(None)
    }
}

/// Finds the first record that `is_goal` accepts, by the headers of the records before it.
fn walk_to(
    probe: &SegmentProbe<StoredFile>,
    mut is_goal: impl FnMut(&Extent) -> bool,
) -> io::Result<Option<(Extent, IndexEntry)>> {
    if !probe.has_header {
        return Ok(None);
    }
    let segment = &probe.segment;
    let mut window = Window::default();
    let mut place = (
        FILE_HEADER_LENGTH as u64,
        segment.base(),
        segment.header_crc,
    );
    let mut max_timestamp = i64::MIN;
    loop {
        let next = step(
            &mut window,
            &segment.files.store,
            place,
            segment.framing,
            false,
        );
        let Step::Record(extent) = poll_ready(next)? else {
            return Ok(None);
        };
        let (position, ..) = place;
        let entry = entry_of(&extent, position, max_timestamp);
        let end = position + extent.stored;
        if is_goal(&extent) {
            return Ok(Some((extent, entry)));
        }
        max_timestamp = entry.max_timestamp;
        place = (end, extent.head.end(), extent.last_crc);
    }
}
