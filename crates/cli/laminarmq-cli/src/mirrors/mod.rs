//! `laminarmq mirror`: follows another cluster with the same offsets (`docs/adr/0047-mirrors.md`).
//!
//! All progress is in the target. The loops of a [`context::Mirror`] share one thread:
//!
//! ```text
//! topics     creates mirrors, and follows their partitions and configs
//! lanes      fetch from a leader of the source, wait for the schemas, and append to a leader of the target
//! groups     commits offsets, once the lanes have copied what preceded them
//! shares     copies the jobs of queues and share groups, under the same rule
//! schedules  copies the schedules of queues, which the target runs after its promotion
//! report     sends the lag and the remarks to all nodes of the target
//! ```

mod bookmark;
mod configs;
mod context;
mod duties;
mod fetch;
pub(crate) mod grants;
mod groups;
mod hold;
mod lane;
mod lanes;
mod limits;
mod moved;
mod names;
mod nearest;
mod nodes;
mod partition;
mod promote;
mod report;
mod run;
mod schedules;
mod schemas;
mod selection;
mod shares;
mod status;
mod topics;
mod verify;
mod wait;

use clap::{Args, Subcommand};
use laminarmq_text::failure::Failure;

use crate::BrokerArgs;
use crate::brokers::TargetArgs;
use nodes::Nodes;

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Copy topics, queues, group offsets and schemas from Kafka or laminarmq, and follow them until Ctrl-C
    #[command(after_help = run::EXAMPLES)]
    Run(Box<run::RunArgs>),
    /// Show the lag of the mirrors in a cluster, and what holds them up
    #[command(after_help = status::EXAMPLES)]
    Status(Box<status::StatusArgs>),
    /// Compare the records, jobs, offsets and rights of mirrors with those of their source
    #[command(after_help = verify::EXAMPLES)]
    Verify(Box<verify::VerifyArgs>),
    /// End the mirroring, so that the topics accept producers
    #[command(after_help = promote::EXAMPLES)]
    Promote(Box<promote::PromoteArgs>),
}

/// The source, which `-b` names, and the target.
#[derive(Debug, Args)]
#[command(mut_arg("to_brokers", |flag| flag.help("Brokers of the cluster that has the mirrors; -b names their source")))]
struct ClusterArgs {
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    source: BrokerArgs,
}

impl ClusterArgs {
    async fn connect_to_target(&self) -> Result<Nodes, Failure> {
        let client = self.target.connect().await?.ok_or_else(|| {
            Failure::usage("the cluster of the mirrors is not named")
                .hint("add --to-brokers HOST:PORT or --to-profile NAME; -b names the source")
        })?;
        Nodes::with_mirrors(client).await
    }
}

impl MirrorCommand {
    pub(crate) fn json(&self) -> bool {
        match self {
            Self::Run(_) => false,
            Self::Status(args) => args.json.json,
            Self::Verify(args) => args.json.json,
            Self::Promote(args) => args.json.json,
        }
    }
}

pub(crate) async fn run(command: MirrorCommand) -> Result<(), Failure> {
    match command {
        MirrorCommand::Run(args) => Box::pin(run::run(&args)).await,
        MirrorCommand::Status(args) => Box::pin(status::run(&args)).await,
        MirrorCommand::Verify(args) => Box::pin(verify::run(&args)).await,
        MirrorCommand::Promote(args) => Box::pin(promote::run(&args)).await,
    }
}
