//! Gives the cells of a CSV row the types of a schema, for `produce` and for the import of the console.
//!
//! A cell that fits no type stays text, so that the encoder names its column.

use std::collections::HashSet;
use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::Value;

/// Spreadsheets write `TRUE` and `1E+3`.
static LITERAL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i-u)^(null|true|false|-?(0|[1-9][0-9]*)(\.[0-9]+)?(e[+-]?[0-9]+)?)$")
        .expect("it is a regular expression")
});

/// The fields of a schema that take a number or a boolean, and no string.
#[derive(Debug)]
pub(crate) struct TypedColumns(pub(crate) HashSet<String>);

impl TypedColumns {
    /// `None`: the row is no JSON object of strings.
    pub(crate) fn convert(&self, row: &str) -> Option<String> {
        let mut reader = serde_json::Deserializer::from_str(row);
        let converted = reader.deserialize_map(self).ok()?;
        reader.end().ok().map(|()| converted)
    }

    /// Numbers are not parsed, so they keep all their digits.
    fn json_of(&self, column: &str, cell: String) -> String {
        match cell.trim() {
            "" if self.0.contains(column) => String::from("null"),
            text if self.0.contains(column) && LITERAL.is_match(text) => text.to_ascii_lowercase(),
            _ => Value::from(cell).to_string(),
        }
    }
}

/// A map of `serde_json` would sort the columns.
impl<'de> Visitor<'de> for &TypedColumns {
    type Value = String;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut row: A) -> Result<String, A::Error> {
        let mut members = Vec::new();
        while let Some((column, cell)) = row.next_entry::<String, String>()? {
            let json = self.json_of(&column, cell);
            members.push(format!("{}:{json}", Value::from(column)));
        }
        Ok(format!("{{{}}}", members.join(",")))
    }
}
