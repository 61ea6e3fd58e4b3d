//! The list of the commands, and their runtime.

use std::pin::Pin;
use std::{panic, thread};

use clap::{Args, Subcommand};
use laminarmq_schema::limits::STACK_BYTES;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::{
    acl, apply, backup, cluster, consume, group, mirrors, produce, profile, queues, quota, schema,
    topic, transactions, user,
};

#[derive(Debug, Subcommand)]
#[expect(
    private_interfaces,
    reason = "the binary only parses and runs these commands"
)]
pub enum ClientCommand {
    /// Create, list, describe, alter, trim and delete topics
    #[command(subcommand, visible_alias = "topics")]
    Topic(topic::TopicCommand),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand, visible_alias = "groups")]
    Group(group::GroupCommand),
    /// Create work queues, send jobs, and run a command for each job
    #[command(subcommand, alias = "queues")]
    Queue(Box<queues::QueueCommand>),
    /// List, describe and abort transactions
    #[command(subcommand, alias = "transactions")]
    Transaction(transactions::TransactionCommand),
    /// Show the nodes of the cluster, its health, disks and clients
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Make the topics, queues, schemas, users and rights what files declare
    #[command(after_help = apply::EXAMPLES)]
    Apply(Box<apply::ApplyArgs>),
    /// Check the continuous backup, and manage its restore points
    #[command(subcommand, alias = "backups")]
    Backup(Box<backup::BackupCommand>),
    /// Follow another cluster with the same offsets, and take over from it
    #[command(subcommand, alias = "mirrors")]
    Mirror(Box<mirrors::MirrorCommand>),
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
}

/// The flag `--json` of every command that has a result.
#[derive(Debug, Clone, Copy, Args)]
pub struct JsonArgs {
    /// Print JSON: the result on stdout, an error on stderr
    #[arg(long)]
    pub json: bool,
}

impl ClientCommand {
    /// Whether errors are printed as JSON.
    pub fn json(&self) -> bool {
        match self {
            Self::Topic(command) => command.json(),
            Self::Group(command) => command.json(),
            Self::Queue(command) => command.json(),
            Self::Transaction(command) => command.json(),
            Self::Cluster(command) => command.json(),
            Self::Apply(args) => args.json.json,
            Self::Backup(command) => command.json(),
            Self::Mirror(command) => command.json(),
            Self::Produce(args) => args.json.json,
            Self::Consume(args) => args.json.json,
            Self::Schema(command) => command.json(),
            Self::User(command) => command.json(),
            Self::Acl(command) => command.json(),
            Self::Quota(args) => args.json(),
            Self::Profile(command) => command.json(),
        }
    }

    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::Topic(command) => on_client_runtime(topic::run(command)),
            Self::Group(command) => on_client_runtime(group::run(command)),
            Self::Queue(command) => with_stack_for_schemas(|| queues::run(*command)),
            Self::Transaction(command) => on_client_runtime(transactions::run(command)),
            Self::Cluster(command) => on_client_runtime(cluster::run(command)),
            Self::Apply(args) => with_stack_for_schemas(|| apply::run(args)),
            Self::Backup(command) => on_client_runtime(backup::run(*command)),
            Self::Mirror(command) => on_client_runtime(mirrors::run(*command)),
            Self::Produce(args) => with_stack_for_schemas(|| produce::run(args)),
            Self::Consume(args) => with_stack_for_schemas(|| consume::run(args)),
            Self::Schema(command) => on_client_runtime(schema::run(*command)),
            Self::User(command) => on_client_runtime(user::run(command)),
            Self::Acl(command) => on_client_runtime(acl::run(*command)),
            Self::Quota(args) => on_client_runtime(quota::run(args)),
            Self::Profile(command) => profile::run(&command),
        }
    }
}

/// Runs a command that may encode or decode records, with the stack for which the limits of schemas are chosen.
fn with_stack_for_schemas<Work: Future<Output = Result<(), Failure>>>(
    command: impl FnOnce() -> Work + Send + 'static,
) -> Result<(), Failure> {
    on_stack_for_schemas(|| on_client_runtime(command()))
}

pub(crate) fn on_stack_for_schemas<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let thread = thread::Builder::new()
        .name(String::from("command"))
        .stack_size(STACK_BYTES)
        .spawn(work)
        .map_err(|error| {
            Failure::failed(format_args!("cannot start a thread: {error}"))
                .hint("check the limits of threads and memory")
        })?;
    thread
        .join()
        .unwrap_or_else(|cause| panic::resume_unwind(cause))
}

/// Runs a command that connects to brokers, on a single-threaded runtime.
pub(crate) fn on_client_runtime(
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    block_on(Box::pin(command))
}

/// Not generic, so that the loop of the runtime is compiled once.
fn block_on(
    command: Pin<Box<dyn Future<Output = Result<(), Failure>> + '_>>,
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
