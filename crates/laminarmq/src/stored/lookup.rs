//! Looks up single records of a stored log.

use std::io;

use super::source::StoredFile;
use super::{StoredLog, removed};
use crate::env::{LogFile, poll_ready};
use crate::error::{Damage, OpenError};
use crate::format::{FILE_HEADER_LENGTH, IndexEntry};
use crate::log::open::io_in;
use crate::log::segment_probe::SegmentProbe;
use crate::record::{EntryInfo, Record};
use crate::segment::{Step, Window, describe, entry_of, parse_record, step};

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
        let walked = walk_to(&probe, index).map_err(io_in("read", bases[number]))?;
        Ok(walked.map(|(entry, end)| Located { probe, entry, end }))
    }
}

/// Finds a record by the headers of the records before it.
fn walk_to(probe: &SegmentProbe<StoredFile>, index: u64) -> io::Result<Option<(IndexEntry, u64)>> {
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
        if index < extent.head.end() {
            return Ok(Some((entry, end)));
        }
        max_timestamp = entry.max_timestamp;
        place = (end, extent.head.end(), extent.last_crc);
    }
}
