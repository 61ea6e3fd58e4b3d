//! Finds the separator and the header in the first lines of a CSV file.
//!
//! The separator is the candidate with which most rows have as many fields as the header. The header is the first row,
//! unless it has few cells and a later row clearly has the column names. A sample that has two
//! readings is an error that names the option which chooses one.

use std::cmp::Reverse;

use bytes::Bytes;

use super::rows::{Row, Rows};
use super::{CsvOptions, Spaces};
use crate::error::ReadError;
use crate::warnings::{Warnings, quoted};

pub const SEPARATORS: [u8; 4] = *b",;\t|";
/// Number of rows after which a stream is no longer delayed to find the header.
const STREAM_ROWS_MAX: usize = 10;

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) separator: u8,
    pub(super) spaces: Spaces,
    /// The lines before this one are not part of the table.
    pub(super) first_line: u64,
    /// The rows end in a separator, and the header does not.
    pub(super) has_trailing_separator: bool,
}

/// A row that is not blank.
#[derive(Debug)]
struct Sampled {
    line: u64,
    cells: Vec<String>,
    /// Number of cells that are not empty.
    filled: usize,
}

/// The sample, read with one separator.
#[derive(Debug)]
struct Reading {
    separator: u8,
    rows: Vec<Sampled>,
    /// Index of the row that looks most like the header.
    header: usize,
}

/// The first lines, with their numbers.
#[derive(Debug)]
pub(super) struct Sample<'a> {
    lines: &'a [(u64, Bytes)],
    options: &'a CsvOptions,
    /// One for each possible separator, the best first.
    readings: Vec<Reading>,
}

impl<'a> Sample<'a> {
    pub(super) fn new(
        lines: &'a [(u64, Bytes)],
        separator: Option<u8>,
        options: &'a CsvOptions,
    ) -> Self {
        let separators = separator
            .as_ref()
            .map_or(&SEPARATORS[..], std::slice::from_ref);
        let has_title = options.skip_lines.is_none() && options.columns.is_empty();
        let read = |separator: &u8| Reading::new(lines, *separator, has_title);
        let mut sample = Self {
            lines,
            options,
            readings: Vec::new(),
        };
        let mut readings: Vec<_> = separators.iter().map(read).collect();
        readings.sort_by_key(|reading| {
            let is_punctuation = reading.separator == b',' && sample.is_padded(reading);
            Reverse((reading.fitting(), !is_punctuation, reading.width()))
        });
        sample.readings = readings;
        sample
    }

    /// Whether more lines are unlikely to change the layout.
    pub(super) fn is_sufficient(&self) -> bool {
        match &self.readings[0].rows[..] {
            [] => false,
            _ if !self.options.columns.is_empty() => true,
            [first, second, ..]
                if first.cells.len() == second.cells.len() && !first.is_title_of(second) =>
            {
                true
            }
            rows => rows.len() >= STREAM_ROWS_MAX,
        }
    }

    pub(super) fn layout(self, name: &str, warnings: &Warnings) -> Result<Layout, ReadError> {
        let first_line = self.first_line(name, warnings)?;
        let best = &self.readings[0];
        let is_rival = |other: &&Reading| other.fitting() == best.fitting() && other.width() > 1;
        if let Some(rival) = self.readings.get(1).filter(is_rival) {
            let one = best.separator.escape_ascii();
            let other = rival.separator.escape_ascii();
            let what =
                format_args!("both `{one}` and `{other}` could separate the fields of {name}");
            return Err(ReadError::new(what).hint(format_args!(
                "choose --csv-separator '{one}' or --csv-separator '{other}'"
            )));
        }
        let is_padded = self.options.spaces.is_none() && self.is_padded(best);
        if is_padded {
            warnings.once(
                "padding",
                format_args!(
                    "{name} has a space after each separator, so spaces around fields are removed: \
                 --csv-spaces keep keeps them"
                ),
            );
        }
        let has_header = self.options.columns.is_empty();
        if has_header {
            if self.options.skip_lines.is_none() {
                best.check_header(name)?;
            }
            best.warn_of_units(name, warnings);
        }
        let data = best.rows.get(best.header + 1..).unwrap_or_default();
        let has_empty_end = |row: &Sampled| {
            row.cells
                .get(best.width()..)
                .is_some_and(|rest| rest == [""])
        };
        Ok(Layout {
            separator: best.separator,
            spaces: self.options.spaces.unwrap_or(if is_padded {
                Spaces::Trim
            } else {
                Spaces::Keep
            }),
            first_line,
            has_trailing_separator: has_header
                && !data.is_empty()
                && data.iter().all(has_empty_end),
        })
    }

    /// Returns the first line of the table.
    fn first_line(&self, name: &str, warnings: &Warnings) -> Result<u64, ReadError> {
        let best = &self.readings[0];
        if best.header == 0 {
            return Ok(0);
        }
        let first = &best.rows[0];
        let line = best.rows[best.header].line;
        if best.has_clear_title() {
            let title = first.cells.iter().find(|cell| !cell.is_empty());
            warnings.once("title", format_args!(
                "line {line} of {name} has the column names, and the lines before it ({}) are skipped: \
                 --skip-lines N skips exactly N lines, also 0",
                quoted(title.map_or("", String::as_str))
            ));
            return Ok(line);
        }
        let first = first.line;
        let what = format_args!("line {first} of {name} may be a title or the column names");
        Err(ReadError::new(what).hint(format_args!(
            "--skip-lines {} takes line {line} as the header, --skip-lines {} takes line {first}",
            line - 1,
            first - 1
        )))
    }

    /// Whether a space follows each separator of the header.
    fn is_padded(&self, reading: &Reading) -> bool {
        let Some(header) = reading
            .rows
            .get(reading.header)
            .filter(|row| row.cells.len() > 1)
        else {
            return false;
        };
        let line = self.lines.iter().find(|(number, _)| *number == header.line);
        let parts = line
            .map_or(&[][..], |(_, line)| line)
            .split(|byte| *byte == reading.separator);
        let mut later = parts.skip(1).filter(|part| !part.is_empty()).peekable();
        later.peek().is_some() && later.all(|part| part.starts_with(b" "))
    }
}

impl Reading {
    fn new(lines: &[(u64, Bytes)], separator: u8, may_have_title: bool) -> Self {
        let mut rows = Vec::new();
        let mut sink = |line, row: Result<Row<'_>, &'static str>| {
            let fields = row.iter().flat_map(|row| row.fields);
            let cells: Vec<_> = fields
                .map(|cell| String::from_utf8_lossy(cell).into_owned())
                .collect();
            let filled = cells.iter().filter(|cell| !cell.is_empty()).count();
            rows.extend((filled > 0).then_some(Sampled {
                line,
                cells,
                filled,
            }));
        };
        let mut reader = Rows::new(separator, Spaces::Trim);
        for (number, line) in lines {
            reader.push(*number, line, &mut sink);
        }
        reader.finish(&mut sink);
        let is_header = |at: &usize| {
            let row = &rows[*at];
            // The last row can only be compared with the one before it.
            let is_last = *at + 1 == rows.len();
            let others = if is_last {
                &rows[*at - 1..*at]
            } else {
                &rows[*at + 1..]
            };
            let is_like = |other: &&Sampled| other.cells.len() == row.cells.len();
            rows[..*at].iter().all(|earlier| earlier.is_title_of(row))
                && !row.has_data()
                && others.iter().filter(is_like).count() * 2 > others.len()
        };
        let header = (1..rows.len()).find(is_header).filter(|_| may_have_title);
        Self {
            separator,
            header: header.unwrap_or(0),
            rows,
        }
    }

    fn width(&self) -> usize {
        self.rows.get(self.header).map_or(0, |row| row.cells.len())
    }

    /// Number of rows that are as wide as the header; 0 if the separator does not occur in it.
    fn fitting(&self) -> usize {
        let rows = self.rows.iter().skip(self.header);
        rows.filter(|row| row.cells.len() == self.width() && self.width() > 1)
            .count()
    }

    /// Whether the rows before the header are set apart from it, or the header differs from the data below it.
    fn has_clear_title(&self) -> bool {
        let title = &self.rows[self.header - 1];
        let header = &self.rows[self.header];
        let data = &self.rows[self.header + 1..];
        title.cells[0].starts_with('#')
            || header.line > title.line + 1
            || data.iter().filter(|row| row.has_data()).count() * 2 > data.len()
    }

    /// Rejects a header that looks like data.
    fn check_header(&self, name: &str) -> Result<(), ReadError> {
        let Some(header) = self.rows.get(self.header).filter(|row| row.has_data()) else {
            return Ok(());
        };
        let line = header.line;
        let what = format_args!(
            "line {line} of {name} has numbers, so it may be a row or the column names"
        );
        Err(ReadError::new(what).hint(format_args!(
            "--columns a,b,c names the columns of a file without a header, \
             --skip-lines {} takes line {line} as the header",
            line - 1
        )))
    }

    /// Warns if the row after the header looks like a second header.
    fn warn_of_units(&self, name: &str, warnings: &Warnings) {
        let [_, first, data @ ..] = &self.rows[self.header..] else {
            return;
        };
        let is_unit = |(at, cell): (usize, &String)| {
            let mut column = data.iter().map(|row| row.cells.get(at));
            cell.is_empty() || column.all(|cell| cell.is_some_and(|cell| is_number(cell)))
        };
        if data.len() > 1 && !first.has_data() && first.cells.iter().enumerate().all(is_unit) {
            warnings.once(
                "units",
                format_args!(
                    "line {} of {name} looks like a row of units, and is written as a record: \
                 --from-line {} skips it",
                    first.line, data[0].line
                ),
            );
        }
    }
}

impl Sampled {
    /// Whether it has too few cells to be the header of a table that has `row`.
    fn is_title_of(&self, row: &Self) -> bool {
        let is_narrower = self.cells.len() < row.cells.len() && self.filled < row.filled;
        is_narrower || self.filled * 2 <= row.filled
    }

    /// Whether a cell is a number or a date, as column names other than years are not.
    fn has_data(&self) -> bool {
        self.cells
            .iter()
            .any(|cell| is_number(cell) && !is_year(cell))
    }
}

/// Digits with the signs of amounts, dates and times.
fn is_number(cell: &str) -> bool {
    let is_sign = |c: char| "+-.,:/%$\u{20ac}\u{a3} ".contains(c);
    cell.contains(|c: char| c.is_ascii_digit())
        && cell.chars().all(|c| c.is_ascii_digit() || is_sign(c))
}

fn is_year(cell: &str) -> bool {
    cell.parse()
        .is_ok_and(|year: u16| (1900..2100).contains(&year))
}
