//! Joins lines into rows, which the crate `csv` splits into fields.
//!
//! That crate accepts any input: it reads a quote that is never closed to the end of the file, and a quote after a space
//! as text. So the quotes of each line are tracked here, which also tells the spaces inside them from those outside.

use std::io::{Cursor, SeekFrom};

use bytes::Bytes;
use csv::{ByteRecord, Position, Reader, ReaderBuilder, Terminator};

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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    FieldStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted field: its end, unless another quote follows.
    Closed,
    /// In spaces after the end of a quoted field.
    AfterClosed,
}

#[derive(Debug)]
pub(super) struct Rows {
    separator: u8,
    spaces: Spaces,
    /// Its source is the text of the current row.
    reader: Reader<Cursor<Vec<u8>>>,
    fields: ByteRecord,
    flaws: Flaws,
    /// The numbered lines of a row that is still inside quotes.
    open: Vec<(u64, Bytes)>,
}

impl Rows {
    pub(super) fn new(separator: u8, spaces: Spaces) -> Self {
        let mut reader = ReaderBuilder::new()
            .delimiter(separator)
            .terminator(Terminator::Any(b'\n'))
            .has_headers(false)
            .flexible(true)
            .from_reader(Cursor::default());
        // Otherwise the first seek reads a row as the header.
        reader.set_byte_headers(ByteRecord::new());
        Self {
            separator,
            spaces,
            reader,
            fields: ByteRecord::new(),
            flaws: Flaws::default(),
            open: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, number: u64, line: &Bytes, sink: &mut impl Sink) {
        let first = self.open.first().map(|(first, _)| *first);
        let is_open = self.scan(line);
        let is_too_long = is_open && self.text().len() > ROW_BYTES_MAX;
        // In `1,"a` and `2,"b"`, the quote before `b` would close the first one.
        if first.is_some() && (self.flaws.has_stray_quote || is_too_long) {
            self.finish(sink);
            self.push(number, line, sink);
        } else if is_open {
            self.open.push((number, line.clone()));
        } else {
            self.open.clear();
            sink(first.unwrap_or(number), self.split());
        }
    }

    /// Rejects the first line of an incomplete row, and reads each of its other lines as a row.
    pub(super) fn finish(&mut self, sink: &mut impl Sink) {
        for (at, (number, line)) in std::mem::take(&mut self.open).into_iter().enumerate() {
            if at == 0 || self.scan(&line) {
                sink(number, Err(NOT_CLOSED));
            } else {
                sink(number, self.split());
            }
        }
    }

    /// Number of lines of the incomplete row.
    pub(super) fn open_lines(&self) -> usize {
        self.open.len()
    }

    fn text(&mut self) -> &mut Vec<u8> {
        self.reader.get_mut().get_mut()
    }

    /// Appends a line to the text of the row. Returns whether it ends inside quotes.
    fn scan(&mut self, mut line: &[u8]) -> bool {
        let separator = self.separator;
        let trims = self.spaces == Spaces::Trim;
        let text = self.reader.get_mut().get_mut();
        let mut state = State::Quoted;
        if self.open.is_empty() {
            text.clear();
            (state, self.flaws) = (State::FieldStart, Flaws::default());
            // Files that were concatenated each start with a byte-order mark.
            line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line);
        }
        // Python's writer ends lines in `\r\r\n` on Windows.
        line = line.strip_suffix(b"\r").unwrap_or(line);
        // Length of the text without the spaces that it ends with.
        let mut content = text.len();
        // A separator after the line ends its last field, and is then replaced.
        for &byte in line.iter().chain([&separator]) {
            let is_space = matches!(byte, b' ' | b'\t');
            state = match (state, byte) {
                (State::Quoted, b'"') => State::Closed,
                (State::Quoted, _) | (State::FieldStart | State::Closed, b'"') => State::Quoted,
                _ if byte == separator => {
                    self.flaws.has_spaces |= content < text.len();
                    text.truncate(if trims { content } else { text.len() });
                    State::FieldStart
                }
                (State::FieldStart, _) if is_space => {
                    self.flaws.has_spaces = true;
                    if trims {
                        continue;
                    }
                    State::Unquoted
                }
                _ if is_space => {
                    text.push(byte);
                    if state == State::Closed {
                        state = State::AfterClosed;
                    }
                    continue;
                }
                _ => {
                    self.flaws.has_stray_quote |=
                        matches!(state, State::Closed | State::AfterClosed);
                    self.flaws.has_line_end |= byte == b'\n';
                    State::Unquoted
                }
            };
            text.push(byte);
            content = text.len();
        }
        text.pop();
        text.push(b'\n');
        state == State::Quoted
    }

    fn split(&mut self) -> Result<Row<'_>, &'static str> {
        let length = self.text().len();
        // The line ends of the file are not part of the last row if -D names another delimiter.
        if self.flaws.has_line_end && self.text()[..length - 1].trim_ascii().contains(&b'\n') {
            return Err(
                "it has a line end outside quotes (-D separates rows, --csv-separator fields)",
            );
        }
        let rewound = self.reader.seek_raw(SeekFrom::Start(0), Position::new());
        let read = rewound.and_then(|()| self.reader.read_byte_record(&mut self.fields));
        read.expect("a flexible reader of bytes in memory has no errors");
        Ok(Row {
            fields: &self.fields,
            flaws: self.flaws,
        })
    }
}
