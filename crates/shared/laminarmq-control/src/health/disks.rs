//! Describes disks that are slow or full, corrupt segments, and lost records.

use super::{Finding, Kind, NAMED_MAX, Subject};
use crate::messages::{CorruptReplica, Loss, LostPartitions, SlowDisk};
use std::collections::BTreeMap;

pub fn without_inodes(node: i32) -> Finding {
    let summary = format!("the file system of node {node} has almost no free inodes");
    let step = "delete topics or other files on it, or move the node to one with more inodes";
    Finding::new(Kind::FullDisk, summary, step).at(node)
}

pub fn slow(node: i32, disk: SlowDisk) -> Finding {
    let summary = format!(
        "the disk of node {node} is slow: {} has taken {} s",
        disk.operation, disk.seconds
    );
    let finding = Finding::new(Kind::SlowDisk, summary, slow_step(&disk));
    finding.at(node).about(Subject::Disk(disk))
}

/// One finding for each of the first replicas, and one for all others.
pub fn corrupt(node: i32, replicas: &[CorruptReplica]) -> Vec<Finding> {
    let describe = |what: String, step: &str, replicas: &[CorruptReplica]| {
        let summary = format!("node {node} has corrupt segments of {what}");
        let subject = Subject::Corruption(replicas.to_vec());
        Finding::new(Kind::Corrupt, summary, step)
            .at(node)
            .about(subject)
    };
    let (named, others) = replicas.split_at(replicas.len().min(NAMED_MAX));
    let mut found = Vec::new();
    for replica in named {
        let name = format!("{}/{}", replica.topic, replica.partition);
        found.push(describe(
            name,
            &corrupt_step(replica),
            std::slice::from_ref(replica),
        ));
    }
    if !others.is_empty() {
        let step = "run `laminarmq cluster health`, which lists all";
        found.push(describe(
            format!("{} more partitions", others.len()),
            step,
            others,
        ));
    }
    found
}

/// One finding for each kind of loss.
pub fn lost(node: i32, lost: &[LostPartitions]) -> Vec<Finding> {
    let mut by_loss = BTreeMap::<_, Vec<_>>::new();
    for partitions in lost {
        by_loss
            .entry(partitions.loss)
            .or_default()
            .push(partitions.clone());
    }
    let describe = |(loss, lost): (Loss, Vec<LostPartitions>)| {
        let (what, step) = loss_texts(loss);
        let title = match loss {
            Loss::Majority | Loss::Tier => {
                format!("according to node {node}, partitions that {what}")
            }
            Loss::Directory | Loss::End => format!("partitions that {what} on node {node}"),
        };
        let names = Vec::from_iter(lost.iter().flat_map(LostPartitions::names));
        let finding = Finding::of_partitions(Kind::LostRecords, title, &names, step)?;
        Some(finding.at(node).about(Subject::Losses(lost)))
    };
    by_loss.into_iter().filter_map(describe).collect()
}

/// What has happened to a partition, and the ways on.
fn loss_texts(loss: Loss) -> (&'static str, &'static str) {
    match loss {
        Loss::Directory => (
            "are offline because their only directory is missing",
            "put the directories back and restart the node; or run `laminarmq cluster discard-lost`, which discards their records \
             and lets them continue",
        ),
        Loss::Majority => (
            "may have lost their latest records, because most of their replicas have lost files, such as the journal",
            "new records may get the offsets of lost ones, so check the producers and consumers; `laminarmq cluster discard-lost` \
             accepts the loss",
        ),
        Loss::Tier => (
            "have dropped tiered records after a loss, because new records have taken their offsets",
            "`laminarmq cluster discard-lost` names the restore point that has them, and asks before it accepts the loss; \
             `laminarmq topic restore` copies them to a new topic",
        ),
        Loss::End => (
            "are offline because their only replica may have lost its latest records",
            "the log of the node names the cause; `laminarmq cluster discard-lost` keeps the records that are left, and lets \
             the partitions continue",
        ),
    }
}

pub fn slow_step(disk: &SlowDisk) -> &'static str {
    if disk.is_hung {
        "check the disk and the kernel's log, and replace the disk if it does not recover"
    } else {
        "it responds again, and counts as working after a wait; check the kernel's log"
    }
}

pub fn corrupt_step(replica: &CorruptReplica) -> String {
    if !replica.has_no_copy {
        String::from(
            "the node is repairing this from the other replicas; keep their nodes running, and check the disk",
        )
    } else if replica.is_internal || replica.is_stalled {
        String::from(
            "no replica has a copy, and internal state cannot be discarded; restore the partition's files from a backup and create the file `restored` in the data directory",
        )
    } else {
        format!(
            "no replica has a copy; use `laminarmq topic restore` if the cluster has restore points, or restore the partition's \
             files from a backup and create the file `restored` in the data directory, or discard these records with \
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
        assert!(step(false, true).contains("topic restore"));
        assert!(step(false, true).contains("discard-corrupt"));
        assert!(
            step(true, true).contains("backup") && !step(true, true).contains("discard-corrupt")
        );
        assert!(
            step(false, false).contains("repairing") && step(true, false).contains("repairing")
        );
    }
}
