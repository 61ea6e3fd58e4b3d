//! The first node comes up with an empty data directory while the others are down.

use super::*;
use laminarmq_broker::Running;

/// Returns the second cluster, which node 1 has begun, and the starts of the two other nodes of the first.
async fn split(dirs: &[TempDir; 4], cluster_id: Option<&str>) -> (Trio, JoinSet<Running>) {
    let ports = free_addresses(NODES.len());
    let settings = |dir, at: usize| {
        let mut config = joining(dir, if at == 0 { &[] } else { &ports[..1] });
        let join = config.join.as_mut().unwrap();
        join.listen = Some(ports[at].clone());
        join.cluster_id = cluster_id.map(str::to_owned);
        config
    };
    let [used @ .., empty] = dirs;
    let mut all = Trio::without_nodes();
    for (at, dir) in used.iter().enumerate() {
        all.add(settings(dir, at)).await;
    }
    create(&mut all.client(1).await, "t", 1, 3).await;
    all.produce(1, "t", 0, &["a"]).await;
    until("three voters that are in sync", async || {
        let described = control::call::<Description>(&all.contact(1), &Request::Describe).await;
        described.is_ok_and(|(cluster, _)| cluster.voters_in_sync.len() == NODES.len())
    })
    .await;
    // The voters count as in sync while their change still needs the first node. A command without that node shows that it has ended.
    all.stop(1).await;
    create(&mut all.client(2).await, "u", 1, 3).await;
    all.stop_all().await;

    let mut second = Trio::without_nodes();
    second.add(settings(empty, 0)).await;
    let start = |config| async { Broker::start(config).await.unwrap() };
    let starting = [1, 2].map(|at| start(settings(&used[at], at)));
    (second, JoinSet::from_iter(starting))
}

/// Waits until the other nodes serve the record of the first cluster.
async fn continued(starting: JoinSet<Running>) -> Trio {
    let mut majority = Trio::without_nodes();
    for broker in in_time("the start", starting.join_all()).await {
        majority.running.insert(broker.node_id(), broker);
    }
    assert_eq!(majority.read(2, "t", 0, 1).await, ["a"]);
    majority
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_goes_on_if_its_contact_has_begun_a_second_cluster() {
    let dirs = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let (second, starting) = split(&dirs, None).await;
    let majority = continued(starting).await;
    let contact = second.contact(1);
    until("the report of both callers", async || {
        let report = control::call::<control::health::NodeReport>(&contact, &Request::Health).await;
        report.unwrap().0.findings.iter().any(|finding| {
            let callers = finding.summary.matches(" at 127.").count();
            finding.kind == control::health::Kind::SecondCluster
                && finding.is_problem()
                && callers == 2
        })
    })
    .await;
    second.stop_all().await;
    majority.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_cluster_with_the_id_of_the_first_stops() {
    let dirs = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let (mut second, starting) = split(&dirs, Some("shop")).await;
    let first_node = second.running.remove(&1).unwrap();
    let failure = in_time("the failure", first_node.failed()).await;
    assert!(failure.reason.contains("a second cluster"), "{failure}");
    // As the binary does. The result repeats the failure.
    let _ = first_node.shutdown().await;
    let majority = continued(starting).await;
    assert_eq!(majority.produce(3, "t", 0, &["b"]).await, 1);
    majority.stop_all().await;
}
