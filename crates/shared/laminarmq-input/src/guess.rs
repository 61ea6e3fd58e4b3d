//! Warns if input without `--input` does not look like one record per line. The lines are written all the same: they
//! may be meant as they are.

use std::ffi::OsStr;
use std::path::Path;

use serde::de::IgnoredAny;

use super::options::Origin;
use super::splitter::Line;
use super::warnings::Warnings;

const SILENCE: &str = "--input text disables this warning";
/// Number of lines of a JSON file that are parsed. Later ones are judged by their brackets, which takes no time.
const PARSED_LINES_MAX: u64 = 10_000;

/// What the other flags imply about the lines.
#[derive(Debug, Clone, Copy)]
pub struct Expected {
    /// The key is a field, so anything but JSON objects would be rejected.
    pub has_objects: bool,
    /// The flags say what a blank line is: a tombstone, or no record.
    pub has_blank_lines: bool,
}

/// What the start of the input looks like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    Text,
    JsonLines,
    /// JSON whose documents are not its lines, with a description.
    Documents(&'static str),
}

/// Whether a file has one of these extensions, apart from that of a compression.
pub fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    let is_any = |file: &Path, extensions: &[&str]| {
        let found = file.extension().unwrap_or(OsStr::new(""));
        extensions
            .iter()
            .any(|wanted| found.eq_ignore_ascii_case(wanted))
    };
    if is_any(file, &["gz", "zst", "zstd"]) {
        is_any(&file.with_extension(""), extensions)
    } else {
        is_any(file, extensions)
    }
}

/// `None`: more text is needed. `is_complete`: the head will not grow.
pub fn shape(head: &[u8], is_complete: bool, origin: &Origin) -> Option<Shape> {
    const INDENTED: Shape = Shape::Documents("is JSON that spans several lines");
    const ARRAY: Shape = Shape::Documents("is a JSON array");
    let text = head.trim_ascii_start();
    let is_array = match text.first() {
        None if !is_complete && !head.contains(&b'\n') => return None,
        Some(b'[') => true,
        Some(b'{') => false,
        _ => return Some(Shape::Text),
    };
    let line = match text.iter().position(|byte| *byte == b'\n') {
        Some(end) => text[..end].trim_ascii_end(),
        None if is_complete => text.trim_ascii_end(),
        None => return None,
    };
    let several_lines = if is_array { ARRAY } else { INDENTED };
    if line.len() == 1 {
        return Some(several_lines);
    }
    let mut documents = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    let end = match documents.next() {
        Some(Ok(_)) => documents.byte_offset(),
        // A first line that is longer than the head.
        Some(Err(error)) if error.is_eof() && !is_array && !text.contains(&b'\n') => {
            return Some(Shape::JsonLines);
        }
        Some(Err(error)) if error.is_eof() => return Some(several_lines),
        _ => return Some(Shape::Text),
    };
    let Some(rest_of_line) = line.get(end..) else {
        return Some(several_lines);
    };
    let has_objects = line[1..].trim_ascii_start().starts_with(b"{");
    let is_alone = text[end..].trim_ascii().is_empty();
    Some(match rest_of_line.trim_ascii_start().first() {
        Some(b'{' | b'[') if !is_array || has_objects => {
            Shape::Documents("has several JSON documents in a line")
        }
        Some(_) => Shape::Text,
        // `[1,2]` in a pipe is usually the first of many records.
        None if is_array && is_alone && (has_objects || origin.is_file) => ARRAY,
        None if is_array => Shape::Text,
        None => Shape::JsonLines,
    })
}

/// Examines the lines that are written as text.
#[derive(Debug)]
pub(super) struct LineCheck<'a> {
    name: &'a str,
    warnings: &'a Warnings,
    json: Json,
    checks_blank_lines: bool,
    checks_encoding: bool,
}

/// Whether the lines are expected to be JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Json {
    No,
    /// The first line is; a log may have others too.
    Partly,
    /// The name of the file says so.
    All,
}

impl<'a> LineCheck<'a> {
    /// Warns about the shape. `None`: the lines need no examination.
    pub(super) fn new(
        shape: Shape,
        expected: Expected,
        origin: &'a Origin,
        warnings: &'a Warnings,
    ) -> Option<Self> {
        let name = &origin.name;
        let json = match shape {
            Shape::Documents(what) => {
                warnings.once("json", format_args!(
                    "{name} {what}, and each line is written as a record: --input json-values writes \
                     each document or array element as a record, {SILENCE}"
                ));
                return None;
            }
            _ if expected.has_objects => return None,
            _ if has_extension(Path::new(name), &["json", "jsonl", "ndjson"]) => Json::All,
            Shape::JsonLines => Json::Partly,
            // A program decides what it writes to a pipe; an editor adds lines to a file, and picks an encoding.
            Shape::Text if !origin.is_file => return None,
            Shape::Text => Json::No,
        };
        Some(Self {
            name,
            warnings,
            json,
            checks_blank_lines: !expected.has_blank_lines,
            checks_encoding: true,
        })
    }

    pub(super) fn examine(&mut self, first: u64, lines: &[Line]) {
        let name = self.name;
        for (number, line) in (first..).zip(lines) {
            let Line::Record(line) = line else { continue };
            let text = line.trim_ascii();
            if text.is_empty() {
                if std::mem::take(&mut self.checks_blank_lines) {
                    self.warnings.once(
                        "blank",
                        format_args!(
                            "line {number} of {name} is blank, and is written as a record: \
                         --skip-blank skips such lines, {SILENCE}"
                        ),
                    );
                }
            } else if self.checks_encoding && !text.is_ascii() && str::from_utf8(text).is_err() {
                self.checks_encoding = false;
                self.warnings.once("encoding", format_args!(
                    "line {number} of {name} is not UTF-8, and its bytes are written unchanged: \
                     --encoding converts text (e.g. --encoding windows-1252), {SILENCE}"
                ));
            } else if self.json.is_violated_by(number, text) {
                self.json = Json::No;
                self.warnings.once("json", format_args!(
                    "line {number} of {name} is not a JSON document, and is written as a record: \
                     --input json-values writes only complete documents, {SILENCE}"
                ));
            }
        }
    }
}

impl Json {
    fn is_violated_by(self, number: u64, line: &[u8]) -> bool {
        match (self, line) {
            (Self::No, _) => false,
            (Self::Partly, _) => line == b"{",
            (Self::All, [b'{', .., b'}'] | [b'[', .., b']']) if number > PARSED_LINES_MAX => false,
            (Self::All, _) => serde_json::from_slice::<IgnoredAny>(line).is_err(),
        }
    }
}
