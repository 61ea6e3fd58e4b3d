//! Usage errors and help.

use std::process::ExitCode;

use clap::Error;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::spellings::{self, Translated};
use crate::config::suggest;
use crate::failure::EXIT_USAGE;
use crate::output;

/// Commands that delete data. They are never suggested for a misspelt command.
const DESTRUCTIVE: [&str; 6] = [
    "decommission",
    "delete",
    "remove",
    "rm",
    "trim",
    "trim-prefix",
];

/// Prints clap's help (stdout, 0) or usage error (stderr, 2).
pub(super) fn report(mut error: Error, typed: &Translated) -> ExitCode {
    keep_harmless(&mut error);
    add_tip(&mut error, typed);
    let printed = error.print();
    if typed.is_foreign && error.use_stderr() {
        let words = typed.words.get(1..).unwrap_or_default();
        output::note(format_args!(
            "\nread as: {}",
            spellings::command_line(words)
        ));
    }
    match printed {
        Ok(()) => ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(EXIT_USAGE)),
        // `laminarmq --help | head -1`
        Err(_) if !error.use_stderr() => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(EXIT_USAGE),
    }
}

/// Adds the next step where clap knows none.
fn add_tip(error: &mut Error, typed: &Translated) {
    let text = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        _ => None,
    };
    let wrong = text(ContextKind::InvalidArg).unwrap_or_default();
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let wrong = text(ContextKind::InvalidSubcommand).unwrap_or_default();
            let suggested = error.remove(ContextKind::SuggestedSubcommand);
            // Clap also suggests `reset` for `create`, and `move` for `remove`.
            let near = match &suggested {
                Some(ContextValue::Strings(names)) if !DESTRUCTIVE.contains(&wrong.as_str()) => {
                    suggest::nearest(&wrong, names.iter().map(String::as_str))
                }
                _ => None,
            };
            if let Some(near) = near {
                let near = ContextValue::Strings(vec![near.to_owned()]);
                error.insert(ContextKind::SuggestedSubcommand, near);
                return;
            }
            let at = typed.words.iter().position(|word| *word == *wrong);
            let path = typed.words.get(1..at.unwrap_or(1)).unwrap_or_default();
            format!(
                "`{} --help` lists the commands",
                spellings::command_line(path)
            )
        }
        ErrorKind::UnknownArgument if wrong.starts_with("--") => {
            // To pass a misspelt flag as a value is no help.
            error.remove(ContextKind::Suggested);
            if error.get(ContextKind::SuggestedArg).is_some() {
                return;
            }
            let word = |at: usize| {
                typed
                    .words
                    .get(at)
                    .and_then(|word| word.to_str())
                    .unwrap_or("")
            };
            let flags = spellings::flags_of(word(1), word(2));
            let Some(meant) = suggest::nearest(&wrong, flags) else {
                return;
            };
            format!("a similar argument exists: '{meant}'")
        }
        // `--partitions = 3`
        ErrorKind::ValueValidation | ErrorKind::InvalidValue => {
            let value = text(ContextKind::InvalidValue).unwrap_or_default();
            let flag = wrong.split_whitespace().next().unwrap_or_default();
            if !(value.starts_with('=') && flag.starts_with("--")) {
                return;
            }
            format!("write {flag}=VALUE, without spaces around `=`")
        }
        _ => return,
    };
    let tip = ContextValue::StyledStrs(vec![tip.into()]);
    error.insert(ContextKind::Suggested, tip);
}

/// Removes suggestions of [`DESTRUCTIVE`] commands from the error.
fn keep_harmless(error: &mut Error) {
    let is_harmless = |text: &str| {
        let mut words = text.split(|c: char| !(c.is_alphanumeric() || c == '-'));
        !words.any(|word| DESTRUCTIVE.contains(&word))
    };
    for kind in [ContextKind::SuggestedSubcommand, ContextKind::Suggested] {
        let Some(suggested) = error.remove(kind) else {
            continue;
        };
        let kept = match suggested {
            ContextValue::String(name) => ContextValue::Strings(vec![name]),
            other => other,
        };
        let kept = match kept {
            ContextValue::Strings(mut names) => {
                names.retain(|name| is_harmless(name));
                (!names.is_empty()).then_some(ContextValue::Strings(names))
            }
            ContextValue::StyledStrs(mut texts) => {
                texts.retain(|text| is_harmless(&text.to_string()));
                (!texts.is_empty()).then_some(ContextValue::StyledStrs(texts))
            }
            other => Some(other),
        };
        if let Some(kept) = kept {
            error.insert(kind, kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::Cli;

    fn said(words: &[&str]) -> String {
        let words = [&["laminarmq"], words].concat();
        let mut error = Cli::try_parse_from(words).expect_err("typed wrongly");
        keep_harmless(&mut error);
        error.to_string()
    }

    #[test]
    fn no_suggestion_leads_to_a_deletion() {
        let typed = [
            "delet",
            "deletes",
            "remove",
            "r",
            "rms",
            "trims",
            "tri",
            "trim-prefi",
            "del",
            "purge",
            "clear",
            "relete",
            "elete",
            "prune",
            "rename",
        ];
        for word in typed {
            for words in [["topic", word], ["group", word]] {
                let said = said(&words);
                let (_, tip) = said.split_once("tip:").unwrap_or_default();
                let tip = tip.lines().next().unwrap_or_default();
                for name in DESTRUCTIVE {
                    assert!(!tip.contains(&format!("'{name}'")), "{words:?}: {said}");
                }
            }
        }
        let harmless = said(&["topic", "descibe"]);
        assert!(harmless.contains("'describe'"), "{harmless}");
    }
}
