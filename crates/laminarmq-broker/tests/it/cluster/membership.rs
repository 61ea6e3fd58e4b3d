//! Nodes that join, leave and change their addresses, and partitions that move.

mod addresses;
mod second_cluster;
mod two_nodes;

use super::*;
use laminarmq_broker::JoinConfig;
use laminarmq_broker::control::{self, ControlError, Description, NodeState, Registry, Request};
use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest,
};

async fn until(what: &str, mut is_reached: impl AsyncFnMut() -> bool) {
    in_time(what, async {
        while !is_reached().await {
            pause().await;
        }
    })
    .await;
}

/// The settings of a node without a list of nodes. Its ports are other ones at each start.
fn joining(dir: &TempDir, contacts: &[HostPort]) -> BrokerConfig {
    let mut config = config(dir.path());
    config.placement.rebalance_delay = None;
    config.join = Some(JoinConfig {
        contacts: contacts.to_vec(),
        listen: Some("127.0.0.1:0".parse().unwrap()),
        ..JoinConfig::default()
    });
    config
}

impl Trio {
    fn without_nodes() -> Self {
        Self {
            peers: Vec::new(),
            links: BTreeMap::new(),
            dirs: Vec::new(),
            running: BTreeMap::new(),
            settings: |_, _| {},
        }
    }

    fn contact(&self, node: i32) -> HostPort {
        self.address(node).to_string().parse().unwrap()
    }

    async fn until_registry(&self, node: i32, is_reached: impl Fn(&Registry) -> bool) -> Registry {
        let contact = self.contact(node);
        in_time("the registry", async {
            loop {
                match control::call::<Description>(&contact, &Request::Describe).await {
                    Ok((it, _)) if is_reached(&it.registry) => return it.registry,
                    _ => pause().await,
                }
            }
        })
        .await
    }

    /// Starts a node, and returns its id once node 1 takes it for partitions.
    async fn add(&mut self, config: BrokerConfig) -> i32 {
        let broker = in_time("the start", Broker::start(config)).await.unwrap();
        let node = broker.node_id();
        self.running.insert(node, broker);
        self.until_registry(1, |it| {
            it.state_of(node.unsigned_abs()) == Some(NodeState::Active)
        })
        .await;
        node
    }

    async fn remove(&self, node: i32) -> Result<(), ControlError> {
        let request = Request::SetState {
            node: control::NodeId::new(node).unwrap(),
            state: NodeState::Leaving,
        };
        control::call::<()>(&self.contact(1), &request)
            .await
            .map(drop)
    }

    async fn reassign(&self, replicas: Option<&[i32]>) -> ErrorCode {
        self.reassign_topic("t", replicas).await
    }

    async fn reassign_topic(&self, topic: &str, replicas: Option<&[i32]>) -> ErrorCode {
        let partitions = vec![ReassignablePartition {
            partition_index: 0,
            replicas: replicas.map(<[i32]>::to_vec),
        }];
        let topics = vec![ReassignableTopic {
            name: topic.to_owned(),
            partitions,
        }];
        let request = AlterPartitionReassignmentsRequest {
            topics,
            ..Default::default()
        };
        self.client(1).await.ask(1, &request).await.responses[0].partitions[0].error_code
    }

    /// The replicas that the move of `t` adds and removes.
    async fn moving(&self) -> Option<[Vec<i32>; 2]> {
        let request = ListPartitionReassignmentsRequest {
            topics: None,
            ..Default::default()
        };
        let it = self
            .client(1)
            .await
            .ask(0, &request)
            .await
            .topics
            .pop()?
            .partitions
            .pop()?;
        Some([it.adding_replicas, it.removing_replicas])
    }

    async fn move_to(&self, replicas: &[i32]) {
        assert_eq!(self.reassign(Some(replicas)).await, ErrorCode::NONE);
        until("the move", async || self.moving().await.is_none()).await;
        assert_eq!(self.led(1, "t").await[0].replica_nodes, replicas);
    }

    async fn with_a_record(settings: fn(i32, &mut BrokerConfig)) -> Self {
        let trio = Self::start_with(free_addresses(6), BTreeMap::new(), settings).await;
        for node in NODES {
            trio.until_registry(node, |it| {
                it.nodes.values().all(|it| !it.profile.address.is_empty())
            })
            .await;
        }
        trio.client(1).await.create("t", 1, &[]).await;
        trio.produce(1, "t", 0, &["a"]).await;
        trio
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_becomes_a_cluster_with_its_data() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let single = common::start(first.path()).await;
    let (mut client, cluster_id) = (
        Client::connect(single.kafka_addr()).await,
        single.cluster_id().to_owned(),
    );
    client.create("t", 1, &[]).await;
    client.produce("t", 0, batch(&["a"])).await;
    let refused = Broker::start(joining(
        &second,
        &[single.kafka_addr().to_string().parse().unwrap()],
    ))
    .await
    .unwrap_err();
    assert!(
        refused.to_string().contains("--cluster-listen"),
        "{refused}"
    );
    stop(single).await;

    let mut all = Trio::without_nodes();
    all.add(joining(&first, &[])).await;
    assert_eq!(all.add(joining(&second, &[all.contact(1)])).await, 2);
    assert_eq!(all.running[&2].cluster_id(), cluster_id);
    all.move_to(&[2]).await;
    assert_eq!(all.produce(1, "t", 0, &["b"]).await, 1);
    // The only voter returns at another address.
    all.stop(1).await;
    all.add(joining(&first, &[])).await;
    assert!(!first.path().join("topics/t-0").exists());
    all.move_to(&[1]).await;
    assert_eq!(all.read(1, "t", 0, 2).await, ["a", "b"]);
    all.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_its_directory_begins_no_second_cluster() {
    let mut trio = Trio::with_a_record(|_, _| {}).await;
    trio.stop(3).await;
    let empty = tempfile::tempdir().unwrap();
    let third_node = |contacts| {
        let mut config = joining(&empty, contacts);
        config.join.as_mut().unwrap().listen = Some(trio.peers[2].clone());
        config
    };
    let [alone, with_contact] = [&[], &trio.peers[1..2]].map(third_node);
    let started = in_time("the start", Broker::start(alone)).await;
    let error = started.err().map(|it| it.to_string()).unwrap_or_default();
    assert!(error.contains("would begin a new cluster"), "{error}");

    // The directory has not kept the id 1 of the cluster that it would have begun.
    assert_eq!(trio.add(with_contact).await, 3);
    assert_eq!(trio.read(3, "t", 0, 1).await, ["a"]);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_control_requests_are_refused_and_change_nothing() {
    let trio = Trio::with_a_record(|_, _| {}).await;
    let before = trio.until_registry(1, |_| true).await;
    let join = |node: &str, address: &str, directory: &str| {
        format!(r#"{{"Join":{{"node":{node},"address":"{address}","directory":"{directory}"}}}}"#)
    };
    let set_state = |node, state| format!(r#"{{"SetState":{{"node":{node},"state":"{state}"}}}}"#);
    let replicas = |count| {
        format!(r#"{{"AlterReplication":{{"topic":"t","replicas":{count},"dry_run":false}}}}"#)
    };
    let mut client = trio.client(1).await;
    for request in [
        "{\"Join\":{".to_owned(),
        "\"Restart\"".to_owned(),
        "[".repeat(1000),
        " ".repeat(1 << 20) + "\"Describe\"",
        join("-1", "127.0.0.1:1", "a"),
        join("4294967296", "127.0.0.1:1", "a"),
        join("null", "", "a"),
        join("null", "127.0.0.1:port", "a"),
        join("null", "127.0.0.1:1", "a\\nb"),
        join("null", "127.0.0.1:1", &"a".repeat(2000)),
        join("null", &trio.peers[0].to_string(), "a"),
        set_state(9, "Leaving"),
        set_state(2, "Gone"),
        replicas(0),
        replicas(4),
    ] {
        let length = u32::try_from(request.len() + 4).unwrap().to_be_bytes();
        client
            .write(&[&length[..], b"LMQC", request.as_bytes()].concat())
            .await;
        let response = client.receive_frame().await.expect("a response");
        let is_refused = response.starts_with(br#"{"Err":{"Refused":"#);
        assert!(is_refused, "{request:.100}: {response:?}");
    }
    assert_eq!(trio.until_registry(1, |_| true).await, before);
    assert_eq!(trio.produce(1, "t", 0, &["b"]).await, 1);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_waits_for_its_node_and_can_be_cancelled() {
    let mut trio = Trio::with_a_record(|_, _| {}).await;
    assert_eq!(
        trio.reassign(Some(&[1, 9])).await,
        ErrorCode::INVALID_REPLICA_ASSIGNMENT
    );
    trio.stop(3).await;
    trio.move_to(&[1, 2]).await;
    assert_eq!(trio.reassign(Some(&[1, 3])).await, ErrorCode::NONE);
    until("the new replica", async || {
        trio.led(1, "t").await[0].replica_nodes.len() == 3
    })
    .await;
    assert_eq!(trio.produce(1, "t", 0, &["b"]).await, 1);
    assert_eq!(trio.moving().await, Some([vec![3], vec![2]]));
    assert_eq!(trio.reassign(None).await, ErrorCode::NONE);
    until("the cancellation", async || trio.moving().await.is_none()).await;
    assert_eq!(
        trio.reassign(None).await,
        ErrorCode::NO_REASSIGNMENT_IN_PROGRESS
    );

    // Node 3 still has the files of its first replica.
    assert_eq!(trio.reassign(Some(&[3])).await, ErrorCode::NONE);
    until("the new replica", async || {
        trio.led(1, "t").await[0].replica_nodes.len() == 3
    })
    .await;
    trio.start_nodes(&[3]).await;
    until("the move", async || trio.moving().await.is_none()).await;
    assert_eq!(trio.read(3, "t", 0, 2).await, ["a", "b"]);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_is_replaced_and_refuses_to_start() {
    let mut trio = Trio::with_a_record(|_, _| {}).await;
    trio.stop(3).await;
    assert!(
        trio.remove(3)
            .await
            .unwrap_err()
            .to_string()
            .contains("add a node first")
    );
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(trio.add(joining(&dir, &trio.peers[1..2])).await, 4);
    until("the request", async || trio.remove(3).await.is_ok()).await;
    trio.until_registry(1, |it| it.state_of(3).is_none()).await;
    let refused = in_time("the start", Broker::start(trio.config(3)))
        .await
        .unwrap_err();
    assert!(
        refused.to_string().contains("node 3 was removed"),
        "{refused}"
    );
    // Node 4 has its vote, in the partition and in the metadata.
    trio.stop(2).await;
    assert_eq!(trio.produce(1, "t", 0, &["b"]).await, 1);
    trio.client(4).await.create("later", 1, &[]).await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_two_concurrent_removals_is_accepted() {
    let mut trio = Trio::with_a_record(|_, _| {}).await;
    let dir = tempfile::tempdir().unwrap();
    trio.add(joining(&dir, &trio.peers[..1])).await;
    let (three, four) = tokio::join!(trio.remove(3), trio.remove(4));
    let ((Ok(()), Err(error)) | (Err(error), Ok(()))) = (&three, &four) else {
        panic!("{three:?}, {four:?}");
    };
    assert!(error.to_string().contains("add a node first"), "{error}");
    let registry = trio.until_registry(1, |it| it.nodes.len() == 3).await;
    assert_eq!(registry.voters.len(), 3);
    let removed = if three.is_ok() { 3 } else { 4 };
    drop(trio.running.remove(&removed));
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_that_waits_for_a_node_is_reported() {
    let mut trio = Trio::with_a_record(|_, _| {}).await;
    let dir = tempfile::tempdir().unwrap();
    trio.add(joining(&dir, &trio.peers[..1])).await;
    trio.stop(4).await;
    until("the request", async || trio.remove(3).await.is_ok()).await;
    until("the reason", async || {
        let described = control::call::<Description>(&trio.contact(1), &Request::Describe).await;
        let blocked = described.unwrap().0.blocked;
        matches!(&blocked[..], [it] if it.node.get() == 3 && it.reason.contains("to node 4"))
    })
    .await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_keeps_its_cluster_when_the_list_changes() {
    let mut trio =
        Trio::with_a_record(|_, config| config.cluster.as_mut().unwrap().cluster_id = None).await;
    trio.stop(3).await;
    trio.peers[2] = free_addresses(1).remove(0);
    trio.start_nodes(&[3]).await;
    trio.until_registry(1, |it| it.node_at(&trio.peers[2].to_string()).is_some())
        .await;
    // An empty directory learns the id of the cluster, which no longer follows from the list.
    trio.stop(2).await;
    trio.dirs[1] = tempfile::tempdir().unwrap();
    trio.start_nodes(&[2]).await;
    trio.move_to(&[2]).await;
    assert_eq!(trio.read(2, "t", 0, 1).await, ["a"]);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_read_from_the_replica_in_their_rack() {
    let trio =
        Trio::with_a_record(|node, config| config.placement.rack = Some(format!("rack-{node}")))
            .await;
    let leader = trio.led(1, "t").await[0].leader_id;
    let follower = leader % 3 + 1;
    let fetch = async |node, rack: i32, offset| {
        let mut request = common::fetch_request("t", &[(0, offset)]);
        request.rack_id = format!("rack-{rack}");
        trio.client(node)
            .await
            .ask(12, &request)
            .await
            .responses
            .remove(0)
            .partitions
            .remove(0)
    };
    until("a redirect", async || {
        fetch(leader, follower, 0).await.preferred_read_replica == follower
    })
    .await;
    until("the record", async || {
        common::values(&fetch(follower, follower, 0).await) == ["a"]
    })
    .await;
    assert_eq!(common::values(&fetch(leader, 9, 0).await), ["a"]);
    assert_eq!(
        fetch(follower, 9, 0).await.error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(
        fetch(follower, follower, 5).await.error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(
        fetch(leader, follower, 5).await.error_code,
        ErrorCode::OFFSET_OUT_OF_RANGE
    );
    trio.stop_all().await;
}
