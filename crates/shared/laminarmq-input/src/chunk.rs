//! Numbered records, as a reader passes them on.

use bytes::Bytes;

use super::record::Form;
use super::splitter::Line;

/// The largest gap between the numbers of two records that is filled with empty lines; a larger one starts a chunk.
const GAP_LINES_MAX: u64 = 64;

/// Consecutive lines. In JSON and CSV a record has the number of its first line, and the other lines are empty.
#[derive(Debug)]
pub struct Chunk {
    /// Number of the first line, counted from 1.
    pub first: u64,
    /// Never empty.
    pub lines: Vec<Line>,
    /// Total bytes read, before decompression.
    pub position: u64,
    /// The format, if it was detected from the content.
    pub form: Option<Form>,
    /// The separator of fields, if the records are rows of CSV.
    pub separator: Option<u8>,
}

/// Collects records into chunks.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    chunks: Vec<Chunk>,
    /// Number of the last record.
    last: u64,
    pub(super) form: Option<Form>,
    pub(super) separator: Option<u8>,
    /// Size of the records that were put and not yet taken.
    bytes: usize,
    /// CSV rows are dropped beyond this size: each repeats the names of the columns, so they can be far larger than their text.
    bytes_max: Option<usize>,
}

impl Chunks {
    pub(super) fn bounded(bytes_max: usize) -> Self {
        Self {
            bytes_max: Some(bytes_max),
            ..Self::default()
        }
    }

    pub(super) fn is_overfull(&self) -> bool {
        self.bytes_max.is_some_and(|max| self.bytes > max)
    }

    /// Continues after the record with the number `last`.
    pub(super) fn jump(&mut self, last: u64) {
        self.last = last;
    }

    /// Number of the last record; 0 before the first.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Adds the lines that follow the last one.
    pub(super) fn extend(&mut self, lines: Vec<Line>) {
        if !lines.is_empty() {
            let first = self.last + 1;
            self.last += lines.len() as u64;
            self.start(first, lines);
        }
    }

    /// Adds a record that starts in line `number`. Records that share a line get consecutive numbers, so that an import
    /// can continue between them.
    pub(super) fn put(&mut self, number: u64, line: Line) {
        let gap = number.saturating_sub(self.last + 1);
        self.last += gap + 1;
        if let Line::Record(record) = &line {
            self.bytes += record.len();
        }
        match self.chunks.last_mut() {
            Some(chunk) if gap <= GAP_LINES_MAX => {
                let empty = (0..gap).map(|_| Line::Record(Bytes::new()));
                chunk.lines.extend(empty);
                chunk.lines.push(line);
            }
            _ => self.start(self.last, vec![line]),
        }
    }

    fn start(&mut self, first: u64, lines: Vec<Line>) {
        self.chunks.push(Chunk {
            first,
            lines,
            position: 0,
            form: self.form,
            separator: self.separator,
        });
    }

    /// Removes the chunks, which were completed by reading up to `position`.
    pub(super) fn take(&mut self, position: u64) -> impl Iterator<Item = Chunk> {
        self.bytes = 0;
        let chunks = self.chunks.drain(..);
        chunks.map(move |chunk| Chunk { position, ..chunk })
    }
}
