//! The commands of `laminarmq cluster`, and `cluster info`.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use laminarmq_admin::{Admin, Cluster, DiskUsage, FeatureLevels};
use laminarmq_client::{ClientError, Node, Topic};
use laminarmq_control::health::{Finding, Kind, NodeReport, Severity};
use laminarmq_control::messages::{Description, NodeState, Request};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::apply::export::{self, ExportArgs};
use super::confirm_new::{self, ConfirmNewArgs};
use super::confirm_time::{self, ConfirmTimeArgs};
use super::demo::{self, DemoArgs};
use super::discard_lost::{self, DiscardLostArgs};
use super::finalize_upgrade::{self, FinalizeArgs};
use super::health;
use super::membership::{self, NodeArgs, RebalanceArgs};
use super::recover::{self, RecoverArgs};
use super::topic::replicas;
use super::{BrokerArgs, JsonArgs, authority, connections, data_dirs, moves, token};
use crate::values::quantity;

/// Nodes that do not respond, with the error.
type Silent = BTreeMap<i32, ClientError>;

const INFO_EXAMPLES: &str = "\
Examples:
  laminarmq cluster info
  laminarmq cluster info --topics
  laminarmq cluster info -b 10.0.0.5:9092 --json

SIZE is that of all replicas on a node. FREE and DISK are the free and the total space of the file
system with its data.";

const HEALTH_EXAMPLES: &str = "\
Examples:
  laminarmq cluster health
  laminarmq cluster health --json && echo healthy
  laminarmq cluster health --wait 2m

Exit code 0 if the cluster is healthy, otherwise 1.";

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show the nodes of the cluster, their addresses, partitions and disk space
    #[command(after_help = INFO_EXAMPLES, aliases = ["status", "metadata", "list", "nodes"])]
    Info(InfoArgs),
    /// Check that all nodes respond and accept writes, and that all partitions have a leader and in-sync replicas
    #[command(after_help = HEALTH_EXAMPLES)]
    Health(HealthArgs),
    /// List the connections of clients to each node
    #[command(after_help = connections::EXAMPLES, alias = "clients")]
    Connections(ClusterArgs),
    /// Print the topics, queues, users and rights as a file for `laminarmq apply`
    #[command(after_help = export::EXAMPLES)]
    Export(Box<ExportArgs>),
    /// Move all partitions away from a node
    #[command(after_help = membership::DRAIN_EXAMPLES)]
    Drain(NodeArgs),
    /// Remove a node from the cluster, also one that is lost
    #[command(after_help = membership::REMOVE_EXAMPLES, alias = "decommission")]
    Remove(NodeArgs),
    /// Spread partitions and leaders evenly over the nodes
    #[command(after_help = membership::REBALANCE_EXAMPLES)]
    Rebalance(RebalanceArgs),
    /// Print a token with which a node joins a secured cluster; list and revoke tokens
    #[command(after_help = token::EXAMPLES, alias = "tokens")]
    Token(token::TokenArgs),
    /// Print or replace the certificate authority that `serve --secure` has made
    #[command(after_help = authority::EXAMPLES)]
    Ca(authority::AuthorityArgs),
    /// Enable the features of a new version, after all nodes were upgraded
    #[command(after_help = finalize_upgrade::EXAMPLES)]
    FinalizeUpgrade(FinalizeArgs),
    /// Let partitions continue whose only replica has lost records
    #[command(after_help = discard_lost::EXAMPLES)]
    DiscardLost(DiscardLostArgs),
    /// Let records expire by a clock that has jumped, or after a long downtime
    #[command(after_help = confirm_time::EXAMPLES)]
    ConfirmTime(ConfirmTimeArgs),
    /// Say that a cluster which has begun in an empty directory is meant to be new
    #[command(after_help = confirm_new::EXAMPLES)]
    ConfirmNew(ConfirmNewArgs),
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
    /// Fail while a single node applies the file of `serve --apply`; for the health check of the image
    #[arg(long, hide = true)]
    applied: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(super) struct HealthArgs {
    /// Repeat the check until the cluster is healthy or this time has passed
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    wait: Option<Duration>,
    /// Fail only for problems of these kinds, such as no_controller or node_down
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = health::parse_kind)]
    only: Vec<Kind>,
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
            Self::Health(args) => args.cluster.json.json,
            Self::Connections(args) => args.json.json,
            Self::FinalizeUpgrade(args) => args.json.json,
            Self::DiscardLost(args) => args.json.json,
            Self::ConfirmTime(args) => args.json.json,
            Self::ConfirmNew(args) => args.json.json,
            Self::Recover(args) => args.json.json,
            Self::Drain(args) | Self::Remove(args) => args.common.json.json,
            Self::Rebalance(args) => args.json.json,
            Self::Token(args) => args.json(),
            Self::Ca(args) => args.json(),
            Self::Demo(_) | Self::Export(_) => false,
        }
    }
}

pub(super) async fn run(command: ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Info(args) => info(&args).await,
        ClusterCommand::Health(args) => {
            health::run(
                &args.cluster.brokers,
                args.wait.unwrap_or_default(),
                &args.only,
                args.cluster.json.json,
            )
            .await
        }
        ClusterCommand::Connections(args) => connections::run(&args.brokers, args.json).await,
        ClusterCommand::Export(args) => export::run(&args).await,
        ClusterCommand::Drain(args) => membership::leave(&args, NodeState::Draining).await,
        ClusterCommand::Remove(args) => membership::leave(&args, NodeState::Leaving).await,
        ClusterCommand::Rebalance(args) => membership::rebalance(&args).await,
        ClusterCommand::FinalizeUpgrade(args) => finalize_upgrade::run(&args).await,
        ClusterCommand::DiscardLost(args) => discard_lost::run(&args).await,
        ClusterCommand::ConfirmTime(args) => confirm_time::run(&args).await,
        ClusterCommand::ConfirmNew(args) => confirm_new::run(&args).await,
        ClusterCommand::Recover(args) => (data_dirs::get().recover)(&args),
        ClusterCommand::Token(args) => token::run(args).await,
        ClusterCommand::Ca(args) => authority::run(args).await,
        ClusterCommand::Demo(args) => demo::run(&args).await,
    }
}

/// The parts of `cluster info`.
struct Info {
    cluster: Cluster,
    topics: Vec<Topic>,
    silent: Silent,
    disks: BTreeMap<i32, Result<DiskUsage, ClientError>>,
    levels: Option<FeatureLevels>,
    members: Option<Description>,
}

async fn info(
    InfoArgs {
        topics: lists,
        applied,
        cluster: args,
    }: &InfoArgs,
) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let cluster = client.cluster().await?;
    if *applied && cluster.nodes.len() == 1 && is_applying(&client).await {
        return Err(
            Failure::failed("the node is still applying the file of --apply").hint("try again"),
        );
    }
    let (topics, silent, disks) = tokio::join!(
        client.topics(),
        client.silent(&cluster.nodes),
        client.disk_usage(&cluster.nodes)
    );
    let info = Info {
        cluster,
        topics: topics?,
        silent,
        disks,
        levels: client.feature_levels().await?,
        members: moves::describe(&client).await,
    };
    let mut out = Out::stdout();
    if args.json.json {
        let mut json = info.json();
        if *lists {
            json["topic_names"] = info.topics.iter().map(|it| it.name.as_str()).collect();
        }
        out.json(&json)?;
    } else {
        info.write_summary(&mut out)?;
        out.line("")?;
        out.table(&info.nodes_table())?;
        if *lists {
            out.line("")?;
            out.table(&topics_table(&info.topics))?;
        }
    }
    out.flush()?;
    info.warn_of_unknown_sizes();
    Ok(())
}

/// False if no node tells. Skipped changes leave a finding of the same kind, which is only a reminder.
async fn is_applying(admin: &Admin) -> bool {
    let reports = admin.control_all::<NodeReport>(&Request::Health).await;
    let is_in_progress = |finding: &Finding| {
        matches!(
            (&finding.kind, &finding.severity),
            (Kind::UnappliedFile, Severity::Problem)
        )
    };
    let mut reports = reports.unwrap_or_default().into_values().flatten();
    reports.any(|report| report.findings.iter().any(is_in_progress))
}

impl Info {
    /// The number of partitions that a node leads, and the number of its replicas. A node that does not respond
    /// leads none.
    fn load(&self, node: &Node) -> (usize, usize) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let answers = !self.silent.contains_key(&node.id);
        let leads = partitions
            .clone()
            .filter(|p| answers && p.leader == Some(node.id));
        let holds = partitions.filter(|p| p.replicas.contains(&node.id));
        (leads.count(), holds.count())
    }

    fn state(&self, node: &Node) -> NodeState {
        let members = self.members.as_ref();
        members
            .and_then(|it| it.registry.state_of(node.id.cast_unsigned()))
            .unwrap_or_default()
    }

    /// The size of a node's replicas, and the free and total space of its disk, in bytes.
    fn sizes(&self, node: &Node) -> [Option<u64>; 3] {
        let usage = self.disks.get(&node.id).and_then(|it| it.as_ref().ok());
        let space = usage.and_then(|it| it.space);
        [
            usage.map(|it| it.bytes),
            space.map(|it| it.free),
            space.map(|it| it.total),
        ]
    }

    /// Nodes that are down are left out: their state has the reason.
    fn warn_of_unknown_sizes(&self) {
        for (node, usage) in &self.disks {
            if let Err(error) = usage
                && !self.silent.contains_key(node)
            {
                output::warn(
                    Harmless::Found,
                    format_args!("the disk usage of node {node} is unknown: {error}"),
                );
            }
        }
    }

    fn partitions(&self) -> usize {
        self.topics.iter().map(|topic| topic.partitions.len()).sum()
    }

    fn internal_topics(&self) -> usize {
        self.topics.iter().filter(|topic| topic.internal).count()
    }

    fn write_summary(&self, out: &mut Out) -> Result<(), Failure> {
        let cluster = &self.cluster;
        let controller = cluster.controller.map_or_else(dash, |id| id.to_string());
        let note = match self.internal_topics() {
            0 => String::new(),
            count => format!(" ({count} of them internal)"),
        };
        let id = cluster.id.clone().unwrap_or_else(dash);
        out.line(format_args!("cluster     {id}"))?;
        out.line(format_args!("controller  {controller}"))?;
        if let Some(Description { registry, .. }) = &self.members {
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
        out.line(format_args!("topics      {}{note}", self.topics.len()))?;
        out.line(format_args!("partitions  {}", self.partitions()))?;
        if let Some(FeatureLevels {
            finalized,
            supported,
        }) = self.levels
        {
            let note = if finalized < supported {
                format!(" (upgrade to {supported} with `laminarmq cluster finalize-upgrade`)")
            } else {
                String::new()
            };
            out.line(format_args!("features    level {finalized}{note}"))?;
        }
        Ok(())
    }

    fn nodes_table(&self) -> Table {
        let mut table = Table::new(&[
            ("NODE", Align::Right),
            ("ADDRESS", Align::Left),
            ("RACK", Align::Left),
            ("LEADS", Align::Right),
            ("REPLICAS", Align::Right),
            ("SIZE", Align::Right),
            ("FREE", Align::Right),
            ("DISK", Align::Right),
            ("STATE", Align::Left),
        ]);
        for node in &self.cluster.nodes {
            let (leads, holds) = self.load(node);
            let [size, free, total] = self
                .sizes(node)
                .map(|it| it.map_or_else(dash, human::bytes));
            let state = match self.state(node) {
                NodeState::Active => String::new(),
                other => format!(", {}", other.name()),
            };
            table.row([
                node.id.to_string(),
                node.address.to_string(),
                node.rack.clone().unwrap_or_else(dash),
                leads.to_string(),
                holds.to_string(),
                size,
                free,
                total,
                match self.silent.get(&node.id) {
                    None => format!("up{state}"),
                    Some(error) => format!("down{state}: {error}"),
                },
            ]);
        }
        table
    }

    fn json(&self) -> Value {
        let nodes = self.cluster.nodes.iter().map(|node| {
            let (leads, holds) = self.load(node);
            let [size, free, total] = self.sizes(node);
            json!({
                "node": node.id,
                "host": node.address.host,
                "port": node.address.port,
                "rack": node.rack,
                "leads": leads,
                "replicas": holds,
                "bytes": size,
                "disk_free_bytes": free,
                "disk_total_bytes": total,
                "state": self.state(node),
                "up": !self.silent.contains_key(&node.id),
            })
        });
        json!({
            "cluster": self.cluster.id,
            "controller": self.cluster.controller,
            "nodes": nodes.collect::<Vec<_>>(),
            "voters": self.members.as_ref().map(|it| &it.registry.voters),
            "topics": self.topics.len(),
            "internal_topics": self.internal_topics(),
            "partitions": self.partitions(),
            "feature_level": self.levels.map(|levels| levels.finalized),
        })
    }
}

fn dash() -> String {
    String::from("-")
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
