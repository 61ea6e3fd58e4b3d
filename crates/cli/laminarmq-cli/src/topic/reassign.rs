//! `laminarmq topic move|alter-replication`.

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_client::Client;
use laminarmq_control::messages::{InvalidNodeId, NodeId, PartitionMove, Request, Subject};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::human;
use serde_json::json;

use super::existing;
use crate::moves::{self, Control, MoveArgs};
use crate::names;

pub(super) const MOVE_EXAMPLES: &str = "\
Examples:
  laminarmq topic move orders -p 0 --to 4,2,3     node 4 is the preferred leader
  laminarmq topic move orders --to 3,4,5          all partitions; the nodes lead them in turn
  laminarmq topic move orders --cancel

The partitions then stay on these nodes, until one of them leaves or `laminarmq cluster rebalance --all` runs.";

pub(super) const REPLICATION_EXAMPLES: &str = "\
Examples:
  laminarmq topic alter-replication orders -r 3
  laminarmq topic alter-replication orders payments -r 3 --dry-run

The dead letters of a queue change with it. The number then stays as it is when nodes are added or removed.";

#[derive(Debug, Args)]
pub(crate) struct MoveTopicArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = names::topic)]
    name: String,
    /// Partitions, separated by commas [default: all]
    #[arg(
        short,
        long,
        value_name = "N",
        value_delimiter = ',',
        alias = "partitions"
    )]
    partition: Vec<i32>,
    /// The nodes that get a replica, separated by commas
    #[arg(long, value_name = "NODE", value_delimiter = ',', required_unless_present = "cancel", value_parser = node)]
    to: Vec<i32>,
    /// Return the partitions that are moving to their previous nodes
    #[arg(long, conflicts_with = "to")]
    cancel: bool,
    #[command(flatten)]
    pub(crate) common: MoveArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReplicationArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// New number of replicas of each partition
    #[arg(short, long, value_name = "N", alias = "replication-factor", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: u16,
    /// Only print the plan
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(crate) common: MoveArgs,
}

fn node(text: &str) -> Result<i32, InvalidNodeId> {
    text.trim().parse().map(NodeId::get)
}

/// Waits for the moves of a topic. Fails unless each partition then has what was requested: a move can be cancelled or replaced.
async fn wait(
    client: &Client,
    control: &mut Control,
    name: &str,
    is_done: impl Fn(i32, &[i32]) -> bool,
) -> Result<(), Failure> {
    control.wait(Subject::Topic(name.to_owned())).await?;
    let topic = existing::topic(client, name).await?;
    let moving = client.moves().await?;
    let mut settled = topic
        .partitions
        .iter()
        .filter(|it| !moving.contains_key(&(name.to_owned(), it.index)));
    match settled.find(|it| !is_done(it.index, &it.replicas)) {
        None => Ok(()),
        Some(it) => {
            let number = it.index;
            let nodes = moves::list(&it.replicas);
            Err(Failure::failed(format_args!(
                "the move of partition {number} of `{name}` was cancelled or replaced: it is on {nodes}"
            )))
        }
    }
}

pub(super) async fn run_move(args: &MoveTopicArgs) -> Result<(), Failure> {
    let client = args.common.brokers.connect().await?;
    let name = &args.name;
    let mut control = Control::open(&client).await?;
    let mut numbers = positions::choose(&existing::topic(&client, name).await?, &args.partition)?;
    if args.cancel && args.partition.is_empty() {
        let moving = client.moves().await?;
        numbers.retain(|number| moving.contains_key(&(name.clone(), *number)));
    }
    let nodes = |turn| {
        (!args.cancel).then(|| {
            args.to
                .iter()
                .copied()
                .cycle()
                .skip(turn)
                .take(args.to.len())
                .collect()
        })
    };
    client
        .reassign(
            name,
            numbers.iter().copied().zip((0..).map(nodes)).collect(),
        )
        .await?;
    if !args.common.no_wait {
        let is_done = |number, on: &[i32]| {
            numbers.binary_search(&number).is_err() || args.to.iter().all(|node| on.contains(node))
        };
        wait(&client, &mut control, name, is_done).await?;
    }
    let verb = if args.common.no_wait {
        "moving"
    } else {
        "moved"
    };
    let place = if args.cancel {
        String::from("back")
    } else {
        format!("to {}", moves::list(&args.to))
    };
    moves::print(
        args.common.json.json,
        &json!({ "topic": name, "partitions": numbers, "to": args.to, "finished": !args.common.no_wait }),
        format_args!(
            "{verb} {} of topic `{name}` {place}",
            human::plural(numbers.len() as u64, "partition")
        ),
    )
}

pub(super) async fn alter_replication(args: &ReplicationArgs) -> Result<(), Failure> {
    let ReplicationArgs {
        replicas, dry_run, ..
    } = *args;
    let client = args.common.brokers.connect().await?;
    let mut control = Control::open(&client).await?;
    super::two_replicas::warn(&client, replicas).await;
    for name in &args.names {
        existing::topic(&client, name).await?;
        let plan: Vec<PartitionMove> = control
            .call(Request::AlterReplication {
                topic: name.clone(),
                replicas,
                dry_run,
            })
            .await?;
        let mut planned = plan.iter().map(|planned| &planned.topic);
        let dead_letters = planned.find(|topic| *topic != name);
        let verb = if dry_run {
            moves::print_plan(&plan, args.common.json.json)?;
            "would have"
        } else if args.common.no_wait {
            "will have"
        } else {
            wait(&client, &mut control, name, |_, on| {
                on.len() == usize::from(replicas)
            })
            .await?;
            if let Some(topic) = dead_letters {
                control.wait(Subject::Topic(topic.clone())).await?;
            }
            "has"
        };
        let addition =
            dead_letters.map(|topic| format!("; its dead letters in `{topic}` follow it"));
        moves::print(
            args.common.json.json,
            &json!({ "topic": name, "replicas": replicas, "dead_letters": dead_letters, "finished": !dry_run && !args.common.no_wait }),
            format_args!(
                "topic `{name}` {verb} {}{}",
                human::plural(replicas.into(), "replica"),
                addition.unwrap_or_default()
            ),
        )?;
    }
    Ok(())
}
