//! Gives the cells of a CSV row the types of a schema, for `produce` and for the import of the console.
//!
//! A cell that fits no type stays text, so that the encoder names its column.

mod numbers;
mod times;

use std::collections::HashMap;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::Value;

pub use self::numbers::{DecimalMark, Notation};
pub(crate) use self::times::TimeType;

/// The type of a field that takes no string.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ColumnType {
    /// A number or a boolean.
    Literal,
    /// A number that stands for a date or a time.
    Time(TimeType),
}

/// A cell such as `1.300`, with the number that it is with each decimal mark.
#[derive(Debug, thiserror::Error)]
#[error(
    "it can be read in two ways: --csv-decimal point reads it as {with_point}, --csv-decimal comma as {with_comma} \
     (csv_decimal over HTTP)"
)]
pub(crate) struct AmbiguousNumber {
    with_point: String,
    with_comma: String,
}

#[derive(Debug, thiserror::Error)]
#[error("{column}: {number}")]
pub(crate) struct AmbiguousCell {
    column: String,
    number: AmbiguousNumber,
}

/// The fields of a schema that take no string, by name.
#[derive(Debug)]
pub(crate) struct TypedColumns(pub(crate) HashMap<String, ColumnType>);

impl TypedColumns {
    pub(crate) fn of_literals(names: impl IntoIterator<Item = String>) -> Self {
        let typed = names.into_iter().map(|name| (name, ColumnType::Literal));
        Self(typed.collect())
    }

    /// `None`: the row is no JSON object of strings.
    pub(crate) fn convert(
        &self,
        row: &str,
        notation: Notation,
    ) -> Result<Option<String>, AmbiguousCell> {
        let mut reader = serde_json::Deserializer::from_str(row);
        let (Ok(cells), Ok(())) = (reader.deserialize_map(Cells), reader.end()) else {
            return Ok(None);
        };
        let mut members = Vec::new();
        for (column, cell) in cells {
            let typed = self.0.get(&column).map(|of| of.read(cell.trim(), notation));
            let json = match typed {
                Some(Ok(Some(json))) => json,
                Some(Ok(None)) | None => Value::from(cell).to_string(),
                Some(Err(number)) => return Err(AmbiguousCell { column, number }),
            };
            members.push(format!("{}:{json}", Value::from(column)));
        }
        Ok(Some(format!("{{{}}}", members.join(","))))
    }
}

impl ColumnType {
    /// The JSON of a cell. `None`: it stays text.
    fn read(self, text: &str, notation: Notation) -> Result<Option<String>, AmbiguousNumber> {
        // Spreadsheets write `TRUE`.
        let word = text.to_ascii_lowercase();
        Ok(match (word.as_str(), self) {
            ("", _) => Some(String::from("null")),
            ("null" | "true" | "false", _) => Some(word),
            (_, Self::Literal) => notation.read(&word)?,
            (_, Self::Time(of)) => notation
                .read(&word)?
                .or_else(|| Some(of.count(text)?.to_string())),
        })
    }
}

/// Reads the names and cells of a row in their order, which a map of `serde_json` would not keep.
struct Cells;

impl<'de> Visitor<'de> for Cells {
    type Value = Vec<(String, String)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut row: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| row.next_entry().transpose()).collect()
    }
}
