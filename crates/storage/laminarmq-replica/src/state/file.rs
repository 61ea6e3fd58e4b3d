//! The `raft-state` file of a data directory: the latest [`GroupState`] of every group.
//!
//! The file has one writer. [`RaftStateFile::save`] appends a frame and syncs it; when it returns, the
//! saved states survive a power loss. Rewriting the file (write a temporary file, sync, rename, sync the directory)
//! limits its size to a few times the size of the latest states.
//!
//! - The latest frame with a state of a group wins.
//! - A partially written last frame was never reported as saved, and is truncated.
//! - Data that was read when the file was opened is synced before anything is appended.
//! - If a corrupt frame is followed by a valid later one, it had been synced. This is an error, and the frame is never
//!   truncated, because a lost vote could result in two leaders.
//! - If the disk is too full for a frame, the partial write is truncated, and the same save can succeed later. A
//!   rewrite is postponed if the disk is too full for it.
//! - After any other failed write or sync, nothing is written again. Every later save fails with the same reason.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::io;
use std::sync::Arc;

use laminarmq::is_out_of_room;
use thiserror::Error;

use crate::GroupId;
use crate::state::frame::{self, BadHeader, Change};
use crate::state::{GroupState, StateDecodeError, StateFs};

const NAME: &str = "raft-state";
const ASIDE: &str = "raft-state.new";
/// Minimum size in bytes of a file to be rewritten.
const REWRITE_BYTES_MIN: usize = 256 << 10;
/// A file is rewritten if it is this many times larger than the rewritten one would be.
const REWRITE_RATIO: usize = 4;
/// Maximum number of changes per frame. This keeps a frame below its size limit, even with the
/// maximum number of members.
const FRAME_CHANGES_MAX: usize = 3072;
const STATE_BYTES_MAX: usize = 65 + 1 + 4 * 2 + 8 * crate::membership::MEMBERS_MAX;
const _: () = assert!(FRAME_CHANGES_MAX * (1 + STATE_BYTES_MAX) + 2 <= frame::PAYLOAD_BYTES_MAX);

/// Why the state file cannot be opened.
#[derive(Debug, Error)]
pub enum StateError {
    /// The file cannot be read.
    #[error("{NAME}: reading failed: {0}")]
    Read(#[source] io::Error),
    /// The file cannot be created or repaired.
    #[error(transparent)]
    Write(#[from] StateWriteError),
    /// The file was written by a newer version, or by one from before the format was final.
    #[error(
        "{NAME} has format version {found}, this program knows version {known}: use the one that wrote it"
    )]
    Newer {
        /// The format version of the file.
        found: u32,
        /// The supported format version.
        known: u32,
    },
    /// The file requires features that are not supported.
    #[error("{NAME} has required flags {0:#x} that this version does not support")]
    Flags(u32),
    /// The file is corrupt at a position that had been synced.
    #[error("{NAME} is corrupt at byte {position}: {what}")]
    Damaged {
        /// Position of the first invalid byte.
        position: usize,
        /// Reason.
        what: String,
    },
}

/// A write or a sync of the state file or of the journal failed.
///
/// Unless the [disk was full](Self::is_out_of_room), the state of the disk is unknown, and every later save returns the
/// same error.
#[derive(Debug, Clone)]
pub struct StateWriteError {
    file: &'static str,
    action: &'static str,
    cause: Arc<io::Error>,
    is_out_of_room: bool,
}

impl fmt::Display for StateWriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            file,
            action,
            cause,
            ..
        } = self;
        let next = if self.is_out_of_room {
            "it is retried when there is free space"
        } else {
            "what was saved is unknown until the next start"
        };
        write!(f, "{file}: {action} failed: {cause}; {next}")
    }
}

impl Error for StateWriteError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        // Returns the error itself, not the `Arc`, so that a search for an `io::Error` in the chain
        // of sources finds it.
        Some(&*self.cause)
    }
}

impl StateWriteError {
    /// Creates the error for an `action` that failed with `cause`.
    #[must_use]
    pub fn new(action: &'static str, cause: io::Error) -> Self {
        Self {
            file: NAME,
            action,
            cause: Arc::new(cause),
            is_out_of_room: false,
        }
    }

    pub(crate) fn in_file(self, file: &'static str) -> Self {
        Self { file, ..self }
    }

    /// Whether the disk was full. The file is then unchanged, and the same save can succeed later.
    #[must_use]
    pub fn is_out_of_room(&self) -> bool {
        self.is_out_of_room
    }
}

/// The result of reading the file when it was opened.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StateRecovery {
    /// Size in bytes of a partially written last frame that was truncated.
    pub cut_bytes: usize,
    /// Number of frames read.
    pub frames: u64,
}

/// The open state file. There is one per data directory, with one writer.
#[derive(Debug)]
pub struct RaftStateFile<F> {
    fs: F,
    groups: BTreeMap<GroupId, GroupState>,
    generation: u64,
    next_sequence: u64,
    bytes: usize,
    /// Minimum size in bytes for the next rewrite.
    rewrite_from: usize,
    recovery: StateRecovery,
    failed: Option<StateWriteError>,
}

impl<F: StateFs> RaftStateFile<F> {
    /// Reads the file, or creates an empty one.
    pub fn open(mut fs: F) -> Result<Self, StateError> {
        let found = fs.read(NAME).map_err(StateError::Read)?;
        let mut file = Self {
            fs,
            groups: BTreeMap::new(),
            generation: 0,
            next_sequence: 1,
            bytes: 0,
            rewrite_from: REWRITE_BYTES_MIN,
            recovery: StateRecovery::default(),
            failed: None,
        };
        let Some(found) = found else {
            file.rewrite()?;
            return Ok(file);
        };
        file.load(&found)?;
        if file.recovery.cut_bytes > 0 {
            // The partial frame must be removed before the next frame is appended.
            file.cut().map_err(failed("truncating a partial write"))?;
        }
        // The last frame may have been written by a process that was killed before the sync. A power loss during the
        // next save could otherwise lose this frame and keep the next one, which would count as corruption.
        file.fs
            .sync(NAME)
            .map_err(failed("syncing what was found"))?;
        file.rewrite_if_due()?;
        Ok(file)
    }

    /// The result of reading the file when it was opened.
    #[must_use]
    pub fn recovery(&self) -> &StateRecovery {
        &self.recovery
    }

    /// The latest state of `group`.
    #[must_use]
    pub fn get(&self, group: GroupId) -> Option<&GroupState> {
        self.groups.get(&group)
    }

    /// The latest state of every group, ordered by group id.
    pub fn groups(&self) -> impl Iterator<Item = &GroupState> {
        self.groups.values()
    }

    /// Saves these states. When it returns, they survive a power loss.
    pub fn save(
        &mut self,
        states: impl IntoIterator<Item = GroupState>,
    ) -> Result<(), StateWriteError> {
        let changes: Vec<_> = states.into_iter().map(Change::Saved).collect();
        self.write(&changes)
    }

    /// Removes the states of deleted groups. When it returns, this survives a power loss.
    pub fn remove(
        &mut self,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> Result<(), StateWriteError> {
        let changes: Vec<_> = groups.into_iter().map(Change::Gone).collect();
        self.write(&changes)
    }

    fn write(&mut self, changes: &[Change]) -> Result<(), StateWriteError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }
        let written = self.try_write(changes);
        let is_final = |error: &StateWriteError| !error.is_out_of_room;
        self.failed = written.clone().err().filter(is_final);
        written
    }

    fn try_write(&mut self, changes: &[Change]) -> Result<(), StateWriteError> {
        for changes in changes.chunks(FRAME_CHANGES_MAX) {
            let mut bytes = Vec::new();
            frame::encode_frame(self.next_sequence, changes, &mut bytes);
            if let Err(cause) = self.fs.append(NAME, &bytes) {
                let is_out_of_room = is_out_of_room(&cause) && self.cut().is_ok();
                return Err(StateWriteError {
                    is_out_of_room,
                    ..StateWriteError::new("appending", cause)
                });
            }
            self.fs.sync(NAME).map_err(failed("syncing"))?;
            self.next_sequence += 1;
            self.bytes += bytes.len();
            self.apply(changes.to_vec());
        }
        self.rewrite_if_due()
    }

    /// Truncates everything after the last valid frame.
    fn cut(&mut self) -> io::Result<()> {
        self.fs.truncate(NAME, self.bytes as u64)
    }

    fn rewrite_if_due(&mut self) -> Result<(), StateWriteError> {
        if !self.is_overgrown() {
            return Ok(());
        }
        match self.rewrite() {
            Err(error) if error.is_out_of_room => {
                self.rewrite_from = self.bytes + REWRITE_BYTES_MIN;
                tracing::debug!(%error, "the disk is too full to rewrite raft-state now");
                Ok(())
            }
            written => written,
        }
    }

    fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Saved(state) => self.groups.insert(state.group, state),
                Change::Gone(group) => self.groups.remove(&group),
            };
        }
    }

    fn is_overgrown(&self) -> bool {
        let fresh = frame::HEADER_BYTES + self.groups.len() * 128;
        self.bytes >= self.rewrite_from && self.bytes >= fresh * REWRITE_RATIO
    }

    fn load(&mut self, found: &[u8]) -> Result<(), StateError> {
        self.generation = frame::decode_header(found).map_err(|bad| match bad {
            BadHeader::Newer(found) => StateError::Newer {
                found,
                known: frame::VERSION,
            },
            BadHeader::Flags(flags) => StateError::Flags(flags),
            // The header is synced before the file is renamed, so it cannot be partially written.
            BadHeader::Damaged => damaged(0, "the header is corrupt"),
        })?;
        let mut at = frame::HEADER_BYTES;
        while at < found.len() {
            let rest = &found[at..];
            let frame = match frame::frame_at(rest) {
                Some(frame) if frame.sequence == self.next_sequence => frame,
                Some(frame) => {
                    let what = format!(
                        "frame {}, expected frame {}",
                        frame.sequence, self.next_sequence
                    );
                    return Err(damaged(at, what));
                }
                None if frame::holds_later_frame(rest, self.next_sequence) => {
                    return Err(damaged(at, "a corrupt frame before valid ones"));
                }
                None => {
                    self.recovery.cut_bytes = rest.len();
                    break;
                }
            };
            let changes = frame::decode_payload(frame.payload)
                .map_err(|error: StateDecodeError| damaged(at, error.to_string()))?;
            self.apply(changes);
            at += frame.bytes;
            self.next_sequence += 1;
            self.recovery.frames += 1;
        }
        self.bytes = at;
        Ok(())
    }

    /// Rewrites the file: writes a temporary file, syncs it, and renames it over the old one.
    fn rewrite(&mut self) -> Result<(), StateWriteError> {
        // The generation is only informational, so it can stay at the maximum.
        let generation = self.generation.saturating_add(1);
        let mut bytes = frame::encode_header(generation).to_vec();
        let changes: Vec<_> = self.groups.values().cloned().map(Change::Saved).collect();
        let mut sequence = 1;
        for changes in changes.chunks(FRAME_CHANGES_MAX) {
            frame::encode_frame(sequence, changes, &mut bytes);
            sequence += 1;
        }
        if let Err(cause) = self.fs.write(ASIDE, &bytes) {
            // Free the disk space of the partial write.
            let is_out_of_room = is_out_of_room(&cause) && self.fs.write(ASIDE, &[]).is_ok();
            return Err(StateWriteError {
                is_out_of_room,
                ..StateWriteError::new("writing the temporary file", cause)
            });
        }
        self.fs
            .sync(ASIDE)
            .map_err(failed("syncing the temporary file"))?;
        self.fs.rename(ASIDE, NAME).map_err(failed("renaming"))?;
        self.fs
            .sync_names()
            .map_err(failed("syncing the directory"))?;
        self.generation = generation;
        self.next_sequence = sequence;
        self.bytes = bytes.len();
        self.rewrite_from = REWRITE_BYTES_MIN;
        Ok(())
    }
}

fn failed(action: &'static str) -> impl FnOnce(io::Error) -> StateWriteError {
    move |cause| StateWriteError::new(action, cause)
}

fn damaged(position: usize, what: impl Into<String>) -> StateError {
    StateError::Damaged {
        position,
        what: what.into(),
    }
}

#[cfg(test)]
#[path = "file_tests.rs"]
mod tests;
