//! `laminarmq cluster drain|remove|rebalance`.

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::messages::{
    BlockedNode, Description, Lowering, NodeId, NodeState, PartitionMove, Remaining, Request,
    Subject,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};
use serde_json::json;

use super::moves::{self, Control, Meter, MoveArgs, POLL_INTERVAL};
use super::{BrokerArgs, JsonArgs, confirm};

pub(super) const DRAIN_EXAMPLES: &str = "\
Examples:
  laminarmq cluster drain 4
  laminarmq cluster drain 4 --cancel      the node takes partitions again

The node keeps running, and stays a part of the cluster.";

pub(super) const REMOVE_EXAMPLES: &str = "\
Examples:
  laminarmq cluster remove 4

Other nodes take over its replicas first; if it is lost, they copy them from each other. Then the node stops, and its id
is not used again.";

pub(super) const REBALANCE_EXAMPLES: &str = "\
Examples:
  laminarmq cluster rebalance --dry-run
  laminarmq cluster rebalance

A cluster does this by itself, unless its nodes have --rebalance-delay none.";

#[derive(Debug, Args)]
pub(super) struct NodeArgs {
    /// Id of the node
    node: NodeId,
    /// Stop this; the node takes partitions again
    #[arg(long)]
    cancel: bool,
    /// Do not ask before topics lose replicas because too few nodes are left
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    pub(super) common: MoveArgs,
}

#[derive(Debug, Args)]
pub(super) struct RebalanceArgs {
    /// Only print the plan
    #[arg(long)]
    dry_run: bool,
    /// Include the partitions whose nodes were chosen by hand, from now on
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

/// Drains or removes a node.
pub(super) async fn leave(args: &NodeArgs, state: NodeState) -> Result<(), Failure> {
    let node = args.node;
    let state = if args.cancel {
        NodeState::Active
    } else {
        state
    };
    let client = args.common.brokers.connect().await?;
    let mut control = Control::open(&client).await?;
    set_state(&mut control, args, state).await?;
    let mut reached = state.name();
    if !args.cancel && !args.common.no_wait {
        let mut meter = Meter::new();
        let mut shown = None;
        reached = loop {
            let has_partitions =
                meter.show(control.call(Request::Progress(Subject::Node(node))).await?);
            let cluster: Description = control.call(Request::Describe).await?;
            match cluster.registry.state_of(node.number()) {
                None => break "removed",
                Some(NodeState::Draining) if state == NodeState::Draining && !has_partitions => {
                    break "drained";
                }
                Some(now) if now == state || now == NodeState::Leaving => {
                    let blocked = cluster.blocked.into_iter().find(|it| it.node == node);
                    if let Some(it) = blocked.as_ref().filter(|_| blocked != shown) {
                        report_blocked(it)?;
                    }
                    shown = blocked;
                    clock::pause(POLL_INTERVAL).await;
                }
                Some(now) => {
                    return Err(Failure::failed(format_args!(
                        "another command has changed node {node}: it is {}",
                        now.name()
                    )));
                }
            }
        };
    }
    moves::print(
        args.common.json.json,
        &json!({ "node": node, "state": reached }),
        format_args!("node {node} is {reached}"),
    )
}

/// Asks first if topics lose replicas.
async fn set_state(
    control: &mut Control,
    args: &NodeArgs,
    state: NodeState,
) -> Result<(), Failure> {
    let node = args.node;
    let shrink = |dry_run| Request::Shrink {
        node,
        state,
        dry_run,
    };
    let mut lowering = Lowering::default();
    if !args.cancel {
        lowering = control.call(shrink(true)).await?;
    }
    if lowering.topics.count == 0 {
        return control.call(Request::SetState { node, state }).await;
    }
    output::warn(Harmless::Decided, &lowering);
    if !args.yes && !confirm::ask("Lower their replication factor?") {
        let hint = "add a node first, or repeat the command with --yes";
        return Err(Failure::failed("nothing was changed").hint(hint));
    }
    control.call::<Lowering>(shrink(false)).await.map(drop)
}

/// Fails if waiting does not help.
fn report_blocked(blocked: &BlockedNode) -> Result<(), Failure> {
    let BlockedNode { node, reason, .. } = blocked;
    let what = format!("node {node} cannot be emptied, and keeps waiting unless --cancel stops it");
    if blocked.is_permanent {
        return Err(Failure::failed(what).hint(reason));
    }
    output::warn(Harmless::Retried, format_args!("{what}: {reason}"));
    Ok(())
}

pub(super) async fn rebalance(args: &RebalanceArgs) -> Result<(), Failure> {
    let mut control = Control::open(&args.brokers.connect().await?).await?;
    let request = |dry_run| Request::Rebalance {
        dry_run,
        includes_pinned: args.all,
    };
    let size = |plan: &[PartitionMove]| {
        (
            plan.len() as u64,
            plan.iter()
                .map(|planned| planned.bytes)
                .fold(0, u64::saturating_add),
        )
    };
    let plan: Vec<PartitionMove> = control.call(request(true)).await?;
    moves::print_plan(&plan, args.json.json)?;
    if !args.dry_run {
        let mut meter = Meter::new();
        loop {
            let mut remaining: Remaining =
                control.call(Request::Progress(Subject::Cluster)).await?;
            let (partitions, bytes) = size(&control.call::<Vec<_>>(request(false)).await?);
            remaining.partitions += partitions;
            remaining.bytes = remaining.bytes.saturating_add(bytes);
            if !meter.show(remaining) {
                break;
            }
            clock::pause(POLL_INTERVAL).await;
        }
    }
    let (partitions, bytes) = size(&plan);
    let text = match (partitions, args.dry_run) {
        (0, true) => String::from("no further partitions need to move"),
        (_, true) => format!(
            "{} would change, and {} would be copied",
            human::plural(partitions, "partition"),
            human::bytes(bytes)
        ),
        (_, false) => String::from("the cluster is balanced"),
    };
    moves::print(
        args.json.json,
        &json!({ "partitions": partitions, "bytes": bytes, "moved": !args.dry_run }),
        text,
    )
}
