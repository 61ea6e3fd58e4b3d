//! Relations between the stored segments of a log: missing ones, and those that never change again.

use super::source::StoredFile;
use super::{StoredLog, removed};
use crate::env::poll_ready;
use crate::error::OpenError;
use crate::log::segment_probe::{OnDamage, SegmentProbe, find};

impl StoredLog {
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
            if probe.has_header && probe.segment.header.previous_base != bases[number - 1] {
                return Ok(Some(bases[number]));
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
