//! Prints slow disks and corrupt segments.

use laminarmq_admin::health::Observation;
use laminarmq_control::health::disks::{corrupt_step, slow_step};
use laminarmq_control::messages::{CorruptReplica, SlowDisk};
use laminarmq_text::output::human;
use serde_json::{Value, json};

use crate::disks;

fn slow_disks(seen: &Observation) -> impl Iterator<Item = (i32, &SlowDisk)> {
    let reports = seen.reports.values();
    reports.filter_map(|report| Some((report.node, report.slow_disk()?)))
}

fn corrupt_replicas(seen: &Observation) -> impl Iterator<Item = (i32, &CorruptReplica)> {
    let reports = seen.reports.values();
    reports.flat_map(|report| report.corrupt().map(|replica| (report.node, replica)))
}

pub(super) fn lines(seen: &Observation) -> impl Iterator<Item = String> {
    let slow = slow_disks(seen).map(|(node, disk)| {
        let operation = &disk.operation;
        let seconds = disk.seconds;
        let state = if disk.is_hung {
            format!("hangs: {operation} has not returned for {seconds} s")
        } else {
            format!("is slow: {operation} took {seconds} s")
        };
        format!("the disk of node {node} {state}; {}", slow_step(disk))
    });
    let corrupt = corrupt_replicas(seen).map(|(node, replica)| {
        let segments = human::plural(replica.segments.into(), "corrupt segment");
        let lost = if replica.lost.is_empty() {
            String::new()
        } else {
            format!(" ({})", disks::lost_text(&replica.lost))
        };
        let topic = &replica.topic;
        let partition = replica.partition;
        let step = corrupt_step(replica);
        format!("node {node} has {segments} of {topic}/{partition}{lost}: {step}")
    });
    let unknown = seen.unreported.iter().map(|(node, reason)| {
        format!("the state of the disk of node {node} is unknown: {reason}; check its log")
    });
    slow.chain(corrupt).chain(unknown)
}

pub(super) fn slow_json(seen: &Observation) -> Value {
    let disk = |(node, disk): (i32, &SlowDisk)| {
        json!({
            "node": node,
            "state": if disk.is_hung { "hung" } else { "recovering" },
            "operation": disk.operation,
            "seconds": disk.seconds,
            "next_step": slow_step(disk),
        })
    };
    slow_disks(seen).map(disk).collect()
}

pub(super) fn corrupt_json(seen: &Observation) -> Value {
    let replica = |(node, replica): (i32, &CorruptReplica)| {
        json!({
            "node": node,
            "topic": replica.topic,
            "partition": replica.partition,
            "segments": replica.segments,
            "lost": disks::lost_json(&replica.lost),
            "state": if replica.has_no_copy { "no_copy" } else { "repairing" },
            "next_step": corrupt_step(replica),
        })
    };
    corrupt_replicas(seen).map(replica).collect()
}
