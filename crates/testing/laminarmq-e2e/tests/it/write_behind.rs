//! SIGKILL and full disks while acknowledged records wait in memory for their write.

use std::fs;
use std::path::Path;
use std::process::Command;

use laminarmq_e2e::chaos::Disk;
use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::{BrokerProcess, Deadline, SmallDisk, TestDir, eventually};

use crate::journal::{PARTITIONS, Records, ask, command, create, is_stored, read, send};

const TOPIC: &str = "t";
const ALL: i16 = -1;
const NO_LARGE_RECORD: i32 = -1;
const LOST_JOURNAL: &str = "is missing after a crash";

fn write(node: &BrokerProcess, key: &str, acks: i16) -> Records {
    let records = send(node.addr(), TOPIC, key, NO_LARGE_RECORD, acks);
    assert_eq!(records.len(), PARTITIONS as usize, "{}", node.output());
    records
}

fn is_in_segments(node: &BrokerProcess, key: &str) -> bool {
    (0..PARTITIONS).all(|number| is_stored(node.data_dir(), &format!("{TOPIC}-{number}"), key))
}

/// Writes until the node is frozen while a segment lacks an acknowledged record. Returns the key of that record.
fn freeze_with_pieces(node: &BrokerProcess, acks: i16, written: &mut Records) -> String {
    eventually("a piece that waits", Deadline::seconds(120), || {
        let key = format!("<{}>", written.len());
        written.extend(write(node, &key, acks));
        node.sigstop();
        if is_in_segments(node, &key) {
            node.sigcont();
            return None;
        }
        Some(key)
    })
}

#[test]
fn sigkill_loses_nothing_with_any_acknowledgement() {
    let dir = TestDir::new("write-behind-kill");
    let (mut node, mut written) = (BrokerProcess::start(&dir.join("data")), Records::new());
    create(&node, TOPIC);
    for (flush, acks) in [("sync", ALL), ("sync", 1), ("os", ALL), ("os", 1)] {
        ask(&node, &format!("topic alter-config {TOPIC} -c flush=sync"));
        freeze_with_pieces(&node, acks, &mut written);
        if flush == "os" {
            node.sigcont();
            ask(
                &node,
                &format!("topic alter-config {TOPIC} -c flush={flush}"),
            );
            let key = format!("<{flush}{acks}>");
            written.extend(write(&node, &key, acks));
            assert!(is_in_segments(&node, &key), "{key}");
        }
        node.kill9();
        node.restart();
        assert_eq!(read(&node, TOPIC), written, "{flush} {acks}");
        assert!(!node.output().contains(LOST_JOURNAL));
    }
}

#[test]
fn disk_that_fills_while_pieces_wait_stops_neither_their_write_nor_their_replay() {
    let disk = SmallDisk::mount("write-behind", 128 << 20);
    let (filler, mut written) = (Disk::new(disk.path()), Records::new());
    let mut node = BrokerProcess::start(&disk.path().join("data"));
    create(&node, TOPIC);
    freeze_with_pieces(&node, ALL, &mut written);
    node.kill9();
    filler.fill();
    node.restart();
    assert_eq!(read(&node, TOPIC), written);

    node.kill9();
    filler.free();
    node.restart();
    let key = freeze_with_pieces(&node, ALL, &mut written);
    filler.fill();
    node.sigcont();
    eventually("the write", Deadline::seconds(120), || {
        is_in_segments(&node, &key).then_some(())
    });
    assert_eq!(read(&node, TOPIC), written);
    node.sigterm();
    assert!(node.wait_for_exit().success(), "{}", node.output());
}

#[test]
fn journal_that_is_missing_after_a_crash_takes_single_replicas_offline() {
    let dir = TestDir::new("write-behind-lost");
    let data = dir.join("data");
    let mut node = BrokerProcess::start(&data);
    create(&node, TOPIC);
    node.sigterm();
    assert!(node.wait_for_exit().success());
    fs::remove_file(data.join("journal-1")).unwrap();
    node.restart();
    node.kill9();
    node.restart();
    assert!(!node.output().contains(LOST_JOURNAL), "{}", node.output());

    let mut written = Records::new();
    freeze_with_pieces(&node, ALL, &mut written);
    node.kill9();
    fs::remove_file(data.join("journal-0")).unwrap();
    let (old, new) = (data.display(), dir.join("recovered"));
    for line in [
        format!("log verify {old}/topics/{TOPIC}-0"),
        format!(
            "cluster recover --dry-run --data-dir {} {old}",
            new.display()
        ),
    ] {
        let output = format!("{:?}", command(&line));
        assert!(output.contains(LOST_JOURNAL), "{output}");
    }
    node.restart();
    assert!(node.output().contains(LOST_JOURNAL), "{}", node.output());
    let health = format!(
        "{:?}",
        command(&format!("cluster health -b {}", node.addr()))
    );
    assert!(health.contains("cluster discard-lost"), "{health}");
    ask(&node, "cluster discard-lost --yes");
    ask(&node, "cluster health");
    assert!(read(&node, TOPIC).is_subset(&written));
}

/// Damages the files of a killed node whose journal has the only copy of records. It must not call itself healthy.
fn assert_loss_is_noticed(damage: impl Fn(&Path)) {
    let dir = TestDir::new("write-behind-damaged");
    let (mut node, mut written) = (BrokerProcess::start(&dir.join("data")), Records::new());
    create(&node, TOPIC);
    freeze_with_pieces(&node, ALL, &mut written);
    node.kill9();
    damage(node.data_dir());
    node.restart();
    let health = format!(
        "{:?}",
        command(&format!("cluster health -b {}", node.addr()))
    );
    assert!(health.contains("cluster discard-lost"), "{health}");
    ask(&node, "cluster discard-lost --yes");
    let new = write(&node, "new", ALL);
    assert!(read(&node, TOPIC).is_superset(&new));
}

#[test]
fn journal_that_was_shortened_is_noticed() {
    for length in [100, 600] {
        assert_loss_is_noticed(|data| {
            for name in ["journal-0", "journal-1"] {
                let file = fs::File::options()
                    .write(true)
                    .open(data.join(name))
                    .unwrap();
                file.set_len(length.min(file.metadata().unwrap().len()))
                    .unwrap();
            }
        });
    }
}

#[test]
fn loss_is_noticed_in_a_copy_that_is_not_marked_as_restored() {
    for left_out in ["journal-0", "topics/t-0"] {
        assert_loss_is_noticed(|data| {
            let script = r#"mv "$0" "$0.old" && cp -a "$0.old" "$0" && rm -r "$0/$1""#;
            let mut moving = Command::new("sh");
            moving.args(["-c", script]).arg(data).arg(left_out);
            assert!(moving.status().unwrap().success());
        });
    }
}

#[test]
fn loss_is_noticed_without_raft_state() {
    assert_loss_is_noticed(|data| {
        fs::remove_file(data.join("raft-state")).unwrap();
        fs::remove_file(data.join("journal-0")).unwrap();
    });
    assert_loss_is_noticed(|data| {
        fs::remove_file(data.join("raft-state")).unwrap();
        fs::remove_dir_all(data.join("topics/t-0")).unwrap();
    });
}

#[test]
fn node_whose_journal_was_emptied_recovers_from_the_others_before_it_votes() {
    let dir = TestDir::new("write-behind-lost-cluster");
    let mut cluster = TestCluster::start(&dir);
    create(&cluster.brokers[0], TOPIC);
    let written = crate::journal::write(&cluster.brokers, TOPIC, "first");
    cluster.brokers[0].kill9();
    fs::write(cluster.brokers[0].data_dir().join("journal-0"), "").unwrap();
    cluster.restart(&[0]);
    eventually("the end of each doubt", Deadline::seconds(120), || {
        let output = cluster.brokers[0].output();
        let recovered = output.matches("recovered all entries that may have been lost");
        (recovered.count() >= PARTITIONS as usize).then_some(())
    });
    cluster.brokers[1].kill9();
    assert_eq!(read(&cluster.brokers[0], TOPIC), written);
}
