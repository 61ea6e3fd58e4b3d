//! Reads a file in parts, with no state between them but a [`Cursor`], so that any node can read the next one.
//!
//! A part ends at the boundary of a record. The next one starts with the head of the file again, up to its first record, from
//! which the reader learns the same encoding and layout. Then it jumps to the boundary. Compressed data has no such boundaries,
//! so each part has all of a compressed file.

mod detection;

use std::io::{self, Read as _};

use serde::{Deserialize, Serialize};

use super::chunk::Chunks;
use super::compressed::is_compressed;
use super::csv::{CsvOptions, Heading};
use super::encoding::{self, Encoding};
use super::error::ReadError;
use super::framer::{Boundary, Framer};
use super::guess::Expected;
use super::options::{InputOptions, Origin, Syntax, Text};
use super::record::{Form, Key, Parsed, Parser};
use super::splitter::Line;
use super::stream::Unpacked;
use super::transcoder::Transcoder;
use super::warnings::Warnings;
use super::{base64, stream};

/// Maximum size of a file, after decompression. It bounds the time for skipping to a part of a compressed one.
pub const FILE_BYTES_MAX: usize = 64 << 20;
/// A part ends at the latest once its records have this many bytes, each with `RECORD_OVERHEAD_BYTES`.
const RECORDS_BYTES: usize = 2 << 20;
const RECORD_OVERHEAD_BYTES: usize = 100;
/// Maximum size of the CSV rows that one step completes.
const ROWS_BYTES_MAX: usize = 4 << 20;
/// The content of a compressed file that is read for one part, apart from the head.
const CONTENT_BYTES: usize = 1 << 20;
/// 8 MiB, which all levels of zstd up to 19 keep to.
const WINDOW_LOG_MAX: u32 = 23;
/// The reader gets this many bytes at a time.
const STEP_BYTES: usize = encoding::HEAD_BYTES;

/// A file, and the options with which it is read.
#[derive(Debug)]
pub struct File {
    pub name: String,
    pub size: usize,
    /// `None`: it is detected.
    pub form: Option<Form>,
    pub encoding: Option<Encoding>,
    pub csv: CsvOptions,
    pub key: Key,
    pub warnings: Warnings,
}

/// The place at which reading continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    form: Form,
    /// Length of the head, and position of the boundary, in bytes after decompression.
    head: usize,
    position: usize,
    boundary: Boundary,
}

impl Cursor {
    pub fn parse(text: &str) -> Option<Self> {
        let cursor: Self = serde_json::from_slice(&base64::decode(text)?).ok()?;
        (cursor.head.max(cursor.position) <= FILE_BYTES_MAX).then_some(cursor)
    }

    pub fn to_text(self) -> String {
        base64::encode(&serde_json::to_vec(&self).expect("plain fields"))
    }
}

/// The next part consists of the first `head` bytes of the file, and of any number of its bytes from `position` on.
#[derive(Debug, Clone, Copy)]
pub struct Next {
    pub cursor: Cursor,
    pub head: usize,
    pub position: usize,
}

/// What was found in a part, apart from its records.
#[derive(Debug)]
pub struct Summary {
    pub form: Form,
    pub encoding: Encoding,
    pub heading: Option<Heading>,
    /// `None` at the end of the file.
    pub next: Option<Next>,
}

/// A record, the number of its line, and the text from which it was parsed.
pub trait Sink: FnMut(Parsed<'_>, u64, &[u8]) {}

impl<F: FnMut(Parsed<'_>, u64, &[u8])> Sink for F {}

/// Bounds the records of a part, and so the memory for reading it.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The part ends once its records have this size.
    records_bytes: usize,
    /// Reading fails if one step completes more.
    rows_bytes: usize,
}

impl Limits {
    pub const MAX: Self = Self {
        records_bytes: RECORDS_BYTES,
        rows_bytes: ROWS_BYTES_MAX,
    };

    /// Enough for a part with these bytes, unless its records are far larger than their text.
    pub fn usual(bytes: &[u8]) -> Self {
        /// More than a record of one byte needs.
        const GROWTH: usize = 128;
        const STEP_ROWS_BYTES: usize = 128 << 10;
        let length = content_length(bytes);
        Self {
            records_bytes: RECORDS_BYTES.min(GROWTH * length),
            rows_bytes: ROWS_BYTES_MAX.min(STEP_ROWS_BYTES + length),
        }
    }

    /// The memory for reading a part with these bytes, and for a copy of its records.
    pub fn memory_for(self, bytes: &[u8]) -> usize {
        /// The bytes, their text in UTF-8, and an incomplete record, which each take up to three times as much.
        const COPIES: usize = 7;
        let length = content_length(bytes);
        let last_step = 2 * self.rows_bytes + length.min(STEP_BYTES) * RECORD_OVERHEAD_BYTES;
        let decoder = if is_compressed(bytes) {
            bytes.len() + (1 << WINDOW_LOG_MAX)
        } else {
            0
        };
        stream::READ_BYTES + decoder + COPIES * length + self.records_bytes + last_step
    }
}

fn content_length(bytes: &[u8]) -> usize {
    if is_compressed(bytes) {
        CONTENT_BYTES
    } else {
        bytes.len()
    }
}

/// The head of a file, and its bytes from a boundary on, after decompression.
struct Content {
    head: Vec<u8>,
    rest: Vec<u8>,
    is_last: bool,
}

impl File {
    /// Passes the records of a part to `sink`. Without a cursor, `bytes` is the start of the file. Blank lines are no records.
    pub fn read(
        &self,
        bytes: &[u8],
        cursor: Option<Cursor>,
        limits: Limits,
        sink: &mut impl Sink,
    ) -> Result<Summary, ReadError> {
        let origin = Origin {
            name: self.name.clone(),
            is_file: true,
        };
        let form = cursor.map(|cursor| cursor.form).or(self.form);
        let (content, transcoder) = self.content(bytes, cursor)?;
        let form = form.unwrap_or_else(|| detection::form(&origin, self, &content.rest));
        let options = self.options(form);
        let mut reader = Reader::new(self, form, limits, transcoder, &origin, &options);
        if let Some(cursor) = cursor {
            reader.jump(&content.head, cursor.boundary)?;
        }
        let next = match reader.read(&content, sink)? {
            End::File => None,
            End::Part => Some(self.next(bytes, reader.cursor(&content.rest, cursor)?)),
        };
        Ok(Summary {
            form,
            encoding: reader.transcoder.encoding(),
            heading: reader.framer.heading(),
            next,
        })
    }

    fn options(&self, form: Form) -> InputOptions {
        InputOptions {
            delimiter: b"\n".to_vec(),
            has_zero_delimiter: false,
            text: self.encoding.map_or(Text::Marked, Text::In),
            syntax: match form {
                Form::Json | Form::JsonValues => Syntax::Json,
                Form::Csv => Syntax::Csv(self.csv.clone()),
                Form::Text | Form::Whole => Syntax::Unspecified(Expected {
                    has_objects: false,
                    has_blank_lines: true,
                }),
            },
            decompress: true,
            warnings: self.warnings.clone(),
        }
    }

    fn content(
        &self,
        bytes: &[u8],
        cursor: Option<Cursor>,
    ) -> Result<(Content, Transcoder<'_>), ReadError> {
        let name = &self.name;
        let (head, position) = cursor.map_or((0, 0), |cursor| (cursor.head, cursor.position));
        if self.size.max(position) > FILE_BYTES_MAX {
            let limit = FILE_BYTES_MAX >> 20;
            return Err(ReadError::of_size(format_args!(
                "{name} has more than {limit} MiB"
            )));
        }
        if is_compressed(bytes) && bytes.len() < self.size {
            let what = format_args!("{name} is compressed, and too large for one request");
            return Err(ReadError::of_size(what).also("or decompress it"));
        }
        // Binary formats are rejected whatever the form is.
        let options = self.options(Form::Json);
        let Unpacked {
            codec,
            transcoder,
            mut source,
        } = stream::unpack(bytes, name, &options, WINDOW_LOG_MAX)?;
        let unreadable = |error: io::Error| stream::unreadable(name, codec, &error);
        let mut take = |count: usize, out: &mut dyn io::Write| {
            io::copy(&mut source.by_ref().take(count as u64), out).map_err(unreadable)
        };
        let mut head_bytes = Vec::new();
        let mut rest = Vec::new();
        let is_last = if codec.is_some() {
            take(head.min(CONTENT_BYTES), &mut head_bytes)?;
            rest.extend(head_bytes.get(position..).unwrap_or_default());
            take(position.saturating_sub(head_bytes.len()), &mut io::sink())?;
            take(CONTENT_BYTES, &mut rest)? < CONTENT_BYTES as u64
        } else {
            take(head, &mut head_bytes)?;
            take(bytes.len(), &mut rest)?;
            position + rest.len() >= self.size
        };
        let content = Content {
            head: head_bytes,
            rest,
            is_last,
        };
        Ok((content, transcoder))
    }

    fn next(&self, bytes: &[u8], cursor: Cursor) -> Next {
        let (head, position) = if is_compressed(bytes) {
            (self.size, self.size)
        } else {
            (cursor.head, cursor.position)
        };
        Next {
            cursor,
            head,
            position,
        }
    }
}

enum End {
    Part,
    File,
}

struct Reader<'a> {
    file: &'a File,
    form: Form,
    limits: Limits,
    transcoder: Transcoder<'a>,
    framer: Framer<'a>,
    chunks: Chunks,
    parser: Parser,
    /// All that the framer got since the start or the jump.
    text: Vec<u8>,
    /// Size of the records since then.
    records_bytes: usize,
    /// Number of bytes after which the first record was complete.
    head: Option<usize>,
}

impl<'a> Reader<'a> {
    fn new(
        file: &'a File,
        form: Form,
        limits: Limits,
        transcoder: Transcoder<'a>,
        origin: &'a Origin,
        options: &'a InputOptions,
    ) -> Self {
        Self {
            file,
            form,
            limits,
            transcoder,
            framer: Framer::new(origin, options),
            chunks: Chunks::bounded(limits.rows_bytes),
            parser: Parser::new(form, file.key.clone(), file.warnings.clone()),
            text: Vec::new(),
            records_bytes: 0,
            head: None,
        }
    }

    fn jump(&mut self, head: &[u8], boundary: Boundary) -> Result<(), ReadError> {
        for step in head.chunks(STEP_BYTES) {
            if self.records_bytes == 0 {
                self.push(step, false, &mut |_: Parsed<'_>, _, _: &[u8]| {})?;
            }
        }
        if self.records_bytes == 0 {
            return Err(
                ReadError::of_options("the part does not start with the head of the file")
                    .hint("send the bytes that the previous response names"),
            );
        }
        self.transcoder.jump(boundary.line);
        self.framer.jump(boundary, &mut self.chunks);
        self.text.clear();
        (self.records_bytes, self.head) = (0, Some(head.len()));
        Ok(())
    }

    fn read(&mut self, content: &Content, sink: &mut impl Sink) -> Result<End, ReadError> {
        let mut length = 0;
        for step in content.rest.chunks(STEP_BYTES) {
            if self.records_bytes >= self.limits.records_bytes {
                return Ok(End::Part);
            }
            self.push(step, false, sink)?;
            length += step.len();
            self.head = self.head.or((self.records_bytes > 0).then_some(length));
        }
        if !content.is_last {
            return Ok(End::Part);
        }
        self.push(&[], true, sink).map(|()| End::File)
    }

    fn push(&mut self, bytes: &[u8], is_last: bool, sink: &mut impl Sink) -> Result<(), ReadError> {
        let mut result = self.transcoder.push(bytes, is_last, |text| {
            self.text.extend_from_slice(text);
            self.framer.push(text, &mut self.chunks)
        });
        if is_last {
            result = result.and_then(|()| self.framer.finish(&mut self.chunks));
        }
        if self.chunks.is_overfull() {
            let what = format_args!("the rows of {} are too large as JSON", self.file.name);
            return Err(ReadError::of_size(what));
        }
        // An invalid record precedes the error that has ended the step.
        for chunk in Vec::from_iter(self.chunks.take(0)) {
            for (number, line) in (chunk.first..).zip(&chunk.lines) {
                self.parse(number, line, sink).map_err(|why| {
                    let name = &self.file.name;
                    ReadError::new(format_args!("line {number} of {name} is no record: {why}"))
                })?;
            }
        }
        result
    }

    fn parse(&mut self, number: u64, line: &Line, sink: &mut impl Sink) -> Result<(), String> {
        // The reader of CSV skips lines itself.
        let skipped = self.file.csv.skip_lines.filter(|_| self.form != Form::Csv);
        let line = match line {
            _ if number <= skipped.unwrap_or(0) => return Ok(()),
            Line::Record(line) if line.trim_ascii().is_empty() => return Ok(()),
            Line::Record(line) => line,
            Line::TooLong => return Err(String::from("it is too long")),
            Line::Invalid(why) => return Err(why.to_string()),
        };
        let parsed = self.parser.parse(line);
        // Only the key can be wrong with a row, and the parser lists only the first fields.
        let parsed = parsed.map_err(|why| match self.framer.heading() {
            Some(Heading { columns, .. }) => {
                format!(
                    "it has no column for the key (it has `{}`)",
                    columns.join("`, `")
                )
            }
            None => why,
        });
        if let Some(parsed) = parsed? {
            let key_bytes = parsed.key.as_deref().map_or(0, <[u8]>::len);
            self.records_bytes += line.len() + key_bytes + RECORD_OVERHEAD_BYTES;
            sink(parsed, number, line);
        }
        Ok(())
    }

    /// The cursor after the last complete record of `source`, which was read from `start` on.
    fn cursor(&self, source: &[u8], start: Option<Cursor>) -> Result<Cursor, ReadError> {
        let found = self.framer.boundary(&self.text, &self.chunks);
        let advanced = found.filter(|(length, _)| *length > 0);
        let Some(((length, boundary), head)) = advanced.zip(self.head) else {
            let name = &self.file.name;
            let line = self.chunks.last() + 1;
            return Err(ReadError::of_size(format_args!(
                "the records of {name} from line {line} on are too large for one request"
            )));
        };
        let start = start.map_or(0, |cursor| cursor.position);
        Ok(Cursor {
            form: self.form,
            head,
            position: start + self.transcoder.source_length(source, length),
            boundary,
        })
    }
}

#[cfg(test)]
mod tests;
