//! A cluster of three real brokers.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::thread;

use crate::{BrokerBuilder, BrokerProcess, Client, Deadline, TestDir, eventually, free_addresses};
use laminarmq_kafka::messages::MetadataRequest;
use laminarmq_kafka::messages::metadata::MetadataRequestTopic;

/// Number of nodes.
pub const NODES: usize = 3;
/// Timeout for the election of all leaders.
const LEADERS_SECONDS: u64 = 60;

/// The addresses and the directory of one node.
#[derive(Debug, Clone)]
pub struct NodeSpec {
    /// Data directory.
    pub data_dir: PathBuf,
    /// Address for clients.
    pub client: SocketAddr,
    /// Address for the other nodes.
    pub peer: SocketAddr,
    /// A command that starts the broker and replaces itself by it; empty: the broker is started directly.
    pub wrapper: Vec<String>,
}

/// The brokers, with indexes 0, 1 and 2; the node ids are 1, 2 and 3.
#[derive(Debug)]
pub struct TestCluster {
    /// One process per node.
    pub brokers: Vec<BrokerProcess>,
}

impl TestCluster {
    /// Starts three new brokers on ports of the loopback interface, with their data in `dir`, and waits until
    /// all are ready.
    ///
    /// # Panics
    /// If a broker does not become ready.
    #[must_use]
    pub fn start(dir: &TestDir) -> Self {
        Self::start_in(&dir.join(""), &[])
    }

    /// The same through another program, see [`BrokerBuilder::wrapper`].
    ///
    /// # Panics
    /// If a broker does not become ready.
    #[must_use]
    pub fn start_wrapped(dir: &TestDir, wrapper: &[&str]) -> Self {
        Self::start_in(&dir.join(""), wrapper)
    }

    /// The same in any directory.
    ///
    /// # Panics
    /// If a broker does not become ready.
    #[must_use]
    pub fn start_in(dir: &Path, wrapper: &[&str]) -> Self {
        Self::start_nodes(&specs(dir, wrapper), &[])
    }

    /// The same with more arguments for the `serve` command of each broker.
    ///
    /// # Panics
    /// If a broker does not become ready.
    #[must_use]
    pub fn start_with(dir: &TestDir, arguments: &[&str]) -> Self {
        Self::start_nodes(&specs(&dir.join(""), &[]), arguments)
    }

    /// Starts each node as its spec describes.
    ///
    /// # Panics
    /// If a broker does not become ready.
    #[must_use]
    pub fn start_at(specs: &[NodeSpec]) -> Self {
        Self::start_nodes(specs, &[])
    }

    fn start_nodes(specs: &[NodeSpec], arguments: &[&str]) -> Self {
        let nodes: Vec<_> = (1..)
            .zip(specs)
            .map(|(id, spec)| format!("{id}@{}", spec.peer))
            .collect();
        let nodes = nodes.join(",");
        let builders = (1..).zip(specs).map(|(id, spec)| {
            let id: u32 = id;
            let wrapper: Vec<_> = spec.wrapper.iter().map(String::as_str).collect();
            BrokerBuilder::new(&spec.data_dir)
                .listen(spec.client)
                .args(&["--cluster", &nodes, "--node-id", &id.to_string()])
                .args(arguments)
                .wrapper(&wrapper)
        });
        // All at once: a new cluster starts only when its nodes have reached each other.
        let starting: Vec<_> = builders
            .map(|builder| thread::spawn(|| builder.start()))
            .collect();
        let started = starting.into_iter().map(|one| one.join());
        let brokers =
            started.map(|broker| broker.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        Self {
            brokers: brokers.collect(),
        }
    }

    /// The addresses of all brokers, as `bootstrap.servers` of a client.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let addresses = self.brokers.iter().map(|broker| broker.addr().to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Restarts these brokers, which must have exited, and waits until they are ready.
    ///
    /// # Panics
    /// If a broker does not become ready.
    pub fn restart(&mut self, places: &[usize]) {
        thread::scope(|scope| {
            for (place, broker) in self.brokers.iter_mut().enumerate() {
                if places.contains(&place) {
                    scope.spawn(|| broker.restart());
                }
            }
        });
    }

    /// The leaders of a topic's partitions, as the node `asked` reports them, once each partition has a
    /// leader in `among`. Nodes are given by index.
    ///
    /// # Panics
    /// If a partition has no such leader before the timeout.
    #[must_use]
    pub fn leaders(&self, asked: usize, topic: &str, among: &[usize]) -> Vec<usize> {
        let deadline = Deadline::seconds(LEADERS_SECONDS);
        eventually("a leader of each partition", deadline, || {
            self.leaders_now(asked, topic, among)
        })
    }

    /// The current leaders; `None` if a partition has no leader or one that is not in `among`.
    #[must_use]
    pub fn leaders_now(&self, asked: usize, topic: &str, among: &[usize]) -> Option<Vec<usize>> {
        let leaders = leaders(self.brokers[asked].addr(), topic)?;
        let all = leaders.iter().all(|place| among.contains(place));
        (all && !leaders.is_empty()).then_some(leaders)
    }
}

/// One spec per node, with free ports of the loopback interface and a directory in `dir`.
#[must_use]
pub fn specs(dir: &Path, wrapper: &[&str]) -> Vec<NodeSpec> {
    let addresses = free_addresses(NODES * 2);
    let (clients, peers) = addresses.split_at(NODES);
    let specs = (0..NODES).map(|place| NodeSpec {
        data_dir: dir.join(format!("node-{}", place + 1)),
        client: clients[place],
        peer: peers[place],
        wrapper: wrapper.iter().map(|&word| word.to_owned()).collect(),
    });
    specs.collect()
}

fn leaders(addr: SocketAddr, topic: &str) -> Option<Vec<usize>> {
    let mut client = Client::connect(addr).ok()?;
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic {
            name: Some(topic.to_owned()),
            ..MetadataRequestTopic::default()
        }]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let response = client.call(9, &request).ok()?;
    let mut partitions = response.topics.into_iter().next()?.partitions;
    partitions.sort_by_key(|partition| partition.partition_index);
    let place = |id: i32| usize::try_from(id - 1).ok();
    partitions.iter().map(|p| place(p.leader_id)).collect()
}
