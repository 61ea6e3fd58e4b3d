//! Whole commands of `rpk`. Most have the words of ours, but some of their defaults and values differ.

use std::ffi::OsString;

use laminarmq_text::failure::Failure;

use super::flags::Means::{Do, Flag, With, Words};
use super::flags::{Command, Table};
use super::tables::{self, Added};

const CONSUME: Table = &[
    // 0 stands for no limit.
    (
        &["--num", "-n"],
        With(|to, count| tables::unless(to, "0", "-n", count)),
    ),
    (&["--offset", "-o"], With(offset)),
    (&["--format", "-f"], With(format)),
    (&["-b"], With(balancer)),
];

const PRODUCE: Table = &[
    // -1 stands for any partition.
    (
        &["--partition", "-p"],
        With(|to, number| tables::unless(to, "-1", "-p", number)),
    ),
    (&["--key", "-k"], Flag("--literal-key")),
    (&["--tombstone"], Words(&["-Z"])),
];

const SEEK: Table = &[(&["--to"], With(seek_to))];

const TRIM: Table = &[(&["--no-confirm"], Do(tables::execute))];

/// Translates the words after `rpk`.
pub(super) fn translate(mut words: Vec<OsString>) -> Result<Vec<OsString>, Failure> {
    let word = |at: usize| words.get(at).and_then(|word| word.to_str()).unwrap_or("");
    let ours: &[&str] = match (word(0), word(1)) {
        ("redpanda", "start") => &["serve"],
        ("container", "start") => &["cluster", "demo"],
        ("redpanda" | "container" | "security" | "acl" | "registry" | "cloud" | "profile", _) => {
            let what = format_args!("`rpk {}` has no counterpart in laminarmq", word(0));
            return Err(Failure::usage(what).hint(match word(0) {
                "profile" => "`laminarmq profile --help` shows how to name clusters",
                "registry" => "`laminarmq schema --help` shows our commands",
                "security" | "acl" => {
                    "`laminarmq user --help` and `laminarmq acl --help` show our commands"
                }
                _ => "`laminarmq --help` lists all commands",
            }));
        }
        _ => return Ok(words),
    };
    words.splice(..2, ours.iter().map(OsString::from));
    Ok(words)
}

/// The flags that mean something else in `rpk` than in our command.
pub(super) fn table(first: &str, second: &str) -> Table {
    match (first, second) {
        ("consume", _) => CONSUME,
        ("produce", _) => PRODUCE,
        ("group", "seek") => SEEK,
        ("topic", "trim" | "trim-prefix") => TRIM,
        _ => &[],
    }
}

/// Adds the defaults of `rpk`.
pub(super) fn finish(command: &mut Command, first: &str, second: &str) -> Added {
    match (first, second) {
        ("consume", _) => {
            command.unless_given(tables::OFFSET, &["-o", "start"]);
            command.unless_given(
                tables::ISOLATION,
                &["--isolation-level", "read_uncommitted"],
            );
            if !command.has(&["-f"]) {
                command.unless_given(&["--json"], &["--json"]);
                command.note("each record is one line of JSON with all its fields; rpk indents it and omits empty fields");
            }
        }
        ("produce", _) => {
            command.unless_given(tables::DECODING, &["--raw"]);
            command.note("one line sums up the records; rpk prints a line for each");
        }
        ("topic", "trim" | "trim-prefix") if !command.executes && !command.has(&["--dry-run"]) => {
            return Err(String::from(
                "rpk asks before it deletes records; add --no-confirm to delete them, or --dry-run to list them",
            ));
        }
        ("topic", "trim" | "trim-prefix") if command.executes => {
            command.unless_given(&["--yes", "-y"], &["--yes"]);
        }
        ("cluster", "demo") => {
            command.note("this demo kills a node and ends; `laminarmq serve` keeps running");
        }
        _ => {}
    }
    Ok(())
}

/// A range that begins with `@` has two times, and only one `@`.
fn offset(to: &mut Command, text: &str) -> Added {
    let Some(times) = text.strip_prefix('@') else {
        return to.push(["-o", text]);
    };
    let times = times.strip_suffix(':').unwrap_or(times);
    let range = match times.rsplit_once(':') {
        Some((from, until))
            if matches!(until.len(), 10 | 13) && until.bytes().all(|b| b.is_ascii_digit()) =>
        {
            format!("{from}:@{until}")
        }
        _ => times.to_owned(),
    };
    let at = if range.starts_with(':') { "start" } else { "@" };
    to.push(["-o", &format!("{at}{range}")])
}

/// Rejects the tokens that would print something else than in `rpk`.
fn format(to: &mut Command, text: &str) -> Added {
    let mut letters = text.chars().peekable();
    while letters.any(|letter| letter == '%') {
        match (letters.next(), letters.peek()) {
            (Some('%'), _) => {}
            (Some(token @ ('T' | 'h')), _) => {
                return Err(format!(
                    "`%{token}` of rpk has no counterpart; `laminarmq consume --help` lists the tokens"
                ));
            }
            (Some(token), Some('{')) => {
                return Err(format!(
                    "`%{token}{{...}}` has no counterpart; --json prints all fields, binary ones as base64"
                ));
            }
            (Some(token @ ('K' | 'V')), _) => {
                to.note(format!("%{token} is -1 for null; rpk prints 0"));
            }
            _ => {}
        }
    }
    tables::format(to, text)
}

/// `-b` names the balancer in `rpk topic consume`, and the brokers in our commands.
fn balancer(to: &mut Command, text: &str) -> Added {
    match text {
        "range" | "roundrobin" | "sticky" | "cooperative-sticky" => Ok(()),
        _ => to.push(["-b", text]),
    }
}

/// A number is a time in seconds, milliseconds or nanoseconds, and never an offset.
fn seek_to(to: &mut Command, text: &str) -> Added {
    let digits = text
        .bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some(text.len());
    match digits {
        None => to.push(["--to", text]),
        Some(length @ (10 | 13 | 19)) => {
            to.push(["--to", &format!("@{}", &text[..length.min(13)])])
        }
        Some(_) => Err(format!(
            "`{text}` is not a Unix time, as rpk requires; `laminarmq group seek GROUP --to {text}` takes an offset"
        )),
    }
}
