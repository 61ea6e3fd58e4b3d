//! `laminarmq topic`: shows and changes topics.

pub(crate) mod add_partitions;
pub(super) mod alter_config;
mod copy;
mod create;
mod delete;
mod describe;
mod discard_corrupt;
mod empty;
pub(super) mod existing;
mod freed_space;
mod list;
mod reassign;
mod restore;
mod skipped_groups;
mod trim;
pub(crate) mod two_replicas;
pub(super) mod typed_setting;

use clap::Subcommand;
use laminarmq_text::failure::Failure;

pub(super) use self::list::replicas;
use super::consume::export;
use super::produce::import;

/// Maximum of the protocol; the broker has a lower limit.
const PARTITIONS_MAX: i64 = i32::MAX as i64;

#[derive(Debug, Subcommand)]
pub(super) enum TopicCommand {
    /// Create topics
    #[command(after_help = create::EXAMPLES)]
    Create(create::CreateArgs),
    /// List all topics
    #[command(after_help = list::EXAMPLES, visible_alias = "ls")]
    List(list::ListArgs),
    /// Show topics: leaders, replicas and offsets of their partitions, and their configs
    #[command(after_help = describe::EXAMPLES, aliases = ["info", "show", "get", "offsets"])]
    Describe(describe::DescribeArgs),
    /// Change topic configs; others keep their values
    #[command(after_help = alter_config::EXAMPLES, aliases = ["alter", "set", "set-config", "update"])]
    AlterConfig(alter_config::AlterArgs),
    /// Add partitions to topics
    #[command(after_help = add_partitions::EXAMPLES)]
    AddPartitions(add_partitions::AddArgs),
    /// Move partitions to other nodes
    #[command(after_help = reassign::MOVE_EXAMPLES, alias = "reassign")]
    Move(reassign::MoveTopicArgs),
    /// Change the number of replicas of topics
    #[command(after_help = reassign::REPLICATION_EXAMPLES)]
    AlterReplication(reassign::ReplicationArgs),
    /// Copy the records of a topic to another one, in this or another cluster
    #[command(after_help = copy::EXAMPLES)]
    Copy(copy::CopyArgs),
    /// Write all records of a topic to a file
    #[command(after_help = export::EXAMPLES)]
    Export(export::ExportArgs),
    /// Write the records of an exported file to a topic
    #[command(after_help = import::EXAMPLES)]
    Import(import::ImportArgs),
    /// Create a topic from the backup of the cluster, also a deleted one
    #[command(after_help = restore::EXAMPLES)]
    Restore(restore::RestoreArgs),
    /// Delete the oldest records of a topic
    #[command(after_help = trim::EXAMPLES, alias = "trim-prefix")]
    Trim(trim::TrimArgs),
    /// Delete all records of topics, and keep the topics
    #[command(after_help = empty::EXAMPLES, aliases = ["truncate", "purge", "clear"])]
    Empty(empty::EmptyArgs),
    /// Discard corrupt records of which no replica has a copy
    #[command(after_help = discard_corrupt::EXAMPLES)]
    DiscardCorrupt(discard_corrupt::DiscardArgs),
    /// Delete topics with all their records
    #[command(after_help = delete::EXAMPLES, visible_alias = "rm")]
    Delete(delete::DeleteArgs),
}

impl TopicCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Create(args) => args.json.json,
            Self::List(args) => args.json.json,
            Self::AlterConfig(args) => args.json.json,
            Self::AddPartitions(args) => args.json.json,
            Self::Move(args) => args.common.json.json,
            Self::AlterReplication(args) => args.common.json.json,
            Self::Copy(args) => args.json.json,
            Self::Export(args) => args.json.json,
            Self::Import(args) => args.json.json,
            Self::Restore(args) => args.json.json,
            Self::Trim(args) => args.json.json,
            Self::Empty(args) => args.json.json,
            Self::DiscardCorrupt(args) => args.json.json,
            Self::Describe(args) => args.json.json,
            Self::Delete(args) => args.json.json,
        }
    }
}

pub(super) async fn run(command: TopicCommand) -> Result<(), Failure> {
    match command {
        TopicCommand::Create(args) => create::run(args).await,
        TopicCommand::List(args) => list::run(&args).await,
        TopicCommand::Describe(args) => describe::run(&args).await,
        TopicCommand::AlterConfig(args) => alter_config::run(&args).await,
        TopicCommand::AddPartitions(args) => add_partitions::run(&args).await,
        TopicCommand::Move(args) => reassign::run_move(&args).await,
        TopicCommand::AlterReplication(args) => reassign::alter_replication(&args).await,
        TopicCommand::Copy(args) => copy::run(&args).await,
        TopicCommand::Export(args) => export::run(&args).await,
        TopicCommand::Import(args) => import::run(&args).await,
        TopicCommand::Restore(args) => restore::run(&args).await,
        TopicCommand::Trim(args) => trim::run(&args).await,
        TopicCommand::Empty(args) => empty::run(&args).await,
        TopicCommand::DiscardCorrupt(args) => discard_corrupt::run(&args).await,
        TopicCommand::Delete(args) => delete::run(&args).await,
    }
}
