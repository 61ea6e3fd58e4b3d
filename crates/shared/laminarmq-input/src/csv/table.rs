//! Converts the rows of a CSV file to JSON objects. Every field is a string, so that `007` and `1.10` stay as they are.

use std::collections::{HashMap, HashSet};

use bytes::{BufMut as _, BytesMut};
use csv::ByteRecord;

use super::rows::Row;
use crate::json::NOT_UTF_8;
use crate::splitter::Line;
use crate::warnings::{Warnings, listed, quoted};

/// Limit of a column name. Every record repeats it, so it bounds the growth of a read.
const NAME_BYTES_MAX: usize = 1024;
/// Number of columns of a spreadsheet.
const COLUMNS_MAX: usize = 16_384;
/// Records are slices of buffers of this size.
const BUFFER_BYTES: usize = 64 * 1024;
/// First cells of a row that sums up the others.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

#[derive(Debug)]
struct Column {
    name: String,
    /// `"name":`
    prefix: String,
    /// A column without a name is omitted where it is empty: spreadsheets also save unused columns.
    is_named: bool,
    /// Its first value gets a warning. The first column is exempt: it often has row labels.
    warns_of_value: bool,
}

#[derive(Debug)]
pub(super) struct Table<'a> {
    name: &'a str,
    warnings: &'a Warnings,
    header: ByteRecord,
    columns: Vec<Column>,
    buffer: BytesMut,
    /// The line of the last row, if it looks like a total.
    total: Option<u64>,
    has_rows: bool,
}

impl<'a> Table<'a> {
    /// An error describes the problem with the header. Its line is 0 if the user has given the names.
    pub(super) fn new(
        header: ByteRecord,
        header_line: u64,
        name: &'a str,
        warnings: &'a Warnings,
    ) -> Result<Self, String> {
        if header.len() > COLUMNS_MAX {
            return Err(format!("it has more than {COLUMNS_MAX} columns"));
        }
        if header.iter().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(format!("a name is longer than {NAME_BYTES_MAX} bytes"));
        }
        let names = header
            .iter()
            .map(|name| str::from_utf8(name).map(str::trim));
        let names: Vec<_> = names.collect::<Result<_, _>>().map_err(|_| NOT_UTF_8)?;
        let unique = unique_names(&names);
        let pairs = || names.iter().zip(&unique);
        let renamed = pairs().filter(|(name, unique)| !name.is_empty() && name != unique);
        let renamed = listed(renamed.map(|(_, unique)| unique));
        if !renamed.is_empty() {
            warnings.once("names", format_args!(
                "{name} has several columns of the same name, and the later ones are written as {renamed}: \
                 --skip-lines {header_line} --columns a,b,c gives other names"
            ));
        }
        let columns = pairs().enumerate().map(|(at, (name, unique))| Column {
            name: unique.clone(),
            prefix: format!("{}:", serde_json::Value::from(unique.as_str())),
            is_named: !name.is_empty(),
            warns_of_value: name.is_empty() && at > 0,
        });
        Ok(Self {
            name,
            warnings,
            columns: columns.collect(),
            header,
            buffer: BytesMut::new(),
            total: None,
            has_rows: false,
        })
    }

    pub(super) fn names(&self) -> Vec<String> {
        let columns = self.columns.iter();
        columns.map(|column| column.name.clone()).collect()
    }

    /// The record of a row that is not blank.
    pub(super) fn record(&mut self, number: u64, row: &Row<'_>) -> Line {
        let name = self.name;
        let fields = row.fields;
        self.has_rows = true;
        if row.flaws.has_stray_quote {
            self.warnings.once("quote", format_args!(
                "line {number} of {name} has text after a closing quote, and the quotes are removed: \
                 to keep them, double them and put the field in quotes"
            ));
        }
        if *fields == self.header {
            self.warnings.once(
                "repeated",
                format_args!(
                    "line {number} of {name} repeats the column names, and is written as a record"
                ),
            );
        }
        let first = fields.get(0).unwrap_or_default().trim_ascii();
        let is_total = TOTALS
            .iter()
            .any(|word| first.eq_ignore_ascii_case(word.as_bytes()));
        self.total = is_total.then_some(number);
        if self.buffer.capacity() < BUFFER_BYTES / 16 {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        let written = self.write(fields);
        let object = self.buffer.split().freeze();
        written.map_or_else(|why| Line::Invalid(why.into()), |()| Line::Record(object))
    }

    fn write(&mut self, fields: &ByteRecord) -> Result<(), String> {
        let missing = self.columns.get(fields.len()..);
        if missing.is_none_or(|missing| missing.iter().any(|column| column.is_named)) {
            let first = String::from_utf8_lossy(fields.get(0).unwrap_or_default());
            return Err(format!(
                "it has {} (the first is {}), and the header has {}",
                plural(fields.len(), "field"),
                quoted(&first),
                plural(self.columns.len(), "column")
            ));
        }
        let mut before = b'{';
        for (column, field) in self.columns.iter_mut().zip(fields) {
            if column.is_named || !field.is_empty() {
                if std::mem::take(&mut column.warns_of_value) {
                    self.warnings.once("unnamed", format_args!(
                        "a column of {} has no name, and is written as {}: --skip-lines N skips \
                         a title above the header, --columns a,b,c gives other names",
                        self.name,
                        column.prefix.trim_end_matches(':')
                    ));
                }
                let field = str::from_utf8(field).map_err(|_| NOT_UTF_8)?;
                self.buffer.put_u8(std::mem::replace(&mut before, b','));
                self.buffer.extend_from_slice(column.prefix.as_bytes());
                let written = serde_json::to_writer((&mut self.buffer).writer(), field);
                written.expect("text becomes JSON, and memory takes all");
            }
        }
        self.buffer.put_u8(b'}');
        Ok(())
    }

    pub(super) fn finish(&self) {
        let name = self.name;
        if let Some(number) = self.total {
            self.warnings.once(
                "total",
                format_args!(
                    "line {number} of {name} looks like a row of totals, and is written as a record"
                ),
            );
        }
        if !self.has_rows {
            let text = format_args!("{name} has column names, but no rows");
            self.warnings.once("empty", text);
        }
    }
}

fn plural(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// `column3` for an empty name and `name_2` for a repeated one, since most parsers keep one field of each name.
fn unique_names(names: &[&str]) -> Vec<String> {
    let given: HashSet<_> = names.iter().copied().collect();
    let mut used = HashSet::new();
    let mut suffixes = HashMap::new();
    let unique = names.iter().enumerate().map(|(at, name)| {
        let base = match *name {
            "" => format!("column{}", at + 1),
            name => name.to_owned(),
        };
        let suffix = suffixes.entry(base.clone()).or_insert(1_usize);
        let mut unique = base.clone();
        while (unique != *name && given.contains(&*unique)) || !used.insert(unique.clone()) {
            *suffix += 1;
            unique = format!("{base}_{suffix}");
        }
        unique
    });
    unique.collect()
}
