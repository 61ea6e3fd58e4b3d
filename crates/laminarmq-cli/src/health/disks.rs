//! Finds slow disks and corrupt segments, and the next step for each.

use laminarmq_client::{Client, ClientError, Node};
use laminarmq_control::messages::{ControlError, CorruptReplica, DISK_LEVEL, LEVEL, SlowDisk};
use laminarmq_text::output::human;
use serde_json::{Value, json};

use super::Silent;
use crate::disks::{self, Reports};

/// The problems of the disks, each with its node.
#[derive(Debug, Default)]
pub(super) struct DiskProblems {
    slow: Vec<(i32, SlowDisk)>,
    corrupt: Vec<(i32, CorruptReplica)>,
    /// Nodes that respond to other requests, with the error for this one.
    unknown: Vec<(i32, String)>,
}

impl DiskProblems {
    pub(super) async fn find(
        client: &Client,
        nodes: &[Node],
        silent: &Silent,
    ) -> Result<Self, ClientError> {
        // Kafka has no levels, and a node from before `LEVEL` closes the connection.
        let levels = client.feature_levels().await?;
        let Some(levels) = levels.filter(|it| it.finalized >= LEVEL || it.supported >= DISK_LEVEL)
        else {
            return Ok(Self::default());
        };
        let reports = disks::reports(
            client,
            nodes.iter().filter(|it| !silent.contains_key(&it.id)),
        )
        .await;
        Ok(Self::of(reports, levels.finalized >= LEVEL))
    }

    fn of(reports: Reports, must_respond: bool) -> Self {
        let mut problems = Self::default();
        for (node, report) in reports {
            match report {
                Ok(report) if report.node == node => {
                    problems.slow.extend(report.slow.map(|it| (node, it)));
                    let corrupt = report.corrupt.into_iter();
                    problems.corrupt.extend(corrupt.map(|it| (node, it)));
                }
                Err(ControlError::Unavailable(reason)) if must_respond => {
                    problems.unknown.push((node, reason));
                }
                // An address that leads to another node is a problem of its own, and earlier versions know none of these.
                Ok(_) | Err(_) => {}
            }
        }
        problems
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slow.is_empty() && self.corrupt.is_empty() && self.unknown.is_empty()
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let slow = self.slow.iter().map(|(node, it)| {
            let (operation, seconds, step) = (&it.operation, it.seconds, slow_step(it));
            match it.is_hung {
                true => format!("the disk of node {node} hangs: {operation} has not returned for {seconds} s; {step}"),
                false => format!("the disk of node {node} is slow: {operation} took {seconds} s; {step}"),
            }
        });
        let corrupt = self.corrupt.iter().map(|(node, it)| {
            let segments = human::plural(it.segments.into(), "corrupt segment");
            let lost = match it.lost.is_empty() {
                true => String::new(),
                false => format!(" ({})", disks::lost_text(&it.lost)),
            };
            let (topic, partition, step) = (&it.topic, it.partition, corrupt_step(it));
            format!("node {node} has {segments} of {topic}/{partition}{lost}: {step}")
        });
        let unknown = self.unknown.iter().map(|(node, reason)| {
            format!("the state of the disk of node {node} is unknown: {reason}; check its log")
        });
        slow.chain(corrupt).chain(unknown)
    }

    pub(super) fn slow_json(&self) -> Value {
        let disk = |(node, it): &(i32, SlowDisk)| {
            json!({
                "node": node,
                "state": if it.is_hung { "hung" } else { "recovering" },
                "operation": it.operation,
                "seconds": it.seconds,
                "next_step": slow_step(it),
            })
        };
        self.slow.iter().map(disk).collect()
    }

    pub(super) fn corrupt_json(&self) -> Value {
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
        self.corrupt.iter().map(replica).collect()
    }

    pub(super) fn unknown_json(&self) -> Value {
        let node = |(node, reason): &(i32, String)| json!({ "node": node, "reason": reason });
        self.unknown.iter().map(node).collect()
    }
}

fn slow_step(disk: &SlowDisk) -> &'static str {
    match disk.is_hung {
        true => "check the disk and the kernel's log, and replace the disk if it does not recover",
        false => "it responds again, and counts as working after a wait; check the kernel's log",
    }
}

fn corrupt_step(replica: &CorruptReplica) -> String {
    if !replica.has_no_copy {
        String::from(
            "the node is repairing this from the other replicas; keep their nodes running, and check the disk",
        )
    } else if replica.is_internal || replica.is_stalled {
        String::from(
            "no replica has a copy, and internal state cannot be discarded; restore the partition's files from a backup",
        )
    } else {
        format!(
            "no replica has a copy; restore the partition's files from a backup, or discard these records with \
             `laminarmq topic discard-corrupt {} -p {}`",
            replica.topic, replica.partition
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_of_users_without_a_copy_may_be_discarded() {
        let step = |is_internal, has_no_copy| {
            corrupt_step(&CorruptReplica {
                is_internal,
                has_no_copy,
                ..CorruptReplica::default()
            })
        };
        assert!(step(false, true).contains("discard-corrupt"));
        assert!(
            step(true, true).contains("backup") && !step(true, true).contains("discard-corrupt")
        );
        assert!(
            step(false, false).contains("repairing") && step(true, false).contains("repairing")
        );
    }

    #[test]
    fn earlier_version_is_no_problem_but_a_missing_response_is() {
        let of = |error| DiskProblems::of([(1, Err(error))].into(), true);
        assert!(of(ControlError::Refused(String::new())).is_empty());
        assert!(!of(ControlError::Unavailable(String::new())).is_empty());
    }
}
