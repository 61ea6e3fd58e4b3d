//! The flags for CSV.

use clap::Args;
use laminarmq_input::csv::{Spaces, separator};
use laminarmq_text::print::format::parse_delimiter;

#[derive(Debug, Clone, Default, Args)]
pub(super) struct CsvArgs {
    /// Separator of CSV fields, e.g. ';' or '\t' [default: detected]
    #[arg(long = "csv-separator", aliases = ["sep", "csv-delimiter", "field-separator"], value_name = "CHAR", value_parser = parse_separator)]
    pub(super) separator: Option<u8>,
    /// Whether to keep spaces around CSV fields, outside quotes [default: trim if the header has them]
    #[arg(
        long = "csv-spaces",
        value_name = "keep|trim",
        hide_possible_values = true
    )]
    pub(super) spaces: Option<Spaces>,
    /// Column names of a CSV file without a header
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(super) columns: Vec<String>,
    /// Skip this many lines at the start, e.g. a title above the header of a CSV file
    #[arg(long, alias = "skip-rows", value_name = "N")]
    pub(super) skip_lines: Option<u64>,
}

impl CsvArgs {
    /// Whether a flag is given that only CSV has.
    pub(super) fn implies_csv(&self) -> bool {
        self.separator.is_some() || self.spaces.is_some() || !self.columns.is_empty()
    }
}

fn parse_separator(text: &str) -> Result<u8, String> {
    let bytes = match text {
        "comma" => b",".to_vec(),
        "semicolon" => b";".to_vec(),
        "tab" => b"\t".to_vec(),
        "pipe" => b"|".to_vec(),
        text => parse_delimiter(text)?,
    };
    separator(&bytes)
        .ok_or_else(|| format!("`{text}` is not one ASCII character such as ';' or '\\t'"))
}
