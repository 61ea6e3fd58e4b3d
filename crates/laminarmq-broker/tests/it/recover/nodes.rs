//! A cluster in this process, whose nodes can be missing, and its clients.

pub(crate) use crate::common::pause;
use crate::common::{self, Client, batch, create_request, in_time, records, stop};
use laminarmq_broker::{Broker, BrokerConfig, ClusterConfig, HostPort, Member, NodeId, Running};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::CreatableReplicaAssignment;
use laminarmq_kafka::messages::metadata::{MetadataRequestTopic, MetadataResponsePartition};
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::offset_fetch::OffsetFetchRequestTopic;
use laminarmq_kafka::messages::{
    FindCoordinatorRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use laminarmq_testkit::free_addresses;
use std::collections::BTreeMap;
use std::path::Path;

/// Each record is acknowledged by all replicas, so any of them has it. There are many segments.
const ON_ALL: [(&str, &str); 2] = [("min.insync.replicas", "3"), ("segment.bytes", "1024")];

pub(crate) struct Nodes {
    pub(crate) configs: BTreeMap<i32, BrokerConfig>,
    pub(crate) running: BTreeMap<i32, Running>,
}

impl Nodes {
    /// Starts a cluster with these data directories, by node.
    pub(crate) async fn start(id: &str, dirs: &[(i32, &Path)]) -> Self {
        let free = free_addresses(dirs.len() * 2).into_iter();
        let free: Vec<HostPort> = free.map(|it| it.to_string().parse().unwrap()).collect();
        let (peers, listen) = free.split_at(dirs.len());
        let member = |((node, _), peer): (&(i32, &Path), &HostPort)| Member {
            node: NodeId::new(*node).unwrap(),
            peer: peer.clone(),
        };
        let members: Vec<_> = dirs.iter().zip(peers).map(member).collect();
        let config = |((node, dir), listen): (&(i32, &Path), &HostPort)| {
            let mut config = common::config(dir);
            config.listen = listen.clone();
            config.cluster = Some(ClusterConfig {
                node: NodeId::new(*node).unwrap(),
                members: members.clone(),
                listen: None,
                default_replication: 3,
                cluster_id: Some(id.to_owned()),
            });
            (*node, config)
        };
        let mut nodes = Self {
            configs: dirs.iter().zip(listen).map(config).collect(),
            running: BTreeMap::new(),
        };
        let starting = nodes.configs.iter();
        let starting: Vec<_> = starting
            .map(|(node, config)| (*node, tokio::spawn(Broker::start(config.clone()))))
            .collect();
        for (node, starting) in starting {
            let started = in_time("the start", starting).await.unwrap();
            nodes
                .running
                .insert(node, started.expect("the node starts"));
        }
        nodes
    }

    pub(crate) async fn client(&self, node: i32) -> Client {
        Client::connect(self.running[&node].kafka_addr()).await
    }

    fn any(&self) -> i32 {
        *self.running.keys().next().unwrap()
    }

    async fn leader(&self, topic: &str, partition: usize) -> Client {
        let mut client = self.client(self.any()).await;
        let looking = async {
            loop {
                let partitions = describe(&mut client, topic).await;
                let leader = partitions.get(partition).map(|p| p.leader_id);
                if let Some(leader) = leader.filter(|leader| self.running.contains_key(leader)) {
                    return self.client(leader).await;
                }
                pause().await;
            }
        };
        in_time("a leader", looking).await
    }

    /// Produces one record with acks=all, and returns its offset.
    pub(crate) async fn produce(&self, topic: &str, partition: usize, value: &str) -> i64 {
        let number = i32::try_from(partition).unwrap();
        let trying = async {
            loop {
                let mut leader = self.leader(topic, partition).await;
                let answer = leader.produce(topic, number, batch(&[value])).await;
                match answer.error_code {
                    ErrorCode::NONE => return answer.base_offset,
                    ErrorCode::NOT_LEADER_OR_FOLLOWER
                    | ErrorCode::NOT_ENOUGH_REPLICAS
                    | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => pause().await,
                    other => panic!("{other}"),
                }
            }
        };
        in_time("a produce", trying).await
    }

    /// Reads at least `count` records from the start.
    pub(crate) async fn read(
        &self,
        topic: &str,
        partition: usize,
        count: usize,
    ) -> Vec<(i64, String)> {
        let number = i32::try_from(partition).unwrap();
        let reading = async {
            loop {
                let mut leader = self.leader(topic, partition).await;
                let read = leader.fetch(topic, number, 0).await;
                if read.error_code == ErrorCode::NONE {
                    let found = records(&read);
                    if found.len() >= count {
                        return found;
                    }
                }
                pause().await;
            }
        };
        in_time("a read", reading).await
    }

    pub(crate) async fn stop(self) {
        let stopping = self.running.into_values();
        let stopping: Vec<_> = stopping.map(|it| tokio::spawn(stop(it))).collect();
        for stopping in stopping {
            stopping.await.unwrap();
        }
    }
}

pub(crate) async fn describe(client: &mut Client, topic: &str) -> Vec<MetadataResponsePartition> {
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic {
            name: Some(topic.to_owned()),
            ..MetadataRequestTopic::default()
        }]),
        ..MetadataRequest::default()
    };
    client.ask(9, &request).await.topics.remove(0).partitions
}

/// Creates a topic with these nodes for each partition.
pub(crate) async fn create(client: &mut Client, topic: &str, places: &[&[i32]]) {
    let mut request = create_request(topic, -1, &ON_ALL);
    let place = |(index, nodes): (i32, &&[i32])| CreatableReplicaAssignment {
        partition_index: index,
        broker_ids: nodes.to_vec(),
    };
    request.topics[0].assignments = (0..).zip(places).map(place).collect();
    let answer = client.ask(7, &request).await;
    assert_eq!(answer.topics[0].error_code, ErrorCode::NONE, "{answer:?}");
}

pub(crate) async fn coordinator(nodes: &Nodes, group: &str) -> i32 {
    let request = FindCoordinatorRequest {
        key: group.to_owned(),
        ..FindCoordinatorRequest::default()
    };
    let looking = async {
        loop {
            let mut client = nodes.client(nodes.any()).await;
            let answer = client.ask(2, &request).await;
            if nodes.running.contains_key(&answer.node_id) {
                return answer.node_id;
            }
            pause().await;
        }
    };
    in_time("a coordinator", looking).await
}

pub(crate) async fn commit(nodes: &Nodes, group: &str, topic: &str, offset: i64) {
    let request = OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: offset,
                ..OffsetCommitRequestPartition::default()
            }],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    };
    let committing = async {
        loop {
            let node = coordinator(nodes, group).await;
            let answer = nodes.client(node).await.ask(8, &request).await;
            if answer.topics[0].partitions[0].error_code == ErrorCode::NONE {
                return;
            }
            pause().await;
        }
    };
    in_time("a commit", committing).await;
}

pub(crate) async fn committed(nodes: &Nodes, group: &str, topic: &str) -> i64 {
    let request = OffsetFetchRequest {
        group_id: group.to_owned(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: topic.to_owned(),
            partition_indexes: vec![0],
        }]),
        ..OffsetFetchRequest::default()
    };
    let fetching = async {
        loop {
            let node = coordinator(nodes, group).await;
            let answer = nodes.client(node).await.ask(5, &request).await;
            if answer.error_code == ErrorCode::NONE {
                return answer.topics[0].partitions[0].committed_offset;
            }
            pause().await;
        }
    };
    in_time("the offset", fetching).await
}
