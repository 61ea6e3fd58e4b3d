//! Splits text into records: lines, JSON documents or CSV rows.
//!
//! A last record without a delimiter is accepted; an empty one is not.

use serde::{Deserialize, Serialize};

use super::chunk::Chunks;
use super::csv::{Csv, Heading};
use super::documents::{Context, Documents};
use super::guess::{self, LineCheck, Shape};
use super::options::{InputOptions, Origin, Syntax, Text};
use super::record::Form;
use super::splitter::{Line, Splitter};
use crate::error::ReadError;

/// The format is chosen after the first line, or after this many bytes of it.
const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The state of a framer between two records, without the layout that it has detected at the start of the file. Its numbers are
/// narrow, so that counting on from those of a client cannot overflow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Boundary {
    /// The line in which the next record starts.
    pub(super) line: u32,
    /// Number of the last record.
    last: u32,
    context: Context,
}

pub(super) struct Framer<'a> {
    origin: &'a Origin,
    options: &'a InputOptions,
    stage: Stage<'a>,
}

enum Stage<'a> {
    /// Too little text to choose one of the others.
    Head(Vec<u8>),
    Lines(Splitter, Option<LineCheck<'a>>),
    Documents(Documents<'a>),
    Rows(Splitter, LineEnd, Box<Csv<'a>>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LineEnd {
    /// The delimiter of the options.
    Delimiter,
    /// A lone `\r`, as in the "Macintosh CSV" of Excel.
    CarriageReturn,
}

impl<'a> Framer<'a> {
    pub(super) fn new(origin: &'a Origin, options: &'a InputOptions) -> Self {
        Self {
            origin,
            options,
            stage: Stage::Head(Vec::new()),
        }
    }

    /// Adds the records that `text` completes to `out`.
    pub(super) fn push(&mut self, text: &[u8], out: &mut Chunks) -> Result<(), ReadError> {
        match &mut self.stage {
            Stage::Head(head) => {
                head.extend_from_slice(text);
                let is_complete = head.len() >= HEAD_BYTES_MAX;
                self.start(is_complete, out)
            }
            Stage::Lines(splitter, check) => {
                add_lines(splitter.push(text), check.as_mut(), out);
                Ok(())
            }
            Stage::Documents(documents) => documents.push(text, out),
            Stage::Rows(splitter, LineEnd::Delimiter, csv) => csv.push(splitter.push(text), out),
            Stage::Rows(splitter, LineEnd::CarriageReturn, csv) => {
                let replace = |byte: &u8| if *byte == b'\r' { b'\n' } else { *byte };
                let text: Vec<u8> = text.iter().map(replace).collect();
                csv.push(splitter.push(&text), out)
            }
        }
    }

    /// Adds the last record to `out`.
    pub(super) fn finish(&mut self, out: &mut Chunks) -> Result<(), ReadError> {
        self.start(true, out)?;
        match &mut self.stage {
            Stage::Head(_) => unreachable!("a complete head determines the format"),
            Stage::Lines(splitter, check) => {
                let last = splitter.finish();
                if let Some(Line::Record(last)) = &last
                    && out.last() == 0
                    && splitter.takes_carriage_returns()
                    && last.contains(&b'\r')
                {
                    let what = format_args!("{} has no line ends but \\r", self.origin.name);
                    return Err(ReadError::new(what)
                        .hint("-D '\\r' splits it there, --raw writes it as one record"));
                }
                add_lines(Vec::from_iter(last), check.as_mut(), out);
                Ok(())
            }
            Stage::Documents(documents) => documents.finish(out),
            Stage::Rows(splitter, _, csv) => {
                csv.push(Vec::from_iter(splitter.finish()), out)?;
                csv.finish(out)
            }
        }
    }

    pub(super) fn heading(&self) -> Option<Heading> {
        match &self.stage {
            Stage::Rows(_, _, csv) => csv.heading(),
            _ => None,
        }
    }

    /// The boundary after the last complete record, and its position in `text`, which is all that was pushed since the
    /// start or the jump. `None`: the format is not known yet.
    pub(super) fn boundary(&self, text: &[u8], out: &Chunks) -> Option<(usize, Boundary)> {
        let (pending, line, context) = match &self.stage {
            Stage::Head(_) => return None,
            Stage::Lines(splitter, _) => (splitter.pending(), out.last() + 1, Context::TopLevel),
            Stage::Documents(documents) => documents.pending(),
            Stage::Rows(splitter, end, csv) => {
                let (line, count) = csv.open_lines()?;
                let is_end = |byte: &u8| {
                    *byte == b'\n' || (*byte == b'\r' && *end == LineEnd::CarriageReturn)
                };
                let lines = text.get(..text.len().checked_sub(splitter.pending())?)?;
                let open = lines.split_inclusive(is_end).rev().take(count);
                let open_bytes: usize = open.map(<[u8]>::len).sum();
                (open_bytes + splitter.pending(), line, Context::TopLevel)
            }
        };
        let boundary = Boundary {
            line: line.try_into().ok()?,
            last: out.last().try_into().ok()?,
            context,
        };
        Some((text.len().checked_sub(pending)?, boundary))
    }

    /// Drops the incomplete record, and continues at `boundary`.
    pub(super) fn jump(&mut self, boundary: Boundary, out: &mut Chunks) {
        out.jump(boundary.last.into());
        match &mut self.stage {
            Stage::Head(head) => head.clear(),
            Stage::Lines(splitter, _) => splitter.clear(),
            Stage::Documents(documents) => documents.jump(boundary.line.into(), boundary.context),
            Stage::Rows(splitter, _, csv) => {
                splitter.clear();
                csv.jump(boundary.line.into());
            }
        }
    }

    /// Chooses the format, if the head allows it. `is_complete`: the head will not grow.
    fn start(&mut self, is_complete: bool, out: &mut Chunks) -> Result<(), ReadError> {
        let origin = self.origin;
        let options = self.options;
        let Stage::Head(head) = &mut self.stage else {
            return Ok(());
        };
        let is_lines = options.delimiter == b"\n";
        let splitter = Splitter::new(
            options.delimiter.clone(),
            is_lines && options.text != Text::Raw,
        );
        let documents = || Stage::Documents(Documents::new(&origin.name, &options.warnings));
        let stage = match &options.syntax {
            Syntax::Json if is_lines => documents(),
            Syntax::Json | Syntax::Delimited => Stage::Lines(splitter, None),
            Syntax::Csv(csv) => {
                let end = if is_lines {
                    line_end(head, is_complete)
                } else {
                    Some(LineEnd::Delimiter)
                };
                let Some(end) = end else { return Ok(()) };
                Stage::Rows(
                    splitter,
                    end,
                    Box::new(Csv::new(origin, csv, &options.warnings)),
                )
            }
            Syntax::Unspecified(expected) => match guess::shape(head, is_complete, origin) {
                None => return Ok(()),
                Some(Shape::Documents(_)) if expected.has_objects => {
                    out.form = Some(Form::JsonValues);
                    documents()
                }
                Some(shape) => {
                    let check = LineCheck::new(shape, *expected, origin, &options.warnings);
                    Stage::Lines(splitter, check)
                }
            },
        };
        let head = std::mem::take(head);
        self.stage = stage;
        self.push(&head, out)
    }
}

fn add_lines(lines: Vec<Line>, check: Option<&mut LineCheck<'_>>, out: &mut Chunks) {
    if let Some(check) = check {
        check.examine(out.last() + 1, &lines);
    }
    out.extend(lines);
}

/// The first line end of CSV outside quotes; `None`: more text is needed.
fn line_end(head: &[u8], is_complete: bool) -> Option<LineEnd> {
    let mut is_quoted = false;
    let first = head.iter().position(|byte| {
        is_quoted ^= *byte == b'"';
        !is_quoted && matches!(byte, b'\r' | b'\n')
    });
    let next = first.and_then(|at| head[at..].iter().find(|byte| **byte != b'\r'));
    match (first, next) {
        (_, Some(b'\n')) => Some(LineEnd::Delimiter),
        (_, Some(_)) => Some(LineEnd::CarriageReturn),
        _ if !is_complete => None,
        (Some(_), None) => Some(LineEnd::CarriageReturn),
        (None, None) => Some(LineEnd::Delimiter),
    }
}
