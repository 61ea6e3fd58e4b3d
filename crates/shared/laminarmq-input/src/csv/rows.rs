//! Joins lines into rows, and splits them into fields with the crate `csv-core`.
//!
//! That crate accepts any input, and would read a quote that is never closed to the end of the file. So it gets one line at a
//! time, and each field is compared with the text from which it was read.

use bytes::Bytes;
use csv::ByteRecord;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};

use super::Spaces;

/// Limit of a row with several lines. Without it, an unclosed quote would consume the whole file.
pub(super) const ROW_BYTES_MAX: usize = 1 << 20;

const NOT_CLOSED: &str = "a quote is not closed";

#[derive(Debug)]
pub(super) struct Row<'a> {
    pub(super) fields: &'a ByteRecord,
    pub(super) flaws: Flaws,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flaws {
    /// A field starts or ends with spaces outside quotes.
    pub(super) has_spaces: bool,
    /// Text follows the closing quote of a field.
    pub(super) has_stray_quote: bool,
    /// A line end outside quotes, which only a custom row delimiter leaves in a line.
    has_line_end: bool,
}

/// Receives the number of the first line of each row, and the row or the reason why it is invalid.
pub(super) trait Sink: FnMut(u64, Result<Row<'_>, &'static str>) {}

impl<F: FnMut(u64, Result<Row<'_>, &'static str>)> Sink for F {}

#[derive(Debug)]
pub(super) struct Rows {
    separator: u8,
    spaces: Spaces,
    reader: Reader,
    /// The text of the current row, and the position of its current field.
    text: Vec<u8>,
    field_start: usize,
    /// Its first `field_bytes` are the content of the current field.
    field: Vec<u8>,
    field_bytes: usize,
    fields: ByteRecord,
    flaws: Flaws,
    /// The numbered lines of a row that is still inside quotes.
    open: Vec<(u64, Bytes)>,
}

impl Rows {
    pub(super) fn new(separator: u8, spaces: Spaces) -> Self {
        let reader = ReaderBuilder::new()
            .delimiter(separator)
            .terminator(Terminator::Any(b'\n'))
            .build();
        Self {
            separator,
            spaces,
            reader,
            text: Vec::new(),
            field_start: 0,
            field: Vec::new(),
            field_bytes: 0,
            fields: ByteRecord::new(),
            flaws: Flaws::default(),
            open: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, number: u64, line: &Bytes, sink: &mut impl Sink) {
        let first = self.open.first().map(|(first, _)| *first);
        let is_open = self.read(line);
        let is_too_long = is_open && self.text.len() > ROW_BYTES_MAX;
        // In `1,"a` and `2,"b"`, the quote before `b` would close the first one.
        if first.is_some() && (self.flaws.has_stray_quote || is_too_long) {
            self.finish(sink);
            self.push(number, line, sink);
        } else if is_open {
            self.open.push((number, line.clone()));
        } else {
            self.open.clear();
            sink(first.unwrap_or(number), self.row());
        }
    }

    /// Rejects the first line of an incomplete row, and reads each of its other lines as a row.
    pub(super) fn finish(&mut self, sink: &mut impl Sink) {
        for (at, (number, line)) in std::mem::take(&mut self.open).into_iter().enumerate() {
            if at == 0 || self.read(&line) {
                sink(number, Err(NOT_CLOSED));
            } else {
                sink(number, self.row());
            }
        }
    }

    /// Number of lines of the incomplete row.
    pub(super) fn open_lines(&self) -> usize {
        self.open.len()
    }

    /// Adds the fields of a line to the row. Returns whether it ends inside quotes.
    fn read(&mut self, mut line: &[u8]) -> bool {
        if self.open.is_empty() {
            self.reader.reset();
            self.text.clear();
            self.fields.clear();
            self.flaws = Flaws::default();
            self.field_start = 0;
            self.field_bytes = 0;
            // Files that were concatenated each start with a byte-order mark.
            line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
            // If -D names another delimiter, a line end may follow it.
            while let [b'\r' | b'\n', rest @ ..] = line {
                line = rest;
            }
        }
        let mut at = self.text.len();
        // Python's writer ends lines in `\r\r\n` on Windows.
        self.text
            .extend_from_slice(line.strip_suffix(b"\r").unwrap_or(line));
        self.text.push(b'\n');
        self.field.resize(self.field.len().max(self.text.len()), 0);
        loop {
            if at == self.field_start {
                let spaces = self.count_spaces(self.text[at..].iter());
                self.flaws.has_spaces |= spaces > 0;
                // The reader takes a quote after a space as text.
                if self.spaces == Spaces::Trim {
                    at += spaces;
                    self.field_start = at;
                }
            }
            let output = &mut self.field[self.field_bytes..];
            let (result, read, written) = self.reader.read_field(&self.text[at..], output);
            at += read;
            self.field_bytes += written;
            let ReadFieldResult::Field { record_end } = result else {
                // The reader skips an empty line.
                return self.field_bytes > 0;
            };
            self.add_field(at - 1);
            if record_end {
                self.flaws.has_line_end = !self.text[at..].trim_ascii().is_empty();
                return false;
            }
        }
    }

    /// Completes the current field, whose separator or line end is at `end`.
    fn add_field(&mut self, end: usize) {
        let source = &self.text[self.field_start..end];
        let field = &self.field[..self.field_bytes];
        let spaces = self.count_spaces(source.iter().rev());
        let source = &source[..source.len() - spaces];
        let trimmed = &field[..field.len() - spaces];
        self.flaws.has_spaces |= spaces > 0;
        if source.starts_with(b"\"") {
            // A correct field has a quote at each end, and two for each one in its content.
            let quotes = trimmed.split(|byte| *byte == b'"').count() - 1;
            self.flaws.has_stray_quote |=
                !source.ends_with(b"\"") || source.len() != trimmed.len() + quotes + 2;
        }
        self.fields.push_field(match self.spaces {
            Spaces::Keep => field,
            Spaces::Trim => trimmed,
        });
        self.field_start = end + 1;
        self.field_bytes = 0;
    }

    /// Number of the spaces with which `bytes` start.
    fn count_spaces<'a>(&self, bytes: impl Iterator<Item = &'a u8>) -> usize {
        let is_space = |byte: &&u8| matches!(byte, b' ' | b'\t') && **byte != self.separator;
        bytes.take_while(is_space).count()
    }

    fn row(&self) -> Result<Row<'_>, &'static str> {
        if self.flaws.has_line_end {
            return Err(
                "it has a line end outside quotes (-D separates rows, --csv-separator fields)",
            );
        }
        Ok(Row {
            fields: &self.fields,
            flaws: self.flaws,
        })
    }
}
