//! What a read knows about a stream.

use std::sync::Arc;

use super::descriptors::Descriptors;
use super::error::Error;
use super::files::Files;
use crate::env::LogEnv;
use crate::error::{OutOfBounds, ReadError};
use crate::format::stream_state::Bounds;
use crate::log::LogReader;
use crate::stored::{Cursor, StoredLog};

/// The index of the writer, which is faster than a search of the files.
pub(super) trait Locator: Send + Sync {
    /// Finds the [`Cursor::hint`] of a record.
    fn locate(&self, index: u64) -> Option<(u64, u64)>;
    fn first_at_or_after_time(&self, timestamp: i64) -> Result<Option<u64>, ReadError>;
}

struct WritersIndex<E: LogEnv> {
    log: LogReader<E>,
    descriptors: Arc<Descriptors>,
}

impl<E: LogEnv> Locator for WritersIndex<E> {
    fn locate(&self, index: u64) -> Option<(u64, u64)> {
        self.descriptors.look_up(|| self.log.locate(index).ok())
    }

    fn first_at_or_after_time(&self, timestamp: i64) -> Result<Option<u64>, ReadError> {
        let found = (self.descriptors).look_up(|| self.log.first_at_or_after_time(timestamp))?;
        Ok(found.map(|entry| entry.index))
    }
}

#[derive(Clone)]
pub(super) struct View {
    pub(super) bounds: Bounds,
    /// Is set once no more records follow, with the failure if that is the reason.
    pub(super) ending: Option<Result<(), Error>>,
    pub(super) log: Arc<StoredLog>,
    pub(super) locator: Option<Arc<dyn Locator>>,
    pub(super) value_bytes_max: u64,
}

impl View {
    pub(super) fn of_writer<E: LogEnv + 'static>(files: &mut Files<E>) -> Self {
        Self {
            bounds: files.publish(),
            ending: None,
            log: Arc::new(files.stored.clone()),
            locator: Some(Arc::new(WritersIndex {
                log: files.log.reader(),
                descriptors: Arc::clone(&files.descriptors),
            })),
            value_bytes_max: files.log.options().record_bytes_max,
        }
    }

    /// Whether a read of this record has to wait for it.
    pub(super) fn lacks(&self, index: u64) -> bool {
        self.ending.is_none() && index >= self.bounds.end
    }

    pub(super) fn check_readable(&self, index: u64) -> Result<(), OutOfBounds> {
        let Bounds { start, end, .. } = self.bounds;
        if !(start..end).contains(&index) {
            return Err(OutOfBounds { index, start, end });
        }
        Ok(())
    }

    /// Checks that the next record of a cursor may be read, and finds it.
    pub(super) fn place(&self, cursor: Cursor) -> Result<Cursor, Error> {
        self.check_readable(cursor.next)?;
        let hint = (cursor.hint).or_else(|| self.locator.as_ref()?.locate(cursor.next));
        Ok(Cursor { hint, ..cursor })
    }

    /// Returns the end if no record has such a timestamp.
    pub(super) fn first_at_or_after_time(&self, timestamp: i64) -> Result<u64, Error> {
        let Bounds { start, end, .. } = self.bounds;
        let found = match (self.locator.as_ref()).map(|it| it.first_at_or_after_time(timestamp)) {
            Some(Ok(found)) => found,
            None | Some(Err(_)) => self.log.first_at_or_after_time(start..end, timestamp)?,
        };
        Ok(found.map_or(end, |index| index.min(end)))
    }
}
