//! Says how much space a deletion would return on this node, so that the command can report it.

use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::disk::data_dir::{PartitionName, segment_paths};
use laminarmq_broker_node::disk::holders::{Holders, entries};
use laminarmq_broker_node::disk::space::Space;
use laminarmq_broker_node::limits::DISK_REPORT_WAIT_MAX;
use laminarmq_control::messages::ControlError;
use laminarmq_control::usage::{Deletion, FreedSpace};
use laminarmq_metadata::TopicImage;
use laminarmq_replica::Offset;
use laminarmq_shard::{Input, Scarcity, TrimmedSegment};
use laminarmq_types::retention::Retention;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::timeout;

/// What would be deleted of one replica.
struct Affected {
    topic: String,
    rules: Retention,
    directory: PathBuf,
    /// `None`: the whole directory.
    segments: Option<Vec<TrimmedSegment>>,
    remote_records: u64,
}

/// Leaves out the topics that do not exist, or that the caller may not describe.
pub(crate) async fn preview(
    context: RequestContext<'_>,
    deletions: Vec<Deletion>,
) -> Result<BTreeMap<String, FreedSpace>, ControlError> {
    let node = context.node;
    let image = node.image();
    let mut affected = Vec::new();
    let mut seen = BTreeSet::new();
    for deletion in &deletions {
        let (name, records) = match deletion {
            Deletion::Topic(topic) => (topic, None),
            Deletion::Records {
                topic,
                partition,
                before,
            } => (topic, Some((*partition, Offset(*before)))),
        };
        let is_new = seen.insert((name, records.map(|(partition, _)| partition)));
        if let Some(topic) = image.topic(name)
            && is_new
            && context.may_in(&image, op::Describe, Topic(name)).is_some()
        {
            match records {
                Some((partition, before)) => {
                    affected.extend(trimmed(node, topic, partition, before).await);
                }
                None => affected.extend(all_replicas(node, topic)),
            }
        }
    }
    if affected.is_empty() {
        return Ok(BTreeMap::new());
    }
    let space = Arc::clone(&node.disk.space);
    let measuring = node.run_batch_job(move || measure(&affected, &space));
    measuring.await.map_err(ControlError::unavailable)
}

fn replica(node: &NodeContext, topic: &TopicImage, partition: u32) -> Affected {
    let name = PartitionName::new(&topic.topic.name, partition);
    Affected {
        topic: topic.topic.name.clone(),
        rules: topic.settings.retention_in_effect(),
        directory: node.disk.topics.join(name.to_string()),
        segments: None,
        remote_records: remote_records(node, topic, partition, Offset(u64::MAX)),
    }
}

/// The offsets of the tier before `before`. Only the leader counts them, because all replicas share the tier.
fn remote_records(node: &NodeContext, topic: &TopicImage, partition: u32, before: Offset) -> u64 {
    let placed = topic.topic.partition(partition.cast_signed());
    let route = placed.and_then(|placed| node.router.route(placed.group));
    let status = route.map(|route| route.watch.status());
    status.filter(|status| status.leads).map_or(0, |status| {
        let end = status.tier_end.min(before);
        end.get().saturating_sub(status.start_offset.get())
    })
}

fn all_replicas(node: &NodeContext, topic: &TopicImage) -> impl Iterator<Item = Affected> {
    let partitions = (0..).zip(&topic.topic.partitions);
    let local = partitions.filter(|(_, placed)| placed.is_on(node.cluster.me));
    local.map(|(number, _)| replica(node, topic, number))
}

/// `None`: the partition is not open on this node, or its shard is blocked.
async fn trimmed(
    node: &NodeContext,
    topic: &TopicImage,
    partition: i32,
    before: Offset,
) -> Option<Affected> {
    let group = topic.topic.partition(partition)?.group;
    let asking = node.ask_shard(group, |reply| Input::PreviewTrim {
        group,
        before,
        reply,
    });
    Some(Affected {
        segments: Some(timeout(DISK_REPORT_WAIT_MAX, asking).await.ok()?.ok()?),
        remote_records: remote_records(node, topic, partition.cast_unsigned(), before),
        ..replica(node, topic, partition.cast_unsigned())
    })
}

/// Blocks.
fn measure(affected: &[Affected], space: &Space) -> BTreeMap<String, FreedSpace> {
    let holders = Holders::find();
    let mut topics = BTreeMap::<String, FreedSpace>::new();
    for Affected {
        topic,
        rules,
        directory,
        segments,
        remote_records,
    } in affected
    {
        let sum = topics.entry(topic.clone()).or_default();
        sum.remote_records += remote_records;
        let Some(segments) = segments else {
            entries(directory).for_each(|file| *sum += of_file(&file.path(), &holders));
            continue;
        };
        for segment in segments {
            let [store, index] = segment_paths(directory, segment.info.base_index);
            // A trim does not roll a small write segment, even if it deletes all of it.
            let stays = segment.info.is_write
                && !Scarcity::Plenty.is_worth_a_copy(segment.deleted_bytes, &segment.info);
            if stays || segment.deleted_bytes < segment.info.store_bytes {
                *sum += of_part(&store, segment, rules, &holders, space, sum.freed_bytes);
            } else {
                *sum += of_file(&store, &holders);
                *sum += of_file(&index, &holders);
            }
        }
    }
    topics
}

fn of_file(path: &Path, holders: &Holders) -> FreedSpace {
    let mut result = FreedSpace::default();
    match path.metadata() {
        Ok(file) if holders.hold(&file) => result.held_bytes = file.blocks() * 512,
        Ok(file) => result.freed_bytes = file.blocks() * 512,
        Err(_) => {}
    }
    result
}

/// Follows the rules by which the rest of a segment is copied. `freed` is what the same deletion has returned before that.
fn of_part(
    store: &Path,
    segment: &TrimmedSegment,
    rules: &Retention,
    holders: &Holders,
    space: &Space,
    freed: u64,
) -> FreedSpace {
    let deleted = segment.deleted_bytes;
    let mut result = FreedSpace::default();
    if !Scarcity::of(space)
        .for_segment(&segment.info, rules)
        .is_worth_a_copy(deleted, &segment.info)
    {
        result.shared_bytes = deleted;
    } else if store.metadata().is_ok_and(|file| holders.hold(&file)) {
        result.held_bytes = deleted;
    } else if segment.is_unstable {
        result.unstable_bytes = deleted;
    } else if space.would_fit_copy(segment.info.store_bytes - deleted, freed) {
        result.freed_bytes = deleted;
    } else {
        result.waiting_bytes = deleted;
    }
    result
}
