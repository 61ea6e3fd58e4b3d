//! Plans a restore, and creates its topic. That comes after its schemas and the parts of a queue, so a failed start can be repeated.

use super::archive::Archive;
use super::error::RestoreError;
use super::{borrowing, progress, schemas};
use crate::queues::declared::{self, Pass};
use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext};
use laminarmq_backup::{Partial, Selection};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::restores::{NewRestore, RestorePlan};
use laminarmq_metadata::queues::share_settings::DEAD_LETTER_TOPIC;
use laminarmq_metadata::topics::settings::{RestoreSource, keep_tier};
use laminarmq_metadata::topics::{Resource, default_dead_letter_topic};
use laminarmq_metadata::{CreateError, Image, NewTopic, Topic, TopicImage, spread};
use laminarmq_replica::Tier;
use laminarmq_shard::space::DiskSpace;
use laminarmq_types::ShardError;
use laminarmq_types::features::Feature;
use laminarmq_types::mirrors::MIRROR_SOURCE;
use laminarmq_types::registry::NodeState;
use laminarmq_types::retention::EXPIRY_SUSPENDED;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::timeout;

pub(super) async fn start(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    new: &NewRestore,
) -> Result<RestorePlan, RestoreError> {
    let node = context.node;
    let _turn = node.topic_restores.planning.lock().await;
    let image = node.image();
    if !image.level().has(Feature::Backups) {
        return Err(RestoreError::Level);
    }
    if is_internal(&new.source) {
        return Err(RestoreError::Internal);
    }
    if let Some(topic) = image.topic(&new.target) {
        return resume(node, topic, new).await;
    }
    let history = new.history.unwrap_or(image.backup().history);
    let (archive, newer) = Archive::select(node, history, &new.source, selection(new)).await?;
    if archive.tiers().next().is_some() && !image.level().has(Feature::Tiering) {
        return Err(RestoreError::Level);
    }
    let (mut topic, group_configs) = read_metadata(&archive, new).await?;
    let planned = match create(node, &topic, Pass::Validate).await {
        Err(CreateError::ReplicationFactor { nodes, .. }) => {
            topic.replication_factor = nodes.try_into().ok();
            create(node, &topic, Pass::Validate).await
        }
        other => other,
    }?;
    let mut plan = describe(&archive, &planned.topic);
    if !archive.has_records_of(&new.source) {
        plan.warnings.push(
            "the topic has no records at this point; choose an earlier time (--at)".to_owned(),
        );
    }
    plan.warnings
        .extend(newer.map(|number| format!("the newer point {number} is partial, and is used only if you allow that (--allow-partial)")));
    plan.warnings.extend(lack_of_space(node, &plan));
    if planned.settings.queue.is_declared {
        plan.warnings
            .extend(omitted_dead_letters(&archive, &image, new));
        let pass = if new.dry_run {
            Pass::Validate
        } else {
            Pass::Apply
        };
        declared::prepare_restore(
            node,
            &planned,
            topic.replication_factor,
            group_configs,
            pass,
        )
        .await?;
    }
    schemas::restore(context, &archive, new, &mut plan).await?;
    if !new.dry_run {
        borrowing::mark(node, &archive).await?;
        avoid_unreachable_nodes(node, &mut topic, &planned.topic);
        plan.topic_id = create(node, &topic, Pass::Apply).await?.topic.id.0;
        tracing::info!(
            topic = new.target,
            source = new.source,
            history = plan.history,
            point = plan.point,
            "restoring a topic"
        );
    }
    Ok(plan)
}

/// It assumes that the partitions are spread evenly, and that the other nodes have as much space as this one.
fn lack_of_space(node: &NodeContext, plan: &RestorePlan) -> Option<String> {
    let active = node.image().registry().in_state(NodeState::Active).count();
    let nodes = active.min(plan.partitions * plan.replicas).max(1);
    let needed = plan.bytes.saturating_mul(plan.replicas as u64) / nodes as u64;
    let free = node.disk.space.spare_bytes();
    (needed > free).then(|| {
        format!(
            "the restore needs about {} MiB on a node, and node {} has {} MiB; a full disk rejects the producers of all topics, so \
             add space, or delete the new topic",
            needed.div_ceil(1 << 20),
            node.cluster.me,
            free >> 20
        )
    })
}

fn selection(new: &NewRestore) -> Selection<'static> {
    Selection {
        number: new.point,
        at_ms: new.at_ms,
        partial: if new.allows_partial {
            Partial::Allow
        } else {
            Partial::Skip
        },
        topic: None,
    }
}

/// A topic may be restored because its node is lost, and a partition on that node would wait for it.
fn avoid_unreachable_nodes(node: &NodeContext, topic: &mut NewTopic, planned: &Topic) {
    let image = node.image();
    let unreachable = node.cluster.liveness.unreachable_nodes();
    let active = image.registry().in_state(NodeState::Active);
    let reachable = Vec::from_iter(active.filter(|it| !unreachable.contains(it)));
    if unreachable.is_empty() || reachable.len() < replicas(planned) {
        return;
    }
    let count = u32::try_from(planned.partitions.len()).expect("topics have a limited size");
    let placed = spread(
        planned.id,
        0..count,
        &reachable,
        image.registry(),
        replicas(planned),
    );
    let numbers = placed
        .iter()
        .map(|nodes| nodes.iter().map(|node| node.get()).collect());
    topic.assignments = (0..).zip(numbers).collect();
    topic.partitions = None;
    topic.replication_factor = None;
}

fn omitted_dead_letters(archive: &Archive, image: &Image, new: &NewRestore) -> Option<String> {
    let old = default_dead_letter_topic(&new.source);
    let empty = default_dead_letter_topic(&new.target);
    if !archive.has_records_of(&old) || image.topic(&empty).is_some() {
        return None;
    }
    let point = archive.point.summary.number;
    Some(format!(
        "{empty} starts empty; to get the dead letters of the point, delete that topic, and run \
         `laminarmq topic restore {old} --point {point} --as {empty}`"
    ))
}

async fn resume(
    node: &NodeContext,
    topic: &TopicImage,
    new: &NewRestore,
) -> Result<RestorePlan, RestoreError> {
    let Some(source) = &topic.settings.restore else {
        return Err(RestoreError::Exists(new.target.clone()));
    };
    let mut plan = describe(&Archive::open(node, source).await?, &topic.topic);
    // A relative time is later when the command is repeated.
    let is_same = new.source == source.topic
        && new.history.is_none_or(|it| it == source.history)
        && new.point.is_none_or(|it| it == source.point)
        && new.at_ms.is_none_or(|it| it >= plan.time_ms);
    if !is_same {
        return Err(RestoreError::OtherSource(new.target.clone()));
    }
    if new.with_groups && !source.with_groups {
        plan.warnings.push(
            "the restore was started without the offsets of groups (--groups), so no group gets them".to_owned(),
        );
    }
    if !new.dry_run {
        progress::retry(node, topic.topic.id).await?;
    }
    plan.continues = true;
    Ok(plan)
}

/// Returns the topic to create, and the configs of the group with its name.
async fn read_metadata(
    archive: &Archive,
    new: &NewRestore,
) -> Result<(NewTopic, BTreeMap<String, String>), RestoreError> {
    let metadata = archive.metadata().await?;
    let old = metadata
        .state()
        .topic(&new.source)
        .ok_or_else(|| archive.inconsistent("its metadata lacks the topic"))?;
    let mut settings = old.settings.clone();
    settings.remove(MIRROR_SOURCE);
    // Without it, the old topic had no limit, and the new one would get the default.
    settings
        .entry("retention.ms".to_owned())
        .or_insert_with(|| "-1".to_owned());
    settings.insert(EXPIRY_SUSPENDED.to_owned(), true.to_string());
    if archive.tiers().next().is_some() {
        keep_tier(&mut settings);
    }
    let topic = NewTopic {
        name: new.target.clone(),
        partitions: Some(archive.partitions().len().try_into().unwrap_or(i32::MAX)),
        replication_factor: replicas(old).try_into().ok(),
        settings: settings
            .into_iter()
            .map(|(name, value)| (name, Some(value)))
            .collect(),
        restore: Some(RestoreSource {
            history: archive.history.id.0,
            point: archive.point.summary.number,
            topic: new.source.clone(),
            with_groups: new.with_groups,
        }),
        ..NewTopic::default()
    };
    let group = Resource::Group(new.source.clone());
    let mut group_configs = Arc::unwrap_or_clone(metadata.state().configs_of(&group));
    if new.target != new.source {
        // A trial must not add to the dead letters of the real queue.
        group_configs.remove(DEAD_LETTER_TOPIC);
    }
    Ok((topic, group_configs))
}

async fn create(
    node: &NodeContext,
    topic: &NewTopic,
    pass: Pass,
) -> Result<Arc<TopicImage>, CreateError> {
    let creating = node
        .controller
        .create_topics(vec![topic.clone()], pass == Pass::Validate);
    let results = timeout(LEADER_WAIT_MAX, creating)
        .await
        .unwrap_or(Err(ShardError::Unconfirmed));
    results?.pop().expect("one per topic")
}

fn replicas(topic: &Topic) -> usize {
    topic
        .partitions
        .iter()
        .map(|it| it.target_nodes().len())
        .max()
        .unwrap_or(1)
}

fn describe(archive: &Archive, topic: &Topic) -> RestorePlan {
    let point = &archive.point;
    let partitions = archive.partitions();
    RestorePlan {
        topic_id: topic.id.0,
        history: archive.history.id.to_string(),
        point: point.summary.number,
        time_ms: point.summary.time_ms,
        partitions: partitions.len(),
        incomplete_partitions: partitions
            .iter()
            .filter(|it| point.catalog.incomplete.contains(it))
            .count(),
        replicas: replicas(topic),
        bytes: archive.bytes(),
        tier_bytes: archive
            .tiers()
            .map(Tier::bytes)
            .fold(0, u64::saturating_add),
        ..RestorePlan::default()
    }
}
