//! Power loss while the journal has the only durable copy of records, with real files.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use laminarmq_e2e::seed;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use laminarmq_testkit::cluster::{TestCluster, specs};
use laminarmq_testkit::power_cut::PowerSupply;
use laminarmq_testkit::{
    BrokerBuilder, BrokerProcess, Client, Deadline, Finished, TestDir, eventually, laminarmq, run,
};

pub(crate) const PARTITIONS: i32 = 12;

/// The partition and the key of each record.
pub(crate) type Records = BTreeSet<String>;

pub(crate) fn command(line: &str) -> Finished {
    run(laminarmq().args(line.split(' ')), Deadline::seconds(120))
}

/// Sends one request for all partitions, and returns what is acknowledged. The record of partition `large` is too large for the journal.
pub(crate) fn send(node: SocketAddr, topic: &str, key: &str, large: i32, acks: i16) -> Records {
    let data = |index| {
        let (mut batch, value) = (
            BatchBuilder::new(Compression::None),
            vec![7; if index == large { 80_000 } else { 100 }],
        );
        batch
            .push(&NewRecord {
                key: Some(key.as_bytes()),
                value: Some(&value),
                ..NewRecord::default()
            })
            .expect("one record fits");
        PartitionProduceData {
            index,
            records: Some(batch.build()),
        }
    };
    let topic_data = vec![TopicProduceData {
        name: topic.to_owned(),
        partition_data: (0..PARTITIONS).map(data).collect(),
        ..TopicProduceData::default()
    }];
    let request = ProduceRequest {
        acks,
        timeout_ms: 10_000,
        topic_data,
        ..ProduceRequest::default()
    };
    let response = Client::connect(node)
        .and_then(|mut it| it.call(9, &request))
        .expect("a response");
    let results = response.responses[0].partition_responses.iter();
    results
        .filter(|it| it.error_code == ErrorCode::NONE)
        .map(|it| format!("{} {key}", it.index))
        .collect()
}

/// Writes several records to each partition, at least once.
pub(crate) fn write(nodes: &[BrokerProcess], topic: &str, name: &str) -> Records {
    let round =
        |large| {
            let mut records = Records::new();
            eventually("acknowledgements", Deadline::seconds(120), || {
                records.extend(nodes.iter().flat_map(|node| {
                    send(node.addr(), topic, &format!("{name}-{large}"), large, -1)
                }));
                (records.len() == PARTITIONS as usize).then_some(())
            });
            records
        };
    (0..4).flat_map(round).collect()
}

/// Runs a command until it succeeds.
pub(crate) fn ask(node: &BrokerProcess, line: &str) -> Finished {
    eventually(line, Deadline::seconds(120), || {
        Some(command(&format!("{line} -b {}", node.addr()))).filter(|it| it.status.success())
    })
}

pub(crate) fn create(node: &BrokerProcess, topic: &str) {
    ask(
        node,
        &format!("topic create {topic} -p {PARTITIONS} -c retention.ms=-1 --if-not-exists"),
    );
}

pub(crate) fn read(node: &BrokerProcess, topic: &str) -> Records {
    let lines = ask(node, &format!("consume {topic} -o start -e -f %p:%k\\n"));
    lines
        .text()
        .lines()
        .map(|line| line.replace(':', " "))
        .collect()
}

/// Whether a segment of this partition has the text.
pub(crate) fn is_stored(data: &Path, partition: &str, text: &str) -> bool {
    let mut files = fs::read_dir(data.join("topics").join(partition))
        .into_iter()
        .flatten()
        .flatten();
    files.any(|file| {
        String::from_utf8_lossy(&fs::read(file.path()).unwrap_or_default()).contains(text)
    })
}

#[test]
fn start_and_tools_find_the_records_that_only_the_journal_has() {
    let dir = TestDir::new("journal");
    let mut power = PowerSupply::new(dir.path());
    let (data, wrapper) = (power.data_dir(), power.wrapper());
    let mut nodes = [BrokerBuilder::new(&data)
        .wrapper(&Vec::from_iter(wrapper.iter().map(String::as_str)))
        .start()];
    create(&nodes[0], "t");
    let mut written = Records::new();
    // On a slow machine, a checkpoint may come before the power loss.
    let is_only_in_journal = (0..5).any(|attempt| {
        if attempt > 0 {
            nodes[0].restart();
        }
        written.extend(write(&nodes, "t", &format!("try{attempt}")));
        power.freeze(&nodes[0]);
        power.cut(&mut nodes[0], None);
        !is_stored(&data, "t-9", &format!("try{attempt}-1"))
    });
    assert!(is_only_in_journal);

    let log = |action| {
        command(&format!(
            "log {action} {}/topics/t-9 --json",
            data.display()
        ))
        .success()
    };
    log("verify");
    let dumped = log("dump");
    let (recovered, corrupt) = (dir.join("recovered"), dir.join("corrupt"));
    let _ = command(&format!(
        "cluster recover -y --data-dir {} {}",
        recovered.display(),
        data.display()
    ))
    .success();
    assert_eq!(read(&BrokerProcess::start(&recovered), "t"), written);

    let _ = run(
        std::process::Command::new("cp")
            .arg("-a")
            .args([&data, &corrupt]),
        Deadline::seconds(60),
    )
    .success();
    for file in ["journal-0", "journal-1"]
        .map(|name| corrupt.join(name))
        .iter()
        .filter(|it| it.metadata().unwrap().len() > 512)
    {
        let mut bytes = fs::read(file).unwrap();
        bytes[600] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    let damaged = BrokerProcess::start(&corrupt);
    ask(&damaged, "cluster discard-lost --yes");
    assert!(read(&damaged, "t").is_subset(&written));
    assert!(damaged.output().contains("the journal is corrupt"));

    assert_eq!(read(&BrokerProcess::start(&data), "t"), written);
    // The start has added the first entry of its term.
    let after = log("dump");
    assert_eq!(
        after
            .text()
            .strip_prefix(dumped.text())
            .map(|rest| rest.lines().count()),
        Some(1)
    );
}

struct Hosts {
    cluster: TestCluster,
    power: Vec<PowerSupply>,
}

impl Hosts {
    fn freeze(&self, nodes: &[usize]) {
        nodes
            .iter()
            .for_each(|it| self.power[*it].freeze(&self.cluster.brokers[*it]));
    }

    fn cut_and_restart(&mut self, nodes: &[usize], seed: Option<u64>) {
        for it in nodes {
            self.power[*it].cut(
                &mut self.cluster.brokers[*it],
                seed.map(|seed| seed ^ *it as u64),
            );
        }
        self.cluster.restart(nodes);
    }

    fn has_orphans(&self) -> bool {
        (0..PARTITIONS)
            .any(|it| is_stored(&self.power[0].data_dir(), &format!("kept-{it}"), "orphan"))
    }

    /// Lets the first node append records that no other one gets, and freezes all nodes.
    fn write_orphans(&self) {
        let nodes = &self.cluster.brokers;
        // It leads only for a moment without its followers.
        eventually("a leader without followers", Deadline::seconds(180), || {
            self.cluster
                .leaders_now(0, "kept", &[0, 1, 2])
                .filter(|it| it.contains(&0))?;
            std::thread::scope(|scope| {
                [1, 2]
                    .map(|it| scope.spawn(move || self.freeze(&[it])))
                    .len()
            });
            assert!(send(nodes[0].addr(), "kept", "orphan", -1, 1).is_empty());
            let stored = || self.has_orphans().then_some(());
            if Deadline::seconds(10).wait_for("orphans", stored).is_err() {
                nodes[1..].iter().for_each(BrokerProcess::sigcont);
                return None;
            }
            Some(())
        });
        self.freeze(&[0]);
    }
}

#[test]
fn power_loss_of_a_cluster_brings_back_nothing_that_was_truncated_deleted_or_moved() {
    let dir = TestDir::new("journal-cluster");
    let power: Vec<_> = ["1", "2", "3"]
        .map(|name| PowerSupply::new(&dir.join(name)))
        .into();
    let mut specs = specs(dir.path(), &[]);
    for (spec, power) in specs.iter_mut().zip(&power) {
        (spec.data_dir, spec.wrapper) = (power.data_dir(), power.wrapper());
    }
    let mut hosts = Hosts {
        cluster: TestCluster::start_at(&specs),
        power,
    };
    create(&hosts.cluster.brokers[0], "kept");
    let mut kept = write(&hosts.cluster.brokers, "kept", "first");
    hosts.write_orphans();
    assert!(hosts.has_orphans());
    hosts.cut_and_restart(&[1, 2], None);
    kept.extend(write(&hosts.cluster.brokers[1..], "kept", "second"));
    hosts.cluster.brokers[0].sigcont();
    eventually("the truncation", Deadline::seconds(120), || {
        (!hosts.has_orphans()).then_some(())
    });

    let nodes = &hosts.cluster.brokers;
    create(&nodes[1], "again");
    write(nodes, "again", "deleted");
    ask(&nodes[1], "topic delete again -y --if-exists");
    create(&nodes[1], "again");
    for to in ["2,3", "1,2,3"] {
        kept.extend(write(nodes, "kept", to));
        ask(&nodes[1], &format!("topic move kept -p 5 --to {to}"));
    }
    for (name, seed) in [("third", None), ("fourth", Some(seed()))] {
        let mut again = read(&hosts.cluster.brokers[1], "again");
        again.extend(write(&hosts.cluster.brokers, "again", name));
        kept.extend(write(&hosts.cluster.brokers, "kept", name));
        hosts.freeze(&[0, 1, 2]);
        hosts.cut_and_restart(&[0, 1, 2], seed);
        assert!(!hosts.has_orphans() && !again.iter().any(|it| it.contains("deleted")));
        assert_eq!(read(&hosts.cluster.brokers[1], "kept"), kept);
        assert_eq!(read(&hosts.cluster.brokers[1], "again"), again);
    }
}
