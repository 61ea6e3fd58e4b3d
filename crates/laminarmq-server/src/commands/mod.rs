//! Parses the arguments and runs a command. This module has those that need the broker, or the list of all commands;
//! [`laminarmq_cli`] has the others.

mod completion;
mod config;
mod log;
mod man_pages;
mod recover;
mod usage;
mod version;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::builder::styling::{AnsiColor, Styles};
use clap::{Args, CommandFactory as _, Parser, Subcommand};
use laminarmq_cli::spellings::{self, native};
use laminarmq_cli::{ClientCommand, DataDirs, JsonArgs, bench};
use laminarmq_text::failure::{EXIT_FAILED, EXIT_USAGE, Failure};
use laminarmq_text::output;

use crate::config::ServeFlags;
use crate::serve;
pub(crate) use version::long_version;

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

const EXAMPLES: &str = "\
Examples:
  laminarmq serve                              start a broker on localhost:9092
  echo hello | laminarmq produce greetings     write a record
  laminarmq consume greetings -o start         read from the first record
  laminarmq consume greetings -g readers       read as a member of a consumer group
  laminarmq topic list                         list all topics

`laminarmq COMMAND --help` shows the flags of a command and examples.
Everyday commands of kcat, rpk and Kafka's scripts work too: `laminarmq kafka-topics --list`.
Exit codes: 0 success, 1 failed or incomplete, 2 usage error, 3 `apply --check` has found a
difference. If nodes are down, commands show the data of the others, and name the missing parts on
stderr.";

/// A distributed message queue: start a broker, write records, read records
#[derive(Debug, Parser)]
#[command(
    name = "laminarmq",
    version = version::long_version(),
    styles = STYLES,
    after_help = EXAMPLES,
    disable_help_subcommand = true,
    max_term_width = 100
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a broker in the foreground
    #[command(after_help = serve::EXAMPLES)]
    Serve(ServeArgs),
    #[command(flatten)]
    Client(Box<ClientCommand>),
    /// Show the settings of `serve` and the source of each value
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Measure throughput and latency with generated records
    #[command(after_help = bench::EXAMPLES)]
    Bench(Box<bench::BenchArgs>),
    /// Inspect and verify the files of a log
    #[command(subcommand)]
    Log(log::LogCommand),
    /// Print a completion script for a shell
    #[command(after_help = completion::EXAMPLES)]
    Completion(completion::CompletionArgs),
    /// Write the man pages of all commands
    #[command(after_help = man_pages::EXAMPLES)]
    ManPages(man_pages::ManPagesArgs),
    /// Print the version and the commit it was built from
    Version(JsonArgs),
}

/// Flags of `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    #[command(flatten)]
    pub(crate) flags: ServeFlags,
}

impl Command {
    fn json(&self) -> bool {
        match self {
            Self::Serve(_) | Self::Completion(_) | Self::ManPages(_) => false,
            Self::Client(command) => command.json(),
            Self::Config(command) => command.json(),
            Self::Bench(args) => args.json.json,
            Self::Log(command) => command.json(),
            Self::Version(args) => args.json,
        }
    }

    fn run(self) -> Result<(), Failure> {
        match self {
            Self::Serve(args) => serve::run(&args.flags),
            Self::Client(command) => command.run(),
            Self::Config(command) => config::run(&command),
            Self::Bench(args) => {
                // Each producer needs a socket for each leader.
                serve::raise_open_files_limit();
                bench::run(*args)
            }
            Self::Log(command) => log::run(&command),
            Self::Completion(args) => completion::run(&args),
            Self::ManPages(args) => man_pages::run(&args),
            Self::Version(args) => version::run(args),
        }
    }
}

/// Parses `arguments` (starting with the program name), runs the command and returns its exit code.
pub(crate) fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let data_dirs = DataDirs {
        recover: recover::run,
        security_dirs: serve::local_login::security_dirs,
    };
    data_dirs.provide();
    let typed = match spellings::translate(arguments) {
        Ok(typed) => typed,
        Err(failure) => return exit_code(Err(failure), false),
    };
    match native::run(&typed, Cli::command) {
        Some(Ok(result)) => return exit_code(result, false),
        Some(Err(error)) => return usage::report_native(error, &typed),
        None => {}
    }
    match Cli::try_parse_from(&typed.words) {
        Ok(cli) => {
            let json = cli.command.json();
            exit_code(cli.command.run(), json)
        }
        Err(error) => usage::report(error, &typed),
    }
}

/// Prints the failure, if there is one.
fn exit_code(result: Result<(), Failure>, json: bool) -> ExitCode {
    let Err(failure) = result else {
        return ExitCode::SUCCESS;
    };
    failure.render(json).into_iter().for_each(output::note);
    ExitCode::from(failure.exit_code())
}

const _: () = assert!(EXIT_FAILED != EXIT_USAGE);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn no_flag_of_a_command_is_ignored_or_rejected() {
        let root = Cli::command();
        for outer in root.get_subcommands() {
            for command in outer
                .get_subcommands()
                .chain((!outer.has_subcommands()).then_some(outer))
            {
                let lost: Vec<_> =
                    spellings::flags_without_effect(outer.get_name(), command.get_name()).collect();
                for argument in command.get_arguments() {
                    let long = argument.get_long().map(|name| format!("--{name}"));
                    let short = argument.get_short().map(|letter| format!("-{letter}"));
                    for flag in long.into_iter().chain(short) {
                        assert!(!lost.contains(&flag.as_str()), "{outer} {command} {flag}");
                    }
                }
            }
        }
    }

    #[test]
    fn every_command_that_takes_flags_shows_examples() {
        fn has_examples(command: &clap::Command) -> bool {
            if command.has_subcommands() {
                return command.get_subcommands().all(has_examples);
            }
            command.get_after_help().is_some()
        }
        for command in Cli::command().get_subcommands() {
            let name = command.get_name();
            let all = has_examples(command) || name == "version";
            assert!(all, "`{name}` has a command without examples");
        }
    }
}
