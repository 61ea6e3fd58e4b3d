//! Corrupt segments of an open log.
//!
//! ```text
//! scrub          finds that a segment is corrupt
//! survey         any thread finds the records that are intact, and those that are lost
//! mark_damaged   the owner puts the result in place: all intact records can be read again
//! repair         any thread writes a new segment, with copies of the lost records
//! install        as after a rewrite
//! ```

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;

use super::Log;
use super::lookup::Segments;
use super::reader::Snapshot;
use crate::env::{LogEnv, LogFile, ReaderOf, SegmentEnv, poll_ready};
use crate::error::ReadError;
use crate::format::CHUNK_HEADER_LENGTH;
use crate::record::{LostRecords, SegmentInfo};
use crate::segment::{Lenient, Piece, Survey, Surveyor};

/// Finds the intact records of a sealed segment, on any thread. See [`Log::survey`].
pub struct SegmentSurvey<E: LogEnv> {
    segment: Snapshot<ReaderOf<E>>,
    key: u64,
    identity: Identity,
}

/// The result of a [`SegmentSurvey`], for [`Log::mark_damaged`].
#[derive(Debug)]
pub struct SurveyedSegment {
    survey: Survey,
    identity: Identity,
}

/// Identifies the files and the records of a segment.
#[derive(Debug)]
struct Identity {
    /// Another segment has another allocation.
    verified_from: Weak<AtomicU64>,
    truncations: u64,
}

impl<E: LogEnv> fmt::Debug for SegmentSurvey<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SegmentSurvey").finish_non_exhaustive()
    }
}

impl SurveyedSegment {
    /// The records that cannot be read, in order.
    #[must_use]
    pub fn lost(&self) -> &[LostRecords] {
        &self.survey.damage.lost
    }
}

impl<E: LogEnv> SegmentSurvey<E> {
    /// Reads the whole segment. Blocks. The result takes 48 bytes of memory per record.
    ///
    /// # Errors
    ///
    /// If a read fails for another reason than lost data.
    pub fn run(self) -> Result<SurveyedSegment, ReadError> {
        let view = self.segment.view(0);
        let surveyor = Surveyor {
            store: &Lenient {
                file: view.store,
                length: view.bounds.store_length,
            },
            framing: view.framing,
            index: Some(view),
            durable: view.end(),
            limit: view.end(),
        };
        let survey = poll_ready(surveyor.run(Survey::new(view.base, self.key)));
        Ok(SurveyedSegment {
            survey: survey.map_err(|error| Piece::one(&view, view.base, 0, 0).error(error))?,
            identity: self.identity,
        })
    }
}

impl<E: LogEnv> Log<E> {
    /// Prepares to survey a corrupt segment. Returns `None` unless it is sealed and durable: roll and sync the log first.
    #[must_use]
    pub fn survey(&self, base_index: u64) -> Option<SegmentSurvey<E>> {
        let number = self.sealed_and_durable(base_index)?;
        let segment = &self.segments[number];
        Some(SegmentSurvey {
            segment: Snapshot::of_segment(segment, self.options.record_bytes_max),
            key: self.key_before(number),
            identity: Identity {
                verified_from: Arc::downgrade(&segment.verified_from),
                truncations: self.truncations.load(Ordering::SeqCst),
            },
        })
    }

    /// Makes a surveyed segment one of the [damaged ones](Log::damaged_segments). Returns false if it was removed or rewritten
    /// meanwhile, or the log was truncated.
    pub fn mark_damaged(&mut self, surveyed: SurveyedSegment) -> bool {
        let SurveyedSegment { survey, identity } = surveyed;
        let is_current = identity.truncations == self.truncations.load(Ordering::SeqCst);
        let mut segments = self.segments.iter_mut();
        let found =
            segments.find(|it| Arc::as_ptr(&it.verified_from) == identity.verified_from.as_ptr());
        let Some(segment) = found.filter(|_| is_current) else {
            return false;
        };
        segment.set_damaged(survey);
        self.segments_changed();
        true
    }

    /// Keeps the keys in order after a segment was repaired: lost records after it had the last key that was known.
    pub(super) fn raise_keys_after(&mut self, number: usize) {
        let key = self.segments[number].summary.last_key;
        for segment in self.segments.range_mut(number + 1..) {
            let Some(mut survey) = segment.survey() else {
                return;
            };
            if survey.raise_keys(key) {
                segment.set_damaged(survey);
            }
        }
    }

    /// The key of the last record before a segment, or 0.
    pub(super) fn key_before(&self, number: usize) -> u64 {
        let before = number.checked_sub(1).map(|it| &self.segments[it]);
        before.map_or(0, |it| it.summary.last_key)
    }
}

impl<E: SegmentEnv> Log<E> {
    /// The segments that are known to be corrupt, each with its lost records. It has none if only its file header or its index
    /// is corrupt. Some may be below the start of the log.
    pub fn damaged_segments(&self) -> impl Iterator<Item = (SegmentInfo, &[LostRecords])> {
        let segments = self.segments.iter();
        segments.filter_map(|it| Some((it.info(false), &it.damage.as_ref()?.lost[..])))
    }

    /// Returns the bytes at the place of the first `length` bytes of a lost record's value, if the store has them. They may be wrong.
    pub async fn read_remains(&self, index: u64, length: usize) -> Option<Bytes> {
        let segment = self.segments.iter().find(|it| index < it.end())?;
        let (entry, end) = segment.view().span(index).await.ok()?;
        let position = entry.position + CHUNK_HEADER_LENGTH as u64;
        let read = (position + length as u64 <= end)
            .then(|| segment.files.store.read_at(position, length));
        read?.await.ok()
    }
}
