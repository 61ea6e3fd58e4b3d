//! The command line: parses arguments and runs the commands.

mod acl;
mod authority;
mod bench;
mod bootstrap;
mod brokers;
mod cluster;
mod completion;
mod config;
mod confirm;
mod connections;
mod consume;
mod demo;
mod disks;
mod finalize_upgrade;
mod gaps;
mod group;
mod health;
mod interrupt;
mod isolation;
mod log;
mod login;
mod man_pages;
mod membership;
mod moves;
mod names;
mod offset_position;
mod partitions;
mod pattern;
mod produce;
mod profile;
mod quota;
mod rate;
mod recover;
mod registry;
mod schema;
mod spellings;
mod time;
mod token;
mod topic;
mod topic_config;
mod transaction;
mod transfer;
mod usage;
mod user;
mod version;
mod watch;

use std::ffi::OsString;
use std::future::Future;
use std::process::ExitCode;

use clap::builder::styling::{AnsiColor, Styles};
use clap::{Args, Parser, Subcommand};

pub(crate) use brokers::{BrokerArgs, uses_default_address};
pub(crate) use version::long_version;

use self::spellings::native;
use crate::config::ServeFlags;
use crate::failure::{EXIT_FAILED, EXIT_USAGE, Failure};
use crate::output;
use crate::serve;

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
Exit codes: 0 success, 1 failed or incomplete, 2 usage error. If nodes are down, commands show the
data of the others, and name the missing parts on stderr.";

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
    /// Create, list, describe, alter, trim and delete topics
    #[command(subcommand, visible_alias = "topics")]
    Topic(topic::TopicCommand),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand, visible_alias = "groups")]
    Group(group::GroupCommand),
    /// List the open transactions
    #[command(subcommand, alias = "transactions")]
    Transaction(transaction::TransactionCommand),
    /// Show the nodes of the cluster, its health, disks and clients
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Write records: one per line of standard input or a file
    #[command(after_help = produce::EXAMPLES)]
    Produce(produce::ProduceArgs),
    /// Read records, and follow new ones until Ctrl-C
    #[command(after_help = consume::EXAMPLES)]
    Consume(consume::ConsumeArgs),
    /// List, register, check, delete and copy the schemas of records
    #[command(subcommand, alias = "schemas")]
    Schema(Box<schema::SchemaCommand>),
    /// Create and delete users, and replace their passwords
    #[command(subcommand, alias = "users")]
    User(user::UserCommand),
    /// Allow and deny operations to users, and explain decisions
    #[command(subcommand, alias = "acls")]
    Acl(Box<acl::AclCommand>),
    /// Limit the bytes and requests of users and clients
    #[command(alias = "quotas")]
    Quota(quota::QuotaArgs),
    /// Save the brokers of clusters under names, and switch between them
    #[command(subcommand, alias = "profiles")]
    Profile(profile::ProfileCommand),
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

/// The flag `--json` of every command that has a result.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct JsonArgs {
    /// Print JSON: the result on stdout, an error on stderr
    #[arg(long)]
    pub(crate) json: bool,
}

impl Command {
    fn json(&self) -> bool {
        match self {
            Self::Serve(_) | Self::Completion(_) | Self::ManPages(_) => false,
            Self::Topic(command) => command.json(),
            Self::Group(command) => command.json(),
            Self::Transaction(command) => command.json(),
            Self::Cluster(command) => command.json(),
            Self::Produce(args) => args.json.json,
            Self::Consume(args) => args.json.json,
            Self::Schema(command) => command.json(),
            Self::User(command) => command.json(),
            Self::Acl(command) => command.json(),
            Self::Quota(args) => args.json(),
            Self::Profile(command) => command.json(),
            Self::Config(command) => command.json(),
            Self::Bench(args) => args.json.json,
            Self::Log(command) => command.json(),
            Self::Version(args) => args.json,
        }
    }

    fn run(self) -> Result<(), Failure> {
        match self {
            Self::Serve(args) => serve::run(&args.flags),
            Self::Topic(command) => on_client_runtime(topic::run(command)),
            Self::Group(command) => on_client_runtime(group::run(command)),
            Self::Transaction(command) => on_client_runtime(transaction::run(command)),
            Self::Cluster(command) => on_client_runtime(cluster::run(command)),
            Self::Produce(args) => on_client_runtime(produce::run(args)),
            Self::Consume(args) => on_client_runtime(consume::run(args)),
            Self::Schema(command) => schema::run(&command),
            Self::User(command) => on_client_runtime(user::run(command)),
            Self::Acl(command) => on_client_runtime(acl::run(*command)),
            Self::Quota(args) => on_client_runtime(quota::run(args)),
            Self::Profile(command) => profile::run(&command),
            Self::Config(command) => config::run(&command),
            Self::Bench(args) => bench::run(*args),
            Self::Log(command) => log::run(&command),
            Self::Completion(args) => completion::run(&args),
            Self::ManPages(args) => man_pages::run(&args),
            Self::Version(args) => version::run(args),
        }
    }
}

/// Parses `arguments` (starting with the program name), runs the command and returns its exit code.
pub(crate) fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let typed = match spellings::translate(arguments) {
        Ok(typed) => typed,
        Err(failure) => return exit_code(Err(failure), false),
    };
    match native::run(&typed) {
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

/// Runs a command that connects to brokers, on a single-threaded runtime.
pub(crate) fn on_client_runtime(
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    output::log_warnings();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format_args!("cannot start the runtime: {error}")))?;
    let result = runtime.block_on(command);
    // A blocked read of stdin must not delay the exit.
    runtime.shutdown_background();
    result
}

const _: () = assert!(EXIT_FAILED != EXIT_USAGE);

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_that_takes_flags_shows_examples() {
        for command in Cli::command().get_subcommands() {
            let name = command.get_name();
            let examples = |command: &clap::Command| command.get_after_help().is_some();
            let all = if command.has_subcommands() {
                command.get_subcommands().all(examples)
            } else {
                examples(command) || name == "version"
            };
            assert!(all, "`{name}` has a command without examples");
        }
    }
}
