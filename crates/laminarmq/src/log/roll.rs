//! Rolls the log: creates a new write segment, and writes the footer of the old one once it is durable.

use std::io::{self, IoSlice};

use super::{IndexCache, Log};
use crate::env::{LogFile, SegmentEnv};
use crate::error::{AppendError, TruncateError, is_out_of_room};
use crate::format::FileHeader;
use crate::segment::{Segment, SegmentEnd};

impl<E: SegmentEnv> Log<E> {
    /// Creates a new write segment at the log's end. Does nothing if the write segment is empty.
    ///
    /// Does not wait for the disk, unless there was no sync since the previous roll: then the name of that segment
    /// is synced first, so that a crash can only remove the last one.
    ///
    /// # Errors
    ///
    /// The log is unchanged, unless the error is [`AppendError::Poisoned`].
    pub async fn roll(&mut self) -> Result<(), AppendError> {
        self.begin_change().await?;
        if self.write_segment().count == 0 {
            return Ok(());
        }
        if self.names_changed_at > self.synced {
            if let Err(error) = self.env.sync_names().await {
                return Err(self.poison("syncing the directory", error.kind()).into());
            }
            self.names_changed_at = 0;
        }
        let forget = self.forgets_sealed();
        let old = self.write_segment_mut();
        let previous_base = old.base();
        let base_index = old.end();
        let is_damaged = old.damage.is_some();
        let completed = if is_damaged {
            Ok(false)
        } else if forget || !E::File::IN_MEMORY {
            old.complete().await
        } else {
            old.give_back().await
        };
        let was_cut = completed.map_err(|source| AppendError::Io {
            segment: previous_base,
            source,
        })?;
        let header = FileHeader {
            base_index,
            created_ms: self.env.now_ms(),
            durable_index: self.durable,
            previous_base,
            checksum: self.env.value_checksum().kind(),
            compacted: 0,
            sparse: 0,
        };
        let segment = match create(&mut self.env, header).await {
            Ok(segment) => segment,
            Err(Failed::Undone(source)) => {
                // The name may be on disk already, and its removal not yet.
                self.changed();
                self.names_changed_at = self.changes;
                return Err(AppendError::Io {
                    segment: base_index,
                    source,
                });
            }
            Err(Failed::Stuck(error)) => {
                return Err(self
                    .poison("removing a segment that could not be created", error.kind())
                    .into());
            }
        };
        let changes = self.changes + 1;
        let old = self.write_segment_mut();
        if forget && !is_damaged {
            old.entries.forget_all();
        }
        if was_cut {
            old.changed_at = changes;
        }
        old.rest();
        self.segments.push_back(segment);
        self.segments_changed();
        self.changed();
        self.names_changed_at = self.changes;
        self.unsealed = true;
        self.sealed_for = previous_base; // the old segment may already be durable
        Ok(())
    }

    /// Recreates the write segment, which must be empty, as if it were new. After a crash during the call it is
    /// unchanged, or has no header, as after a roll.
    ///
    /// # Errors
    ///
    /// If the storage fails; the log is then poisoned.
    pub(crate) async fn renew_write_segment(&mut self) -> Result<(), TruncateError> {
        self.begin_change().await?;
        let header = FileHeader {
            created_ms: self.env.now_ms(),
            durable_index: self.durable,
            compacted: 0,
            sparse: 0,
            ..self.write_segment().header
        };
        let segment = self.write_segment_mut();
        assert_eq!(segment.count, 0, "records would be lost");
        let base = segment.base();
        segment.restart(header);
        if let Err(source) = write_headers(segment).await {
            self.poison("recreating a segment", source.kind());
            return Err(TruncateError::Io {
                segment: base,
                source,
            });
        }
        self.changed();
        Ok(())
    }

    /// Whether the entries of sealed segments are dropped from memory.
    fn forgets_sealed(&self) -> bool {
        match self.options.index_cache {
            IndexCache::Recent | IndexCache::Segments(0) => true,
            IndexCache::Segments(_) | IndexCache::All => false,
        }
    }

    /// The number of segments whose names are durable. A sealed footer in the last of them would look like the loss of the next one.
    pub(super) fn durable_names(&self) -> usize {
        self.segments.len() - usize::from(self.names_changed_at > self.synced)
    }

    /// Whether [`Self::seal_durable`] may have something to do.
    pub(super) fn may_seal(&self) -> bool {
        self.unsealed && self.sealed_for != self.durable
    }

    /// Writes the footers of segments that are complete and durable, including their index entries: a footer must
    /// not reach the disk before the entries that it covers, nor before the name of the next segment. It only saves
    /// the next open a scan, so a failure is not an error.
    pub(super) async fn seal_durable(&mut self) {
        if !self.may_seal() {
            return;
        }
        let durable = self.durable;
        let forget = self.forgets_sealed();
        self.sealed_for = durable;
        let sealed = self.segments.len() - 1;
        let named = self.durable_names();
        let mut waiting = false;
        for (number, segment) in self.segments.iter_mut().enumerate().take(sealed).rev() {
            if segment.footer == SegmentEnd::Sealed {
                continue;
            }
            let is_synced =
                segment.index_synced == segment.index_writes && segment.changed_at <= self.synced;
            if segment.end() > durable || !is_synced || number + 1 >= named {
                waiting = true;
            } else if segment.entries_written < segment.count {
                // There was no space for them before. They are synced before the footer is written.
                waiting = true;
                if let Err(error) = segment.flush_index().await {
                    tracing::debug!(segment = segment.base(), %error, "cannot write index entries; keeping them in memory");
                }
            } else if let Err(error) = segment.write_footer(SegmentEnd::Sealed).await {
                // There may be space later.
                waiting |= is_out_of_room(&error);
                tracing::warn!(segment = segment.base(), %error, "cannot write a footer; the next open scans it");
            } else if forget {
                segment.entries.forget_all();
            }
            segment.rest();
        }
        self.unsealed = waiting;
    }
}

/// A failed creation of a segment.
#[derive(Debug)]
pub(super) enum Failed {
    /// All of its files were removed.
    Undone(io::Error),
    /// Some of its files may remain.
    Stuck(io::Error),
}

/// Creates an empty segment.
pub(super) async fn create<E: SegmentEnv>(
    env: &mut E,
    header: FileHeader,
) -> Result<Segment<E::File>, Failed> {
    let base = header.base_index;
    let files = env.open(base).await.map_err(Failed::Undone)?;
    let mut segment = Segment::new(files, header, env.value_checksum());
    match write_headers(&mut segment).await {
        Ok(()) => Ok(segment),
        Err(error) => match env.remove(base, segment.files).await {
            Ok(()) => Err(Failed::Undone(error)),
            Err(_) => Err(Failed::Stuck(error)),
        },
    }
}

/// Writes the headers of both files, and replaces any old content.
pub(super) async fn write_headers<F: LogFile>(segment: &mut Segment<F>) -> io::Result<()> {
    let (bytes, _) = segment.header.encode();
    segment.files.store.truncate(0).await?;
    segment
        .files
        .store
        .append(&mut [IoSlice::new(&bytes)])
        .await?;
    segment.reset_index().await
}
