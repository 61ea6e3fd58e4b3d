//! Creates, alters, purges and deletes queues.
//!
//! A queue exists as long as its topic does. That is created after the configs of its group and deleted before them, so every restore
//! point with the queue has them.
//! All rights and values are checked before the first change.

use super::describe::progress;
use super::queue::{Queue, checked_lease, destination, find};
use crate::configs::{self, ConfigChangeError, ConfigPermit, ConfigResource};
use crate::queues::dead_letter_rights::DeadLetterDenial;
use crate::queues::leaders::concurrently;
use crate::security::access::{Permit, Topic, op};
use crate::topics::{self, Deletion};
use crate::{Caller, ChangeError, NodeContext, RequestContext};
use laminarmq_broker_node::limits::BATCH_BYTES_MAX;
use laminarmq_broker_node::limits::api::{LEADER_WAIT_MAX, NODE_WAIT_MAX};
use laminarmq_control::queues::configs::{OptionConfig, PAUSED, PAUSED_UNTIL};
use laminarmq_control::queues::shares::Change;
use laminarmq_control::queues::{
    DeadLetters, NewQueue, PurgeBounds, Purged, QueueError, QueueOptions, Rate, RemovedIds,
};
use laminarmq_kafka::messages::DescribeGroupsRequest;
use laminarmq_metadata::queues::settings::{DEAD_LETTERS_ENABLE, QUEUE_ENABLE};
use laminarmq_metadata::topics::{
    Edit, Operation, ReplicationOrigin, Resource, default_dead_letter_topic,
};
use laminarmq_metadata::{
    AlterError, CreateError, DeleteError, Image, NewTopic, SettingsChange, TopicImage,
};
use laminarmq_types::limits::DELAY_MAX_MS;
use laminarmq_types::queues::dead_letter;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

type MayCreate = Permit<op::Create, Topic<NewTopic>>;
type ConfigChange = (ConfigPermit<op::AlterConfigs>, SettingsChange);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    Validate,
    Apply,
}

/// A queue whose name starts with `dlq.` is one for dead letters, and has none of its own.
pub async fn create(
    context: RequestContext<'_>,
    name: &str,
    new: &NewQueue,
) -> Result<(), QueueError> {
    let mut new = new.clone();
    if let Some(end_ms) = end_of_pause(context.node, &new.options)? {
        new.options.is_paused = None;
        (new.configs).insert(PAUSED_UNTIL.to_owned(), end_ms.to_string());
    }
    let new = &new;
    let topic = context.permit(op::Create, Topic(new_topic(name, new)))?;
    let image = context.node.image();
    let planned = create_topic(context, topic.clone(), Pass::Validate).await?;
    check_options(&planned, &new.options)?;
    let letters = plan_dead_letters(context, &image, &planned, new)?;
    check_group_name(context.node, name).await?;
    let edits = group_edits(&image, name, &new.options);
    alter_configs(
        context,
        permit_edits(context, group(name), edits.clone())?,
        Pass::Validate,
    )
    .await?;
    if let Some(letters) = letters {
        match create_topic(context, letters, Pass::Apply).await {
            Ok(_) | Err(QueueError::Exists) => {}
            Err(error) => return Err(error),
        }
    }
    alter_configs(
        context,
        permit_edits(context, group(name), edits)?,
        Pass::Apply,
    )
    .await?;
    create_topic(context, topic, Pass::Apply).await.map(drop)
}

/// Gives a queue that is about to be restored its place for dead letters, and the configs of its group unless that has some.
pub(crate) async fn prepare_restore(
    node: &NodeContext,
    queue: &TopicImage,
    replicas: Option<i16>,
    configs: BTreeMap<String, String>,
    pass: Pass,
) -> Result<(), QueueError> {
    let context = RequestContext::internal(node);
    let name = &queue.topic.name;
    check_group_name(node, name).await?;
    if node
        .image()
        .configs_of(&Resource::Group(name.clone()))
        .is_empty()
    {
        let edits = Vec::from_iter(configs.into_iter().map(|(name, value)| Edit {
            name,
            operation: Operation::Set,
            value: Some(value),
        }));
        alter_configs(context, permit_edits(context, group(name), edits)?, pass).await?;
    }
    let new = NewQueue {
        replicas,
        ..NewQueue::default()
    };
    let Some(letters) = plan_dead_letters(context, &node.image(), queue, &new)? else {
        return Ok(());
    };
    match create_topic(context, letters, pass).await {
        Ok(_) | Err(QueueError::Exists) => Ok(()),
        Err(error) => Err(error),
    }
}

pub async fn alter(
    context: RequestContext<'_>,
    name: &str,
    options: &QueueOptions,
) -> Result<(), QueueError> {
    context.permit(op::Describe, Topic(name))?;
    let queue = find(&context.node.image(), name)?;
    check_options(&queue, options)?;
    let edits = |configs: &[OptionConfig]| {
        let given = configs.iter().filter(|(_, value)| value.is_some());
        given
            .map(|(name, value)| edit(name, value.clone()))
            .collect()
    };
    let mut topic_edits: Vec<_> = edits(&options.topic_configs());
    // Each pause and each resumption replaces the end of the previous pause.
    if let Some(end_ms) = end_of_pause(context.node, options)? {
        topic_edits.retain(|edit| edit.name != PAUSED);
        topic_edits.extend([
            edit(PAUSED, None),
            edit(PAUSED_UNTIL, Some(end_ms.to_string())),
        ]);
    } else if options.is_paused.is_some() {
        topic_edits.push(edit(PAUSED_UNTIL, None));
    }
    for pass in [Pass::Validate, Pass::Apply] {
        let topic = ConfigResource::Topic(name.to_owned());
        let of_topic = permit_edits(context, topic, topic_edits.clone())?;
        let of_group = permit_edits(context, group(name), edits(&options.group_configs()))?;
        alter_configs(context, of_topic, pass).await?;
        alter_configs(context, of_group, pass).await?;
    }
    match options.is_paused {
        Some(true) => await_pause(context.node, name).await,
        _ => Ok(()),
    }
}

/// In milliseconds since the Unix epoch.
fn end_of_pause(node: &NodeContext, options: &QueueOptions) -> Result<Option<i64>, QueueError> {
    match (options.pause_ms, options.is_paused) {
        (None, _) => Ok(None),
        (Some(pause_ms @ 1..=DELAY_MAX_MS), Some(true)) => Ok(Some(
            node.time.for_queues().wall_ms + pause_ms.cast_signed(),
        )),
        (Some(_), _) => Err(QueueError::Invalid(format!(
            "a pause that ends by itself lasts from 1 ms to {} days; leave out its duration for a longer one",
            Duration::from_millis(DELAY_MAX_MS).as_secs() / 86_400
        ))),
    }
}

/// Other nodes learn of a change of configs a little later, and deliver jobs until then.
async fn await_pause(node: &NodeContext, name: &str) -> Result<(), QueueError> {
    let queue = Queue::<op::Describe>::authorized(node, &node.image(), name)?;
    let deadline = node.deadline(LEADER_WAIT_MAX);
    loop {
        let reports = progress(&queue, node.env.monotonic() + deadline.left()).await;
        // A short pause may have ended meanwhile.
        let is_paused = queue.policy.is_paused_at(node.time.for_queues().wall_ms);
        let Some(partition) = reports
            .iter()
            .position(|report| !report.as_ref().is_ok_and(|progress| progress.is_paused))
            .filter(|_| is_paused)
        else {
            return Ok(());
        };
        if !deadline.pause().await {
            return Err(QueueError::Unconfirmed(format!(
                "the pause is stored, but no leader of partition {partition} has confirmed it; see `laminarmq cluster health`"
            )));
        }
    }
}

fn check_options(queue: &TopicImage, options: &QueueOptions) -> Result<(), QueueError> {
    options.lease_ms.map(checked_lease).transpose()?;
    let partitions = queue.topic.partitions.len() as u64;
    options.check(partitions, holds_dead_letters(queue))
}

fn group(name: &str) -> ConfigResource {
    ConfigResource::Other(Resource::Group(name.to_owned()))
}

async fn check_group_name(node: &NodeContext, name: &str) -> Result<(), QueueError> {
    if has_consumer_group(node, name).await == Some(true) {
        let reason = "a consumer group has this name, which the share group of the queue needs; \
                      use another name, or delete that group";
        return Err(QueueError::Invalid(reason.to_owned()));
    }
    Ok(())
}

/// `None`: no coordinator responds. That must not prevent a queue, since only its workers with Kafka clients need one.
async fn has_consumer_group(node: &NodeContext, name: &str) -> Option<bool> {
    node.image().topic(GROUPS_TOPIC)?;
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER);
    let describe = DescribeGroupsRequest {
        groups: vec![name.to_owned()],
        ..Default::default()
    };
    let described = context.ask_coordinator(name, &describe).await;
    let group = described.ok()?.groups.pop()?;
    group
        .error_code
        .is_none()
        .then_some(group.group_state != "Dead")
}

fn new_topic(name: &str, new: &NewQueue) -> NewTopic {
    let configs = new.topic_configs(name);
    // The default of the node may be more partitions than a rate allows.
    let has_rate = new.options.rate.is_some_and(Rate::is_limit);
    NewTopic {
        name: name.to_owned(),
        partitions: new.partitions.or(has_rate.then_some(1)),
        replication_factor: new.replicas,
        settings: configs
            .into_iter()
            .map(|(name, value)| (name, Some(value)))
            .collect(),
        ..NewTopic::default()
    }
}

/// `None`: the queue needs no further topic.
fn plan_dead_letters(
    context: RequestContext<'_>,
    image: &Image,
    queue: &TopicImage,
    new: &NewQueue,
) -> Result<Option<MayCreate>, QueueError> {
    let Some(name) = destination(image, queue) else {
        return Ok(None);
    };
    let letter_bytes =
        BATCH_BYTES_MAX.min(queue.settings.max_message_bytes + dead_letter::HEADER_BYTES_MAX);
    let letters = NewQueue {
        partitions: Some(1),
        replicas: new.replicas,
        configs: [("max.message.bytes".to_owned(), letter_bytes.to_string())].into(),
        ..NewQueue::default()
    };
    let mut letters = new_topic(&name, &letters);
    letters.replication_origin = Some(ReplicationOrigin::Queue);
    let permit = context.permit(op::Create, Topic(letters))?;
    match image.topic(&name) {
        None => Ok(Some(permit)),
        Some(topic) if holds_dead_letters(topic) => Ok(None),
        Some(_) => Err(QueueError::Invalid(format!(
            "the topic {name} exists, and is not a queue for dead letters; use another name, or set its configs {QUEUE_ENABLE} and {DEAD_LETTERS_ENABLE} to true"
        ))),
    }
}

pub(crate) fn holds_dead_letters(topic: &TopicImage) -> bool {
    topic.settings.queue.is_declared && topic.settings.queue.takes_dead_letters
}

async fn create_topic(
    context: RequestContext<'_>,
    topic: MayCreate,
    pass: Pass,
) -> Result<Arc<TopicImage>, QueueError> {
    let name = topic.name().to_owned();
    let mut results = topics::create(
        context,
        vec![topic],
        pass == Pass::Validate,
        LEADER_WAIT_MAX,
    )
    .await?;
    results
        .pop()
        .expect("one per topic")
        .map_err(|error| match error {
            CreateError::Exists => match find(&context.node.image(), &name) {
                Err(QueueError::NotAQueue) => QueueError::NotAQueue,
                _ => QueueError::Exists,
            },
            CreateError::Denied(reason) => QueueError::Denied(reason),
            CreateError::Refused(error) => ChangeError::from(error).into(),
            other => QueueError::Invalid(other.to_string()),
        })
}

/// An option that is left out is reset, because a failed attempt may have set it.
fn group_edits(image: &Image, group: &str, options: &QueueOptions) -> Vec<Edit> {
    let stored = image.configs_of(&Resource::Group(group.to_owned()));
    let changed = options
        .group_configs()
        .into_iter()
        .filter(|(name, value)| value.is_some() || stored.contains_key(*name));
    changed.map(|(name, value)| edit(name, value)).collect()
}

fn edit(name: &str, value: Option<String>) -> Edit {
    Edit {
        name: name.to_owned(),
        operation: value.as_ref().map_or(Operation::Reset, |_| Operation::Set),
        value,
    }
}

/// `None`: there is nothing to change, which needs no right.
fn permit_edits(
    context: RequestContext<'_>,
    resource: ConfigResource,
    edits: Vec<Edit>,
) -> Result<Option<ConfigChange>, QueueError> {
    if edits.is_empty() {
        return Ok(None);
    }
    let names = Vec::from_iter(edits.iter().map(|edit| edit.name.as_str())).join(",");
    let permit = resource.permit(context, op::AlterConfigs, &names)?;
    Ok(Some((permit, SettingsChange::Edit(edits))))
}

async fn alter_configs(
    context: RequestContext<'_>,
    change: Option<ConfigChange>,
    pass: Pass,
) -> Result<(), QueueError> {
    let mut results = configs::alter(context, Vec::from_iter(change), pass == Pass::Validate).await;
    results
        .pop()
        .unwrap_or(Ok(()))
        .map_err(|error| match error {
            ConfigChangeError::Change(error) => error.into(),
            ConfigChangeError::DeadLetters(error @ DeadLetterDenial::NoCoordinator) => {
                QueueError::Unavailable(error.to_string())
            }
            ConfigChangeError::DeadLetters(error) => QueueError::Denied(error.to_string()),
            ConfigChangeError::Alter(AlterError::Refused(error)) => ChangeError::from(error).into(),
            ConfigChangeError::Alter(error) => QueueError::Invalid(error.to_string()),
        })
}

/// It starts only if all partitions respond soon, and ends at the offsets that they name, or at those of `bounds`.
/// So an attempt that is repeated after its client has left removes no later job.
pub async fn purge(
    context: RequestContext<'_>,
    name: &str,
    bounds: Option<&PurgeBounds>,
    ids: RemovedIds,
) -> Result<Purged, QueueError> {
    let queue = &Queue::open(context, op::Read, name)?;
    context.permit(op::DeleteRecords, Topic(name))?;
    queue.check_not_mirror()?;
    if bounds.is_some_and(|bounds| bounds.id != queue.id().0) {
        return Err(QueueError::recreated());
    }
    let clock = &context.node.env;
    let reports = progress(queue, clock.monotonic() + NODE_WAIT_MAX).await;
    let reports = Result::<Vec<_>, _>::from_iter(reports)
        .map_err(|error| QueueError::Unavailable(format!("no job was removed: {error}")))?;
    let mut ends = Vec::from_iter(reports.iter().map(|report| report.end_offset));
    if let Some(bounds) = bounds {
        let pairs = ends.iter().zip(&bounds.ends);
        ends = pairs.map(|(end, bound)| *end.min(bound)).collect();
    }
    let removed = reports.iter().zip(&ends);
    let counts = removed
        .map(|(report, end)| report.counts_before(*end))
        .sum();
    if let Some(backup) = &context.node.backup {
        backup.precede_deletion(&[name]).await;
    }
    let deadline = clock.monotonic() + LEADER_WAIT_MAX;
    let ends = (0..).zip(ends);
    let requests = Vec::from_iter(ends.map(|(partition, end)| async move {
        let change = match ids {
            RemovedIds::Free => Change::PurgeAndFreeIds(end),
            RemovedIds::Keep => Change::Purge(end),
        };
        let result = queue
            .partition(partition, deadline)
            .purge(name, change)
            .await;
        result.map_err(|error| {
            QueueError::Unconfirmed(format!(
                "the queue may be partly purged; partition {partition}: {error}"
            ))
        })
    }));
    let id_counts = concurrently(requests).await;
    Ok(Purged {
        jobs: counts,
        id_count: id_counts.into_iter().sum::<Result<u64, _>>()?,
    })
}

pub async fn delete(
    context: RequestContext<'_>,
    name: &str,
    dead_letters: DeadLetters,
) -> Result<(), QueueError> {
    let image = context.node.image();
    // By its id, so that no topic is deleted that has replaced it.
    let permit = |name: &str| {
        let id = image.topic(name).map(|topic| topic.topic.id);
        context
            .permit(op::Delete, Topic((name.to_owned(), id)))
            .map(Deletion::Known)
    };
    let mut deletions = vec![permit(name)?];
    find(&image, name)?;
    if dead_letters == DeadLetters::Delete
        && let Some(letters) = own_dead_letters(&image, name)
    {
        deletions.insert(0, permit(&letters)?);
    }
    let stored = image.configs_of(&Resource::Group(name.to_owned()));
    let resets = || {
        let edits = stored.keys().map(|config| edit(config, None)).collect();
        permit_edits(context, group(name), edits)
    };
    alter_configs(context, resets()?, Pass::Validate).await?;
    for result in topics::delete(context, deletions, LEADER_WAIT_MAX).await? {
        // The other errors mean that it is gone already.
        if let Err(DeleteError::Refused(error)) = result {
            return Err(ChangeError::from(error).into());
        }
    }
    alter_configs(context, resets()?, Pass::Apply).await
}

/// The queue `dlq.NAME`, unless another queue uses it.
fn own_dead_letters(image: &Image, queue: &str) -> Option<String> {
    let name = default_dead_letter_topic(queue);
    let mut others = image
        .topics()
        .filter(|other| other.settings.queue.is_declared && other.topic.name != queue);
    let is_shared = others.any(|other| destination(image, other).as_ref() == Some(&name));
    (holds_dead_letters(image.topic(&name)?) && !is_shared).then_some(name)
}

impl From<ChangeError> for QueueError {
    fn from(error: ChangeError) -> Self {
        Self::Unconfirmed(format!(
            "cannot change the metadata: {error}; see `laminarmq cluster health`, and try again"
        ))
    }
}
