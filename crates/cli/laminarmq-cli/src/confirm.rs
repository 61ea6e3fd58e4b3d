//! Asks before a command deletes or overwrites what it has listed.

use std::io::{self, IsTerminal as _};

use clap::Args;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Harmless, Out};

use super::JsonArgs;

/// The flags of a command that lists its changes and asks.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ConfirmArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Only show what would change
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// Whether the listed changes are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Apply,
    DryRun,
    /// The answer was not yes, or there is no terminal to ask on.
    Declined,
}

impl ConfirmArgs {
    /// Prints `plan`, unless the output is JSON, and asks `question` unless a flag answers it.
    pub(super) fn decide(
        self,
        plan: &Page,
        question: &str,
        json: JsonArgs,
        out: &mut Out,
    ) -> Result<Decision, Failure> {
        if !json.json {
            plan.print(out)?;
        }
        if self.dry_run {
            return Ok(Decision::DryRun);
        }
        if self.yes {
            return Ok(Decision::Apply);
        }
        // A closed pipe must not end the command with success before anything was changed.
        let is_visible = out.flush().is_ok() && out.is_terminal() && !json.json;
        if can_ask() && !is_visible {
            plan.lines().iter().for_each(output::note);
        }
        Ok(if ask(question) {
            Decision::Apply
        } else {
            Decision::Declined
        })
    }

    /// Whether [`Self::warn_and_ask`] waits for an answer. A script would wait for ever at a question that is not displayed.
    pub(super) fn asks_of_losses(self) -> bool {
        !self.yes && !self.dry_run && can_ask() && io::stderr().is_terminal()
    }

    /// As [`Self::warn_and_ask`], for losses that are a side effect of the command. Without a terminal, only `--yes` accepts them.
    pub(super) fn require_consent(self, losses: &[String], question: &str) -> Decision {
        match self.warn_and_ask(losses, question) {
            Decision::Apply if !losses.is_empty() && !self.yes && !self.asks_of_losses() => {
                Decision::Declined
            }
            decision => decision,
        }
    }

    /// Warns of each loss, and asks `question` if there is one. Without a terminal it proceeds, so the losses must be what the command
    /// is for.
    pub(super) fn warn_and_ask(self, losses: &[String], question: &str) -> Decision {
        for loss in losses {
            output::warn(Harmless::Decided, loss);
        }
        if self.dry_run {
            Decision::DryRun
        } else if losses.is_empty() || !self.asks_of_losses() || ask(question) {
            Decision::Apply
        } else {
            Decision::Declined
        }
    }

    /// Confirms a deletion that has the `requested` losses, and perhaps `side_effects`.
    pub(super) fn confirm_deletion(
        self,
        side_effects: Vec<String>,
        requested: Vec<String>,
        question: &str,
    ) -> Decision {
        if side_effects.is_empty() {
            self.warn_and_ask(&requested, question)
        } else {
            self.require_consent(&[side_effects, requested].concat(), question)
        }
    }
}

impl Decision {
    pub(super) fn applies(self) -> bool {
        self == Self::Apply
    }

    /// Flushes the output, and fails if the changes were declined. `action` is like "delete the listed topics".
    pub(super) fn finish(self, action: &str, out: &mut Out) -> Result<(), Failure> {
        let flushed = out.flush();
        if self != Self::Declined {
            return flushed;
        }
        let hint = format_args!("to {action}, repeat the command with --yes");
        Err(Failure::failed("nothing was changed").hint(hint))
    }
}

/// Whether standard input is a terminal.
pub(super) fn can_ask() -> bool {
    io::stdin().is_terminal()
}

/// Asks on the terminal. Without one, the answer is no.
pub(super) fn ask(question: &str) -> bool {
    if !can_ask() {
        return false;
    }
    output::note(format_args!("{question} Type yes to continue."));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).is_ok() && answer.trim().eq_ignore_ascii_case("yes")
}
