//! Plans a restore, and creates its topic. That comes after its schemas and the parts of a queue, so a failed start can be repeated.

use super::archive::{Archive, saved_topic};
use super::error::RestoreError;
use super::{borrowing, dead_letters, progress, schemas};
use crate::queues::declared::{self, Pass};
use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext};
use laminarmq_backup::{Partial, Selection};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::doubt::{Consent, Doubt};
use laminarmq_control::queues::QueueError;
use laminarmq_control::restores::{NewRestore, RestorePlan, RestoredLetters, SavedTopic};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_metadata::queues::share_settings::DEAD_LETTER_TOPIC;
use laminarmq_metadata::topics::settings::{RestoreSource, keep_tier};
use laminarmq_metadata::topics::{ReplicationOrigin, Resource};
use laminarmq_metadata::{CreateError, MetadataState, NewTopic, Topic, TopicImage, spread};
use laminarmq_replica::Tier;
use laminarmq_shard::space::DiskSpace;
use laminarmq_types::ShardError;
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
    if is_internal(&new.source) {
        return Err(RestoreError::Internal);
    }
    if let Some(topic) = image.topic(&new.target) {
        return resume(node, topic, new).await;
    }
    let history = new.history.unwrap_or(image.backup().history);
    let (archive, newer) = Archive::select(node, history, &new.source, selection(new)).await?;
    if new.point.is_none() && new.at_ms.is_none() {
        check_not_replaced(&archive).await?;
    }
    let metadata = archive.metadata().await?;
    let mut main = Planned::new(node, archive, metadata.state(), new.clone()).await?;
    main.warn_of_point(newer);
    let letters = main.plan_dead_letters(node, metadata.state()).await?;
    drop(metadata);
    if !new.dry_run {
        main.check_schemas(context).await?;
    }
    let all = letters.iter().chain([&main]);
    let warning = lack_of_space(node, &Vec::from_iter(all.map(|planned| &planned.plan)));
    main.plan.warnings.extend(warning);
    for planned in letters {
        let topic = planned.new.target.clone();
        let plan = planned.apply(context).await?;
        add_dead_letters(&mut main.plan, topic, plan);
    }
    main.apply(context).await
}

/// A producer creates a deleted topic again, and the newest point then has that one.
async fn check_not_replaced(archive: &Archive) -> Result<(), RestoreError> {
    let earlier = archive
        .history
        .before_replacement(&archive.point, &archive.topic);
    earlier.await?.map_or(Ok(()), |earlier| {
        Err(RestoreError::Replaced {
            earlier: earlier.number,
            newest: archive.point.summary.number,
        })
    })
}

/// A restore that has passed its checks, and has changed nothing yet.
struct Planned {
    new: NewRestore,
    archive: Archive,
    topic: NewTopic,
    /// What the controller would make of `topic`.
    image: Arc<TopicImage>,
    /// Those of the group with the name of the topic.
    group_configs: BTreeMap<String, String>,
    plan: RestorePlan,
}

impl Planned {
    async fn new(
        node: &NodeContext,
        archive: Archive,
        metadata: &MetadataState,
        new: NewRestore,
    ) -> Result<Self, RestoreError> {
        check_schedules(node, metadata, &new.source)?;
        let (mut topic, group_configs) = read_metadata(&archive, metadata, &new)?;
        let image = match create(node, &topic, Pass::Validate).await {
            Err(CreateError::ReplicationFactor { nodes, .. }) => {
                topic.replication_factor = nodes.try_into().ok();
                topic.replication_origin = Some(ReplicationOrigin::Default);
                create(node, &topic, Pass::Validate).await
            }
            other => other,
        }?;
        let planned = Self {
            plan: describe(&archive, &image.topic),
            new,
            archive,
            topic,
            image,
            group_configs,
        };
        planned.prepare_queue(node, Pass::Validate).await?;
        Ok(planned)
    }

    /// `newer` is a partial point that was skipped.
    fn warn_of_point(&mut self, newer: Option<u64>) {
        let warnings = &mut self.plan.warnings;
        if !self.archive.has_records_of(&self.new.source) {
            warnings.push(
                "the topic has no records at this point; choose an earlier time (--at)".to_owned(),
            );
        }
        warnings.extend(newer.map(|number| format!("the newer point {number} is partial, and is used only if you allow that (--allow-partial)")));
    }

    async fn check_schemas(&self, context: RequestContext<'_>) -> Result<(), RestoreError> {
        let dry_run = NewRestore {
            dry_run: true,
            ..self.new.clone()
        };
        schemas::restore(
            context,
            &self.archive,
            &dry_run,
            &mut RestorePlan::default(),
        )
        .await
    }

    /// Plans the missing topics of dead letters. One that was created again keeps the letters of the point out.
    async fn plan_dead_letters(
        &mut self,
        node: &NodeContext,
        metadata: &MetadataState,
    ) -> Result<Vec<Self>, RestoreError> {
        let mut missing = Vec::new();
        if !dead_letters::has_dead_letters(&self.image) {
            return Ok(missing);
        }
        let image = node.image();
        for new in dead_letters::in_point(&self.archive, metadata, &self.new) {
            let source = SavedTopic {
                name: new.source.clone(),
                ..self.archive.source()
            };
            if let Some(present) = image.topic(&new.target) {
                let old_id = metadata.topic(&new.source).map(|old| old.id);
                if old_id != Some(present.topic.id)
                    && self.archive.has_records_of(&new.source)
                    && let Some(doubt) = kept_letters(present, &source)
                {
                    let warning =
                        doubt.resolve(self.new.without.contains(&TopicPart::DeadLetters))?;
                    self.plan.warnings.push(warning);
                }
                continue;
            }
            let archive = Archive::open_topic(node, &source).await?;
            let planned = Self::new(node, archive, metadata, new).await?;
            if declared::holds_dead_letters(&planned.image) {
                if planned.plan.incomplete_partitions > 0 {
                    let what = format_args!(
                        "the point is partial for {}, which may lack its latest dead letters",
                        planned.new.target
                    );
                    let warning =
                        Doubt::new(what, Consent::AllowPartial).resolve(self.new.allows_partial)?;
                    self.plan.warnings.push(warning);
                }
                missing.push(planned);
            }
        }
        Ok(missing)
    }

    async fn prepare_queue(&self, node: &NodeContext, pass: Pass) -> Result<(), RestoreError> {
        if self.image.settings.queue.is_declared {
            let replicas = self.topic.replication_factor;
            let configs = self.group_configs.clone();
            declared::prepare_restore(node, &self.image, replicas, configs, pass).await?;
        }
        Ok(())
    }

    /// A dry run only completes the plan.
    async fn apply(mut self, context: RequestContext<'_>) -> Result<RestorePlan, RestoreError> {
        let node = context.node;
        if !self.new.dry_run {
            self.prepare_queue(node, Pass::Apply).await?;
        }
        schemas::restore(context, &self.archive, &self.new, &mut self.plan).await?;
        if !self.new.dry_run {
            borrowing::mark(node, &self.archive).await?;
            avoid_unreachable_nodes(node, &mut self.topic, &self.image.topic);
            self.plan.topic_id = create(node, &self.topic, Pass::Apply).await?.topic.id.0;
            tracing::info!(
                topic = self.new.target,
                source = self.new.source,
                history = self.plan.history,
                point = self.plan.point,
                "restoring a topic"
            );
        }
        Ok(self.plan)
    }
}

/// Checks that this cluster can take the schedules that the topic has in the point.
fn check_schedules(
    node: &NodeContext,
    saved: &MetadataState,
    topic: &str,
) -> Result<(), QueueError> {
    let Some(schedules) = (saved.topic(topic)).and_then(|old| saved.schedules().of(old.id)) else {
        return Ok(());
    };
    let image = node.image();
    let job_bytes = schedules
        .iter()
        .map(|(_, schedule)| schedule.spec.job_bytes());
    let checked = (image.schedules()).check_room(schedules.count(), job_bytes.sum());
    checked.map_err(|rejection| QueueError::Invalid(rejection.to_string()))
}

fn add_dead_letters(plan: &mut RestorePlan, topic: String, letters: RestorePlan) {
    plan.warnings.extend(letters.warnings);
    plan.dead_letters.push(RestoredLetters {
        topic,
        topic_id: letters.topic_id,
    });
}

/// It assumes that the partitions are spread evenly, and that the other nodes have as much space as this one.
fn lack_of_space(node: &NodeContext, plans: &[&RestorePlan]) -> Option<String> {
    let active = node.image().registry().in_state(NodeState::Active).count();
    let per_node = |plan: &&RestorePlan| {
        let nodes = active.min(plan.partitions * plan.replicas).max(1);
        plan.bytes.saturating_mul(plan.replicas as u64) / nodes as u64
    };
    let needed = plans.iter().map(per_node).fold(0, u64::saturating_add);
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
    if unreachable.is_empty() || reachable.len() < planned.replicas() {
        return;
    }
    let count = u32::try_from(planned.partitions.len()).expect("topics have a limited size");
    let placed = spread(
        planned.id,
        0..count,
        &reachable,
        image.registry(),
        planned.replicas(),
    );
    let numbers = placed
        .iter()
        .map(|nodes| nodes.iter().map(|node| node.get()).collect());
    topic.assignments = (0..).zip(numbers).collect();
    topic.partitions = None;
    topic.replication_factor = None;
}

/// For a topic of dead letters that is not the one in the point. `None`: it is being restored from there.
fn kept_letters(present: &TopicImage, source: &SavedTopic) -> Option<Doubt> {
    let running = present.settings.restore.as_ref().map(saved_topic);
    (running.as_ref() != Some(source)).then(|| {
        TopicPart::DeadLetters.doubt(format_args!(
            "{} exists, and is not changed; if it lacks the dead letters of the point, run \
             `laminarmq topic restore {} --point {} --as NEW`",
            present.topic.name, source.name, source.point
        ))
    })
}

/// Where an existing topic is from, if its restore is running, or has skipped groups and its expiry is still suspended.
async fn open_source(
    node: &NodeContext,
    topic: &TopicImage,
) -> Result<Option<SavedTopic>, RestoreError> {
    if let Some(source) = &topic.settings.restore {
        return Ok(Some(saved_topic(source)));
    }
    if !topic.settings.is_expiry_suspended {
        return Ok(None);
    }
    let progress = progress::of_cluster(node, topic.topic.id).await?;
    let has_skipped = !progress.skipped_groups.is_empty();
    Ok(progress.groups_source.filter(|_| has_skipped))
}

async fn resume(
    node: &NodeContext,
    topic: &TopicImage,
    new: &NewRestore,
) -> Result<RestorePlan, RestoreError> {
    let exists = || RestoreError::Exists(new.target.clone());
    let source = open_source(node, topic).await?.ok_or_else(exists)?;
    let running = topic.settings.restore.as_ref();
    let mut plan = describe(&Archive::open_topic(node, &source).await?, &topic.topic);
    // A relative time is later when the command is repeated.
    let is_same = new.source == source.name
        && new.history.is_none_or(|it| it == source.history)
        && new.point.is_none_or(|it| it == source.point)
        && new.at_ms.is_none_or(|it| it >= plan.time_ms);
    if !is_same {
        return Err(running.map_or_else(exists, |_| RestoreError::OtherSource(new.target.clone())));
    }
    if new.with_groups && running.is_some_and(|source| !source.with_groups) {
        plan.warnings.push(
            "the restore was started without the offsets of groups, so no group gets them"
                .to_owned(),
        );
    }
    if !new.dry_run {
        progress::retry(node, topic.topic.id).await?;
    }
    plan.continues = true;
    plan.is_complete = running.is_none();
    let image = node.image();
    let letters = dead_letters::of_queue(&image, topic).map(|letters| RestoredLetters {
        topic: letters.topic.name.clone(),
        topic_id: letters.topic.id.0,
    });
    plan.dead_letters.extend(letters);
    Ok(plan)
}

/// Returns the topic to create, and the configs of the group with its name.
fn read_metadata(
    archive: &Archive,
    metadata: &MetadataState,
    new: &NewRestore,
) -> Result<(NewTopic, BTreeMap<String, String>), RestoreError> {
    let old = metadata
        .topic(&new.source)
        .ok_or_else(|| archive.inconsistent("its metadata lacks the topic"))?;
    let mut settings = old.settings.clone();
    settings.remove(MIRROR_SOURCE);
    ReplicationOrigin::remove_from(&mut settings);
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
        replication_factor: old.replicas().try_into().ok(),
        replication_origin: ReplicationOrigin::of(old).or(Some(ReplicationOrigin::Default)),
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
    let mut group_configs = Arc::unwrap_or_clone(metadata.configs_of(&group));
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
        replicas: topic.replicas(),
        bytes: archive.bytes(),
        tier_bytes: archive
            .tiers()
            .map(Tier::bytes)
            .fold(0, u64::saturating_add),
        ..RestorePlan::default()
    }
}
