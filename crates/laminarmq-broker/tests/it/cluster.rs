//! Three nodes in this process with real connections: leaders, client routing, and loss of nodes.

mod away;
mod checkpoints;
mod compaction;
mod directories;
mod fencing;
mod in_sync;
mod leader_discovery;
mod leader_hints;
mod levels;
mod links;
mod listeners;
mod lost_files;
mod membership;
mod monitoring;
pub(crate) mod older_copies;
mod preferred_leaders;
mod share_groups;
mod slow_checks;

use crate::common::{self, Client, batch, config, in_time, pause, stop};
use laminarmq_broker::{Broker, BrokerConfig, ClusterConfig, HostPort, Member, NodeId, Running};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use laminarmq_kafka::messages::describe_configs::DescribeConfigsResource;
use laminarmq_kafka::messages::metadata::{MetadataRequestTopic, MetadataResponsePartition};
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::offset_fetch::OffsetFetchRequestTopic;
use laminarmq_kafka::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, FindCoordinatorRequest, MetadataRequest,
    OffsetCommitRequest, OffsetFetchRequest,
};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use tempfile::TempDir;
use tokio::task::JoinSet;

const NODES: [i32; 3] = [1, 2, 3];

struct Trio {
    peers: Vec<HostPort>,
    /// Addresses at which a node reaches another one, where they differ from `peers`.
    links: BTreeMap<(i32, i32), links::Link>,
    dirs: Vec<TempDir>,
    running: BTreeMap<i32, Running>,
    /// Further settings of a node.
    settings: fn(i32, &mut BrokerConfig),
}

fn free_addresses(count: usize) -> Vec<HostPort> {
    let free = laminarmq_testkit::free_addresses(count).into_iter();
    free.map(|it| it.to_string().parse().unwrap()).collect()
}

impl Trio {
    async fn start() -> Self {
        Self::start_on(free_addresses(NODES.len() * 2), BTreeMap::new()).await
    }

    async fn start_on(peers: Vec<HostPort>, links: BTreeMap<(i32, i32), links::Link>) -> Self {
        Self::start_with(peers, links, |_, _| {}).await
    }

    async fn start_with(
        peers: Vec<HostPort>,
        links: BTreeMap<(i32, i32), links::Link>,
        settings: fn(i32, &mut BrokerConfig),
    ) -> Self {
        let mut trio = Self {
            peers,
            links,
            dirs: NODES.iter().map(|_| tempfile::tempdir().unwrap()).collect(),
            running: BTreeMap::new(),
            settings,
        };
        trio.start_nodes(&NODES).await;
        trio
    }

    fn place(node: i32) -> usize {
        NODES.iter().position(|other| *other == node).unwrap()
    }

    async fn start_nodes(&mut self, nodes: &[i32]) {
        let mut starting = JoinSet::new();
        for node in nodes.iter().copied() {
            let config = self.config(node);
            starting.spawn(async move { (node, Broker::start(config).await) });
        }
        // The others wait for a node that fails, so its error must be reported first.
        while let Some(started) = in_time("the start", starting.join_next()).await {
            let (node, started) = started.unwrap();
            let started = started.unwrap_or_else(|error| panic!("node {node}: {error}"));
            self.running.insert(node, started);
        }
    }

    fn config(&self, node: i32) -> BrokerConfig {
        let place = Self::place(node);
        let mut config = config(self.dirs[place].path());
        config.listen = self.peers[NODES.len() + place].clone();
        config.http = Some("127.0.0.1:0".parse().unwrap());
        let member = |(other, peer): (&i32, &HostPort)| Member {
            node: NodeId::new(*other).unwrap(),
            peer: self
                .links
                .get(&(node, *other))
                .map_or_else(|| peer.clone(), |link| link.address.clone()),
        };
        config.cluster = Some(ClusterConfig {
            node: NodeId::new(node).unwrap(),
            members: NODES.iter().zip(&self.peers).map(member).collect(),
            listen: None,
            default_replication: 3,
            // Nodes may know each other by different addresses, and must not join the cluster of another test.
            cluster_id: Some(format!("trio-{}", self.peers[0].port)),
        });
        // Leaders change only when a test causes it.
        config.leader_rebalance_delay = None;
        config.placement.rebalance_delay = None;
        (self.settings)(node, &mut config);
        config
    }

    fn address(&self, node: i32) -> SocketAddr {
        self.running[&node].kafka_addr()
    }

    async fn client(&self, node: i32) -> Client {
        Client::connect(self.address(node)).await
    }

    async fn stop(&mut self, node: i32) {
        stop(self.running.remove(&node).unwrap()).await;
    }

    async fn stop_all(mut self) {
        // If they stopped one after another, the last one would have no quorum to finish with.
        let stopping: Vec<_> = std::mem::take(&mut self.running)
            .into_values()
            .map(|broker| tokio::spawn(stop(broker)))
            .collect();
        for stopping in stopping {
            stopping.await.unwrap();
        }
    }

    /// Returns the partitions of a topic as a node reports them, once a running node leads each of them.
    async fn led(&self, node: i32, topic: &str) -> Vec<MetadataResponsePartition> {
        let mut client = self.client(node).await;
        let looking = async {
            loop {
                let partitions = describe(&mut client, topic).await;
                let is_led =
                    |p: &MetadataResponsePartition| self.running.contains_key(&p.leader_id);
                if !partitions.is_empty() && partitions.iter().all(is_led) {
                    return partitions;
                }
                pause().await;
            }
        };
        in_time("a leader of every partition", looking).await
    }

    /// Returns the coordinator of a group, once it is a running node.
    async fn coordinator(&self, asked: i32, group: &str) -> i32 {
        let request = FindCoordinatorRequest {
            key: group.to_owned(),
            ..FindCoordinatorRequest::default()
        };
        let looking = async {
            loop {
                let answer = self.client(asked).await.ask(2, &request).await;
                if self.running.contains_key(&answer.node_id) {
                    return answer.node_id;
                }
                pause().await;
            }
        };
        in_time("a coordinator", looking).await
    }

    /// Produces to the current leader of the partition.
    async fn produce(&self, asked: i32, topic: &str, partition: i32, values: &[&str]) -> i64 {
        let trying = async {
            loop {
                let led = self.led(asked, topic).await;
                let leader = led[usize::try_from(partition).unwrap()].leader_id;
                let mut client = self.client(leader).await;
                let answer = client.produce(topic, partition, batch(values)).await;
                match answer.error_code {
                    ErrorCode::NONE => return answer.base_offset,
                    // A new leader may not know the new topic yet, or may not have received responses from enough
                    // followers.
                    ErrorCode::NOT_LEADER_OR_FOLLOWER
                    | ErrorCode::NOT_ENOUGH_REPLICAS
                    | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => pause().await,
                    other => panic!("{other}"),
                }
            }
        };
        in_time("a produce", trying).await
    }

    /// Waits until the leaders of all partitions report that all replicas are in sync.
    async fn until_whole(&self) {
        let waiting = async {
            for running in self.running.values() {
                let http = running.http_addr().unwrap();
                let mut before = Vec::new();
                loop {
                    let page = common::http::get(http, "/metrics").await.body;
                    let short = short(&page);
                    if short.is_empty() {
                        break;
                    }
                    if short != before {
                        println!("{short:?}");
                    }
                    before = short;
                    pause().await;
                }
            }
        };
        in_time("all replicas", waiting).await;
    }

    /// Reads a partition from its leader, until it has at least `count` values.
    async fn read(&self, asked: i32, topic: &str, partition: i32, count: usize) -> Vec<String> {
        let reading = async {
            loop {
                let led = self.led(asked, topic).await;
                let leader = led[usize::try_from(partition).unwrap()].leader_id;
                let mut client = self.client(leader).await;
                let read = client.fetch(topic, partition, 0).await;
                if read.error_code == ErrorCode::NONE {
                    let values = common::values(&read);
                    if values.len() >= count {
                        return values;
                    }
                }
                pause().await;
            }
        };
        in_time("a read", reading).await
    }
}

/// Returns the metrics of partitions, and of the metadata, that lack an in-sync replica.
fn short(page: &str) -> Vec<String> {
    let is_short = |line: &&str| {
        line.starts_with("kafka_topic_partition_under_replicated_partition{")
            && line.ends_with(" 1")
            || line.starts_with("laminarmq_metadata_replicas_in_sync ") && !line.ends_with(" 3")
    };
    let short = page.lines().filter(is_short);
    short.map(str::to_owned).collect()
}

async fn describe(client: &mut Client, topic: &str) -> Vec<MetadataResponsePartition> {
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic {
            name: Some(topic.to_owned()),
            ..MetadataRequestTopic::default()
        }]),
        ..MetadataRequest::default()
    };
    let mut answer = client.ask(9, &request).await;
    answer.topics.remove(0).partitions
}

/// Returns a setting as the node's DescribeConfigs response has it.
async fn setting(client: &mut Client, node: i32, name: &str) -> Option<String> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: 4,
            resource_name: node.to_string(),
            configuration_keys: Some(vec![name.to_owned()]),
        }],
        ..DescribeConfigsRequest::default()
    };
    let mut answer = client.ask(4, &request).await;
    answer.results.remove(0).configs.remove(0).value
}

async fn create(client: &mut Client, topic: &str, partitions: i32, replicas: i16) {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: topic.to_owned(),
            num_partitions: partitions,
            replication_factor: replicas,
            ..CreatableTopic::default()
        }],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    };
    // Clients repeat a request that has arrived during an election.
    let asking = async {
        loop {
            let answer = client.ask(7, &request).await;
            if answer.topics[0].error_code != ErrorCode::NOT_CONTROLLER {
                break answer;
            }
        }
    };
    let answer = in_time("a controller", asking).await;
    assert_eq!(answer.topics[0].error_code, ErrorCode::NONE, "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn topic_created_on_any_node_is_known_to_all() {
    let trio = Trio::start().await;
    for (number, node) in NODES.into_iter().enumerate() {
        let topic = format!("t{number}");
        create(&mut trio.client(node).await, &topic, 4, 3).await;
        let mut seen = Vec::new();
        for asked in NODES {
            let led = trio.led(asked, &topic).await;
            for partition in &led {
                let mut nodes = partition.replica_nodes.clone();
                nodes.sort_unstable();
                assert_eq!(nodes, NODES);
            }
            seen.push(led.iter().map(|p| p.leader_id).collect::<Vec<_>>());
        }
        assert_eq!(seen[0].len(), 4);
    }
    let mut client = trio.client(1).await;
    let factor = setting(&mut client, 1, "default.replication.factor").await;
    assert_eq!(factor.as_deref(), Some("3"));
    let all = client
        .ask(
            9,
            &MetadataRequest {
                topics: Some(vec![]),
                ..MetadataRequest::default()
            },
        )
        .await;
    let mut brokers: Vec<_> = all.brokers.iter().map(|b| (b.node_id, b.port)).collect();
    brokers.sort_unstable();
    let real = NODES.map(|node| (node, i32::from(trio.address(node).port())));
    assert_eq!(brokers, real);
    trio.stop_all().await;
}

/// With random leaders, one topic in seven hundred would pass by chance. On a busy host, a node may miss its chance to
/// campaign first.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn first_replica_leads_new_partition() {
    let trio = Trio::start().await;
    let mut client = trio.client(1).await;
    let mut leads_first = false;
    for number in 0..5 {
        let topic = format!("t{number}");
        create(&mut client, &topic, 6, 3).await;
        let led = trio.led(1, &topic).await;
        leads_first = led.iter().all(|p| p.replica_nodes[0] == p.leader_id);
        let led: Vec<_> = led
            .iter()
            .map(|p| (&p.replica_nodes, p.leader_id))
            .collect();
        println!("{led:?}");
        if leads_first {
            break;
        }
    }
    assert!(leads_first);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn acknowledged_records_survive_loss_of_each_node() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(2).await, "t", 1, 3).await;
    assert_eq!(trio.produce(1, "t", 0, &["a", "b"]).await, 0);
    let mut expected = vec!["a".to_owned(), "b".to_owned()];
    for gone in NODES {
        trio.stop(gone).await;
        let asked = if gone == 1 { 2 } else { 1 };
        let value = format!("without {gone}");
        let base = trio.produce(asked, "t", 0, &[&value]).await;
        assert_eq!(base, i64::try_from(expected.len()).unwrap());
        expected.push(value);
        assert_eq!(trio.read(asked, "t", 0, expected.len()).await, expected);
        trio.start_nodes(&[gone]).await;
    }
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_without_replica_redirects_clients_to_leader() {
    let trio = Trio::start().await;
    create(&mut trio.client(1).await, "few", 6, 1).await;
    for asked in NODES {
        let led = trio.led(asked, "few").await;
        for (number, partition) in (0..).zip(&led) {
            assert_eq!(partition.replica_nodes, [partition.leader_id]);
            let mut client = trio.client(asked).await;
            let answer = client.produce("few", number, batch(&["x"])).await;
            let right = partition.leader_id == asked;
            let expected = if right {
                ErrorCode::NONE
            } else {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            };
            assert_eq!(answer.error_code, expected);
        }
    }
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn committed_offsets_survive_loss_of_coordinator() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    let commit = OffsetCommitRequest {
        group_id: "g".to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: 42,
                ..OffsetCommitRequestPartition::default()
            }],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    };
    // On a busy host, the group may have another coordinator before the request arrives.
    let committing = async {
        loop {
            let first = trio.coordinator(1, "g").await;
            let answer = trio.client(first).await.ask(8, &commit).await;
            if answer.topics[0].partitions[0].error_code == ErrorCode::NONE {
                return first;
            }
            pause().await;
        }
    };
    let first = in_time("a commit", committing).await;
    let elsewhere = NODES.into_iter().find(|node| *node != first).unwrap();
    let answer = trio.client(elsewhere).await.ask(8, &commit).await;
    let code = answer.topics[0].partitions[0].error_code;
    assert_eq!(
        code,
        ErrorCode::NOT_COORDINATOR,
        "only its coordinator decides"
    );

    trio.stop(first).await;
    let fetch = OffsetFetchRequest {
        group_id: "g".to_owned(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: "t".to_owned(),
            partition_indexes: vec![0],
        }]),
        ..OffsetFetchRequest::default()
    };
    let fetching = async {
        loop {
            let now = trio.coordinator(elsewhere, "g").await;
            let answer = trio.client(now).await.ask(5, &fetch).await;
            if answer.error_code == ErrorCode::NONE {
                return answer.topics[0].partitions[0].committed_offset;
            }
            pause().await;
        }
    };
    assert_eq!(in_time("the offset", fetching).await, 42);
    trio.stop_all().await;
}

/// Simulates a host crash of a node that did not sync: truncates a log to `bytes`, and records an unclean shutdown.
fn crash_machine(dir: &std::path::Path, partition: &str, bytes: u64) {
    let folder = dir.join("topics").join(partition);
    let log = folder.join("00000000000000000001.log");
    let file = std::fs::OpenOptions::new().write(true).open(log).unwrap();
    assert!(file.metadata().unwrap().len() > bytes);
    file.set_len(bytes).unwrap();
    // The index states that its entries are synced, which was true after the clean shutdown.
    std::fs::remove_file(folder.join("00000000000000000001.index")).unwrap();
    let boot = dir.join("boot.json");
    let record = std::fs::read_to_string(&boot).unwrap();
    assert!(record.contains("\"clean\": true"), "{record}");
    let before = r#"{"version": 1, "boot_id": "of another start", "clean": false}"#;
    std::fs::write(boot, before).unwrap();
}

/// With `flush=os`, a node recovers its acknowledged records from the others. Only then `boot.json` shows the recovery.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_recovers_unsynced_records_after_host_crash() {
    let mut trio = Trio::start().await;
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "t".to_owned(),
            num_partitions: 1,
            replication_factor: 3,
            configs: vec![CreatableTopicConfig {
                name: "flush".to_owned(),
                value: Some("os".to_owned()),
            }],
            ..CreatableTopic::default()
        }],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    };
    let answer = trio.client(1).await.ask(7, &request).await;
    assert_eq!(answer.topics[0].error_code, ErrorCode::NONE, "{answer:?}");
    let mut expected = Vec::new();
    for number in 0..20 {
        let value = number.to_string();
        trio.produce(1, "t", 0, &[&value]).await;
        expected.push(value);
    }
    trio.until_whole().await;
    // A follower crashes: its leader continues, and relies on the lost entries.
    let leader = trio.led(1, "t").await[0].leader_id;
    let crashed = NODES.into_iter().find(|node| *node != leader).unwrap();
    let place = Trio::place(crashed);
    // The state as it was on disk while the node ran: the commit index is persisted only from time to time.
    let state = trio.dirs[place].path().join("raft-state");
    let saved = std::fs::read(&state).unwrap();
    trio.stop(crashed).await;
    std::fs::write(&state, saved).unwrap();
    crash_machine(trio.dirs[place].path(), "t-0", 300);
    trio.start_nodes(&[crashed]).await;
    trio.until_whole().await;
    let boot = trio.dirs[place].path().join("boot.json");
    let settled = async {
        while std::fs::read_to_string(&boot).unwrap().contains("another") {
            pause().await;
        }
    };
    in_time("the record", settled).await;
    // The node has all records: each of the others can stop in turn.
    for gone in NODES.into_iter().filter(|node| *node != crashed) {
        trio.stop(gone).await;
        let value = format!("without {gone}");
        trio.produce(crashed, "t", 0, &[&value]).await;
        expected.push(value);
        assert_eq!(trio.read(crashed, "t", 0, expected.len()).await, expected);
        trio.start_nodes(&[gone]).await;
        trio.until_whole().await;
    }
    trio.stop_all().await;
}
