//! How an input is read.

use super::csv::CsvOptions;
use super::encoding::Encoding;
use super::guess::Expected;
use super::warnings::Warnings;

/// How the bytes of the input are interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Text {
    /// Text: a byte-order mark determines the encoding, and lines may end in `\r\n`.
    Marked,
    /// Text in this encoding, unless it has a byte-order mark.
    In(Encoding),
    /// Bytes that are sent unchanged.
    Raw,
}

/// What a record is in the text.
#[derive(Debug, Clone)]
pub enum Syntax {
    /// The text up to the delimiter.
    Delimited,
    /// A line, but the user has not said so: content that suggests another format gets a warning.
    Unspecified(Expected),
    /// A JSON document, or an element of an array.
    Json,
    Csv(CsvOptions),
}

/// How the input is split into records.
#[derive(Debug, Clone)]
pub struct InputOptions {
    /// The record delimiter. Empty: the whole input is one record.
    pub delimiter: Vec<u8>,
    /// The delimiter of records or of keys has a zero byte, which text otherwise lacks.
    pub has_zero_delimiter: bool,
    pub text: Text,
    pub syntax: Syntax,
    /// Decompress even if the records may be binary.
    pub decompress: bool,
    pub warnings: Warnings,
}

impl InputOptions {
    /// Whether the input must be text. Messages then advise no flag for binary data, which `topic import` lacks.
    pub fn is_structured(&self) -> bool {
        matches!(self.syntax, Syntax::Json | Syntax::Csv(_))
    }

    /// Whether any bytes survive the splitting, so that compressed data may be meant as records.
    pub(super) fn allows_binary(&self) -> bool {
        !self.is_structured() && (self.text == Text::Raw || self.delimiter != b"\n")
    }
}

/// Where the input comes from.
#[derive(Debug, Clone)]
pub struct Origin {
    /// For messages.
    pub name: String,
    /// A regular file: reading ahead delays no record.
    pub is_file: bool,
}
