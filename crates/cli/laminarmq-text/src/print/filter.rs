//! `consume --key`, `--grep` and the other flags of a search: selects records.

use std::ffi::OsString;

use clap::Args;
pub use laminarmq_query::Filter;
use laminarmq_query::{Case, FieldCondition, Search};
use regex::bytes::{Regex, RegexBuilder};

use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Search")]
#[command(group = clap::ArgGroup::new("text").args(["grep", "contains", "field"]).multiple(true))]
pub struct FilterArgs {
    /// Only records with exactly this key; may be repeated for any of several keys
    #[arg(short, long, value_name = "KEY", allow_negative_numbers = true)]
    key: Vec<OsString>,
    /// Only records whose value contains a match of this regular expression; may be repeated for any of several
    #[arg(long, value_name = "REGEX", allow_negative_numbers = true)]
    grep: Vec<String>,
    /// Only records with this text in their key, value or headers, whatever the spacing and escapes of JSON
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    contains: Option<String>,
    /// Only records whose JSON value has this field, as in .customer.id=7; may be repeated for all of several
    #[arg(long, value_name = "PATH=VALUE")]
    field: Vec<String>,
    /// Ignore the case of letters in --grep, --contains and the values of --field
    #[arg(short, long, requires = "text")]
    ignore_case: bool,
    /// Take the argument of --grep as plain text
    #[arg(short = 'F', long, requires = "grep")]
    fixed_strings: bool,
    /// Only records with this header, or with any value of it for NAME alone; may be repeated for all of several
    #[arg(short = 'H', long, value_name = "NAME=VALUE")]
    header: Vec<OsString>,
}

impl FilterArgs {
    /// The first flag that hides records.
    pub fn flag(&self) -> Option<&'static str> {
        let flags = [
            ("--key", self.key.len()),
            ("--grep", self.grep.len()),
            ("--header", self.header.len()),
            ("--contains", usize::from(self.contains.is_some())),
            ("--field", self.field.len()),
        ];
        let given = flags.into_iter().find(|(_, count)| *count > 0);
        given.map(|(flag, _)| flag)
    }

    pub fn compile(&self) -> Result<Filter, Failure> {
        let bytes = |text: &OsString| text.as_encoded_bytes().to_vec();
        let patterns = self.grep.iter().map(|pattern| self.regex(pattern));
        let case = if self.ignore_case {
            Case::Ignore
        } else {
            Case::Match
        };
        let fields = self
            .field
            .iter()
            .map(|text| FieldCondition::parse(text, case));
        Ok(Filter {
            text: self
                .contains
                .as_deref()
                .map(|text| Box::new(Search::new(text, case))),
            fields: fields.collect::<Result<_, _>>().map_err(Failure::usage)?,
            keys: self.key.iter().map(bytes).collect(),
            patterns: patterns.collect::<Result<_, _>>()?,
            headers: self.header.iter().map(bytes).collect(),
        })
    }

    fn regex(&self, pattern: &str) -> Result<Regex, Failure> {
        let mut builder = if self.fixed_strings {
            RegexBuilder::new(&regex::escape(pattern))
        } else {
            RegexBuilder::new(pattern)
        };
        let regex = builder.case_insensitive(self.ignore_case).build();
        regex.map_err(|error| {
            // The lines before the last one repeat the pattern.
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default();
            let reason = reason.trim_start_matches("error: ");
            Failure::usage(format_args!(
                "--grep `{pattern}` is not a regular expression: {reason}"
            ))
            .hint("add -F to search for this text as it is")
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;
    use clap::FromArgMatches as _;
    use laminarmq_kafka::batch::{Header, Record};

    use super::*;

    pub(in crate::print) fn filter(typed: &[&str]) -> Result<Filter, Failure> {
        let command = FilterArgs::augment_args(clap::Command::new("consume"));
        let matches = command.get_matches_from([&["consume"], typed].concat());
        FilterArgs::from_arg_matches(&matches)
            .expect("good flags")
            .compile()
    }

    #[test]
    fn a_record_meets_all_conditions() {
        let header = |key: &'static str, value: Option<&'static str>| Header {
            key: Bytes::from(key),
            value: value.map(Bytes::from),
        };
        let record = Record {
            offset: 0,
            timestamp: 0,
            key: Some(Bytes::from("-17")),
            value: Some(Bytes::from(&b"\xff{\"note\":\"R\xc3\x9cck\"}"[..])),
            headers: vec![
                header("ce:type", Some("a=b")),
                header("via", Some("web")),
                header("via", Some("app")),
                header("flag", None),
            ],
        };
        let cases: [(&[&str], bool); 19] = [
            (&[], true),
            (&["--key", "-17"], true),
            (&["--key", "-1"], false),
            (&["--key", "x", "--key", "-17"], true),
            (&["--grep", "R.ck"], true),
            (&["--grep", "rück"], false),
            (&["--grep", "rück", "-i"], true),
            (&["--grep", "17"], false),
            (&["--grep", "x", "--grep", "note"], true),
            (&["--grep", "{\"note\"", "-F"], true),
            (&["--grep", "R.ck", "-F"], false),
            (&["-H", "via=app", "-H", "via:web"], true),
            (&["-H", "via=app", "-H", "via=post"], false),
            (&["-H", "via=ap"], false),
            (&["-H", "vi"], false),
            (&["-H", "ce:type=a=b"], true),
            (&["-H", "flag"], true),
            (&["-H", "flag="], false),
            (&["--key", "-17", "--grep", "x"], false),
        ];
        for (typed, expected) in cases {
            let filter = filter(typed).expect("a filter");
            assert_eq!(filter.matches(&record), expected, "{typed:?}");
        }
    }

    #[test]
    fn null_is_not_the_empty_text() {
        let record = Record {
            offset: 0,
            timestamp: 0,
            key: None,
            value: None,
            headers: Vec::new(),
        };
        for typed in [["--key", ""], ["--grep", ""]] {
            assert!(!filter(&typed).expect("a filter").matches(&record));
        }
    }

    #[test]
    fn a_wrong_pattern_leads_to_plain_text() {
        let failure = filter(&["--grep", "{\"id\":7"]).expect_err("no pattern");
        let said = failure.render(false).expect("a message");
        assert!(said.contains("repetition operator"), "{said}");
        assert!(said.contains("add -F"), "{said}");
    }
}
