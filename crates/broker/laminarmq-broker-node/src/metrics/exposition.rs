//! Prometheus text format, version 0.0.4, for values that a scrape reads from the broker's state.
//!
//! ```text
//! # HELP name description
//! # TYPE name gauge
//! name{label="value"} 17
//! ```
//!
//! All samples of a family must be contiguous. [`Family`] ensures this by borrowing the text.

use std::fmt::{Display, Write as _};

/// A page under construction.
#[derive(Debug)]
pub struct Exposition {
    text: String,
}

/// Metric types that are supported here.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Counter,
    Gauge,
    /// Its samples are [parts](Family::part).
    Histogram,
}

/// Encoded labels and their values. Built once per object and used for all its metrics.
#[derive(Debug, Clone)]
pub struct Labels(String);

impl Labels {
    pub const NONE: Self = Self(String::new());

    pub fn of(labels: &[(&str, &str)]) -> Self {
        let mut text = String::new();
        for (at, (name, value)) in labels.iter().enumerate() {
            text.push(if at == 0 { '{' } else { ',' });
            text.push_str(name);
            text.push_str("=\"");
            push_value(value, &mut text);
            text.push('"');
        }
        text.push('}');
        Self(text)
    }
}

/// Appends a label value. A hidden character becomes the text `\u{1b}`, so that it reaches no terminal, alert or
/// dashboard. So does a backslash that begins such a text in the name itself: different names have different labels.
fn push_value(value: &str, text: &mut String) {
    for (at, c) in value.char_indices() {
        match c {
            c if is_hidden(c) || value[at..].starts_with("\\u{") => {
                text.push('\\');
                text.extend(c.escape_unicode());
            }
            '\\' | '"' => text.extend(['\\', c]),
            other => text.push(other),
        }
    }
}

/// Control characters, and those that change the direction of text, end a line or have no width.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

impl Exposition {
    /// Appends to an existing page.
    pub fn after(text: String) -> Self {
        Self { text }
    }

    pub(crate) fn into_text(self) -> String {
        self.text
    }

    /// Starts a metric family. `help` must be a single line.
    pub fn family<'a>(&'a mut self, name: &'static str, kind: Kind, help: &str) -> Family<'a> {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        for part in [
            "# HELP ",
            name,
            " ",
            help,
            "\n# TYPE ",
            name,
            " ",
            kind,
            "\n",
        ] {
            self.text.push_str(part);
        }
        Family {
            name,
            text: &mut self.text,
        }
    }
}

/// A metric family: samples with the same name.
#[derive(Debug)]
pub struct Family<'a> {
    name: &'static str,
    text: &'a mut String,
}

impl Family<'_> {
    /// Adds a sample. `value` is formatted by its type.
    pub fn sample(&mut self, labels: &Labels, value: impl Display) -> &mut Self {
        self.part("", labels, value)
    }

    /// Adds a sample whose name has a suffix, such as `_bucket`.
    pub fn part(&mut self, suffix: &str, labels: &Labels, value: impl Display) -> &mut Self {
        writeln!(self.text, "{}{suffix}{} {value}", self.name, labels.0)
            .expect("a string takes everything");
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_matches_prometheus_text_format() {
        let mut page = Exposition::after(String::from("before 1\n"));
        page.family("a_total", Kind::Counter, "What it is.")
            .sample(&Labels::NONE, 5);
        let labels = Labels::of(&[("topic", "a\"b\\c\nd"), ("partition", "3")]);
        page.family("b", Kind::Gauge, "Other.")
            .sample(&labels, 0.25)
            .sample(&Labels::of(&[("topic", "é")]), u64::MAX);
        let want = "before 1\n\
                    # HELP a_total What it is.\n\
                    # TYPE a_total counter\n\
                    a_total 5\n\
                    # HELP b Other.\n\
                    # TYPE b gauge\n\
                    b{topic=\"a\\\"b\\\\c\\\\u{a}d\",partition=\"3\"} 0.25\n\
                    b{topic=\"é\"} 18446744073709551615\n";
        assert_eq!(page.into_text(), want);
    }

    #[test]
    fn hidden_characters_are_escaped_and_names_stay_distinct() {
        for (name, label) in [
            ("a\x1b[2J\r", r"a\\u{1b}[2J\\u{d}"),
            ("a\u{202e}\0", r"a\\u{202e}\\u{0}"),
            ("\x1b", r"\\u{1b}"),
            (r"\u{1b}", r"\\u{5c}u{1b}"),
            ("\\\x1b", r"\\\\u{1b}"),
            (r"corp\user 1", r"corp\\user 1"),
        ] {
            let Labels(text) = Labels::of(&[("group", name)]);
            assert_eq!(text, format!("{{group=\"{label}\"}}"));
        }
    }
}
