//! Reads all records of a stored log in order.

use std::collections::VecDeque;

use super::source::Source;
use super::store::{Store, is_written_now};
use super::{StoredLog, removed};
use crate::env::{LogFile, Part, poll_ready};
use crate::error::{Damage, OpenError, ReadError};
use crate::format::FILE_HEADER_LENGTH;
use crate::limits::RECORD_BYTES_CEILING;
use crate::record::Record;
use crate::segment::{Step, Window, parse_record, search, step};

/// The records of a stored log in order of their indices, each verified. Ends with an error at the first
/// record that cannot be read, whether it is corrupt or a partial write; it never skips a record. Keeps one
/// value and one read window in memory.
///
/// While the log is being written, the records end without an error before one that is incomplete. If the writer deletes
/// records that were not read yet, the error is [`ReadError::OutOfBounds`].
#[derive(Debug)]
pub struct StoredRecords {
    log: StoredLog,
    bases: VecDeque<u64>,
    from: u64,
    /// The end of the acknowledged records of a stream; 0 for any other log.
    durable: u64,
    current: Option<Current>,
}

#[derive(Debug)]
struct Current {
    store: Store,
    /// Base index of the next segment, if there is one.
    next_base: Option<u64>,
    window: Window,
    position: u64,
    index: u64,
    /// First record of the chunk at `position`; below `index` inside a gap.
    chunk_index: u64,
    link: u32,
    /// Only zeros follow, or a record that is being written.
    has_ended: bool,
}

impl StoredLog {
    /// Returns the records from index `from`, or from the start of the log if that is later.
    ///
    /// # Errors
    ///
    /// As [`StoredLog::inspect`].
    pub fn records(&self, from: u64) -> Result<StoredRecords, OpenError> {
        let durable = self.source.durable_end().unwrap_or(0);
        let (start, bases) = self.list()?;
        let floor = start.map_or(0, |said| said.start);
        let skipped = removed(start, &bases);
        let mut bases = VecDeque::from(bases);
        bases.drain(..skipped);
        let from = from.max(floor);
        while bases.get(1).is_some_and(|next| *next <= from) {
            bases.pop_front();
        }
        let log = self.clone();
        let current = None;
        Ok(StoredRecords {
            log,
            bases,
            from,
            durable,
            current,
        })
    }
}

impl StoredRecords {
    /// Returns the next record, or `None` at the end of the last segment.
    fn step(&mut self) -> Result<Option<Record>, ReadError> {
        loop {
            let Some(current) = &mut self.current else {
                if self.bases.is_empty() {
                    return Ok(None);
                }
                self.enter()?;
                continue;
            };
            if current.next_base == Some(current.index) {
                self.current = None;
                continue;
            }
            let length = current.store.file.len();
            let is_end = current.position == length || current.has_ended;
            if is_end && current.next_base.is_none() {
                if current.index < self.durable {
                    return Err(current.store.damaged(
                        current.index,
                        current.position,
                        "an acknowledged record is corrupt or missing",
                    ));
                }
                self.current = None;
                continue;
            }
            let wanted = current.index >= self.from;
            if let Some(record) = current.read(wanted, &self.log.source)? {
                return Ok(Some(record));
            }
        }
    }

    /// Opens the next segment.
    fn enter(&mut self) -> Result<(), ReadError> {
        let base = self.bases.pop_front().expect("callers look");
        let source = &self.log.source;
        let store = match Store::open(source, base) {
            Ok(Some(store)) => store,
            opened => {
                let is_unwritten = opened.is_ok();
                let damage = Damage {
                    segment: base,
                    index: base,
                    position: 0,
                    what: "no file header",
                };
                let error = self
                    .log
                    .unless_deleted(base.max(self.from), opened.err().unwrap_or(damage.into()));
                let is_new = is_unwritten
                    && self.bases.is_empty()
                    && matches!(error, ReadError::Damaged(_))
                    && (source.has_writer() || Store::open(source, base)?.is_some());
                return if is_new { Ok(()) } else { Err(error) };
            }
        };
        let mut current = Current {
            next_base: self.bases.front().copied(),
            window: Window::default(),
            position: FILE_HEADER_LENGTH as u64,
            index: base,
            chunk_index: base,
            link: store.header_crc,
            has_ended: false,
            store,
        };
        if self.from > base
            && let Some((position, head)) = current.store.find(source, self.from)?
        {
            (current.position, current.link) = (position, head.link);
            (current.index, current.chunk_index) = (self.from, head.index);
        }
        self.current = Some(current);
        Ok(())
    }
}

impl Current {
    /// Whether the record at the current position, which could not be read, had not been appended yet.
    fn is_at_end(&mut self, source: &Source) -> std::io::Result<bool> {
        let store = &self.store;
        let behind = poll_ready(search(
            &mut self.window,
            &store.file,
            self.position,
            store.base,
        ))?;
        if behind.only_zeros || (behind.proven <= self.index && source.has_writer()) {
            return Ok(true);
        }
        let place = (self.position, self.chunk_index, self.link);
        is_written_now(&source.file(store.base, Part::Store)?, place, store.framing)
    }

    /// Verifies the next record, and returns it if it is `wanted`.
    fn read(&mut self, wanted: bool, source: &Source) -> Result<Option<Record>, ReadError> {
        let segment = self.store.base;
        let at = self.position;
        let failed = |source| ReadError::Io {
            segment,
            position: at,
            source,
        };
        let place = (at, self.chunk_index, self.link);
        let found = step(
            &mut self.window,
            &self.store.file,
            place,
            self.store.framing,
            true,
        );
        let extent = match poll_ready(found).map_err(failed)? {
            Step::Record(extent) => extent,
            stop => {
                let what = match stop {
                    Step::Stop { why, .. } => why,
                    _ => "the store ends before the start of the next segment",
                };
                if self.next_base.is_none() && self.is_at_end(source).map_err(failed)? {
                    self.has_ended = true;
                    return Ok(None);
                }
                return Err(self.store.damaged(self.index, at, what));
            }
        };
        let index = self.index;
        self.index += 1;
        if self.index == extent.head.end() {
            (self.position, self.chunk_index) = (at + extent.stored, self.index);
            self.link = extent.last_crc;
        }
        if !wanted {
            return Ok(None);
        }
        let bytes = extent.value;
        let max = RECORD_BYTES_CEILING;
        if bytes > max {
            return Err(ReadError::TooLarge { index, bytes, max });
        }
        let length = usize::try_from(extent.stored).unwrap_or(usize::MAX);
        let bytes =
            poll_ready(self.window.exactly(&self.store.file, at, length)).map_err(failed)?;
        let parsed = parse_record(&bytes, 0, index, None, self.store.framing)
            .map_err(|(within, what)| self.store.damaged(index, at + within as u64, what))?;
        Ok(Some(parsed.into_record(&bytes, index)))
    }
}

impl Iterator for StoredRecords {
    type Item = Result<Record, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let item = self.step().transpose();
        if let Some(Err(_)) = item {
            (self.current, self.bases) = (None, VecDeque::new());
        }
        item
    }
}
