//! Accepts commands in the syntax of other tools: `rpk`, `kcat` and Kafka's own scripts.
//!
//! | typed after `laminarmq` | read as | |
//! |---|---|---|
//! | `consume --topic orders --from-beginning` | `consume orders -o start` | flags at the place of ours: `flags` |
//! | `kafka-topics --create --topic orders` | `topic create orders` | whole commands of Kafka: `kafka` |
//! | `-C -t orders -e`, `kcat -C -t orders -e` | `consume orders -o start -e` | whole commands of kcat: `kcat` |
//! | `rpk topic consume orders` | `consume orders -o start --json` | whole commands of `rpk`: `rpk` |
//! | `kafka-topics --list` | itself | commands with the output of the original: [`native`] |
//! | `describe orders`, `describe topic orders` | `topic describe orders` | the noun is missing, or after the verb |
//!
//! Through a link with the name of one of Kafka's scripts, the program acts as that script.
//!
//! A whole command of another tool has that tool's defaults and result. Where only the output differs, a note says so.
//! Flags that only have another name are aliases where the flag is defined. What has no counterpart is an error that
//! names the command to type. No word is ever read as a command that deletes something, unless it names the deletion.

mod flags;
mod kafka;
mod kcat;
mod layout;
pub mod native;
mod properties;
mod rpk;
mod tables;

use std::ffi::OsString;
use std::time::Duration;

use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use self::flags::{Means, Rewritten};

/// Commands that are complete without their noun, and those of other tools.
const SHORT: [(&str, &[&str]); 22] = [
    ("create", &["topic", "create"]),
    ("list", &["topic", "list"]),
    ("ls", &["topic", "list"]),
    ("describe", &["topic", "describe"]),
    ("alter-config", &["topic", "alter-config"]),
    ("add-partitions", &["topic", "add-partitions"]),
    ("copy", &["topic", "copy"]),
    ("lag", &["group", "describe"]),
    ("seek", &["group", "seek"]),
    ("reset-offsets", &["group", "seek"]),
    ("info", &["cluster", "info"]),
    ("nodes", &["cluster", "info"]),
    ("brokers", &["cluster", "info"]),
    ("status", &["cluster", "info"]),
    ("health", &["cluster", "health"]),
    ("demo", &["cluster", "demo"]),
    ("start", &["serve"]),
    ("server", &["serve"]),
    ("publish", &["produce"]),
    ("write", &["produce"]),
    ("read", &["consume"]),
    ("subscribe", &["consume"]),
];

/// Commands of topics and groups that other tools write before their noun.
const VERBS: [&str; 7] = [
    "create", "list", "get", "describe", "alter", "delete", "reset",
];

/// The flags that name brokers.
const BROKERS: [&str; 6] = [
    "--profile",
    "-b",
    "--brokers",
    "--bootstrap-server",
    "--bootstrap-servers",
    "--broker-list",
];

/// Flags whose value is text of the user, also if it looks like a flag.
const VERBATIM: [&str; 9] = [
    "--value",
    "--message",
    "--key",
    "--literal-key",
    "-k",
    "--grep",
    "--header",
    "-H",
    "--null",
];

/// The program of which a whole command was typed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Tool {
    #[default]
    Own,
    Rpk,
    Kcat,
    Kafka,
}

/// A command line in the syntax of this program.
#[derive(Debug, PartialEq, Eq)]
pub struct Translated {
    /// The arguments, starting with the program name.
    pub words: Vec<OsString>,
    /// Whether a whole command of another tool was typed. Errors then show the translation.
    pub is_foreign: bool,
    /// What differs from the result of that tool.
    notes: Vec<String>,
}

/// Translates `arguments` (starting with the program name) to the syntax of this program, and prints the notes.
pub fn translate(arguments: impl IntoIterator<Item = OsString>) -> Result<Translated, Failure> {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    if let Some(script) = arguments
        .first()
        .and_then(|program| kafka::script_of(program))
    {
        let command = ["laminarmq", script].map(OsString::from);
        arguments.splice(..1, command);
    }
    let translated = read(arguments)?;
    for note in &translated.notes {
        output::note(format_args!("note: {note}"));
    }
    Ok(translated)
}

/// How long this program waits for a broker, which depends on the name under which it was started.
pub(crate) fn broker_wait() -> Duration {
    /// Kafka's default of `default.api.timeout.ms`.
    const SCRIPT_WAIT: Duration = Duration::from_mins(1);

    let program = std::env::args_os().next().unwrap_or_default();
    match kafka::script_of(&program) {
        Some(script) if kafka::waits_for_broker(script) => SCRIPT_WAIT,
        _ => Duration::ZERO,
    }
}

fn read(arguments: impl IntoIterator<Item = OsString>) -> Result<Translated, Failure> {
    let mut arguments = arguments.into_iter();
    let program: Vec<OsString> = arguments.next().into_iter().collect();
    let mut words: Vec<OsString> = Vec::new();
    while let Some(word) = arguments.next() {
        let is_text = words
            .last()
            .is_some_and(|last| VERBATIM.iter().any(|flag| last == flag));
        let ends_flags = word == "--" && !is_text;
        words.push(if is_text { word } else { plain_dashes(word) });
        if ends_flags {
            // The rest may be the arguments of another program.
            words.extend(arguments.by_ref());
        }
    }
    super::login::reject_secrets(&words, &VERBATIM)?;
    let has = |names: &[&str]| {
        words
            .iter()
            .any(|word| names.iter().any(|name| word == name))
    };
    let asks_for_help = has(&["--help", "-h"]);
    let asks_for_json = has(&["--json"]);
    let mut tool = Tool::Own;
    if let Some(translated) = kcat::translate(&words)? {
        (words, tool) = (translated, Tool::Kcat);
    }
    let brokers = leading_brokers(&mut words);
    if words.first().is_some_and(|first| first == "rpk") {
        (words, tool) = (rpk::translate(words.split_off(1))?, Tool::Rpk);
    }
    let brokers = [brokers, leading_brokers(&mut words)].concat();
    if let Some(translated) = kafka::translate(&words)? {
        (words, tool) = (translated, Tool::Kafka);
    }
    if let Some(translated) = kafka::delete_offsets(&words)? {
        words = translated;
    }
    let Rewritten {
        command,
        mut rest,
        mut notes,
    } = flags::rewrite(complete(words), tool)?;
    // `--json` is a flag of ours, so its output is expected.
    notes.extend(other_output(tool, &command).filter(|_| !asks_for_json));
    if asks_for_help {
        notes.clear();
    }
    // There are no flags after `--`.
    let end = rest.iter().position(|word| word == "--");
    let after = rest.split_off(end.unwrap_or(rest.len()));
    let words = [program, command, rest, brokers, after].concat();
    Ok(Translated {
        words,
        is_foreign: tool != Tool::Own,
        notes,
    })
}

/// Removes the flag from `-b a:9092 topic list`.
fn leading_brokers(words: &mut Vec<OsString>) -> Vec<OsString> {
    let first = words.first().and_then(|word| word.to_str()).unwrap_or("");
    let (flag, length) = first
        .split_once('=')
        .map_or((first, 2), |(flag, _)| (flag, 1));
    if BROKERS.contains(&flag) && words.len() > length {
        words.drain(..length).collect()
    } else {
        Vec::new()
    }
}

/// The note for a command of another tool that prints a table or a message of ours, which a script may try to parse.
fn other_output(tool: Tool, command: &[OsString]) -> Option<String> {
    let original = match tool {
        Tool::Own => return None,
        Tool::Rpk => "rpk",
        Tool::Kcat => "kcat",
        Tool::Kafka => "Kafka's script",
    };
    let length = match command.first()?.to_str()? {
        "topic" | "group" | "cluster" => 2,
        "bench" | "version" => 1,
        _ => return None,
    };
    let ours = command_line(command.get(..length)?);
    Some(format!(
        "the output is that of `{ours}`, and differs from that of {original}"
    ))
}

/// Adds the noun to a command without one, and removes one that is too many.
fn complete(mut words: Vec<OsString>) -> Vec<OsString> {
    let word = |at: usize| {
        words
            .get(at)
            .and_then(|word: &OsString| word.to_str())
            .unwrap_or("")
    };
    // `create topic orders`, `list-topics`
    let (verb, noun) = word(0).split_once('-').unwrap_or((word(0), word(1)));
    let length = if verb == word(0) { 2 } else { 1 };
    // `create queue` alone creates a topic of that name.
    let has_name = !word(length).is_empty() && !word(length).starts_with('-');
    let is_of_queues = matches!(noun, "queue" | "queues") && (has_name || verb == "list");
    let noun = noun_of(noun).or(is_of_queues.then_some("queue"));
    if let Some(noun) = noun.filter(|_| VERBS.contains(&verb)) {
        let ours = [noun, verb].map(OsString::from);
        words.splice(..length, ours);
        return words;
    }
    match (word(0), word(1)) {
        // `rpk topic produce`
        ("topic" | "topics", "produce" | "consume") => {
            words.remove(0);
        }
        ("bench", "produce" | "consume" | "both") => {
            words.insert(1, OsString::from("--mode"));
        }
        ("tail", _) => return tail(words),
        // `help topic create`
        ("help", next) => {
            let is_known = !next.is_empty();
            words.remove(0);
            if is_known {
                words = complete(words);
            }
            words.push(OsString::from("--help"));
        }
        (first, _) => {
            if let Some((_, whole)) = SHORT.iter().find(|(short, _)| *short == first) {
                words.splice(..1, whole.iter().map(OsString::from));
            }
        }
    }
    words
}

/// `tail` is `consume`, which follows new records with or without the flag `-f` of `tail`.
fn tail(mut words: Vec<OsString>) -> Vec<OsString> {
    words[0] = OsString::from("consume");
    let is_format = |word: &OsString| word == "json" || word.as_encoded_bytes().contains(&b'%');
    let follow = words.iter().position(|word| word == "-f");
    if let Some(at) = follow.filter(|at| !words.get(at + 1).is_some_and(is_format)) {
        words.remove(at);
    }
    words
}

/// The noun of a command, as `kafkactl` and others write it after the verb.
fn noun_of(word: &str) -> Option<&'static str> {
    match word {
        "topic" | "topics" => Some("topic"),
        "group" | "groups" | "consumer-group" | "consumer-groups" => Some("group"),
        _ => None,
    }
}

/// Word processors and web pages turn `--topic` into `—topic`, and `-p` into `–p`.
fn plain_dashes(word: OsString) -> OsString {
    let Some(text) = word.to_str() else {
        return word;
    };
    let Some(name) = text.strip_prefix(['\u{2013}', '\u{2014}', '\u{2212}']) else {
        return word;
    };
    let (flag, _) = name.split_once('=').unwrap_or((name, ""));
    let is_flag = flag.starts_with(|c: char| c.is_ascii_alphabetic())
        && flag.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match (is_flag, flag.len()) {
        (false, _) => word,
        (true, 1) => OsString::from(format!("-{name}")),
        (true, _) => OsString::from(format!("--{name}")),
    }
}

/// The flags of other tools that a command knows.
pub fn flags_of(first: &str, second: &str) -> impl Iterator<Item = &'static str> {
    let (_, table) = tables::of(first, second);
    let accepted = table
        .iter()
        .filter(|(_, means)| !matches!(means, Means::Missing(_)));
    let names = accepted.flat_map(|(names, _)| names.iter().copied());
    names.filter(|name| name.starts_with("--"))
}

/// The flags of other tools that a command ignores or rejects. None of them may be a flag of its own.
pub fn flags_without_effect(first: &str, second: &str) -> impl Iterator<Item = &'static str> {
    let (_, table) = tables::of(first, second);
    let rows = table.iter().filter(|(_, means)| {
        matches!(
            means,
            Means::Nothing | Means::NothingWithValue | Means::Missing(_)
        )
    });
    rows.flat_map(|(names, _)| names.iter().copied())
}

/// The shell command for these arguments, without the program name.
pub fn command_line(words: &[OsString]) -> String {
    let quoted = words.iter().map(|word| shell_word(word.display()));
    let words: Vec<String> = std::iter::once(String::from("laminarmq"))
        .chain(quoted)
        .collect();
    words.join(" ")
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
