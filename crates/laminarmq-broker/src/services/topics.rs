//! Creates and deletes topics, and adds partitions. Each change returns once it is in effect on this node.

use super::change::{Changed, within};
use super::{ChangeError, RequestContext};
use crate::limits::TOPICS_PER_CHANGE_MAX;
use laminarmq_core::metadata::{
    CreateError, DeleteError, GrowError, Growth, NewTopic, Topic, TopicImage, TopicRef,
};
use laminarmq_core::topics::{check_name, is_internal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) async fn create(
    context: RequestContext<'_>,
    topics: Vec<NewTopic>,
    validate_only: bool,
    wait: Duration,
) -> Changed<Arc<TopicImage>, CreateError> {
    ChangeError::check_count(topics.len(), "topics")?;
    let creating = context.node.controller.create_topics(topics, validate_only);
    Ok(within(wait, "the topics are still being created", creating).await??)
}

pub(crate) async fn delete(
    context: RequestContext<'_>,
    topics: Vec<TopicRef>,
    wait: Duration,
) -> Changed<Arc<Topic>, DeleteError> {
    ChangeError::check_count(topics.len(), "topics")?;
    let deleting = context.node.controller.delete_topics(topics);
    Ok(within(wait, "the topics are still being deleted", deleting).await??)
}

pub(crate) async fn add_partitions(
    context: RequestContext<'_>,
    growths: Vec<Growth>,
    validate_only: bool,
    wait: Duration,
) -> Changed<(), GrowError> {
    ChangeError::check_count(growths.len(), "topics")?;
    let growing = context
        .node
        .controller
        .add_partitions(growths, validate_only);
    let results = within(wait, "the partitions are still being created", growing).await??;
    Ok(results.into_iter().map(|it| it.map(drop)).collect())
}

/// Creates those of the named topics that are missing, with the defaults, if the configuration allows it. Returns the names that
/// failed.
pub(crate) async fn create_missing(
    context: RequestContext<'_>,
    names: BTreeSet<&str>,
) -> BTreeMap<String, CreateError> {
    let image = context.node.image();
    let is_missing =
        |name: &&str| image.topic(name).is_none() && check_name(name).is_ok() && !is_internal(name);
    // Topics beyond the limit are left for the client's next request.
    let missing = names
        .into_iter()
        .filter(is_missing)
        .take(TOPICS_PER_CHANGE_MAX);
    let missing: Vec<String> = missing.map(str::to_owned).collect();
    if missing.is_empty() || !context.node.config.auto_create_topics {
        return BTreeMap::new();
    }
    let topics = missing.iter().map(|name| NewTopic {
        name: name.clone(),
        ..NewTopic::default()
    });
    let results = context
        .node
        .controller
        .create_topics(topics.collect(), false)
        .await;
    let results =
        results.unwrap_or_else(|error| vec![Err(CreateError::Refused(error)); missing.len()]);
    let errors = missing
        .into_iter()
        .zip(results)
        .filter_map(|(name, result)| Some((name, result.err()?)));
    // Another request may have created the topic at the same time.
    errors
        .filter(|(_, error)| *error != CreateError::Exists)
        .collect()
}
