//! Replaces flags of other tools by those of this program, at any position of a command.
//!
//! A word that looks like a known flag is one, unless it follows one of [`VERBATIM`].

use std::collections::VecDeque;
use std::ffi::OsString;

use laminarmq_text::failure::Failure;

use super::layout::Layout;
use super::{Tool, VERBATIM, kafka, kcat, properties, rpk, tables};

/// What a flag of another tool stands for.
pub(super) enum Means {
    /// The name of the topic or group, which is an argument here.
    Name,
    /// Nothing: the command always does this.
    Nothing,
    /// The same, for a flag with a value.
    NothingWithValue,
    /// These words.
    Words(&'static [&'static str]),
    /// This flag of ours, with the same value.
    Flag(&'static str),
    /// A value that a function adds to the command.
    With(fn(&mut Command, &str) -> Result<(), String>),
    /// The same for each of the values that follow.
    WithEach(fn(&mut Command, &str) -> Result<(), String>),
    /// A change of the command; the flag has no value.
    Do(fn(&mut Command) -> Result<(), String>),
    /// Has no counterpart. The text says what to type instead.
    Missing(&'static str),
}

/// Flags with the same meaning, and what they stand for.
pub(super) type Table = &'static [(&'static [&'static str], Means)];

/// The command, split after the name of the topic or group.
pub(super) struct Rewritten {
    pub(super) command: Vec<OsString>,
    pub(super) rest: Vec<OsString>,
    pub(super) notes: Vec<String>,
}

/// A command while its flags are replaced.
#[derive(Default)]
pub(super) struct Command {
    names: Vec<OsString>,
    rest: Vec<OsString>,
    /// Words that are added unless the command has one of the flags. The first entry for a flag counts.
    defaults: Vec<(&'static [&'static str], Vec<OsString>)>,
    notes: Vec<String>,
    /// A setting forbids commits.
    pub(super) never_commits: bool,
    /// The parts of the output or input lines, as Kafka's scripts and kcat describe them.
    pub(super) layout: Layout,
    /// Kafka's script is a dry run unless `--execute` is given.
    pub(super) is_dry: bool,
    pub(super) executes: bool,
    /// Kafka's script resets the offsets of all topics only if it is asked to.
    pub(super) all_topics: bool,
}

impl Command {
    /// Adds words of ours. It never fails; the result is that of [`Means::With`].
    #[expect(clippy::unnecessary_wraps, reason = "the tables return it")]
    pub(super) fn push<const N: usize>(&mut self, words: [&str; N]) -> Result<(), String> {
        self.rest.extend(words.map(OsString::from));
        Ok(())
    }

    pub(super) fn unless_given(&mut self, flags: &'static [&'static str], words: &[&str]) {
        self.defaults
            .push((flags, words.iter().map(OsString::from).collect()));
    }

    /// Adds a note about a difference from the other tool.
    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    /// Whether one of these flags is among the words so far.
    pub(super) fn has(&self, flags: &[&str]) -> bool {
        let mut words = self.rest.iter().filter_map(|word| word.to_str());
        words.any(|word| flags.contains(&split(word).0))
    }

    /// The value of this flag, in the same word or the next.
    pub(super) fn value(&self, flag: &str) -> Option<&str> {
        let mut words = self.rest.iter().map(|word| word.to_str().unwrap_or(""));
        let (_, attached) = words.by_ref().map(split).find(|(name, _)| *name == flag)?;
        attached.or_else(|| words.next())
    }

    /// Adds what follows from all flags together.
    fn finish(&mut self, tool: Tool, first: &str, second: &str) -> Result<(), String> {
        let layout = self.layout.words();
        self.rest.extend(layout.into_iter().map(OsString::from));
        match tool {
            Tool::Own => {}
            Tool::Rpk => rpk::finish(self, first, second)?,
            Tool::Kcat => kcat::finish(self, first),
            Tool::Kafka => {
                properties::of_file(self, first)?;
                kafka::finish(self, first, second)?;
            }
        }
        if self.never_commits && self.has(&["-g", "--group"]) {
            return Err(String::from(
                "enable.auto.commit=false has no counterpart: a member of a group commits what it has printed",
            ));
        }
        if self.is_dry && !self.executes && !self.has(&["--dry-run"]) {
            self.rest.insert(0, OsString::from("--dry-run"));
            self.note("this is a plan, as with Kafka's script; --execute resets the offsets");
        }
        for (flags, words) in std::mem::take(&mut self.defaults) {
            if !self.has(flags) {
                self.rest.extend(words);
            }
        }
        Ok(())
    }
}

/// Replaces the flags of `words`, which start with the command.
pub(super) fn rewrite(mut words: Vec<OsString>, tool: Tool) -> Result<Rewritten, Failure> {
    let word = |at: usize| {
        words
            .get(at)
            .and_then(|word| word.to_str())
            .unwrap_or("")
            .to_owned()
    };
    let (first, second) = (word(0), word(1));
    let (length, common) = tables::of(&first, &second);
    let special = match tool {
        Tool::Own => &[],
        Tool::Kcat => kcat::table(&first),
        Tool::Rpk => rpk::table(&first, &second),
        Tool::Kafka => kafka::table(&first, &second),
    };
    let of_scripts: Table = if tool == Tool::Kafka {
        kafka::COMMON
    } else {
        &[]
    };
    let rest = words.split_off(length.min(words.len()));
    let mut command = Command::default();
    let mut left = VecDeque::from(rest);
    let help = super::command_line(&words) + " --help";
    while let Some(word) = left.pop_front() {
        // There are no flags after `--`.
        if word == "--" {
            left.push_front(word);
            break;
        }
        one(&mut command, word, &mut left, [special, of_scripts, common])
            .map_err(|failure| failure.or_hint(format_args!("`{help}` shows the flags")))?;
    }
    if !command.has(&["--help", "-h"]) {
        command
            .finish(tool, &first, &second)
            .map_err(Failure::usage)?;
    }
    command.rest.extend(left);
    words.append(&mut command.names);
    Ok(Rewritten {
        command: words,
        rest: command.rest,
        notes: command.notes,
    })
}

/// Adds one word, or what its flag stands for, to `command`.
fn one(
    command: &mut Command,
    word: OsString,
    left: &mut VecDeque<OsString>,
    tables: [Table; 3],
) -> Result<(), Failure> {
    let text = word.to_str().unwrap_or("");
    let (flag, attached) = split(text);
    let known = tables
        .into_iter()
        .flatten()
        .find(|(names, _)| names.contains(&flag));
    let Some((_, means)) = known else {
        let value = left.pop_front_if(|_| VERBATIM.contains(&text));
        command.rest.push(word);
        command.rest.extend(value);
        return Ok(());
    };
    let mut value = || {
        let value = attached.map(OsString::from).or_else(|| left.pop_front());
        value.ok_or_else(|| Failure::usage(format_args!("`{flag}` has no value")))
    };
    match means {
        Means::Name => command.names.push(value()?),
        Means::Nothing => {}
        Means::NothingWithValue => drop(value()?),
        Means::Words(words) => command.rest.extend(words.iter().map(OsString::from)),
        Means::Flag(ours) => {
            let value = value()?;
            command.rest.extend([OsString::from(ours), value]);
        }
        Means::With(add) => {
            let value = value()?;
            let added = add(command, &value.to_string_lossy());
            added.map_err(|why| wrong(flag, &why))?;
        }
        Means::WithEach(add) => {
            add(command, &value()?.to_string_lossy()).map_err(|why| wrong(flag, &why))?;
            while let Some(next) =
                left.pop_front_if(|next| !next.to_string_lossy().starts_with('-'))
            {
                add(command, &next.to_string_lossy()).map_err(|why| wrong(flag, &why))?;
            }
        }
        Means::Do(change) => change(command).map_err(|why| wrong(flag, &why))?,
        Means::Missing(instead) => {
            let what = format_args!("`{flag}` has no counterpart in laminarmq");
            return Err(Failure::usage(what).hint(instead));
        }
    }
    Ok(())
}

fn wrong(flag: &str, why: &str) -> Failure {
    Failure::usage(format_args!("{flag}: {why}"))
}

/// Separates a flag from a value in the same word: `--topic=orders`, `-K:`.
fn split(text: &str) -> (&str, Option<&str>) {
    if text.starts_with("--") {
        return match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value)),
            None => (text, None),
        };
    }
    match (text.strip_prefix('-'), text.char_indices().nth(2)) {
        (Some(_), Some((at, _))) => {
            let (flag, value) = text.split_at(at);
            // In `-K=` the sign is the value.
            let after_sign = value.strip_prefix('=').filter(|value| !value.is_empty());
            (flag, Some(after_sign.unwrap_or(value)))
        }
        _ => (text, None),
    }
}
