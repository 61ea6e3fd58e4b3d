//! `--regex`: selects topics or groups by regular expressions, which must match the whole name, as in Kafka and rpk.
//!
//! A wildcard of the shell is rejected: as a regular expression, `tmp-*` matches `tmp` and not `tmp-1`.

use std::ffi::OsString;

use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use regex::Regex;

use super::spellings;

/// Regular expressions, of which a name must match at least one.
#[derive(Debug)]
pub(super) struct Patterns(Vec<Regex>);

impl Patterns {
    pub(super) fn parse(texts: &[String]) -> Result<Self, Failure> {
        let patterns = texts.iter().map(|text| {
            if let Some(meant) = from_wildcards(text).filter(|meant| anchored(meant).is_ok()) {
                let what = format_args!(
                    "in the regular expression `{text}`, `*` does not stand for any text"
                );
                return Err(Failure::usage(what).hint(format_args!("write {}", shell_word(meant))));
            }
            anchored(text).map_err(|error| {
                // The last line has the reason; the others draw a marker below the pattern.
                let error = error.to_string();
                let reason = error.lines().last().unwrap_or_default();
                let reason = reason.trim_start_matches("error: ");
                let what = format_args!("`{text}` is not a regular expression ({reason})");
                Failure::usage(what).hint("for example, 'tmp-.*' matches all names after `tmp-`")
            })
        });
        Ok(Self(patterns.collect::<Result<_, _>>()?))
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| pattern.is_match(name))
    }
}

fn anchored(text: &str) -> Result<Regex, regex::Error> {
    // `a)|(b` is only valid inside the parentheses, where it would escape the anchors.
    Regex::new(text)?;
    Regex::new(&format!("^(?:{text})$"))
}

/// The failure of patterns that select nothing. `noun` is `topic` or `group`.
pub(super) fn no_match(noun: &str, texts: &[String]) -> Failure {
    let what = format_args!("no {noun} matches `{}`", texts.join("` or `"));
    Failure::failed(what).hint(format_args!(
        "a pattern must match the whole name, and `.*` stands for any text; `laminarmq {noun} list` lists all {noun}s"
    ))
}

/// If `name` looks like a pattern, returns the hint that leads to `laminarmq NOUN VERB --regex`.
pub(super) fn hint(noun: &str, verb: &str, name: &str) -> Option<String> {
    let meant = meant_by(name)?;
    let mut words = vec![noun, verb, "--regex"];
    words.extend(meant.starts_with('-').then_some("--"));
    words.push(&meant);
    let words: Vec<OsString> = words.into_iter().map(OsString::from).collect();
    let command = spellings::command_line(&words);
    Some(format!("a pattern needs --regex: `{command}`"))
}

/// The regular expression for a name that looks like one, or has wildcards of the shell.
fn meant_by(name: &str) -> Option<String> {
    if !name.contains(['*', '?', '+', '|', '[', '(', '^', '$', '\\']) {
        return None;
    }
    let has_regex_dot = [".*", ".?"].iter().any(|it| name.contains(it));
    let meant = match from_wildcards(name) {
        Some(meant) => meant,
        None if is_glob(name) && !has_regex_dot => from_glob(name),
        None => name.to_owned(),
    };
    anchored(&meant).is_ok().then_some(meant)
}

/// The regular expression that was meant, if `text` has a `*` at the start or after a letter, a digit, `-` or `_`.
fn from_wildcards(text: &str) -> Option<String> {
    let mut meant = String::new();
    let mut is_wildcard = true;
    let mut is_escaped = false;
    let mut is_in_class = false;
    for c in text.chars() {
        if c == '*' && is_wildcard {
            meant.push('.');
        }
        meant.push(c);
        if !is_escaped && matches!(c, '[' | ']') {
            is_in_class = c == '[';
        }
        is_wildcard =
            !is_escaped && !is_in_class && (is_literal(c) || matches!(c, '|' | '(' | '^'));
        is_escaped = !is_escaped && c == '\\';
    }
    (meant != text).then(|| {
        if is_glob(text) {
            from_glob(text)
        } else {
            meant
        }
    })
}

fn is_literal(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '-' | '_')
}

/// Whether `text` has only characters of names, `*` and `?`.
fn is_glob(text: &str) -> bool {
    text.chars()
        .all(|c| is_literal(c) || matches!(c, '.' | '*' | '?'))
}

fn from_glob(glob: &str) -> String {
    glob.replace('.', r"\.")
        .replace('?', ".")
        .replace('*', ".*")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Patterns, String> {
        let parsed = Patterns::parse(&[text.to_owned()]);
        parsed.map_err(|failure| failure.render(false).expect("a text"))
    }

    #[test]
    fn a_pattern_matches_whole_names() {
        let names = ["a", "ab", "b", "ba", "tmp", "tmp-1", "my-tmp-1"];
        for (text, want) in [
            ("tmp-.*", &["tmp-1"][..]),
            ("^tmp.*$", &["tmp", "tmp-1"]),
            ("a|b", &["a", "b"]),
            (r"tmp-\d*", &["tmp-1"]),
            ("[ab*]*", &["a", "ab", "b", "ba"]),
            ("a(b)*", &["a", "ab"]),
            ("ab?", &["a", "ab"]),
        ] {
            let patterns = parse(text).expect(text);
            let matched = names.into_iter().filter(|name| patterns.matches(name));
            assert_eq!(matched.collect::<Vec<_>>(), want, "{text}");
        }
    }

    #[test]
    fn wildcards_and_invalid_patterns_are_rejected() {
        for (text, says) in [
            ("tmp-*", "write 'tmp-.*'"),
            ("*", "write '.*'"),
            ("*.tmp", r"write '.*\.tmp'"),
            ("a*|*b", "write 'a.*|.*b'"),
            ("tmp-(", "(unclosed group)"),
            ("a)|(b", "(unopened group)"),
        ] {
            let error = parse(text).expect_err(text);
            assert!(error.contains(says), "{text}: {error}");
        }
    }

    #[test]
    fn a_name_is_translated_to_the_pattern_that_was_meant() {
        for (name, want) in [
            ("tmp-.*", Some("tmp-.*")),
            ("tmp-*", Some("tmp-.*")),
            ("app.tmp-*", Some(r"app\.tmp-.*")),
            ("tmp-?", Some("tmp-.")),
            ("tmp-[0-9]+", Some("tmp-[0-9]+")),
            ("app.orders", None),
            ("tmp-(", None),
        ] {
            assert_eq!(meant_by(name).as_deref(), want, "{name}");
        }
        assert_eq!(
            hint("topic", "delete", "tmp-*").as_deref(),
            Some("a pattern needs --regex: `laminarmq topic delete --regex 'tmp-.*'`")
        );
    }
}
