//! Clusters that were formed by `--join`, when addresses change or are wrong.

use super::*;

/// Starts three nodes, stops them, and starts all at new addresses. `contacts` selects from these: first the three for nodes, then
/// those for clients.
async fn check_moved_cluster(contacts: [Option<usize>; 3]) {
    let dirs = NODES.map(|_| tempfile::tempdir().unwrap());
    let mut all = Trio::without_nodes();
    // They are reserved now, so that none is an old one.
    let new = free_addresses(6);
    all.add(joining(&dirs[0], &[])).await;
    for dir in &dirs[1..] {
        all.add(joining(dir, &[all.contact(1)])).await;
    }
    create(&mut all.client(1).await, "t", 1, 3).await;
    all.produce(1, "t", 0, &["a"]).await;
    all.until_registry(1, |it| it.voters.len() == 3).await;
    all.stop_all().await;

    let mut starting = JoinSet::new();
    for (at, contact) in contacts.into_iter().enumerate() {
        let contacts = Vec::from_iter(contact.map(|it| new[it].clone()));
        let mut config = joining(&dirs[at], &contacts);
        config.join.as_mut().unwrap().listen = Some(new[at].clone());
        config.listen = new[NODES.len() + at].clone();
        starting.spawn(Broker::start(config));
    }
    let mut all = Trio::without_nodes();
    for started in in_time("the start", starting.join_all()).await {
        let broker = started.unwrap();
        all.running.insert(broker.node_id(), broker);
    }
    assert_eq!(all.read(1, "t", 0, 1).await, ["a"]);
    assert_eq!(all.produce(3, "t", 0, &["b"]).await, 1);
    all.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_forms_again_if_all_name_the_new_address_of_one_node() {
    check_moved_cluster([None, Some(0), Some(0)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_forms_again_if_contacts_are_ports_for_clients() {
    check_moved_cluster([Some(4), Some(5), Some(3)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contact_of_another_cluster_is_an_error() {
    let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut first = Trio::without_nodes();
    first.add(joining(&own, &[])).await;
    let own_id = first.running[&1].cluster_id().to_owned();
    first.stop_all().await;
    let mut second = Trio::without_nodes();
    second.add(joining(&other, &[])).await;

    let started = Broker::start(joining(&own, &[second.contact(1)]));
    let error = in_time("the start", started).await.unwrap_err().to_string();
    for part in [&own_id, second.running[&1].cluster_id(), "correct --join"] {
        assert!(error.contains(part), "{error}");
    }
    assert_eq!(second.until_registry(1, |_| true).await.nodes.len(), 1);
    second.stop_all().await;
}
