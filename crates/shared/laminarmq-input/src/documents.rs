//! Splits JSON text into documents, with memory for one of them: JSON Lines, indented or concatenated documents, and
//! arrays. An array at the top level stands for its elements.
//!
//! Only brackets and strings are tracked; the parser validates each document. A malformed line of JSON Lines is passed
//! on by itself, so that it can be skipped. Elsewhere the next document cannot be found, and reading stops.

use bytes::{Buf as _, BytesMut};
use serde::{Deserialize, Serialize};

use super::chunk::Chunks;
use super::json;
use super::splitter::{Line, RECORD_BYTES_MAX};
use super::warnings::Warnings;
use crate::error::ReadError;

/// The surroundings of the start of a document.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Context {
    #[default]
    TopLevel,
    /// At the top level, after an object of one line.
    JsonLines,
    FirstElement,
    LaterElement,
}

#[derive(Debug)]
pub(super) struct Documents<'a> {
    name: &'a str,
    warnings: &'a Warnings,
    scanner: Scanner,
    /// The scanned part of the current document.
    rest: BytesMut,
    /// The current document is too long: its bytes are dropped.
    is_skipping: bool,
}

impl<'a> Documents<'a> {
    pub(super) fn new(name: &'a str, warnings: &'a Warnings) -> Self {
        Self {
            name,
            warnings,
            scanner: Scanner {
                line: 1,
                ..Scanner::default()
            },
            rest: BytesMut::new(),
            is_skipping: false,
        }
    }

    /// Adds the documents that `text` completes to `out`.
    pub(super) fn push(&mut self, text: &[u8], out: &mut Chunks) -> Result<(), ReadError> {
        // The bytes of `rest` from `text[start]` on; they follow `earlier` bytes of the same document.
        let mut start = 0;
        let mut earlier = self.rest.len();
        self.rest.extend_from_slice(text);
        let mut at = 0;
        while at < text.len() {
            at += self.scanner.skip_line(&text[at..]);
            at += self.scanner.string_content(&text[at..]);
            let Some(&byte) = text.get(at) else { break };
            let step = self.scanner.step(byte).map_err(|why| self.malformed(why))?;
            if matches!(step, Step::End | Step::EndBefore) {
                self.emit(std::mem::take(&mut earlier) + at - start, out);
                start = at;
            }
            if step == Step::EndBefore {
                continue;
            }
            at += 1;
            self.scanner.line += u64::from(byte == b'\n');
            if step != Step::Keep {
                self.rest.advance(1);
                start = at;
            }
        }
        if self.is_skipping || self.rest.len() > RECORD_BYTES_MAX {
            self.rest.clear();
            self.is_skipping = true;
        }
        if self.scanner.arrays > 1 {
            self.warnings.once("arrays", format_args!(
                "{} has several arrays, and each of their elements is a record: to keep an array \
                 as one record, put it into `{{\"value\": ...}}`",
                self.name
            ));
        }
        Ok(())
    }

    pub(super) fn finish(&mut self, out: &mut Chunks) -> Result<(), ReadError> {
        let Scanner {
            state,
            line,
            first_line,
            ..
        } = self.scanner;
        let inside = match state {
            State::Between => return Ok(()),
            State::Object if line > first_line => format!("the document of line {first_line}"),
            State::BeforeElement | State::Element => String::from("an array"),
            State::Object | State::AfterObject | State::RestOfLine => {
                self.emit(self.rest.len(), out);
                return Ok(());
            }
        };
        let what = format_args!("{} ends inside {inside}", self.name);
        Err(ReadError::new(what).hint("check whether it is truncated or lacks a bracket"))
    }

    /// The length of the incomplete document, its first line, and its context.
    pub(super) fn pending(&self) -> (usize, u64, Context) {
        let scanner = &self.scanner;
        let context = match scanner.state {
            State::BeforeElement if scanner.previous == b'[' => Context::FirstElement,
            State::BeforeElement | State::Element => Context::LaterElement,
            _ if scanner.is_json_lines => Context::JsonLines,
            _ => Context::TopLevel,
        };
        match self.rest.len() {
            0 => (0, scanner.line, context),
            length => (length, scanner.first_line, context),
        }
    }

    /// Drops the incomplete document, and continues before one in `line`.
    pub(super) fn jump(&mut self, line: u64, context: Context) {
        let (state, previous) = match context {
            Context::TopLevel | Context::JsonLines => (State::Between, b'}'),
            Context::FirstElement => (State::BeforeElement, b'['),
            Context::LaterElement => (State::BeforeElement, b','),
        };
        self.rest.clear();
        self.scanner = Scanner {
            state,
            previous,
            line,
            is_json_lines: context == Context::JsonLines,
            arrays: self.scanner.arrays,
            ..Scanner::default()
        };
    }

    /// The first `length` bytes of `rest` are a document.
    fn emit(&mut self, length: usize, out: &mut Chunks) {
        let mut document = self.rest.split_to(length).freeze();
        if document.ends_with(b"\r") {
            document.truncate(length - 1);
        }
        let line = if std::mem::take(&mut self.is_skipping) {
            Line::TooLong
        } else {
            Line::Record(document)
        };
        out.put(self.scanner.first_line, line);
    }

    fn malformed(&self, why: &str) -> ReadError {
        let line = self.scanner.line;
        let name = self.name;
        ReadError::new(format_args!(
            "line {line} of {name} is not valid JSON: {why}"
        ))
        .hint("fix the file")
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// At the top level, before a document.
    #[default]
    Between,
    /// In an object at the top level.
    Object,
    /// After such an object, in its last line.
    AfterObject,
    /// In a line that is passed on whole: a string, a number, or not JSON.
    RestOfLine,
    BeforeElement,
    Element,
}

/// The role of a byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Part of the current document.
    Keep,
    /// Part of no document.
    Drop,
    /// Part of no document, and the current one is complete.
    End,
    /// The current document is complete, and the byte must be scanned again.
    EndBefore,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Quote {
    #[default]
    Outside,
    Inside,
    /// After a backslash.
    Escape,
}

#[derive(Debug, Default)]
struct Scanner {
    state: State,
    quote: Quote,
    /// Open brackets of the current document.
    depth: u64,
    /// The last byte outside strings that is not white space.
    previous: u8,
    line: u64,
    /// The line in which the current document starts.
    first_line: u64,
    /// The last object at the top level had one line.
    is_json_lines: bool,
    /// Number of arrays at the top level.
    arrays: u64,
}

impl Scanner {
    /// Scans a whole line of JSON Lines up to its end, and returns that length; 0 if `text` must be scanned byte by byte.
    fn skip_line(&mut self, text: &[u8]) -> usize {
        if self.state != State::Between || !self.is_json_lines {
            return 0;
        }
        // Such a line is one document even if it is malformed, so its strings and its depth do not matter.
        let Some(length) = json::line_of_one_object(text) else {
            return 0;
        };
        self.state = State::RestOfLine;
        self.first_line = self.line;
        length
    }

    /// Length of the prefix of `text` that continues a string and cannot change the state.
    fn string_content(&self, text: &[u8]) -> usize {
        if self.quote != Quote::Inside {
            return 0;
        }
        let end = text
            .iter()
            .position(|byte| matches!(byte, b'"' | b'\\' | b'\n'));
        end.unwrap_or(text.len())
    }

    fn step(&mut self, byte: u8) -> Result<Step, &'static str> {
        if self.quote != Quote::Outside {
            return self.step_in_string(byte);
        }
        let is_space = byte.is_ascii_whitespace();
        let step = match (self.state, byte) {
            (State::Between | State::BeforeElement, _) if is_space => Step::Drop,
            (State::Between, b'[') => {
                self.arrays += 1;
                self.enter(State::BeforeElement, Step::Drop)
            }
            (State::Between, b'{') => self.begin(State::Object, byte)?,
            (State::Between, _) => self.begin(State::RestOfLine, byte)?,
            (State::AfterObject | State::RestOfLine, b'\n') => {
                self.enter(State::Between, Step::End)
            }
            (State::AfterObject, b'{' | b'[') => self.enter(State::Between, Step::EndBefore),
            (State::AfterObject, _) if is_space => Step::Keep,
            (State::AfterObject | State::RestOfLine, _) => {
                self.enter(State::RestOfLine, Step::Keep)
            }
            (State::BeforeElement, b']') if self.previous == b'[' => {
                self.enter(State::Between, Step::Drop)
            }
            (State::BeforeElement, b']') => return Err("a comma follows the last element"),
            (State::BeforeElement, b',') => return Err("an element is missing before a comma"),
            (State::BeforeElement, _) => self.begin(State::Element, byte)?,
            (State::Element, b',') if self.depth == 0 => {
                self.enter(State::BeforeElement, Step::End)
            }
            (State::Element, b']') if self.depth == 0 => self.enter(State::Between, Step::End),
            (State::Element, b'{' | b'[' | b'"') if self.depth == 0 => {
                return Err("a comma is missing between two elements");
            }
            (State::Element, _) => self.nest(byte)?,
            (State::Object, _) => self.step_in_object(byte)?,
        };
        if !is_space {
            self.previous = byte;
        }
        Ok(step)
    }

    fn step_in_string(&mut self, byte: u8) -> Result<Step, &'static str> {
        self.quote = match (self.quote, byte) {
            (_, b'\n') if self.state == State::Object && self.line == self.first_line => {
                self.quote = Quote::Outside;
                return Ok(self.enter(State::Between, Step::End));
            }
            (_, b'\n') => return Err("a string is not closed"),
            (Quote::Inside, b'"') => Quote::Outside,
            (Quote::Inside, b'\\') => Quote::Escape,
            _ => Quote::Inside,
        };
        Ok(Step::Keep)
    }

    fn step_in_object(&mut self, byte: u8) -> Result<Step, &'static str> {
        let later_lines = self.line - self.first_line;
        let is_empty = self.depth == 1 && self.previous == b'{';
        match byte {
            b'\n' if self.is_json_lines && later_lines == 0 && !is_empty => {
                return Ok(self.enter(State::Between, Step::End));
            }
            // No value can start here: the line before is truncated.
            b'{' if later_lines > 0 && !matches!(self.previous, b':' | b'[' | b',') => {
                return match later_lines {
                    1 => Ok(self.enter(State::Between, Step::EndBefore)),
                    _ => Err("a comma or a closing bracket is missing before it"),
                };
            }
            _ => self.nest(byte)?,
        };
        if self.depth == 0 {
            self.is_json_lines = later_lines == 0;
            self.state = State::AfterObject;
        }
        Ok(Step::Keep)
    }

    fn begin(&mut self, state: State, byte: u8) -> Result<Step, &'static str> {
        (self.state, self.depth, self.first_line) = (state, 0, self.line);
        match state {
            State::RestOfLine => Ok(Step::Keep),
            _ => self.nest(byte),
        }
    }

    fn enter(&mut self, state: State, step: Step) -> Step {
        self.state = state;
        step
    }

    fn nest(&mut self, byte: u8) -> Result<Step, &'static str> {
        match byte {
            b'"' => self.quote = Quote::Inside,
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => {
                let depth = self.depth.checked_sub(1);
                self.depth = depth.ok_or("a `}` closes no object")?;
            }
            _ => {}
        }
        Ok(Step::Keep)
    }
}

#[cfg(test)]
mod tests {
    use super::{Chunks, Documents, Line, Warnings};

    /// The numbered documents of `text`, if it arrives in pieces of this size, and whether it could be read.
    fn split(text: &[u8], size: usize) -> (Vec<(u64, Line)>, bool) {
        let warnings = Warnings::default();
        let mut documents = Documents::new("text", &warnings);
        let mut out = Chunks::default();
        let mut pieces = text.chunks(size);
        let pushed = pieces.try_for_each(|piece| documents.push(piece, &mut out));
        let is_read = pushed.and_then(|()| documents.finish(&mut out)).is_ok();
        let lines = out
            .take(0)
            .flat_map(|chunk| (chunk.first..).zip(chunk.lines));
        (lines.collect(), is_read)
    }

    #[test]
    fn a_whole_line_is_split_like_its_single_bytes() {
        const BYTES: &[u8] = b"{}[]\"\\\r\n";
        const PLACES: u32 = 4;
        for number in 0..BYTES.len().pow(PLACES) {
            let byte = |place| BYTES[number / BYTES.len().pow(place) % BYTES.len()];
            let mut text = b"{}\n{".to_vec();
            text.extend((0..PLACES).map(byte));
            text.extend_from_slice(b"}\r\n{\"a\":1}\n");
            let shown = text.escape_ascii();
            assert_eq!(split(&text, text.len()), split(&text, 1), "{shown}");
        }
    }
}
