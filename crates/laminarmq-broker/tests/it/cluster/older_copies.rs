//! Nodes whose data directory was put back from an older copy, or moved.

use super::{NODES, Trio, create, free_addresses, pause};
use crate::common::in_time;
use laminarmq_broker::{Broker, BrokerConfig, Running, StartError};
use laminarmq_kafka::messages::DescribeQuorumRequest;
use laminarmq_kafka::messages::describe_quorum::{PartitionData, TopicData};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use tempfile::TempDir;
use tokio::task::JoinHandle;

/// The node whose data directory is replaced by a copy.
const COPIED: i32 = 1;
/// The node that has all records.
const NEWEST: i32 = 2;
/// The node that is down while the newest records are written.
const AWAY: i32 = 3;

/// Copies a data directory to a new one, as `cp -a` does.
pub(crate) fn copy_of(dir: impl AsRef<Path>) -> TempDir {
    fn copy(from: &Path, to: &Path) {
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let to = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                fs::create_dir(&to).unwrap();
                copy(&entry.path(), &to);
            } else if entry.file_name() != "reserve" {
                match fs::copy(entry.path(), to) {
                    // A running node renames the files with which it replaces others.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    result => drop(result.unwrap()),
                }
            }
        }
    }
    let new = tempfile::tempdir().unwrap();
    copy(dir.as_ref(), new.path());
    new
}

/// Returns a file of a data directory; empty if it does not exist.
pub(super) fn file(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).unwrap_or_default()
}

impl Trio {
    fn spawn_node(&self, node: i32) -> JoinHandle<Result<Running, StartError>> {
        tokio::spawn(Broker::start(self.config(node)))
    }

    async fn stop_nodes(&mut self, nodes: &[i32]) {
        let stopping = nodes.iter().map(|node| self.running.remove(node).unwrap());
        let stopping: Vec<_> = stopping
            .map(|broker| tokio::spawn(crate::common::stop(broker)))
            .collect();
        for stopping in stopping {
            stopping.await.unwrap();
        }
    }

    /// Writes records while [`AWAY`] is down. Then starts [`COPIED`] with a copy from before, first only together with `AWAY`.
    /// No record may be lost.
    async fn check_older_copy(&mut self, copy: TempDir) {
        let newest: Vec<_> = (0..100).map(|number| number.to_string()).collect();
        let values: Vec<_> = newest.iter().map(String::as_str).collect();
        self.produce(NEWEST, "t", 0, &values).await;
        self.stop_nodes(&[COPIED, NEWEST]).await;
        self.dirs[Self::place(COPIED)] = copy;
        let starting = [COPIED, AWAY].map(|node| (node, self.spawn_node(node)));
        let deciding = async {
            let path = self.dirs[Self::place(COPIED)].path();
            while !file(path, "epoch.json").contains("older_copy_of")
                && starting.iter().any(|(_, starting)| !starting.is_finished())
            {
                pause().await;
            }
        };
        in_time("a decision about the copy", deciding).await;
        self.start_nodes(&[NEWEST]).await;
        for (node, starting) in starting {
            let started = in_time("the start", starting).await.unwrap();
            self.running.insert(node, started.expect("the node starts"));
        }
        let expected: Vec<_> = ["old"].into_iter().chain(values).collect();
        self.until_whole().await;
        assert_eq!(self.read(AWAY, "t", 0, 1).await, expected);
        // The copy has caught up, and its replicas vote.
        self.stop(NEWEST).await;
        self.produce(AWAY, "t", 0, &["later"]).await;
        assert_eq!(self.read(COPIED, "t", 0, 102).await[..101], expected);
        self.start_nodes(&[NEWEST]).await;
        self.until_whole().await;
    }
}

/// The other nodes know that the directory was used after the copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn older_copy_is_detected_by_its_epoch() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    trio.produce(1, "t", 0, &["old"]).await;
    trio.stop(COPIED).await;
    let copy = copy_of(&trio.dirs[Trio::place(COPIED)]);
    let second_copy = copy_of(&copy);
    trio.start_nodes(&[COPIED]).await;
    trio.until_whole().await;
    trio.stop(AWAY).await;
    trio.check_older_copy(copy).await;

    // It does not get the replica ids that the first copy has used since.
    let _first = trio.restart_with(COPIED, second_copy).await;
    let meta = file(trio.dirs[Trio::place(COPIED)].path(), "meta.json");
    assert!(meta.contains(r#""incarnation": 2"#), "{meta}");
    trio.until_whole().await;
    trio.stop_all().await;
}

/// The copy is from a running node, and the only other node does not know what happened later.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn older_copy_is_detected_by_its_files() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    trio.produce(1, "t", 0, &["old"]).await;
    trio.until_whole().await;
    trio.stop(AWAY).await;
    let copy = copy_of(&trio.dirs[Trio::place(COPIED)]);
    if !file(copy.path(), "epoch.json").contains("inode") {
        println!("not tested: this file system does not keep inode numbers");
        return;
    }
    trio.check_older_copy(copy).await;
    trio.stop_all().await;
}

/// Copies of directories that were closed are current while no node knows that the originals were used later.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn whole_cluster_moves_to_copies() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    trio.produce(1, "t", 0, &["old"]).await;
    trio.until_whole().await;
    trio.stop_nodes(&NODES).await;
    trio.dirs = trio.dirs.iter().map(copy_of).collect();
    trio.start_nodes(&NODES).await;
    trio.produce(1, "t", 0, &["new"]).await;
    assert_eq!(trio.read(1, "t", 0, 2).await, ["old", "new"]);
    for dir in &trio.dirs {
        assert!(
            !file(dir.path(), "meta.json").contains("incarnation"),
            "no replica was replaced"
        );
    }
    trio.stop_all().await;
}

pub(super) fn two_nodes(config: &mut BrokerConfig) {
    let cluster = config.cluster.as_mut().unwrap();
    cluster.members.truncate(2);
    cluster.default_replication = 2;
}

pub(super) async fn start_pair(settings: fn(i32, &mut BrokerConfig)) -> Trio {
    let mut pair = Trio {
        peers: free_addresses(NODES.len() * 2),
        links: BTreeMap::new(),
        dirs: NODES.iter().map(|_| tempfile::tempdir().unwrap()).collect(),
        running: BTreeMap::new(),
        settings,
    };
    pair.start_nodes(&[1, 2]).await;
    pair
}

/// The metadata of two nodes has one voter.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn copy_of_the_learner_of_two_nodes_recovers_from_the_voter() {
    let mut pair = start_pair(|_, config| two_nodes(config)).await;
    let copied = until_learner(&pair).await;
    create(&mut pair.client(1).await, "t", 1, 2).await;
    pair.produce(1, "t", 0, &["old"]).await;
    pair.stop(copied).await;
    let copy = copy_of(&pair.dirs[Trio::place(copied)]);
    pair.start_nodes(&[copied]).await;
    pair.produce(1, "t", 0, &["newer"]).await;
    let _original = pair.restart_with(copied, copy).await;
    pair.produce(1, "t", 0, &["newest"]).await;
    let expected = ["old", "newer", "newest"];
    assert_eq!(pair.read(copied, "t", 0, 3).await, expected);
    // It is the latest directory from now on.
    pair.stop(copied).await;
    pair.start_nodes(&[copied]).await;
    assert_eq!(pair.read(copied, "t", 0, 3).await, expected);
    pair.stop_all().await;
}

/// Waits until the voter has applied the end of the change to one voter, and returns the learner. The registry names the voter
/// earlier, while the group still needs both nodes.
pub(super) async fn until_learner(pair: &Trio) -> i32 {
    let topics = vec![TopicData {
        topic_name: "__cluster_metadata".to_owned(),
        partitions: vec![PartitionData { partition_index: 0 }],
    }];
    let request = DescribeQuorumRequest { topics };
    in_time("a learner", async {
        loop {
            for (voter, learner) in [(1, 2), (2, 1)] {
                let response = pair.client(voter).await.ask(0, &request).await;
                let observers = &response.topics[0].partitions[0].observers;
                if observers.iter().any(|it| it.replica_id == learner) {
                    return learner;
                }
            }
            pause().await;
        }
    })
    .await
}
