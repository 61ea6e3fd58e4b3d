//! `laminarmq completion`: completion scripts for shells, generated from the definition of the command line.

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::Cli;

pub(super) const EXAMPLES: &str = "\
Examples:
  source <(laminarmq completion bash)      in this shell only
  laminarmq completion bash > /etc/bash_completion.d/laminarmq
  laminarmq completion zsh > /usr/local/share/zsh/site-functions/_laminarmq
  laminarmq completion fish > ~/.config/fish/completions/laminarmq.fish

The Debian package installs these scripts.";

#[derive(Debug, Args)]
pub(super) struct CompletionArgs {
    /// The shell to complete commands in
    shell: Shell,
}

pub(super) fn run(args: &CompletionArgs) -> Result<(), Failure> {
    let mut out = Out::stdout();
    out.bytes(&script(args.shell))?;
    out.flush()
}

fn script(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "laminarmq", &mut script);
    script
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of all commands that `--help` shows, and of the flags of those that are at most `depth` levels below this one.
    fn names(command: &clap::Command, depth: usize) -> Vec<String> {
        let flags = command.get_arguments().filter(|flag| !flag.is_hide_set());
        let mut all: Vec<_> = flags
            .filter_map(|flag| flag.get_long().map(str::to_owned))
            .collect();
        for command in command.get_subcommands().filter(|one| !one.is_hide_set()) {
            all.push(command.get_name().to_owned());
            all.extend(
                depth
                    .checked_sub(1)
                    .into_iter()
                    .flat_map(|depth| names(command, depth)),
            );
        }
        all
    }

    #[test]
    fn every_command_and_flag_is_completed() {
        // The generator for fish ends at the second level, so it lacks the flags of `queue schedule set`.
        for (shell, depth) in [
            (Shell::Bash, usize::MAX),
            (Shell::Zsh, usize::MAX),
            (Shell::Fish, 2),
        ] {
            let names = names(&Cli::command(), depth);
            assert!(names.len() > 100, "{names:?}");
            let script = String::from_utf8(script(shell)).expect("text");
            let words: std::collections::BTreeSet<_> = script
                .split(|c: char| !(c.is_ascii_alphanumeric() || c == '-'))
                .map(|word| word.trim_start_matches('-'))
                .collect();
            for name in &names {
                assert!(words.contains(name.as_str()), "{shell}: {name}");
            }
        }
    }
}
