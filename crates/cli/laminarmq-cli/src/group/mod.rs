//! `laminarmq group`: consumer groups and share groups, their members and offsets.

mod copy;
mod delete;
mod describe;
mod list;
mod seek;
mod to_group;

use std::fmt::Display;

use clap::Subcommand;
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::shown::{self, Keep};
use laminarmq_text::output::{self, Harmless};

#[derive(Debug, Subcommand)]
pub(super) enum GroupCommand {
    /// List all groups
    #[command(after_help = list::EXAMPLES, visible_alias = "ls")]
    List(list::ListArgs),
    /// Show groups: members, assigned partitions and lag
    #[command(after_help = describe::EXAMPLES, aliases = ["lag", "info", "show"])]
    Describe(describe::DescribeArgs),
    /// Reset the committed offsets of a group without members, or set them to those of another group
    #[command(after_help = seek::EXAMPLES, aliases = ["reset", "reset-offsets"])]
    Seek(seek::SeekArgs),
    /// Copy committed offsets to another group, or to a cluster that has copies of the topics
    #[command(after_help = copy::EXAMPLES)]
    Copy(copy::CopyArgs),
    /// Delete groups without members, or only their committed offsets of a topic
    #[command(after_help = delete::EXAMPLES, visible_alias = "rm")]
    Delete(delete::DeleteArgs),
}

impl GroupCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::List(args) => args.json.json,
            Self::Describe(args) => args.json.json,
            Self::Seek(args) => args.json.json,
            Self::Copy(args) => args.json.json,
            Self::Delete(args) => args.json.json,
        }
    }
}

pub(super) async fn run(command: GroupCommand) -> Result<(), Failure> {
    match command {
        GroupCommand::List(args) => list::run(&args).await,
        GroupCommand::Describe(args) => describe::run(&args).await,
        GroupCommand::Seek(args) => seek::run(&args).await,
        GroupCommand::Copy(args) => copy::run(&args).await,
        GroupCommand::Delete(args) => delete::run(&args).await,
    }
}

/// Writes a warning on one line: the name of a group may contain line ends.
fn warn(text: impl Display) {
    output::warn(
        Harmless::Cautious,
        shown::text(&text.to_string(), Keep::Nothing),
    );
}

/// Warns about `partitions` whose offsets are not set, because `group` has none there.
fn warn_without_offset(group: &str, topic: &str, partitions: &[i32]) {
    let noun = match partitions {
        [] => return,
        [_] => "partition",
        _ => "partitions",
    };
    let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
    warn(format_args!(
        "group `{group}` has no offset in {noun} {} of `{topic}`, so none is set there; \
         `group seek` sets one with --to, --topic and --partition",
        numbers.join(",")
    ));
}

/// The hint for a group that lacks the requested offsets.
fn describe_hint(group: &str) -> String {
    let command = format!("laminarmq group describe {}", shell_operand(group));
    format!("`{command}` shows those it has")
}
