//! Relations between the stored segments of a log: missing ones, merged ones, and those that never change again.

use std::sync::PoisonError;

use super::source::StoredFile;
use super::{StoredLog, removed};
use crate::env::poll_ready;
use crate::error::OpenError;
use crate::log::segment_probe::{OnDamage, SegmentProbe, find};

/// The base indices in a directory, and those of them that belong to the log.
#[derive(Debug, Default)]
pub(super) struct Listing {
    stored: Vec<u64>,
    live: Vec<u64>,
}

impl StoredLog {
    /// Leaves out the segments that were merged into an earlier one, and whose files are not removed yet.
    pub(super) fn without_absorbed(&self, stored: Vec<u64>) -> Result<Vec<u64>, OpenError> {
        let mut listing = self.listing.lock().unwrap_or_else(PoisonError::into_inner);
        if listing.stored != stored {
            let mut live = Vec::new();
            let mut rest = &stored[..];
            while let Some((base, later)) = rest.split_first() {
                live.push(*base);
                // A segment that cannot be read is reported when it is needed.
                let probe = self.probe(rest, 0).ok();
                rest = &later[probe.map_or(Ok(0), |it| poll_ready(it.absorbed(later)))?..];
            }
            *listing = Listing { stored, live };
        }
        Ok(listing.live.clone())
    }

    /// Skips the segments before the one with this base index, as if they had been deleted. So the records after a missing
    /// segment can be read.
    #[must_use]
    pub fn from_segment(self, base_index: u64) -> Self {
        Self {
            first_segment: base_index,
            ..self
        }
    }

    /// Returns the base index of the segment after the last missing one, `None` if none is missing. Each segment names its
    /// predecessor. Segments are missing in a copy that was made while the oldest ones were being deleted.
    ///
    /// # Errors
    ///
    /// As [`StoredLog::inspect`].
    pub fn segment_after_gap(&self) -> Result<Option<u64>, OpenError> {
        let (start, bases) = self.list()?;
        for number in (removed(start, &bases) + 1..bases.len()).rev() {
            let probe = match self.probe(&bases, number) {
                Ok(probe) => probe,
                // Its predecessor is unknown.
                Err(OpenError::Damaged(_)) => continue,
                Err(error) => return Err(error),
            };
            let named = probe.segment.header.previous_base;
            if !probe.has_header || named == bases[number - 1] {
                continue;
            }
            match self.probe(&bases, number - 1) {
                Ok(before) if before.segment.header.bases().contains(&named) => {}
                Ok(_) => return Ok(Some(bases[number])),
                // It may have absorbed the named one. Verifying the log reports it.
                Err(OpenError::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Whether the files of the segment with this base index never change again: the footer fits the store, and states that
    /// another segment follows. Such files can be hard-linked into another log.
    ///
    /// # Errors
    ///
    /// As [`StoredLog::inspect`], and if the header of the segment is corrupt.
    pub fn is_sealed(&self, base_index: u64) -> Result<bool, OpenError> {
        let (_, bases) = self.list()?;
        let Ok(number) = bases.binary_search(&base_index) else {
            return Ok(false);
        };
        let probe = self.probe(&bases, number)?;
        Ok(probe.trusted && probe.footer.is_some_and(|footer| footer.is_sealed))
    }

    /// Reads the headers and the footer of segment number `number` of `bases`.
    pub(super) fn probe(
        &self,
        bases: &[u64],
        number: usize,
    ) -> Result<SegmentProbe<StoredFile>, OpenError> {
        let previous = number.checked_sub(1).map(|before| bases[before]);
        let next = bases.get(number + 1).copied();
        let mut source = self.source.clone();
        poll_ready(find(
            &mut source,
            bases[number],
            previous,
            next,
            OnDamage::Fail,
        ))
    }
}
