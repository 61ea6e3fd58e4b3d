//! The list of the background tasks of a node, the same with and without other nodes. The [`Supervisor`] watches and stops them.

use laminarmq_backup::Agent;
use laminarmq_broker_engine::errands::Errand;
use laminarmq_broker_http::Api;
use laminarmq_broker_kafka::connections::Listener;
use laminarmq_broker_kafka::{forwarded_responder, relay};
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::cluster::{self, Cluster, ClusterHandle};
use laminarmq_broker_node::disk::data_dir::{DataDir, InDoubt};
use laminarmq_broker_node::limits::DRAIN_WAIT_MAX;
use laminarmq_broker_node::net::Sockets;
use laminarmq_broker_services::control::node_port;
use laminarmq_broker_services::disks::{free_space, growth, scrub, sealed_segments, watchdog};
use laminarmq_broker_services::membership::{balancer, feature_levels};
use laminarmq_broker_services::tiering;
use laminarmq_broker_services::transactions::{delivery, errands};
use laminarmq_broker_services::{
    NodeContext, RequestContext, backup, clock_checks, compaction, founding, groups, leaders,
    power_loss, producers, queues, reconciliation, retention, schemas, topic_restore,
};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Starts what the replicas need to take part in their groups.
pub(super) fn start_cluster(
    tasks: &mut Supervisor,
    cluster: &Cluster,
    router: &Arc<Router>,
    failure: &FailStop,
) {
    let it = || cluster.clone();
    let router = || Arc::clone(router);
    tasks.spawn("ticks", cluster::send_ticks(it(), router()));
    tasks.spawn("leader reports", cluster::report_leaders(it(), router()));
    tasks.spawn("ISR reports", cluster::report_in_sync_replicas(it()));
    tasks.spawn("disk reports", cluster::report_full_disk(it()));
    tasks.spawn("slow disk reports", cluster::report_slow_disk(it()));
    tasks.spawn("offline reports", cluster::report_offline_replicas(it()));
    tasks.spawn("address reports", cluster::report_client_addresses(it()));
    tasks.spawn(
        "epoch reports",
        cluster::report_epochs(it(), failure.clone()),
    );
    tasks.spawn(
        "leader discovery",
        cluster::discover_leaders(it(), router()),
    );
    tasks.spawn("detours", cluster::find_detours(it(), router()));
    tasks.spawn(
        "rejections",
        cluster::watch_rejections(it(), failure.clone()),
    );
}

/// Starts the watchdog of the disk, and the checks of its free space. Opening the partitions may already need the reserve.
pub(super) fn start_disk_checks(
    tasks: &mut Supervisor,
    dir: &DataDir,
    router: Arc<Router>,
    cluster: Cluster,
) {
    let watching = watchdog::run(dir.root().to_owned(), Arc::clone(&router), cluster.clone());
    tasks.spawn("watchdog", watching);
    let space = Arc::clone(dir.space());
    tasks.spawn("free space", free_space::run(space, router, cluster));
}

/// Starts to carry markers and questions between partitions and transaction coordinators, and serves the requests of other nodes
/// to the coordinators here.
pub(super) fn start_transactions(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    to_run: mpsc::Receiver<Errand>,
) {
    node.cluster
        .transaction_requests
        .set(delivery::responder(node));
    node.cluster
        .restore_requests
        .set(reconciliation::responder(node));
    tasks.spawn("transactions", errands::run(Arc::clone(node), to_run));
}

/// Starts the periodic work, once the partitions are open.
pub(super) fn start_periodic(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    dir: &Arc<DataDir>,
) -> io::Result<()> {
    let it = || Arc::clone(node);
    let its_dir = || Arc::clone(dir);
    node.router.disk.set_started();
    tasks.spawn_thread("compaction", compaction::run(it(), its_dir()))?;
    tasks.spawn(
        "request memory",
        Arc::clone(&node.budgets.requests).supervise(),
    );
    tasks.spawn(
        "response memory",
        Arc::clone(&node.budgets.responses).supervise(),
    );
    tasks.spawn("producer state", producers::task::run(it()));
    tasks.spawn("schemas", schemas::follow(it()));
    tasks.spawn("retention", retention::run(it()));
    tasks.spawn("queue timers", queues::tasks::send_clocks(it()));
    tasks.spawn("queue checks", queues::tasks::check(it()));
    tasks.spawn("queue readers", queues::tasks::follow_readers(it()));
    tasks.spawn("queue tier reads", queues::tasks::read_tiers(it()));
    tasks.spawn("dead letters", queues::tasks::move_dead_letters(it()));
    tasks.spawn("schedules", queues::schedules::run_schedules(it()));
    tasks.spawn("log starts", groups::log_starts::run(it()));
    tasks.spawn("founding", founding::run(it()));
    tasks.spawn("growth", growth::run(it()));
    tasks.spawn("scrub", scrub::run(it()));
    tasks.spawn("sealed segments", sealed_segments::run(it()));
    tasks.spawn("preferred leaders", leaders::task::run(it()));
    tasks.spawn("feature levels", feature_levels::run(it()));
    tasks.spawn("clock checks", clock_checks::run(it(), its_dir()));
    if dir.shutdown_state().was_unclean() {
        // Until the groups are lowered, a restart must come to the same result.
        let groups = dir.shutdown_state().doubt();
        tasks.spawn("recovery mark", mark_recovered(its_dir(), it(), groups));
    }
    Ok(())
}

/// Starts to collect what the metrics and the probes need from the other nodes.
pub(super) fn start_monitoring(tasks: &mut Supervisor, node: &Arc<NodeContext>) {
    if node.config.http.is_some() {
        let node = Arc::clone(node);
        tasks.spawn("monitoring", async move {
            let context = RequestContext::internal(&node);
            let it = &node.monitoring;
            tokio::join!(
                it.catch_up.follow(context, &node.cluster),
                it.end_offsets.follow(context, &node.cluster)
            );
        });
    }
}

/// Starts to record the history for the console, and returns the HTTP API.
pub(super) fn start_api(tasks: &mut Supervisor, node: &Arc<NodeContext>) -> Api {
    let it = Arc::clone(node);
    tasks.spawn("history", async move {
        it.monitoring
            .history
            .record(RequestContext::internal(&it))
            .await;
    });
    Api::new(Arc::clone(node))
}

/// Starts the balancer, and serves control requests and forwarded requests on the port for nodes.
pub(super) async fn start_membership(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    handle: &mut ClusterHandle,
) {
    if let Some(command) = balancer::describe(node) {
        // A node that has joined takes partitions once it is ready. After a failure, the balancer retries.
        let _ = node.controller.propose(command).await;
    }
    node.cluster.forwarded.set(forwarded_responder(node));
    let reports = handle.serve(node_port::responder(node));
    tasks.spawn(
        "move reports",
        balancer::forward_reports(Arc::clone(node), reports),
    );
    tasks.spawn("balancer", balancer::run(Arc::clone(node)));
}

/// Starts the backup and the restores of topics, once a secured node has its first user and its keys.
pub(super) fn start_backup(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    agent: Option<Arc<Agent>>,
) -> io::Result<()> {
    let restoring = topic_restore::task::run(Arc::clone(node));
    let Some(agent) = agent else {
        // It only reports that the node has no backup, which needs no thread.
        tasks.spawn("restores", restoring);
        return Ok(());
    };
    tasks.spawn_thread("restores", restoring)?;
    tasks.spawn_thread("tier reads", tiering::task::run(Arc::clone(node)))?;
    tasks.spawn_thread("backup", backup::task::run(Arc::clone(node), agent))
}

/// Starts to accept Kafka clients, and the requests of the HTTP API of other nodes.
pub(super) fn start_listener(tasks: &mut Supervisor, node: &Arc<NodeContext>, sockets: Sockets) {
    node.cluster.relayed.set(relay::responder(node));
    tasks.spawn(
        "idle connections",
        Arc::clone(&node.clients.admission).watch(),
    );
    let listener = Listener::new(sockets, Arc::clone(node));
    tasks.spawn_graceful("Kafka port", listener.run(DRAIN_WAIT_MAX));
}

/// After a host crash: records when all entries that may have been lost are recovered.
async fn mark_recovered(dir: Arc<DataDir>, node: Arc<NodeContext>, groups: InDoubt) {
    power_loss::wait_until_settled(&node).await;
    groups.mark_recovered();
    if let Err(error) = dir.mark_recovered().await {
        node.failure.set(&error);
    }
}
