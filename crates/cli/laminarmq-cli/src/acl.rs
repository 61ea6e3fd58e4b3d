//! `laminarmq acl`: who may do what.

mod create;
mod delete;
mod explain;
mod list;
pub(super) mod rule;
pub(super) mod selection;

use clap::Subcommand;
use laminarmq_admin::spread::Nodes;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

#[derive(Debug, Subcommand)]
pub(super) enum AclCommand {
    /// Allow or deny operations to users
    #[command(after_help = create::EXAMPLES, alias = "add")]
    Create(create::CreateArgs),
    /// List ACLs
    #[command(after_help = list::EXAMPLES, visible_alias = "ls", aliases = ["describe", "show"])]
    List(list::ListArgs),
    /// Delete the ACLs that match the flags
    #[command(after_help = delete::EXAMPLES, visible_alias = "rm")]
    Delete(delete::DeleteArgs),
    /// Show whether a user may do something, and which ACL decides that
    #[command(after_help = explain::EXAMPLES, aliases = ["check", "why"])]
    Explain(explain::ExplainArgs),
}

impl AclCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Create(args) => args.json.json,
            Self::List(args) => args.json.json,
            Self::Delete(args) => args.json.json,
            Self::Explain(args) => args.json.json,
        }
    }
}

pub(super) async fn run(command: AclCommand) -> Result<(), Failure> {
    match command {
        AclCommand::Create(args) => create::run(&args).await,
        AclCommand::List(args) => list::run(&args).await,
        AclCommand::Delete(args) => delete::run(&args).await,
        AclCommand::Explain(args) => explain::run(&args).await,
    }
}

/// Waits until the nodes have a change of users or ACLs, and warns of those that do not confirm it.
pub(super) async fn await_change(nodes: &Nodes) {
    for node in nodes.wait().await {
        output::warn(
            Harmless::Retried,
            format_args!(
                "node {node} has not confirmed the change; it gets it as soon as it reaches the other nodes"
            ),
        );
    }
}
