//! Prints slow disks and corrupt segments.

use laminarmq_control::health::{Findings, corrupt_step, slow_step};
use laminarmq_control::messages::{CorruptReplica, SlowDisk};
use laminarmq_text::output::human;
use serde_json::{Value, json};

use crate::disks;

pub(super) fn lines(found: &Findings) -> impl Iterator<Item = String> {
    let slow = found.slow_disks.iter().map(|(node, it)| {
            let (operation, seconds, step) = (&it.operation, it.seconds, slow_step(it));
            match it.is_hung {
                true => format!("the disk of node {node} hangs: {operation} has not returned for {seconds} s; {step}"),
                false => format!("the disk of node {node} is slow: {operation} took {seconds} s; {step}"),
            }
        });
    let corrupt = found.corrupt.iter().map(|(node, it)| {
        let segments = human::plural(it.segments.into(), "corrupt segment");
        let lost = match it.lost.is_empty() {
            true => String::new(),
            false => format!(" ({})", disks::lost_text(&it.lost)),
        };
        let (topic, partition, step) = (&it.topic, it.partition, corrupt_step(it));
        format!("node {node} has {segments} of {topic}/{partition}{lost}: {step}")
    });
    let unknown = found.unknown_disks.iter().map(|(node, reason)| {
        format!("the state of the disk of node {node} is unknown: {reason}; check its log")
    });
    slow.chain(corrupt).chain(unknown)
}

pub(super) fn slow_json(found: &Findings) -> Value {
    let disk = |(node, it): &(i32, SlowDisk)| {
        json!({
            "node": node,
            "state": if it.is_hung { "hung" } else { "recovering" },
            "operation": it.operation,
            "seconds": it.seconds,
            "next_step": slow_step(it),
        })
    };
    found.slow_disks.iter().map(disk).collect()
}

pub(super) fn corrupt_json(found: &Findings) -> Value {
    let replica = |(node, it): &(i32, CorruptReplica)| {
        json!({
            "node": node,
            "topic": it.topic,
            "partition": it.partition,
            "segments": it.segments,
            "lost": disks::lost_json(&it.lost),
            "state": if it.has_no_copy { "no_copy" } else { "repairing" },
            "next_step": corrupt_step(it),
        })
    };
    found.corrupt.iter().map(replica).collect()
}

pub(super) fn unknown_json(found: &Findings) -> Value {
    let node = |(node, reason): &(i32, String)| json!({ "node": node, "reason": reason });
    found.unknown_disks.iter().map(node).collect()
}
