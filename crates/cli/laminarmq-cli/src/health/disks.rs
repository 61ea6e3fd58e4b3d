//! Prints slow disks and corrupt segments.

use laminarmq_control::health::{Findings, corrupt_step, slow_step};
use laminarmq_control::messages::{CorruptReplica, SlowDisk};
use laminarmq_text::output::human;
use serde_json::{Value, json};

use crate::disks;

pub(super) fn lines(found: &Findings) -> impl Iterator<Item = String> {
    let slow = found.slow_disks.iter().map(|(node, disk)| {
            let operation = &disk.operation;
let seconds = disk.seconds;
let step = slow_step(disk);
            if disk.is_hung {
format!("the disk of node {node} hangs: {operation} has not returned for {seconds} s; {step}")
} else {
format!("the disk of node {node} is slow: {operation} took {seconds} s; {step}")
}
        });
    let corrupt = found.corrupt.iter().map(|(node, replica)| {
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
    let unknown = found.unknown_disks.iter().map(|(node, reason)| {
        format!("the state of the disk of node {node} is unknown: {reason}; check its log")
    });
    slow.chain(corrupt).chain(unknown)
}

pub(super) fn slow_json(found: &Findings) -> Value {
    let disk = |(node, disk): &(i32, SlowDisk)| {
        json!({
            "node": node,
            "state": if disk.is_hung { "hung" } else { "recovering" },
            "operation": disk.operation,
            "seconds": disk.seconds,
            "next_step": slow_step(disk),
        })
    };
    found.slow_disks.iter().map(disk).collect()
}

pub(super) fn corrupt_json(found: &Findings) -> Value {
    let replica = |(node, replica): &(i32, CorruptReplica)| {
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
    found.corrupt.iter().map(replica).collect()
}

pub(super) fn unknown_json(found: &Findings) -> Value {
    let node = |(node, reason): &(i32, String)| json!({ "node": node, "reason": reason });
    found.unknown_disks.iter().map(node).collect()
}
