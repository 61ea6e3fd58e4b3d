//! Writes downloaded entries to an ordinary log. After an interruption, its end says where the download continues.

use crate::copy::log_options;
use laminarmq::{Append, FileEnv, Log, LogOptions, OpenFiles, Record, Rewrite, poll_ready};
use laminarmq_backup::Entry;
use laminarmq_broker_node::limits::RECOVERY_APPENDS_MAX;
use laminarmq_replica::{EntryKind, FLAG_ROLL, LogIndex};
use std::error::Error;
use std::path::Path;

const FILLER: u8 = EntryKind::Filler.as_u8();
/// The size in bytes of the header of an entry in a segment, and of its index entry.
pub(super) const CHUNK_HEADER_BYTES: u64 = 56;
pub(super) const INDEX_ENTRY_BYTES: u64 = 48;
/// A smaller last segment is copied, which costs less than the files and syncs of a further one.
const LINKED_BYTES_MIN: u64 = 16 << 10;
/// After a write of this many bytes, the disk starts at once, so that it works during the download.
const WRITE_BACK_BYTES_MIN: usize = 256 << 10;

pub(super) type StageError = Box<dyn Error + Send + Sync>;

pub(super) struct StagedLog {
    log: Log<FileEnv>,
    /// The entries of the write segment that a sparse one would not need.
    repeated_fillers: u64,
}

impl StagedLog {
    pub(super) fn open(
        path: &Path,
        start: LogIndex,
        files: &OpenFiles,
    ) -> Result<Self, StageError> {
        let options = LogOptions {
            write_ahead: false,
            ..log_options(start.get())
        };
        let log = poll_ready(Log::open_with(FileEnv::sharing(path, files)?, options))?;
        Ok(Self {
            log,
            repeated_fillers: 0,
        })
    }

    pub(super) fn end(&self) -> LogIndex {
        LogIndex(self.log.end_index())
    }

    pub(super) fn append(&mut self, entries: &[Entry]) -> Result<(), StageError> {
        let rolls = |entry: &Entry| entry.record.flags & FLAG_ROLL != 0;
        for segment in entries.chunk_by(|_, next| !rolls(next)) {
            assert_eq!(
                segment[0].record.index,
                self.log.end_index(),
                "a download continues its log"
            );
            if rolls(&segment[0]) {
                self.seal()?;
            }
            let mut records = segment
                .iter()
                .flat_map(|it| std::iter::repeat_n(&it.record, it.count as usize))
                .peekable();
            while records.peek().is_some() {
                self.write(&Vec::from_iter(records.by_ref().take(RECOVERY_APPENDS_MAX)))?;
            }
            self.repeated_fillers += segment
                .iter()
                .map(|it| u64::from(it.count) - 1)
                .sum::<u64>();
        }
        // Thousands of logs may be open.
        poll_ready(self.log.shrink_index_cache(1));
        let bytes: usize = entries.iter().map(|it| it.record.value.len()).sum();
        if bytes >= WRITE_BACK_BYTES_MIN
            && let Some(ticket) = self.log.sync_ticket()
        {
            ticket.start_write_back();
        }
        Ok(())
    }

    fn write(&mut self, records: &[&Record]) -> Result<(), StageError> {
        let values = Vec::from_iter(records.iter().map(|it| [&it.value[..]]));
        let appends = Vec::from_iter(records.iter().zip(&values).map(|(record, value)| Append {
            term: record.term,
            kind: record.kind,
            flags: record.flags,
            key: record.key,
            timestamp: record.timestamp,
            value,
        }));
        poll_ready(self.log.append_many(&appends))?;
        Ok(())
    }

    /// A segment that consists mostly of fillers becomes sparse again. A compacted log would otherwise take space for each batch that it
    /// has ever had.
    fn seal(&mut self) -> Result<(), StageError> {
        let filler_bytes =
            std::mem::take(&mut self.repeated_fillers) * (CHUNK_HEADER_BYTES + INDEX_ENTRY_BYTES);
        let wasteful = if 2 * filler_bytes > self.log.write_segment_bytes() {
            self.log.segments().last()
        } else {
            None
        };
        poll_ready(self.log.roll())?;
        poll_ready(self.log.sync())?;
        if let Some(segment) = wasteful.and_then(|it| self.log.rewrite(it.base_index)) {
            let sparse =
                segment
                    .sparse()
                    .run(false, |record| match (record.kind, record.flags) {
                        (FILLER, 0) => Rewrite::Remove { kind: FILLER },
                        _ => Rewrite::Keep,
                    })?;
            self.log.install(sparse)?;
        }
        Ok(())
    }

    /// Seals the last segment too, so that the new directories can link it.
    pub(super) fn close(mut self) -> Result<(), StageError> {
        if self.log.write_segment_bytes() >= LINKED_BYTES_MIN {
            self.seal()?;
        }
        Ok(poll_ready(self.log.close())?)
    }
}
