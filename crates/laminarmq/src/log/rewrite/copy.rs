//! Copies a segment to its new files, record by record.

use std::io;
use std::sync::atomic::Ordering;

use super::{Old, Rewrite, RewriteError, RewrittenSegment, SegmentRecords};
use crate::env::{LogEnv, SegmentFiles, poll_ready};
use crate::error::ReadError;
use crate::format::FileHeader;
use crate::limits::REWRITE_SYNC_BYTES;
use crate::log::new_part::NewPart;
use crate::log::roll::write_headers;
use crate::log::stream::{Cursor, RecordRef};
use crate::record::Append;
use crate::segment::{Run, Segment, SegmentEnd, Survey, Token};

/// Removed records that are not written yet, because the next one may extend the gap.
pub(super) struct Gap {
    pub(super) placeholder: Append<'static>,
    /// One past the last of them.
    pub(super) end: u64,
}

/// The new segment while it is written.
struct Output {
    segment: Segment<NewPart>,
    gap: Option<Gap>,
}

impl Output {
    /// Index of the next record.
    fn end(&self) -> u64 {
        self.gap.as_ref().map_or(self.segment.end(), |gap| gap.end)
    }

    fn keep(&mut self, record: &RecordRef<'_>, value: &[u8]) -> io::Result<()> {
        self.close_gap()?;
        let append = Append {
            term: record.term,
            kind: record.kind,
            flags: record.flags,
            key: record.key,
            timestamp: record.timestamp,
            value: &[value],
        };
        self.append(&append, 1)
    }

    /// Replaces the records up to and including `record` with placeholders.
    fn remove(&mut self, record: &RecordRef<'_>, kind: u8) -> io::Result<()> {
        let term = record.term;
        let end = record.index + 1;
        if let Some(gap) = &mut self.gap
            && self.segment.framing.is_sparse
            && (gap.placeholder.term, gap.placeholder.kind) == (term, kind)
        {
            gap.end = end;
            return Ok(());
        }
        self.close_gap()?;
        let placeholder = Append {
            term,
            kind,
            key: record.key,
            timestamp: i64::MIN,
            ..Append::default()
        };
        self.gap = Some(Gap { placeholder, end });
        Ok(())
    }

    fn close_gap(&mut self) -> io::Result<()> {
        match self.gap.take() {
            Some(gap) => self.append(&gap.placeholder, gap.end - self.segment.end()),
            None => Ok(()),
        }
    }

    fn append(&mut self, record: &Append<'_>, records: u64) -> io::Result<()> {
        let new = &mut self.segment;
        if new.framing.is_sparse {
            poll_ready(new.append_sparse(record, records))?;
        } else {
            // Everything before it is durable.
            let durable = new.end();
            let written = poll_ready(new.append_run(&[*record], durable, None));
            written.map_err(|(Run::Undone(error) | Run::Stuck(error))| error)?;
        }
        if poll_ready(new.flush_index_block()) {
            new.forget_written();
        }
        new.files.index.check()
    }
}

impl<E: LogEnv> Old<E> {
    pub(super) fn records(&self) -> Result<SegmentRecords<'_, E>, ReadError> {
        let segment = &self.segment;
        let cursor = Cursor::new(segment, ..)?;
        Ok(SegmentRecords { segment, cursor })
    }

    pub(super) fn write(
        &self,
        files: SegmentFiles<NewPart>,
        token: Token,
        gap: Option<Gap>,
        is_compacted: bool,
        mut change: impl FnMut(&RecordRef<'_>) -> Rewrite,
    ) -> Result<RewrittenSegment, RewriteError> {
        let base = self.info.base_index;
        let io = |source| self.io(source);
        let count = self.info.end_index - base;
        let mut synced = 0;
        let header = FileHeader {
            compacted: u32::try_from(count).map_or(0, |count| count * u32::from(is_compacted)),
            ..self.header
        };
        let mut new = Segment::new(files, header, self.values);
        poll_ready(write_headers(&mut new)).map_err(io)?;
        let mut output = Output { segment: new, gap };
        let segment = &self.segment;
        let cursor = Cursor::new(segment, output.end()..).map_err(ReadError::from)?;
        let mut records = SegmentRecords::<E> { segment, cursor };
        while let Some(record) = records.next()? {
            let max = self.value_bytes_max;
            let written = match change(&record) {
                Rewrite::Stop => return Err(RewriteError::Stopped { segment: base }),
                Rewrite::Remove { kind } => output.remove(&record, kind),
                _ if record.index > output.end() => output.remove(&record, record.kind),
                Rewrite::Keep => output.keep(&record, record.value),
                Rewrite::Replace(value) if value.len() as u64 > max => {
                    let index = record.index;
                    let bytes = value.len() as u64;
                    return Err(RewriteError::TooLarge { index, bytes, max });
                }
                Rewrite::Replace(value) => output.keep(&record, &value),
            };
            written.map_err(io)?;
            let new = &mut output.segment;
            let unsynced = new.files.store.length - synced;
            if unsynced >= REWRITE_SYNC_BYTES {
                self.sync_store(&mut new.files.store, &token)?;
                synced += unsynced;
            }
        }
        output.close_gap().map_err(io)?;
        if output.end() != self.info.end_index {
            return Err(RewriteError::Outdated { segment: base });
        }
        self.finish(output.segment, token, None)
    }

    pub(super) fn io(&self, source: io::Error) -> RewriteError {
        let segment = self.info.base_index;
        RewriteError::Io { segment, source }
    }

    /// Syncs what was written to the new store so far, unless the rewrite is outdated.
    pub(super) fn sync_store(
        &self,
        store: &mut NewPart,
        token: &Token,
    ) -> Result<(), RewriteError> {
        let segment = self.info.base_index;
        if !token.is_valid() {
            return Err(RewriteError::Outdated { segment });
        }
        store.flush().map_err(|source| self.io(source))?;
        store
            .file
            .sync()
            .map_err(|source| RewriteError::Sync { segment, source })
    }

    /// Syncs the new files: the records before the index, and that before its footer.
    pub(super) fn finish(
        &self,
        mut new: Segment<NewPart>,
        token: Token,
        damage: Option<Survey>,
    ) -> Result<RewrittenSegment, RewriteError> {
        let segment = new.base();
        let io = |source| RewriteError::Io { segment, source };
        let sync = |source| RewriteError::Sync { segment, source };
        new.files.store.flush().map_err(io)?;
        new.files.store.file.sync().map_err(sync)?;
        poll_ready(new.flush_index()).map_err(io)?;
        new.files.index.flush().map_err(io)?;
        new.files.index.file.sync().map_err(sync)?;
        if damage.is_none() {
            poll_ready(new.write_footer(SegmentEnd::Sealed)).map_err(io)?;
            new.files.index.flush().map_err(io)?;
            new.files.index.file.sync().map_err(sync)?;
        }
        let durable_installs = self.installs.load(Ordering::SeqCst);
        new.files.store.file.sync_names().map_err(sync)?;
        Ok(RewrittenSegment {
            base: segment,
            header: new.header,
            header_crc: new.header_crc,
            footer: new.footer_as(SegmentEnd::Sealed),
            token,
            absorbed: Vec::new(),
            durable_installs,
            damage,
            _files: new.into_files(),
        })
    }
}
