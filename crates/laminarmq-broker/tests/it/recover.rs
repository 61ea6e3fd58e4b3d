//! Recovery of clusters from the data directories that are left, made by real brokers in this process.

mod nodes;

use crate::common::{self, Client, batch, in_time, records, stop};
use laminarmq::{Append, Log, poll_ready};
use laminarmq_broker::{Broker, Env, NodeId, RecoverError, RecoveryPlan, RecoveryTarget};
use laminarmq_broker_node::limits::{RECOVERED_PRODUCER_IDS, RECOVERED_TERMS};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use laminarmq_kafka::messages::{DeleteRecordsRequest, InitProducerIdRequest};
use laminarmq_replica::{EntryKind, MemberStep, MembershipChange, ReplicaId};
use nodes::{Nodes, commit, committed, coordinator, create, describe};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Copies the data directory of a running broker, the topics last.
fn back_up(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    let entries = fs::read_dir(from).unwrap().map(|entry| entry.unwrap());
    for file in entries.filter(|entry| entry.path().is_file()) {
        fs::copy(file.path(), to.path().join(file.file_name())).unwrap();
    }
    // It names the process that is running.
    fs::remove_file(to.path().join("LOCK")).unwrap();
    copy_all(&from.join("topics"), &to.path().join("topics"));
    to
}

fn copy_all(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (path, to) = {
            let entry = entry.unwrap();
            (entry.path(), to.join(entry.file_name()))
        };
        if path.is_dir() {
            copy_all(&path, &to);
        } else {
            fs::copy(path, to).unwrap();
        }
    }
}

/// Returns the content of every file, to check that nothing was changed.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

fn prepare(from: &[&Path], to: &Path, nodes: &[i32]) -> Result<RecoveryPlan, RecoverError> {
    let from: Vec<_> = from.iter().map(|path| path.to_path_buf()).collect();
    let target = RecoveryTarget {
        directory: to.to_owned(),
        nodes: nodes.iter().map(|id| NodeId::new(*id).unwrap()).collect(),
    };
    RecoveryPlan::prepare(&from, target, Env::system(), &|_| {})
}

pub(crate) fn recover(from: &[&Path], to: &Path, nodes: &[i32]) -> RecoveryPlan {
    let plan = prepare(from, to, nodes).unwrap();
    println!("{:?} {:#?}", plan.notes(), plan.partitions());
    plan.write(&|_| {}).unwrap();
    plan
}

/// Starts the recovered single node.
async fn alone(dir: &Path) -> Nodes {
    Nodes {
        configs: BTreeMap::new(),
        running: BTreeMap::from([(1, common::start(dir).await)]),
    }
}

/// Checks that a partition has exactly these values, from offset 0 on.
async fn assert_values(nodes: &Nodes, topic: &str, partition: usize, values: &[String]) {
    let found = nodes.read(topic, partition, values.len()).await;
    let expected: Vec<_> = (0..).zip(values.iter().cloned()).collect();
    assert_eq!(found, expected, "{topic}/{partition}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_of_five_nodes_have_all_acknowledged_records() {
    let dirs: Vec<_> = (0..5).map(|_| tempfile::tempdir().unwrap()).collect();
    let dirs: Vec<_> = (1..).zip(dirs.iter().map(TempDir::path)).collect();
    let nodes = Nodes::start("five", &dirs).await;
    let places: [&[i32]; 3] = [&[3, 1, 4], &[2, 4, 5], &[5, 3, 1]];
    create(&mut nodes.client(1).await, "t", &places).await;
    let mut values = vec![Vec::new(); places.len()];
    for number in 0..30 {
        let partition = number % places.len();
        let value = format!("record {number}");
        nodes.produce("t", partition, &value).await;
        values[partition].push(value);
    }
    let left = [back_up(dirs[0].1), back_up(dirs[1].1)];
    nodes.stop().await;
    let before = left.each_ref().map(|dir| contents(dir.path()));

    let new = tempfile::tempdir().unwrap();
    recover(&left.each_ref().map(TempDir::path), new.path(), &[]);
    assert!(before == left.each_ref().map(|dir| contents(dir.path())));
    let node = alone(new.path()).await;
    for (partition, values) in values.iter().enumerate() {
        assert_values(&node, "t", partition, values).await;
        let next = i64::try_from(values.len()).unwrap();
        assert_eq!(node.produce("t", partition, "next").await, next);
    }
    node.stop().await;
}

/// The new cluster uses no directory of the old one.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[expect(clippy::too_many_lines, reason = "older than the limit")]
async fn backups_of_different_times_become_a_new_cluster() {
    let temporary = [0; 3].map(|_| tempfile::tempdir().unwrap());
    let [one, two, three] = temporary.each_ref().map(|dir| dir.path().to_owned());
    let dirs = [(1, one), (2, two), (3, three)];
    let paths = dirs.each_ref().map(|(node, dir)| (*node, dir.as_path()));
    let nodes = Nodes::start("three", &paths).await;
    create(&mut nodes.client(1).await, "t", &[&[1, 2, 3]]).await;
    let (mut values, mut backups) = (Vec::new(), Vec::new());
    commit(&nodes, "g", "t", 0).await;
    // The last backup is that of the coordinator: other nodes may not have the last offset yet.
    let mut order = paths;
    let last = coordinator(&nodes, "g").await;
    order.sort_by_key(|(node, _)| *node == last);
    for (offset, (node, dir)) in (1..).zip(order) {
        for number in 0..20 {
            let value = format!("{number} before the backup of {node}");
            nodes.produce("t", 0, &value).await;
            values.push(value);
        }
        commit(&nodes, "g", "t", offset).await;
        // The producer continues during the backup.
        let backup = tokio::task::spawn_blocking({
            let dir = dir.to_path_buf();
            move || back_up(&dir)
        });
        let value = format!("during the backup of {node}");
        nodes.produce("t", 0, &value).await;
        values.push(value);
        backups.push(backup.await.unwrap());
    }
    nodes.stop().await;
    // The last record may be later than the last backup.
    let last = values.pop().unwrap();
    println!("{} records and perhaps {last}", values.len());

    let new = tempfile::tempdir().unwrap();
    let from: Vec<_> = backups.iter().map(TempDir::path).collect();
    let plan = recover(&from, new.path(), &[1, 2, 3]);
    let new_dirs = [1, 2, 3].map(|node| (node, new.path().join(format!("node-{node}"))));
    let new_dirs = new_dirs
        .each_ref()
        .map(|(node, dir)| (*node, dir.as_path()));
    let id = plan.cluster_id().to_owned();
    assert_ne!(id, "three", "the nodes of the old cluster must be rejected");
    drop(plan);
    let mut nodes = Nodes::start(&id, &new_dirs).await;
    let found = nodes.read("t", 0, values.len()).await;
    if found.len() > values.len() {
        values.push(last);
    }
    assert_values(&nodes, "t", 0, &values).await;
    assert_eq!(committed(&nodes, "g", "t").await, 3);
    // All replicas are complete: each node can be the one that is missing.
    let next = nodes.produce("t", 0, "next").await;
    assert_eq!(next, i64::try_from(values.len()).unwrap());
    values.push("next".to_owned());
    for (gone, _) in &dirs {
        stop(nodes.running.remove(gone).unwrap()).await;
        assert_values(&nodes, "t", 0, &values).await;
        let again = Broker::start(nodes.configs[gone].clone());
        let again = in_time("the start", again).await.unwrap();
        nodes.running.insert(*gone, again);
    }

    // Node 1 returns with its directory from before the recovery.
    let old = &dirs[0].1;
    let before: Vec<_> = contents(&old.join("topics")).into_values().collect();
    stop(nodes.running.remove(&1).unwrap()).await;
    let mut config = nodes.configs[&1].clone();
    config.data_dir = old.clone();
    let returned = in_time("the start", Broker::start(config)).await;
    nodes.running.insert(1, returned.unwrap());
    assert_values(&nodes, "t", 0, &values).await;
    let aside = old.join(format!("before-recovery-{}", &id[id.len() - 8..]));
    assert!(contents(&aside.join("topics")).into_values().eq(before));
    let configs = nodes.configs.clone();
    nodes.stop().await;

    // Nodes without a recovered directory do not become an empty cluster.
    let empty = tempfile::tempdir().unwrap();
    let mut starts = tokio::task::JoinSet::new();
    for (node, mut config) in configs {
        config.data_dir = empty.path().join(node.to_string());
        starts.spawn(Broker::start(config));
    }
    let first = in_time("the start", starts.join_next()).await;
    let error = first.unwrap().unwrap().unwrap_err().to_string();
    assert!(error.contains("no node has its data"), "{error}");
}

/// Creates the directory of a single broker with one record.
async fn one_record(dir: &Path) {
    let broker = common::start(dir).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[]).await;
    let answer = client.produce("t", 0, batch(&["kept"])).await;
    assert_eq!(answer.error_code, ErrorCode::NONE);
    stop(broker).await;
}

/// The lost nodes may have had later terms, and allocated more producer ids.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn log_start_is_kept_and_terms_and_producer_ids_are_new() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let broker = common::start(old.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[("segment.bytes", "1024")]).await;
    for number in 0..20 {
        let values = [number * 3, number * 3 + 1, number * 3 + 2].map(|n| n.to_string());
        let answer = client
            .produce("t", 0, batch(&values.each_ref().map(String::as_str)))
            .await;
        assert_eq!(answer.error_code, ErrorCode::NONE);
    }
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: "t".to_owned(),
            partitions: vec![DeleteRecordsPartition {
                partition_index: 0,
                offset: 31,
            }],
        }],
        timeout_ms: 30_000,
    };
    let answer = client.ask(2, &request).await;
    assert_eq!(answer.topics[0].partitions[0].low_watermark, 31);
    let producer = async |client: &mut Client| {
        let answer = client.ask(4, &InitProducerIdRequest::default()).await;
        assert_eq!(answer.error_code, ErrorCode::NONE);
        answer.producer_id
    };
    let first_producer = producer(&mut client).await;
    let first_term = describe(&mut client, "t").await[0].leader_epoch;
    stop(broker).await;

    let plan = recover(&[old.path()], new.path(), &[]);
    let partition = &plan.partitions()[0];
    assert_eq!((partition.start_offset, partition.end_offset), (31, 60));
    let broker = common::start(new.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    assert_eq!(client.offset("t", 0, -2).await, (ErrorCode::NONE, 31));
    assert_eq!(client.offset("t", 0, -1).await, (ErrorCode::NONE, 60));
    let found = records(&client.fetch("t", 0, 31).await);
    let found = found.into_iter().filter(|(offset, _)| *offset >= 31);
    assert!(found.eq((31..60).map(|offset| (offset, offset.to_string()))));
    let term = describe(&mut client, "t").await[0].leader_epoch;
    assert!(term > first_term + i32::try_from(RECOVERED_TERMS).unwrap());
    let producer = producer(&mut client).await;
    assert!(producer > first_producer + i64::try_from(RECOVERED_PRODUCER_IDS).unwrap());
    stop(broker).await;
}

/// The log may contain changes that add replicas on lost nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn membership_changes_of_the_old_cluster_have_no_effect() {
    let old = tempfile::tempdir().unwrap();
    let new = tempfile::tempdir().unwrap();
    one_record(old.path()).await;
    let mut log = Log::open(old.path().join("topics/t-0")).unwrap();
    let lost = MemberStep::Voter(ReplicaId(7));
    let change = MembershipChange::Enter(vec![lost]).encode();
    let append = Append {
        term: 1,
        kind: EntryKind::Membership.as_u8(),
        key: 1,
        value: &[&change],
        ..Append::default()
    };
    poll_ready(log.append(append)).unwrap();
    poll_ready(log.close()).unwrap();

    recover(&[old.path()], new.path(), &[]);
    let node = alone(new.path()).await;
    assert_eq!(node.produce("t", 0, "next").await, 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn interrupted_recovery_is_recognised_and_repeated() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    one_record(old.path()).await;
    recover(&[old.path()], new.path(), &[]);
    // The state before the last two steps: `meta.json` is written, then the mark is removed.
    fs::remove_file(new.path().join("meta.json")).unwrap();
    fs::write(new.path().join("recovery.unfinished"), "").unwrap();
    fs::write(
        new.path().join("topics/t-0/00000000000000000001.log"),
        "partial",
    )
    .unwrap();
    let error = Broker::start(common::config(new.path())).await.unwrap_err();
    assert!(
        error.to_string().contains("run that command again"),
        "{error}"
    );
    recover(&[old.path()], new.path(), &[]);
    let node = alone(new.path()).await;
    assert_values(&node, "t", 0, &["kept".to_owned()]).await;
    node.stop().await;

    // A complete directory may have new records, so it is never overwritten.
    let error = prepare(&[old.path()], new.path(), &[]).unwrap_err();
    assert!(error.to_string().contains("was not changed"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn wrong_directories_are_rejected_with_the_reason() {
    let [old, other, empty, new] = [0; 4].map(|_| tempfile::tempdir().unwrap());
    one_record(old.path()).await;
    one_record(other.path()).await;
    let reason = |from: &[&Path], to: &Path| prepare(from, to, &[]).unwrap_err().to_string();
    let again = old.path().join("../").join(old.path().file_name().unwrap());
    let inside = old.path().join("new");
    let above = empty.path().join("backups");
    fs::create_dir_all(above.join("node-1")).unwrap();
    fs::copy(old.path().join("meta.json"), above.join("node-1/meta.json")).unwrap();
    for (from, to, says) in [
        (
            vec![old.path(), &again],
            new.path(),
            "are the same directory",
        ),
        (
            vec![old.path(), other.path()],
            new.path(),
            "recover each cluster by itself",
        ),
        (vec![empty.path()], new.path(), "check the path"),
        (vec![&above], new.path(), "did you mean"),
        (vec![old.path()], &inside, "must not change"),
        (
            vec![old.path()],
            other.path(),
            "already has the data of a broker",
        ),
    ] {
        let error = reason(&from, to);
        assert!(error.contains(says), "{error}");
    }
    let running = common::start(other.path()).await;
    let error = reason(&[other.path()], new.path());
    assert!(error.contains("stop it first"), "{error}");
    stop(running).await;
    // Two clusters can be configured with the same id.
    fs::copy(old.path().join("meta.json"), other.path().join("meta.json")).unwrap();
    let error = reason(&[old.path(), other.path()], new.path());
    assert!(error.contains("do not belong together"), "{error}");
    let meta = fs::read_to_string(other.path().join("meta.json")).unwrap();
    let newer = meta.replace("\"version\": 1", "\"version\": 2");
    fs::write(other.path().join("meta.json"), newer).unwrap();
    let error = reason(&[other.path()], new.path());
    assert!(error.contains("format version 2"), "{error}");
    fs::write(new.path().join("notes.txt"), "").unwrap();
    let error = reason(&[old.path()], new.path());
    assert!(error.contains("notes.txt"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_is_recovered_from_its_checkpoint() {
    let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let nodes = alone(old.path()).await;
    let mut client = nodes.client(1).await;
    client.create("t", 1, &[]).await;
    nodes.produce("t", 0, "a").await;
    common::trim_metadata(&mut client, &[old.path()]).await;
    nodes.stop().await;
    recover(&[old.path()], new.path(), &[]);
    let nodes = alone(new.path()).await;
    assert_values(&nodes, "t", 0, &["a".to_owned()]).await;
    nodes.stop().await;
}
