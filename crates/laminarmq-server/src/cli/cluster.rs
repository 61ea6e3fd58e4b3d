//! The commands of `laminarmq cluster`, and `cluster info`.

use clap::{Args, Subcommand};
use laminarmq_broker::control::{Description, NodeState};
use serde_json::{Value, json};

use super::demo::{self, DemoArgs};
use super::finalize_upgrade::{self, FinalizeArgs};
use super::health::{self, Silent};
use super::membership::{self, NodeArgs, RebalanceArgs};
use super::recover::{self, RecoverArgs};
use super::topic::replicas;
use super::{BrokerArgs, JsonArgs, moves};
use crate::failure::Failure;
use crate::output::Out;
use crate::output::table::{Align, Table};
use laminarmq_client::{Cluster, FeatureLevels, Node, Topic};

const INFO_EXAMPLES: &str = "\
Examples:
  laminarmq cluster info
  laminarmq cluster info --topics
  laminarmq cluster info -b 10.0.0.5:9092 --json";

const HEALTH_EXAMPLES: &str = "\
Examples:
  laminarmq cluster health
  laminarmq cluster health --json && echo healthy

Exit code 0 if the cluster is healthy, otherwise 1.";

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show the nodes of the cluster, their addresses, and their partitions
    #[command(after_help = INFO_EXAMPLES, aliases = ["status", "metadata", "list", "nodes"])]
    Info(InfoArgs),
    /// Check that all nodes respond, and that all partitions have a leader and in-sync replicas
    #[command(after_help = HEALTH_EXAMPLES)]
    Health(ClusterArgs),
    /// Move all partitions away from a node
    #[command(after_help = membership::DRAIN_EXAMPLES)]
    Drain(NodeArgs),
    /// Remove a node from the cluster, also one that is lost
    #[command(after_help = membership::REMOVE_EXAMPLES, alias = "decommission")]
    Remove(NodeArgs),
    /// Spread partitions and leaders evenly over the nodes
    #[command(after_help = membership::REBALANCE_EXAMPLES)]
    Rebalance(RebalanceArgs),
    /// Enable the features of a new version, after all nodes were upgraded
    #[command(after_help = finalize_upgrade::EXAMPLES)]
    FinalizeUpgrade(FinalizeArgs),
    /// Recover the data of a cluster after the loss of most nodes, or from backups
    #[command(after_help = recover::EXAMPLES)]
    Recover(RecoverArgs),
    /// Start a local cluster of three nodes, to try it out
    #[command(after_help = demo::EXAMPLES)]
    Demo(DemoArgs),
}

#[derive(Debug, Args)]
pub(super) struct InfoArgs {
    /// Also list the topics
    #[arg(long)]
    topics: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(super) struct ClusterArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

impl ClusterCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Info(args) => args.cluster.json.json,
            Self::Health(args) => args.json.json,
            Self::FinalizeUpgrade(args) => args.json.json,
            Self::Recover(args) => args.json.json,
            Self::Drain(args) | Self::Remove(args) => args.common.json.json,
            Self::Rebalance(args) => args.json.json,
            Self::Demo(_) => false,
        }
    }
}

pub(super) async fn run(command: ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Info(args) => info(&args).await,
        ClusterCommand::Health(args) => health::run(&args.brokers, args.json.json).await,
        ClusterCommand::Drain(args) => membership::leave(&args, NodeState::Draining).await,
        ClusterCommand::Remove(args) => membership::leave(&args, NodeState::Leaving).await,
        ClusterCommand::Rebalance(args) => membership::rebalance(&args).await,
        ClusterCommand::FinalizeUpgrade(args) => finalize_upgrade::run(&args).await,
        ClusterCommand::Recover(args) => recover::run(&args),
        ClusterCommand::Demo(args) => demo::run(&args).await,
    }
}

async fn info(
    InfoArgs {
        topics: lists,
        cluster: args,
    }: &InfoArgs,
) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let cluster = client.cluster().await?;
    let (topics, silent) = tokio::join!(client.topics(), client.silent(&cluster.nodes));
    let topics = topics?;
    let levels = client.feature_levels().await?;
    let members = moves::describe(&client).await;
    let members = members.as_ref();
    let mut out = Out::stdout();
    if args.json.json {
        let mut info = info_json(&cluster, &topics, &silent, members);
        info["feature_level"] = levels.map(|levels| levels.finalized).into();
        if *lists {
            info["topic_names"] = topics.iter().map(|topic| topic.name.as_str()).collect();
        }
        out.json(&info)?;
    } else {
        info_text(&cluster, &topics, &silent, levels, members, &mut out)?;
        if *lists {
            out.line("")?;
            out.table(&topics_table(&topics))?;
        }
    }
    out.flush()
}

/// The number of partitions that a node leads, and the number of its replicas. A node that does not respond
/// leads none.
fn load(node: &Node, topics: &[Topic], silent: &Silent) -> (usize, usize) {
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let answers = !silent.contains_key(&node.id);
    let leads = partitions
        .clone()
        .filter(|p| answers && p.leader == Some(node.id));
    let holds = partitions.filter(|p| p.replicas.contains(&node.id));
    (leads.count(), holds.count())
}

fn state_of(node: &Node, members: Option<&Description>) -> NodeState {
    members
        .and_then(|it| it.registry.state_of(node.id.cast_unsigned()))
        .unwrap_or_default()
}

fn info_text(
    cluster: &Cluster,
    topics: &[Topic],
    silent: &Silent,
    levels: Option<FeatureLevels>,
    members: Option<&Description>,
    out: &mut Out,
) -> Result<(), Failure> {
    let dash = || String::from("-");
    let internal = topics.iter().filter(|topic| topic.internal).count();
    let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    let controller = cluster.controller.map_or_else(dash, |id| id.to_string());
    let note = match internal {
        0 => String::new(),
        count => format!(" ({count} of them internal)"),
    };
    let id = cluster.id.clone().unwrap_or_else(dash);
    out.line(format_args!("cluster     {id}"))?;
    out.line(format_args!("controller  {controller}"))?;
    if let Some(Description { registry, .. }) = members {
        out.line(format_args!(
            "voters      {}",
            moves::list(&registry.voters)
        ))?;
        let joining: Vec<_> = registry.in_state(NodeState::Joining).collect();
        if !joining.is_empty() {
            out.line(format_args!("joining     {}", moves::list(&joining)))?;
        }
    }
    out.line(format_args!("nodes       {}", cluster.nodes.len()))?;
    out.line(format_args!("topics      {}{note}", topics.len()))?;
    out.line(format_args!("partitions  {partitions}"))?;
    if let Some(FeatureLevels {
        finalized,
        supported,
    }) = levels
    {
        let note = if finalized < supported {
            format!(" (upgrade to {supported} with `laminarmq cluster finalize-upgrade`)")
        } else {
            String::new()
        };
        out.line(format_args!("features    level {finalized}{note}"))?;
    }
    out.line("")?;
    let mut table = Table::new(&[
        ("NODE", Align::Right),
        ("ADDRESS", Align::Left),
        ("RACK", Align::Left),
        ("LEADS", Align::Right),
        ("REPLICAS", Align::Right),
        ("STATE", Align::Left),
    ]);
    for node in &cluster.nodes {
        let (leads, holds) = load(node, topics, silent);
        let state = match state_of(node, members) {
            NodeState::Active => String::new(),
            other => format!(", {}", other.name()),
        };
        table.row([
            node.id.to_string(),
            node.address.to_string(),
            node.rack.clone().unwrap_or_else(dash),
            leads.to_string(),
            holds.to_string(),
            match silent.get(&node.id) {
                None => format!("up{state}"),
                Some(error) => format!("down{state}: {error}"),
            },
        ]);
    }
    out.table(&table)
}

fn topics_table(topics: &[Topic]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("REPLICAS", Align::Right),
    ]);
    for topic in topics {
        let partitions = topic.partitions.len().to_string();
        table.row([topic.name.clone(), partitions, replicas(topic).to_string()]);
    }
    table
}

fn info_json(
    cluster: &Cluster,
    topics: &[Topic],
    silent: &Silent,
    members: Option<&Description>,
) -> Value {
    let nodes = cluster.nodes.iter().map(|node| {
        let (leads, holds) = load(node, topics, silent);
        json!({
            "node": node.id,
            "host": node.address.host,
            "port": node.address.port,
            "rack": node.rack,
            "leads": leads,
            "replicas": holds,
            "state": state_of(node, members),
            "up": !silent.contains_key(&node.id),
        })
    });
    let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    json!({
        "cluster": cluster.id,
        "controller": cluster.controller,
        "nodes": nodes.collect::<Vec<_>>(),
        "voters": members.map(|it| &it.registry.voters),
        "topics": topics.len(),
        "internal_topics": topics.iter().filter(|topic| topic.internal).count(),
        "partitions": partitions,
    })
}
