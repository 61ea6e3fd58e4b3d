//! Reads CSV (RFC 4180) as spreadsheets and people save it, and converts each row to a JSON object.
//!
//! The first lines are kept until their `layout` is known. Then all lines are joined into `rows`, which the `table`
//! converts. A row that is invalid is passed on as such, and reading continues after it.

mod layout;
mod rows;
mod table;

use bytes::Bytes;
use csv::ByteRecord;

pub use self::layout::SEPARATORS;
use self::layout::{Layout, Sample};
use self::rows::{ROW_BYTES_MAX, Row, Rows};
use self::table::Table;
use super::chunk::Chunks;
use super::options::Origin;
use super::splitter::{Line, RECORD_BYTES_MAX};
use super::warnings::{Warnings, quoted};
use crate::error::ReadError;

/// Number of lines from which the layout is detected.
const SAMPLE_LINES_MAX: usize = 100;

/// Each option that is not set is detected.
#[derive(Debug, Clone, Default)]
pub struct CsvOptions {
    pub separator: Option<u8>,
    pub spaces: Option<Spaces>,
    /// The names of the columns of a file without a header.
    pub columns: Vec<String>,
    pub skip_lines: Option<u64>,
}

/// The layout with which a file is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heading {
    pub separator: u8,
    /// The line with the names; `None`: the options have them.
    pub line: Option<u64>,
    pub columns: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum Spaces {
    Keep,
    Trim,
}

/// The separator of fields that `bytes` names, if it is a valid one.
pub fn separator(bytes: &[u8]) -> Option<u8> {
    match *bytes {
        [byte] if byte.is_ascii() && !matches!(byte, b'"' | b'\n' | b'\r') => Some(byte),
        _ => None,
    }
}

#[derive(Debug)]
pub(super) struct Csv<'a> {
    origin: &'a Origin,
    options: &'a CsvOptions,
    warnings: &'a Warnings,
    /// Number of the last line.
    line: u64,
    /// The separator of the options, or of a `sep=` line.
    separator: Option<u8>,
    /// The first lines, until the layout is known.
    sample: Vec<(u64, Bytes)>,
    body: Option<(Rows, Converter<'a>)>,
}

impl<'a> Csv<'a> {
    pub(super) fn new(origin: &'a Origin, options: &'a CsvOptions, warnings: &'a Warnings) -> Self {
        Self {
            origin,
            options,
            warnings,
            line: 0,
            separator: options.separator,
            sample: Vec::new(),
            body: None,
        }
    }

    /// Adds the records that `lines` complete to `out`.
    pub(super) fn push(&mut self, lines: Vec<Line>, out: &mut Chunks) -> Result<(), ReadError> {
        for line in lines {
            self.line += 1;
            let Line::Record(line) = line else {
                let number = self.line;
                let name = &self.origin.name;
                let limit = RECORD_BYTES_MAX >> 20;
                let what = format_args!("line {number} of {name} is longer than {limit} MiB");
                return Err(ReadError::new(what).hint("remove it"));
            };
            match &mut self.body {
                Some((rows, converter)) => converter.push(rows, self.line, &line, out)?,
                None => self.add_to_sample(line, out)?,
            }
        }
        // The rows of a stream are written as they arrive.
        if self.body.is_none() && !self.origin.is_file && self.sampled().is_sufficient() {
            self.start(out)?;
        }
        Ok(())
    }

    pub(super) fn finish(&mut self, out: &mut Chunks) -> Result<(), ReadError> {
        if self.body.is_none() {
            self.start(out)?;
        }
        let (rows, converter) = self.body.as_mut().expect("it was started");
        rows.finish(&mut |number, row: Result<Row<'_>, _>| converter.add(number, row, out));
        converter.table.iter().for_each(Table::finish);
        converter.failure.take().map_or(Ok(()), Err)
    }

    pub(super) fn heading(&self) -> Option<Heading> {
        let (_, converter) = self.body.as_ref()?;
        Some(Heading {
            separator: converter.layout.separator,
            line: converter.header_line,
            columns: converter.table.as_ref()?.names(),
        })
    }

    /// The number of the first line that is in no complete row, and how many such lines were pushed.
    pub(super) fn open_lines(&self) -> Option<(u64, usize)> {
        let count = self.body.as_ref()?.0.open_lines();
        Some((self.line + 1 - count as u64, count))
    }

    /// Drops the incomplete row. The next line has the number `line`.
    pub(super) fn jump(&mut self, line: u64) {
        self.line = line.saturating_sub(1);
        if let Some((rows, converter)) = &mut self.body {
            *rows = Rows::new(converter.layout.separator, converter.layout.spaces);
        }
    }

    fn add_to_sample(&mut self, line: Bytes, out: &mut Chunks) -> Result<(), ReadError> {
        if self.sample.is_empty() {
            // Excel reads the separator from such a line.
            let unquoted = line.strip_prefix(b"\"").unwrap_or(&line);
            if let Some(named) = unquoted.strip_prefix(b"sep=") {
                self.separator = self.separator.or_else(|| separator(named.get(..1)?));
                return self.separator.map(drop).ok_or_else(|| {
                    let line = quoted(&String::from_utf8_lossy(&line));
                    let what =
                        format_args!("{line} in {} names no ASCII separator", self.origin.name);
                    ReadError::new(what).hint("save the file with commas, semicolons or tabs")
                });
            }
            if self.line <= self.options.skip_lines.unwrap_or(0) || line.trim_ascii().is_empty() {
                return Ok(());
            }
        }
        // A long line ends the sample, which bounds its size.
        let is_long = line.len() > ROW_BYTES_MAX / 16;
        self.sample.push((self.line, line));
        if is_long || self.sample.len() >= SAMPLE_LINES_MAX {
            self.start(out)?;
        }
        Ok(())
    }

    fn sampled(&self) -> Sample<'_> {
        let is_too_long = |(_, line): &(u64, Bytes)| line.len() > ROW_BYTES_MAX;
        let count = self.sample.len() - usize::from(self.sample.last().is_some_and(is_too_long));
        Sample::new(&self.sample[..count], self.separator, self.options)
    }

    /// Determines the layout, and converts the lines of the sample.
    fn start(&mut self, out: &mut Chunks) -> Result<(), ReadError> {
        let layout = self.sampled().layout(&self.origin.name, self.warnings)?;
        out.separator = Some(layout.separator);
        let mut rows = Rows::new(layout.separator, layout.spaces);
        let first_line = layout.first_line;
        let mut converter = Converter {
            name: &self.origin.name,
            warnings: self.warnings,
            warns_of_spaces: self.options.spaces.is_none() && layout.spaces == Spaces::Keep,
            layout,
            table: None,
            header_line: None,
            failure: None,
        };
        if !self.options.columns.is_empty() {
            let table = Table::new(
                ByteRecord::from(&self.options.columns[..]),
                0,
                converter.name,
                self.warnings,
            );
            let table = table
                .map_err(|why| ReadError::of_options(format_args!("--columns is invalid: {why}")));
            converter.table = Some(table?);
        }
        for (number, line) in std::mem::take(&mut self.sample) {
            if number >= first_line {
                converter.push(&mut rows, number, &line, out)?;
            }
        }
        self.body = Some((rows, converter));
        Ok(())
    }
}

/// Takes the first row as the header, and the others as records.
#[derive(Debug)]
struct Converter<'a> {
    name: &'a str,
    warnings: &'a Warnings,
    layout: Layout,
    warns_of_spaces: bool,
    /// `None` before the header.
    table: Option<Table<'a>>,
    header_line: Option<u64>,
    /// The header is invalid, so no row can be converted.
    failure: Option<ReadError>,
}

impl Converter<'_> {
    fn push(
        &mut self,
        rows: &mut Rows,
        number: u64,
        line: &Bytes,
        out: &mut Chunks,
    ) -> Result<(), ReadError> {
        rows.push(number, line, &mut |number, row: Result<Row<'_>, _>| {
            self.add(number, row, out);
        });
        self.failure.take().map_or(Ok(()), Err)
    }

    fn add(&mut self, number: u64, row: Result<Row<'_>, &'static str>, out: &mut Chunks) {
        let is_blank = |row: &Row<'_>| row.fields.as_slice().trim_ascii().is_empty();
        if self.failure.is_some() || out.is_overfull() || row.as_ref().is_ok_and(is_blank) {
            return;
        }
        let name = self.name;
        match (&mut self.table, row) {
            (Some(table), Ok(row)) => {
                if row.flaws.has_spaces && std::mem::take(&mut self.warns_of_spaces) {
                    self.warnings.once(
                        "spaces",
                        format_args!(
                            "line {number} of {name} has spaces around a field, which are kept: \
                         --csv-spaces trim removes them, --csv-spaces keep disables this warning"
                        ),
                    );
                }
                out.put(number, table.record(number, &row));
            }
            (Some(_), Err(why)) => out.put(number, Line::Invalid(why.into())),
            (None, row) => {
                let table = row.map_err(String::from).and_then(|row| {
                    let mut header = row.fields.clone();
                    header.extend(self.layout.has_trailing_separator.then_some(""));
                    Table::new(header, number, name, self.warnings)
                });
                match table {
                    Ok(table) => (self.table, self.header_line) = (Some(table), Some(number)),
                    Err(why) => {
                        let what =
                            format_args!("line {number} of {name} is not a valid header: {why}");
                        self.failure = Some(ReadError::new(what));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unclosed_quote_delays_a_bounded_number_of_lines() {
        let mut rows = Rows::new(b',', Spaces::Keep);
        let mut found = Vec::new();
        let mut sink = |number, row: Result<Row<'_>, _>| found.push((number, row.is_ok()));
        let long = Bytes::from(vec![b'x'; ROW_BYTES_MAX / 2]);
        rows.push(1, &Bytes::from_static(b"\"a"), &mut sink);
        rows.push(2, &long, &mut sink);
        rows.push(3, &long, &mut sink);
        assert_eq!(found, [(1, false), (2, true), (3, true)]);
    }
}
