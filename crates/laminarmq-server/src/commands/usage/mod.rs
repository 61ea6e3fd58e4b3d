//! Usage errors and help.
//!
//! A suggestion leads to what the user wanted, or there is none. Clap's own suggestions go by similarity alone
//! (`--group` for `--grep`), so they are replaced: by a [lead](leads) for an everyday guess, else by the name of which
//! the word is a misspelling, else by the command that lists the names.

mod leads;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory as _, Error};
use laminarmq_cli::spellings::{self, Translated};
use laminarmq_cli::values::suggest;
use laminarmq_text::failure::EXIT_USAGE;
use laminarmq_text::output;
use laminarmq_text::output::shown::{self, Keep};

use super::Cli;
use crate::config::file;

/// Commands that delete data. They are never suggested for a misspelt command.
const DESTRUCTIVE: [&str; 14] = [
    "clear",
    "confirm-new",
    "confirm-time",
    "decommission",
    "delete",
    "discard-corrupt",
    "discard-lost",
    "empty",
    "purge",
    "remove",
    "rm",
    "trim",
    "trim-prefix",
    "truncate",
];

/// The shortest beginning of a command that counts as its abbreviation.
const ABBREVIATION_MIN: usize = 3;

/// Prints the help or usage error of a command that has the flags of another tool, for which there are no leads.
pub(super) fn report_native(error: Error, typed: &Translated) -> ExitCode {
    print(&without_suggestions(error), &typed.words)
}

/// Prints clap's help (stdout, 0) or usage error (stderr, 2).
pub(super) fn report(error: Error, typed: &Translated) -> ExitCode {
    let error = with_tip(error, &typed.words);
    let code = print(&error, &typed.words);
    if typed.is_foreign && error.use_stderr() {
        let words = typed.words.get(1..).unwrap_or_default();
        output::note(format_args!(
            "\nread as: {}",
            spellings::command_line(words)
        ));
    }
    code
}

fn print(error: &Error, words: &[OsString]) -> ExitCode {
    let code = ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(EXIT_USAGE));
    if let Some(text) = escaped(error, words).filter(|_| error.use_stderr()) {
        text.lines().for_each(output::note);
        return code;
    }
    match error.print() {
        Ok(()) => code,
        // `laminarmq --help | head -1`
        Err(_) if !error.use_stderr() => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(EXIT_USAGE),
    }
}

/// The text of the error, if it may repeat control characters of `words`. Clap would print them as they are.
fn escaped(error: &Error, words: &[OsString]) -> Option<String> {
    let words = words.iter().map(|word| word.to_string_lossy());
    let hidden: Vec<_> = words.filter(|word| word.contains(shown::acts)).collect();
    if hidden.is_empty() {
        return None;
    }
    let mut text = error.render().ansi().to_string();
    for word in &hidden {
        let value = word.split_once('=').map_or(&**word, |(_, value)| value);
        // White space alone would also match the line ends of the message.
        for part in [&**word, value]
            .into_iter()
            .filter(|part| !part.trim().is_empty())
        {
            text = text.replace(part, &shown::text(part, Keep::Nothing));
        }
    }
    Some(StyledStr::from(text).to_string())
}

fn without_suggestions(mut error: Error) -> Error {
    error.remove(ContextKind::Suggested);
    error.remove(ContextKind::SuggestedSubcommand);
    error.remove(ContextKind::SuggestedValue);
    if error.remove(ContextKind::SuggestedArg).is_some() {
        // It shows the suggested flag as if it had been typed.
        error.remove(ContextKind::Usage);
    }
    error
}

/// Replaces the suggestions of clap.
fn with_tip(error: Error, words: &[OsString]) -> Error {
    let mut error = without_suggestions(error);
    let mut root = Cli::command();
    root.build();
    let (path, command) = innermost(&root, words);
    if let Some(tip) = tip(&error, &path, command) {
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    if error.kind() == ErrorKind::UnknownArgument {
        error.insert(
            ContextKind::Usage,
            ContextValue::StyledStr(command.clone().render_usage()),
        );
    }
    error
}

/// The last command that `words` name, with the names that lead to it: `topic list` for `topics ls -x`.
fn innermost<'a>(root: &'a Command, words: &[OsString]) -> (Vec<&'a str>, &'a Command) {
    let mut path = Vec::new();
    let mut command = root;
    for word in words.iter().skip(1) {
        let Some(inner) = command.find_subcommand(word) else {
            break;
        };
        path.push(inner.get_name());
        command = inner;
    }
    (path, command)
}

fn tip(error: &Error, path: &[&str], command: &Command) -> Option<String> {
    let text = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let argument = text(ContextKind::InvalidArg);
    let value = text(ContextKind::InvalidValue);
    let flag = argument.split([' ', '=']).next().unwrap_or_default();
    match error.kind() {
        ErrorKind::InvalidSubcommand => Some(for_command(
            text(ContextKind::InvalidSubcommand),
            path,
            command,
        )),
        ErrorKind::UnknownArgument => for_flag(flag, path, command),
        // `user create --user shop`
        ErrorKind::MissingRequiredArgument if path.first() == Some(&"user") => Some(String::from(
            "the name follows the command; --user is the login of the command itself",
        )),
        // `--partitions = 3`
        ErrorKind::ValueValidation | ErrorKind::InvalidValue
            if value.starts_with('=') && flag.starts_with("--") =>
        {
            Some(format!("write {flag}=VALUE, without spaces around `=`"))
        }
        ErrorKind::InvalidValue => {
            let Some(ContextValue::Strings(valid)) = error.get(ContextKind::ValidValue) else {
                return None;
            };
            let meant = suggest::nearest(value, valid.iter().map(String::as_str))?;
            Some(format!("a similar value exists: '{meant}'"))
        }
        _ => None,
    }
}

fn for_command(word: &str, path: &[&str], command: &Command) -> String {
    if let Some(lead) = leads::find(path, word) {
        return lead.to_owned();
    }
    let names = command.get_subcommands();
    let names =
        names.flat_map(|inner| std::iter::once(inner.get_name()).chain(inner.get_all_aliases()));
    let abbreviated = || {
        let mut longer = command
            .get_subcommands()
            .map(Command::get_name)
            .filter(|name| name.starts_with(word));
        longer
            .next()
            .filter(|_| word.len() >= ABBREVIATION_MIN && longer.next().is_none())
    };
    let meant = suggest::nearest(word, names).or_else(abbreviated);
    match meant.filter(|meant| !DESTRUCTIVE.contains(meant) && !DESTRUCTIVE.contains(&word)) {
        Some(meant) => format!("a similar subcommand exists: '{meant}'"),
        None => format!(
            "`{}` lists the commands",
            [&["laminarmq"], path, &["--help"]].concat().join(" ")
        ),
    }
}

fn for_flag(flag: &str, path: &[&str], command: &Command) -> Option<String> {
    if let Some(lead) = leads::find(path, flag) {
        return Some(lead.to_owned());
    }
    if command.has_subcommands() && matches!(flag, "--json" | "--brokers" | "-b" | "--profile") {
        return Some(String::from(
            "flags follow the command, as in `laminarmq topic list --json`",
        ));
    }
    if path == ["consume"] && !flag.starts_with('-') {
        return Some(String::from(
            "one topic is read at a time; --grep REGEX finds records, -n COUNT limits their number",
        ));
    }
    let name = flag.strip_prefix("--")?;
    let word = |at: usize| path.get(at).copied().unwrap_or_default();
    let own = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set());
    let own = own.flat_map(|argument| {
        argument
            .get_long()
            .into_iter()
            .chain(argument.get_all_aliases().unwrap_or_default())
    });
    let others = spellings::flags_of(word(0), word(1)).map(|flag| flag.trim_start_matches('-'));
    let takes_settings = matches!(path, ["serve"] | ["config", "show"]);
    let meant = suggest::nearest(name, own.chain(others))
        .or_else(|| file::meant_setting(name).filter(|_| takes_settings))?;
    Some(format!("a similar argument exists: '--{meant}'"))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn error(typed: &str) -> (Error, Vec<OsString>) {
        let words = ["laminarmq"].into_iter().chain(typed.split(' '));
        let words: Vec<_> = words.map(OsString::from).collect();
        let error = Cli::try_parse_from(&words).expect_err(typed);
        (with_tip(error, &words), words)
    }

    fn tip(typed: &str) -> String {
        let said = error(typed).0.to_string();
        let tips = said
            .lines()
            .filter_map(|line| line.trim().strip_prefix("tip: "));
        tips.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn no_suggestion_leads_to_a_deletion() {
        for word in [
            "delet",
            "deletes",
            "r",
            "rms",
            "trims",
            "tri",
            "trim-prefi",
            "del",
            "relete",
            "empt",
            "purg",
        ] {
            for noun in ["topic", "group", "user", "acl"] {
                let listed = format!("`laminarmq {noun} --help` lists the commands");
                assert_eq!(tip(&format!("{noun} {word}")), listed);
            }
        }
    }

    #[test]
    fn only_misspellings_get_a_similar_name() {
        for (typed, meant) in [
            ("topic descibe", "'describe'"),
            ("topic desc", "'describe'"),
            ("topics lst", "'list'"),
            ("prodcue t", "'produce'"),
            ("topic list --jsno", "'--json'"),
            ("consume t --from-begining", "'--from-beginning'"),
            ("serve --data_dir x", "'--data-dir'"),
            ("serve --log.dirs x", "'--data-dir'"),
            ("produce t -z zstf", "'zstd'"),
        ] {
            assert!(tip(typed).ends_with(meant), "{typed}: {}", tip(typed));
        }
        for typed in [
            "consume t --grab x",
            "produce t --frame x",
            "consume t -Y",
            "produce t -z lzma",
        ] {
            assert_eq!(tip(typed), "", "{typed}");
        }
        let said = error("consume t --grab x").0.to_string();
        assert!(!said.contains("--group"), "{said}");
    }

    #[test]
    fn everyday_guesses_get_a_lead() {
        for (typed, says) in [
            ("topic rename a b", "topic copy OLD NEW"),
            ("topics add t", "topic create"),
            ("grep x t", "--grep REGEX"),
            ("backup ./dir", "serve --backup URL"),
            ("backup s3://bucket", "serve --backup URL"),
            ("backup now /mnt/dir", "serve --backup URL"),
            ("mirror --from a:9092", "mirror run -b SOURCE"),
            ("mirror run --from=a:9092", "mirror run -b SOURCE"),
            ("tiering status", "backup status"),
            ("group create g", "-g NAME"),
            ("consume t --where=x", "--grep REGEX"),
            ("consume t --time 1h", "--since"),
            ("consume t refund", "--grep REGEX"),
        ] {
            assert!(tip(typed).contains(says), "{typed}: {}", tip(typed));
        }
    }

    #[test]
    fn control_characters_of_arguments_are_escaped() {
        let (error, words) = error("consume t -o a\nerror:\x1b[2J");
        let text = escaped(&error, &words).expect("it has some");
        assert_eq!(text.matches(r"a\nerror:\x1b[2J").count(), 2, "{text}");
        assert!(
            !text.contains('\x1b') && !text.contains("\nerror"),
            "{text}"
        );
    }
}
