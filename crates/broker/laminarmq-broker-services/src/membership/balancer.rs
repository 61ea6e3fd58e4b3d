//! Proposes the profile of this node, the reports of its partitions, and, while it leads the metadata group, what the balancer
//! decides. A proposal that fails is derived again, and one that is outdated has no effect.

use crate::NodeContext;
use crate::membership::observe;
use laminarmq_broker_engine::controller::Proposer;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::{BALANCE_INTERVAL, MOVES_PER_COMMAND_MAX};
use laminarmq_metadata::Command;
use laminarmq_metadata::balance::{BalanceSettings, Balancer};
use laminarmq_types::ShardError;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::{NodeCommand, NodeProfile};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

/// Bypasses the controller, which must go on with other requests while there is no quorum.
async fn propose(context: &NodeContext, command: Command) {
    let command = command.guarded();
    let proposer = Proposer {
        router: &context.router,
        cluster: &context.cluster,
    };
    let result: Result<_, ShardError> =
        async { proposer.propose(command.encode().into()).await?.await }.await;
    if let Err(error) = result {
        tracing::debug!(%error, "cannot change nodes or assignments now, retrying");
    }
}

/// Proposes what the partitions of this node report about their moves.
pub async fn forward_reports(context: Arc<NodeContext>, mut reports: mpsc::Receiver<MoveCommand>) {
    let mut moves = Vec::new();
    while reports.recv_many(&mut moves, MOVES_PER_COMMAND_MAX).await > 0 {
        propose(&context, Command::Moves(std::mem::take(&mut moves))).await;
    }
}

/// Returns the command that reports the profile of this node, unless the registry has it.
pub fn describe(context: &NodeContext) -> Option<Command> {
    let cluster = &context.cluster;
    let profile = NodeProfile {
        address: cluster.nodes.own_address.clone(),
        rack: context.config.placement.rack.clone().unwrap_or_default(),
        disk_bytes: context.disk.space.numbers().measure.total,
    };
    context
        .image()
        .registry()
        .describe(cluster.me, &profile)
        .map(Command::Nodes)
}

pub async fn run(node: Arc<NodeContext>) {
    let context = &*node;
    let cluster = &node.cluster;
    // Such a node has no registry.
    if !cluster.has_port {
        return;
    }
    let placement = &context.config.placement;
    let settings = BalanceSettings {
        delay: placement.rebalance_delay,
        node_timeout: placement.node_timeout,
    };
    let mut balancer = Balancer::new(settings);
    let mut pace = interval(BALANCE_INTERVAL);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let image = context.image();
        let now = context.env.monotonic();
        let leads = context
            .router
            .route(METADATA_GROUP)
            .is_some_and(|it| it.watch.status().leads);
        if let Some(command) = describe(context) {
            propose(context, command).await;
        } else if !leads {
            balancer = Balancer::new(settings);
        } else if balancer.is_due(&image, now) {
            let sizes = cluster.replica_sizes(&context.router).await;
            let members = context
                .describe_replica(METADATA_GROUP)
                .await
                .ok()
                .and_then(|it| it.settled_members);
            let image = context.image();
            let node = Arc::clone(&node);
            let planning = blocking(move || {
                let view = observe(&node, &image, &sizes);
                (balancer.step(view, members.as_ref(), now), balancer)
            });
            // The runtime is shutting down.
            let Some((commands, used)) = planning.await else {
                return;
            };
            balancer = used;
            for command in commands {
                log(&command);
                propose(context, command).await;
            }
        }
    }
}

fn log(command: &Command) {
    match command {
        Command::Moves(moves) => tracing::info!(
            partitions = moves.len(),
            "moving partitions or changing their preferred leaders"
        ),
        Command::Nodes(NodeCommand::SetVoters(voters)) => {
            let nodes: Vec<_> = voters.iter().map(|it| it.get()).collect();
            tracing::info!(?nodes, "changing the voters of the metadata group");
        }
        Command::Nodes(NodeCommand::Remove(node)) => {
            tracing::info!(%node, "removing the node from the cluster");
        }
        _ => {}
    }
}
