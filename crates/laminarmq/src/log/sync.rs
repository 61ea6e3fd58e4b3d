//! Makes records durable, synchronously or with tickets that run on other threads.
//!
//! A ticket covers all changes up to its own number, in any file. Completing it moves the durable index to
//! the end of the log at the time when the ticket was taken. If the log has been truncated since, the
//! durable index does not move, and the next ticket covers the changes.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::Log;
use super::journaling::{StoreEnd, Tail};
use crate::env::{LogEnv, Part, SegmentEnv, SyncNow};
use crate::error::{Poisoned, SyncError, is_out_of_room};
use crate::segment::{Segment, SegmentEnd};

/// A pending sync of everything that had been appended when the ticket was taken.
///
/// Dropping it loses nothing: the next ticket covers the same records and more.
#[must_use = "nothing is durable until the ticket has run and was completed"]
pub struct SyncTicket<E: LogEnv> {
    pub(super) jobs: Syncs<E::Sync>,
    pub(super) tail: Option<Tail<E>>,
    pub(super) done: SyncDone,
}

/// The syncs that a ticket must run, from first to last. Most tickets have only one, which needs no allocation.
pub(super) struct Syncs<S> {
    pub(super) first: Option<S>,
    others: Vec<S>,
}

impl<S> Syncs<S> {
    fn push(&mut self, sync: S) {
        match self.first {
            None => self.first = Some(sync),
            Some(_) => self.others.push(sync),
        }
    }

    fn iter(&self) -> impl Iterator<Item = &S> {
        self.first.iter().chain(&self.others)
    }
}

impl<E: LogEnv> fmt::Debug for SyncTicket<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncTicket")
            .field("syncs", &self.jobs.iter().count())
            .field("done", &self.done)
            .finish()
    }
}

/// A ticket that has run, for [`Log::complete`].
#[derive(Debug)]
#[must_use = "pass it to `Log::complete` to advance the durable index"]
pub struct SyncDone {
    /// Identifies the log of the ticket.
    pub(super) log: Arc<AtomicU64>,
    up_to: u64,
    changes: u64,
    /// Base index and number of index writes that the ticket also covers.
    indexes: Vec<(u64, u64)>,
    outcome: Result<(), io::ErrorKind>,
    pub(super) end: Option<StoreEnd>,
    /// The records are durable in a journal, and the files were not synced.
    pub(super) is_journaled: bool,
}

impl<E: LogEnv> SyncTicket<E> {
    /// One past the last record that the ticket covers.
    #[must_use]
    pub fn up_to(&self) -> u64 {
        self.done.up_to
    }

    /// Starts to write the files to the disk. Several tickets complete sooner if this is called for all before the first one runs.
    pub fn start_write_back(&self) {
        self.jobs.iter().for_each(SyncNow::start_write_back);
    }

    /// Runs the syncs, blocking. Can be called on any thread while the log is in use.
    pub fn run(self) -> SyncDone {
        let outcome = self
            .jobs
            .iter()
            .try_for_each(SyncNow::sync)
            .map_err(|error| error.kind());
        SyncDone {
            outcome,
            ..self.done
        }
    }
}

impl SyncDone {
    /// One past the last record that was synced.
    #[must_use]
    pub fn up_to(&self) -> u64 {
        self.up_to
    }

    /// Whether the syncs succeeded.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.outcome.is_ok()
    }
}

impl<E: LogEnv> Log<E> {
    /// Returns a ticket for everything that is not durable yet, or `None` if there is nothing. Tickets may
    /// overlap and complete in any order.
    pub fn sync_ticket(&mut self) -> Option<SyncTicket<E>> {
        if self.synced == self.changes || self.poisoned.is_some() {
            return None;
        }
        let mut jobs = Syncs {
            first: None,
            others: Vec::new(),
        };
        let mut indexes = Vec::new();
        let last = self.segments.len() - 1;
        for (number, segment) in self.segments.iter().enumerate() {
            if segment.changed_at > self.synced {
                jobs.push(self.env.sync_handle(&segment.files.store));
            }
            let is_complete = number < last || segment.has_footer();
            if is_complete && segment.index_writes > segment.index_synced {
                jobs.push(self.env.sync_handle(&segment.files.index));
                indexes.push((segment.base(), segment.index_writes));
            }
        }
        if self.names_changed_at.max(self.installed_at) > self.synced {
            jobs.push(self.env.names_sync_handle());
        }
        self.flush_scheduler
            .syncing(self.options.flush, || self.env.now_ms());
        let done = SyncDone {
            log: Arc::clone(&self.truncations),
            up_to: self.end_index(),
            changes: self.changes,
            indexes,
            outcome: Ok(()),
            end: self.store_end(),
            is_journaled: false,
        };
        let tail = jobs.others.is_empty().then(|| self.tail()).flatten();
        Some(SyncTicket { jobs, tail, done })
    }

    /// Registers a ticket that has run, and returns the durable index.
    ///
    /// # Errors
    ///
    /// If the ticket's syncs failed, or the log was already poisoned. A failed sync poisons the log
    /// permanently: the system may have discarded the bytes, and a retry would succeed without them.
    ///
    /// # Panics
    ///
    /// If the ticket belongs to another log.
    pub fn complete(&mut self, done: SyncDone) -> Result<u64, Poisoned> {
        let SyncDone { up_to, changes, .. } = done;
        assert!(
            Arc::ptr_eq(&done.log, &self.truncations),
            "the ticket belongs to another log"
        );
        self.check_poisoned()?;
        if let Err(kind) = done.outcome {
            return Err(self.poison("syncing", kind));
        }
        self.journaling.completed(&done);
        if done.is_journaled {
            self.flush_scheduler.journaled();
            self.durable_up_to(changes, up_to);
            return Ok(self.durable);
        }
        // After a reset, another file may have this base index.
        let indexes = done
            .indexes
            .into_iter()
            .filter(|_| changes >= self.truncated_at);
        for (base, writes) in indexes {
            if let Some(segment) = self
                .segments
                .iter_mut()
                .find(|segment| segment.base() == base)
            {
                segment.index_synced = segment.index_synced.max(writes);
            }
        }
        self.synced_up_to(changes, up_to);
        Ok(self.durable)
    }
}

impl<E: SegmentEnv> Log<E> {
    fn synced_up_to(&mut self, changes: u64, up_to: u64) {
        self.synced = self.synced.max(changes);
        self.durable_up_to(changes, up_to);
    }

    fn durable_up_to(&mut self, changes: u64, up_to: u64) {
        if changes >= self.truncated_at {
            self.set_durable(self.durable.max(up_to));
        }
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    ///
    /// If a sync fails. The log is then poisoned permanently.
    pub async fn sync(&mut self) -> Result<(), SyncError> {
        self.check_poisoned()?;
        self.flush_scheduler
            .syncing(self.options.flush, || self.env.now_ms());
        if self.synced < self.changes {
            if let Err((segment, source)) = self.sync_files().await {
                self.poison("syncing", source.kind());
                return Err(SyncError::Io { segment, source });
            }
            self.synced_up_to(self.changes, self.end_index());
        }
        self.seal_durable().await;
        Ok(())
    }

    async fn sync_files(&mut self) -> Result<(), (u64, io::Error)> {
        let last = self.segments.len() - 1;
        for (number, segment) in self.segments.iter_mut().enumerate() {
            let base = segment.base();
            let at = |error| (base, error);
            if segment.changed_at > self.synced {
                self.env
                    .sync(base, &mut segment.files, Part::Store)
                    .await
                    .map_err(at)?;
            }
            if number < last {
                sync_index(&mut self.env, segment).await.map_err(at)?;
            }
        }
        if self.names_changed_at.max(self.installed_at) > self.synced {
            let base = self.end_index();
            self.env.sync_names().await.map_err(|error| (base, error))?;
        }
        Ok(())
    }

    /// Makes all records durable and marks the log as cleanly closed, so that the next open needs no scan. Dropping
    /// a log instead is like killing the process: the appended records are still there. If there is no space for
    /// the index of a segment, the next open scans that segment.
    ///
    /// # Errors
    ///
    /// If a sync or the last write to an index fails.
    pub async fn close(mut self) -> Result<(), SyncError> {
        self.begin_change().await?;
        self.finish_removals()?;
        self.sync().await?;
        let last = self.segments.len() - 1;
        for (number, segment) in self.segments.iter_mut().enumerate() {
            let base = segment.base();
            let at = |source| SyncError::Io {
                segment: base,
                source,
            };
            let end_as = if number < last {
                SegmentEnd::Sealed
            } else {
                SegmentEnd::Closed
            };
            // Records that were appended after an earlier clean shutdown made its footer stale.
            let is_whole = segment.footer == end_as && segment.entries_written == segment.count;
            if !is_whole && segment.damage.is_none() {
                if segment.give_back().await.map_err(at)? {
                    let files = &mut segment.files;
                    let synced = self.env.sync(base, files, Part::Store).await;
                    synced.map_err(at)?;
                }
                let mut written = segment.flush_index().await;
                if written.is_ok() {
                    sync_index(&mut self.env, segment).await.map_err(at)?;
                    written = segment.write_footer(end_as).await;
                }
                match written {
                    Err(source) if is_out_of_room(&source) => {
                        tracing::warn!(segment = base, %source, "cannot write a footer; the next open scans it");
                    }
                    written => written.map_err(at)?,
                }
            }
            sync_index(&mut self.env, segment).await.map_err(at)?;
        }
        for segment in self.segments {
            let base = segment.base();
            let closed = self.env.close(base, segment.files).await;
            closed.map_err(|source| SyncError::Io {
                segment: base,
                source,
            })?;
        }
        Ok(())
    }
}

/// Syncs the index of a segment. A footer covers the entries before it, so they must be on disk before it
/// is written.
pub(super) async fn sync_index<E: SegmentEnv>(
    env: &mut E,
    segment: &mut Segment<E::File>,
) -> io::Result<()> {
    if segment.index_writes > segment.index_synced {
        let base = segment.base();
        env.sync(base, &mut segment.files, Part::Index).await?;
        segment.index_synced = segment.index_writes;
    }
    Ok(())
}
