//! Truncates the end of a log.
//!
//! The order of the steps makes a crash in between harmless:
//!
//! 1. Later segments are removed, the last one first, and each removal is synced, so that there is never a gap
//!    between segments. Before that, the sealed ones from the point of truncation on lose their indexes: a sealed
//!    last segment would mean that the next one is missing.
//! 2. The index is truncated too, and synced if its footer may be on disk: a footer must never cover records that
//!    the store is about to lose.
//! 3. The store is truncated, and synced if durable records were removed. The removed chunks prove that earlier
//!    records were durable, and must not reappear next to new ones.
//!
//! A sealed segment is not truncated but replaced ([`SegmentEnv::replace`]), because its files may have hard
//! links elsewhere.
//!
//! So when a truncation returns, records that it removed below the durable index are permanently deleted. Records
//! above it may reappear after a crash until the next sync, as if the truncation had not happened.

use std::io;
use std::sync::atomic::Ordering;

use super::Log;
use super::roll::write_headers;
use crate::env::{LogFile, Part, SegmentEnv};
use crate::error::{OutOfBounds, TruncateError, is_out_of_room};
use crate::format::FileHeader;
use crate::segment::{Fence, IndexCut, SegmentEnd, Survey};

impl<E: SegmentEnv> Log<E> {
    /// Deletes all records from index `from` on. The segment with the previous record becomes the write segment
    /// again; call [`Log::roll`] to start a new one at `from` instead. A sparse segment stays sealed.
    ///
    /// # Errors
    ///
    /// [`TruncateError::OutOfBounds`] outside `[start_index, end_index]`. After [`TruncateError::NoRoom`] and
    /// [`TruncateError::Sparse`] the log is unchanged; after [`TruncateError::Io`] it is poisoned.
    pub async fn truncate_suffix(&mut self, from: u64) -> Result<(), TruncateError> {
        self.begin_change().await?;
        let (start, end) = (self.start_index(), self.end_index());
        if !(start..=end).contains(&from) {
            return Err(OutOfBounds {
                index: from,
                start,
                end,
            }
            .into());
        }
        if from == end {
            return Ok(());
        }
        let target = self
            .segments
            .iter()
            .rposition(|segment| segment.base() < from)
            .unwrap_or(0);
        let segment = &self.segments[target];
        let stays_sealed = segment.framing.is_sparse && segment.end() == from;
        self.cut(target + usize::from(stays_sealed), from).await
    }

    /// Deletes all records from index `from` on, which is in segment number `target` or its end. That segment
    /// becomes the write segment.
    ///
    /// # Errors
    ///
    /// As [`Log::truncate_suffix`].
    pub(crate) async fn cut_segment(
        &mut self,
        target: usize,
        from: u64,
    ) -> Result<(), TruncateError> {
        self.begin_change().await?;
        self.cut(target, from).await
    }

    /// Makes `target` the write segment, with `from` as its end.
    pub(super) async fn cut(&mut self, target: usize, from: u64) -> Result<(), TruncateError> {
        if let Some(sparse) = self
            .segments
            .range(target..)
            .find(|it| it.framing.is_sparse && it.damage.is_none())
        {
            let segment = sparse.base();
            return Err(TruncateError::Sparse { segment });
        }
        if self.segments.range(target..).any(|it| it.framing.is_sparse) {
            // New segments may get the names of absorbed ones.
            self.finish_removals()?;
        }
        let segment = &self.segments[target];
        assert!(
            (segment.base()..=segment.end()).contains(&from),
            "the point of truncation is in that segment"
        );
        if let Some(survey) = segment.survey() {
            return self.cut_damaged(target, from, survey).await;
        }
        let kept = from - segment.base();
        let is_sealed = segment.footer == SegmentEnd::Sealed;
        // Reads first, so that corruption is found before anything is changed.
        let (position, summary) = segment.cut_at(from).await?;
        let index = segment.index_cut(kept).await?;
        // A rewrite of the segment would bring the truncated records back, and uses the same file names.
        self.segments[target].fence = Fence::default();
        if is_sealed {
            let segment = &self.segments[target];
            // The entries must be written again, to the index of the new file.
            segment.load_entries().await?;
            self.prepare_replace(target, position).await?;
        }
        self.begin_cut(from);
        if let Err((segment, source)) = self.cut_files(target, from, (position, index)).await {
            self.poison("truncating", source.kind());
            return Err(TruncateError::Io { segment, source });
        }
        self.write_segment_mut().set_cut(kept, position, summary);
        self.end_cut(from);
        Ok(())
    }

    /// As [`Self::cut`], for a damaged segment. It stays sealed, unless nothing remains of it.
    async fn cut_damaged(
        &mut self,
        target: usize,
        from: u64,
        mut survey: Survey,
    ) -> Result<(), TruncateError> {
        let segment = &mut self.segments[target];
        let base = segment.base();
        let stored = segment.files.store.len();
        let is_lost = survey
            .damage
            .lost
            .iter()
            .any(|it| it.records.contains(&from));
        let position = if from == base {
            0
        } else {
            survey.truncate(from).min(stored)
        };
        if segment.header.sparse > 0 && position == stored && from < segment.end() && !is_lost {
            // Inside the last gap. The store would stay whole, and seem to have absorbed the next segments.
            return Err(TruncateError::Sparse { segment: base });
        }
        segment.fence = Fence::default();
        self.prepare_replace(target, position).await?;
        self.begin_cut(from);
        let cut = self
            .cut_files(target, from, (position, IndexCut::default()))
            .await;
        if let Err((segment, source)) = cut {
            self.poison("truncating", source.kind());
            return Err(TruncateError::Io { segment, source });
        }
        let segment = self.write_segment_mut();
        let continued = if from == base {
            segment.restart(FileHeader {
                compacted: 0,
                sparse: 0,
                ..segment.header
            });
            let written = write_headers(segment).await;
            self.end_cut(from);
            written
        } else {
            segment.set_damaged(survey);
            self.end_cut(from);
            self.roll().await.map_err(io::Error::other)
        };
        continued.map_err(|source| {
            self.poison("truncating", source.kind());
            TruncateError::Io {
                segment: from,
                source,
            }
        })
    }

    pub(super) fn begin_cut(&mut self, from: u64) {
        self.truncations.fetch_add(1, Ordering::SeqCst); // odd: a truncation is in progress
        self.truncated_from = Some(self.truncated_from.map_or(from, |lowest| lowest.min(from)));
    }

    /// Publishes a truncation.
    fn end_cut(&mut self, from: u64) {
        self.segments_changed();
        self.truncations.fetch_add(1, Ordering::SeqCst);
        self.changed();
        self.truncated_at = self.changes;
        if from < self.durable {
            self.set_durable(from);
            self.synced = self.changes;
        }
    }

    /// Allocates the space for the new store of a sealed segment, before anything is changed.
    async fn prepare_replace(&mut self, target: usize, position: u64) -> Result<(), TruncateError> {
        let segment = &mut self.segments[target];
        let base = segment.base();
        let prepared = self.env.prepare_replace(base, &mut segment.files, position);
        match prepared.await {
            Ok(()) => Ok(()),
            Err(source) if is_out_of_room(&source) => Err(TruncateError::NoRoom {
                segment: base,
                source,
            }),
            Err(source) => {
                self.poison("truncating", source.kind());
                Err(TruncateError::Io {
                    segment: base,
                    source,
                })
            }
        }
    }

    /// Durably removes the footers of the sealed segments from number `first` on.
    async fn unseal_from(&mut self, first: usize) -> Result<(), (u64, io::Error)> {
        let last = self.segments.len() - 1;
        for segment in self.segments.range_mut(first..last) {
            let base = segment.base();
            let at = |error| (base, error);
            if segment.remove_failed_footer().await.map_err(at)? {
                let synced = self.env.sync(base, &mut segment.files, Part::Index).await;
                synced.map_err(at)?;
            }
        }
        let mut removed = None;
        for segment in self.segments.range(first..) {
            if segment.footer == SegmentEnd::Sealed {
                let base = segment.base();
                self.env
                    .remove_index(base)
                    .await
                    .map_err(|error| (base, error))?;
                removed = Some(base);
            }
        }
        match removed {
            Some(base) => self.env.sync_names().await.map_err(|error| (base, error)),
            None => Ok(()),
        }
    }

    async fn cut_files(
        &mut self,
        target: usize,
        from: u64,
        (position, index): (u64, IndexCut),
    ) -> Result<(), (u64, io::Error)> {
        // The header of a segment whose creation failed contains the durable index at that time. Its removal must
        // be durable before the durable index falls below that.
        if from < self.durable && self.names_changed_at.max(self.installed_at) > self.synced {
            let base = self.write_segment().base();
            self.env.sync_names().await.map_err(|error| (base, error))?;
            self.names_changed_at = 0;
        }
        self.unseal_from(target).await?;
        while self.segments.len() - 1 > target {
            let segment = self.segments.pop_back().expect("more than one segment");
            let base = segment.base();
            self.env
                .remove(base, segment.into_files())
                .await
                .map_err(|error| (base, error))?;
            self.env.sync_names().await.map_err(|error| (base, error))?;
            self.names_changed_at = 0;
        }
        let must_last = from < self.durable;
        let segment = self
            .segments
            .back_mut()
            .expect("a log has at least one segment");
        let base = segment.base();
        let at = |error| (base, error);
        if segment.footer == SegmentEnd::Sealed {
            let files = &mut segment.files;
            self.env.replace(base, files, position).await.map_err(at)?;
            self.names_changed_at = 0;
            return segment.reset_index().await.map_err(at);
        }
        segment.cut_index(index).await.map_err(at)?;
        let files = &mut segment.files;
        if must_last {
            let synced = self.env.sync(base, files, Part::Index).await;
            synced.map_err(at)?;
        }
        files.store.truncate(position).await.map_err(at)?;
        if must_last {
            let synced = self.env.sync(base, files, Part::Store).await;
            synced.map_err(at)?;
        }
        Ok(())
    }
}
