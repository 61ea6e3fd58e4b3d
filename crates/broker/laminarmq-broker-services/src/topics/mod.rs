//! Creates and deletes topics, and adds partitions. Each change returns once it is in effect on this node.

pub(crate) mod internal;

pub use internal::InternalTopics;

use super::change::{Changed, within};
use super::queues::dead_letter_rights;
use super::security::access::{self, Cluster, Denied, Permit, op};
use super::{ChangeError, RequestContext};
use laminarmq_broker_node::limits::TOPICS_PER_CHANGE_MAX;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{
    CreateError, DeleteError, GrowError, Growth, NewTopic, Topic, TopicImage, TopicRef,
};
use laminarmq_types::topic_names::{check_name, is_internal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub async fn create(
    context: RequestContext<'_>,
    topics: Vec<Permit<op::Create, access::Topic<NewTopic>>>,
    validate_only: bool,
    wait: Duration,
) -> Changed<Arc<TopicImage>, CreateError> {
    ChangeError::check_count(topics.len(), "topics")?;
    let mut allowed = Vec::new();
    let mut verdicts = Vec::new();
    for access::Topic(topic) in topics.into_iter().map(Permit::into_resource) {
        verdicts.push(
            dead_letter_rights::check_new_topic(context, &topic).map(|()| allowed.push(topic)),
        );
    }
    let creating = context
        .node
        .controller
        .create_topics(allowed, validate_only);
    let mut created = within(wait, "the topics are still being created", creating)
        .await??
        .into_iter();
    let results = verdicts.into_iter().map(|verdict| match verdict {
        Ok(()) => created.next().expect("one per allowed topic"),
        Err(denial) => Err(CreateError::Denied(denial.to_string())),
    });
    Ok(results.collect())
}

/// A topic that may be deleted.
#[derive(Debug)]
pub enum Deletion {
    /// With the id, if the request has it in the place of the name.
    Known(Permit<op::Delete, access::Topic<(String, Option<Uuid>)>>),
    /// This node does not know the name of the topic with this id, so the caller must have the right for all topics.
    Unknown(Permit<op::Delete, Cluster>, Uuid),
}

impl Deletion {
    fn into_topic(self) -> TopicRef {
        match self {
            Self::Known(permit) => {
                let (name, id) = permit.into_resource().0;
                id.map_or(TopicRef::Name(name), TopicRef::Id)
            }
            Self::Unknown(_, id) => TopicRef::Id(id),
        }
    }
}

pub async fn delete(
    context: RequestContext<'_>,
    topics: Vec<Deletion>,
    wait: Duration,
) -> Changed<Arc<Topic>, DeleteError> {
    ChangeError::check_count(topics.len(), "topics")?;
    let topics = Vec::from_iter(topics.into_iter().map(Deletion::into_topic));
    if let Some(backup) = &context.node.backup {
        let image = context.node.image();
        let known = topics.iter().filter_map(|topic| match topic {
            TopicRef::Name(name) => image.topic(name),
            TopicRef::Id(id) => image.topic_by_id(*id),
        });
        let backed_up = known.filter(|image| image.settings.is_backed_up);
        backup
            .precede_deletion(&Vec::from_iter(
                backed_up.map(|image| image.topic.name.as_str()),
            ))
            .await;
    }
    let deleting = context.node.controller.delete_topics(topics);
    Ok(within(wait, "the topics are still being deleted", deleting).await??)
}

pub async fn add_partitions(
    context: RequestContext<'_>,
    growths: Vec<Permit<op::Alter, access::Topic<Growth>>>,
    validate_only: bool,
    wait: Duration,
) -> Changed<(), GrowError> {
    ChangeError::check_count(growths.len(), "topics")?;
    let growths = growths.into_iter().map(|it| it.into_resource().0).collect();
    let growing = context
        .node
        .controller
        .add_partitions(growths, validate_only);
    let results = within(wait, "the partitions are still being created", growing).await??;
    Ok(results.into_iter().map(|it| it.map(drop)).collect())
}

/// Why a missing topic was not created.
#[derive(Debug)]
pub enum NotCreated {
    Denied(Denied),
    Failed(CreateError),
}

/// Creates those of the named topics that are missing, if the configuration and the ACLs allow it. Returns the
/// names that failed.
pub async fn create_missing(
    context: RequestContext<'_>,
    names: BTreeSet<&str>,
) -> BTreeMap<String, NotCreated> {
    let image = context.node.image();
    let mut failed = BTreeMap::new();
    if !context.node.config.auto_create_topics {
        return failed;
    }
    let is_missing =
        |name: &&str| image.topic(name).is_none() && check_name(name).is_ok() && !is_internal(name);
    let mut missing = Vec::new();
    for name in names.into_iter().filter(is_missing) {
        // Topics beyond the limit are left for the client's next request.
        if missing.len() == TOPICS_PER_CHANGE_MAX {
            break;
        }
        match context.permit_for(op::Create, access::Topic(name), "on first use") {
            Ok(permit) => missing.push(permit),
            Err(denied) => drop(failed.insert(name.to_owned(), NotCreated::Denied(denied))),
        }
    }
    if missing.is_empty() {
        return failed;
    }
    let topics = missing.iter().map(|it| on_first_use(context, it.name()));
    let controller = &context.node.controller;
    let results = controller.create_topics(topics.collect(), false).await;
    let results =
        results.unwrap_or_else(|error| vec![Err(CreateError::Refused(error)); missing.len()]);
    for (topic, result) in missing.into_iter().zip(results) {
        // Another request may have created the topic at the same time.
        if let Some(error) = result.err().filter(|it| *it != CreateError::Exists) {
            failed.insert(topic.name().to_owned(), NotCreated::Failed(error));
        }
    }
    failed
}

/// The topic as the settings describe it, or with the defaults.
fn on_first_use(context: RequestContext<'_>, name: &str) -> NewTopic {
    match context.node.config.topics.iter().find(|it| it.name == name) {
        Some(topic) => topic.request(),
        None => NewTopic {
            name: name.to_owned(),
            ..NewTopic::default()
        },
    }
}

/// The topic that [`create_missing`] would create, if any.
pub async fn preview_missing(context: RequestContext<'_>, name: &str) -> Option<Arc<TopicImage>> {
    if !context.node.config.auto_create_topics || is_internal(name) {
        return None;
    }
    let topic = on_first_use(context, name);
    let planned = context.node.controller.create_topics(vec![topic], true);
    planned.await.ok()?.pop()?.ok()
}
