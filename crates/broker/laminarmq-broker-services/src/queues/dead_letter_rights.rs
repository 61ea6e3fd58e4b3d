//! The rights for configs that make the broker write dead letters. It writes them as itself, so a user who directs them must be
//! allowed to copy these records.

use crate::security::access::{Denied, Topic, op};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_kafka::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use laminarmq_metadata::access::Enforcement;
use laminarmq_metadata::queues::settings::{DEAD_LETTERS_ENABLE, QUEUE_ENABLE};
use laminarmq_metadata::queues::share_settings::{DEAD_LETTER_COPY, DEAD_LETTER_TOPIC};
use laminarmq_metadata::topics::{
    Resource, TopicDefaults, TopicSettings, collect_pairs, default_dead_letter_topic,
};
use laminarmq_metadata::{Image, NewTopic, SettingsChange};
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeMap;

const DESTINATION: &str = "destination of dead letters";
const SOURCE: &str = "source of dead letters";

#[derive(Debug, Clone, thiserror::Error)]
pub enum DeadLetterDenial {
    #[error("the configs would send dead letters: {0}")]
    Denied(#[from] Denied),
    /// The caller may not describe that topic, so it is not named.
    #[error("the configs would send dead letters, which needs Read on all topics of the group")]
    HiddenTopic,
    #[error(
        "the rights for the topics of the group cannot be checked, because its coordinator does not respond; try again"
    )]
    NoCoordinator,
}

/// Invalid configs pass these checks. The controller rejects them.
pub(crate) fn check_new_topic(
    context: RequestContext<'_>,
    topic: &NewTopic,
) -> Result<(), DeadLetterDenial> {
    match collect_pairs(topic.settings.iter().cloned()) {
        Ok(pairs) if sends_dead_letters(&pairs) => {
            check_destinations(context, &context.node.image(), &topic.name)
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_topic(
    context: RequestContext<'_>,
    topic: &str,
    change: &SettingsChange,
) -> Result<(), DeadLetterDenial> {
    let image = context.node.image();
    let before = image
        .topic(topic)
        .map(|it| it.topic.settings.clone())
        .unwrap_or_default();
    let after = change.after(&before, &[QUEUE_ENABLE, DEAD_LETTERS_ENABLE]);
    if after.is_some_and(|it| sends_dead_letters(&it)) {
        context.permit_for(op::Read, Topic(topic), SOURCE)?;
        check_destinations(context, &image, topic)?;
    }
    Ok(())
}

fn sends_dead_letters(pairs: &BTreeMap<String, String>) -> bool {
    TopicSettings::resolve(pairs, TopicDefaults::default())
        .is_ok_and(|it| it.queue.sends_dead_letters())
}

/// The default counts even if the group names another destination, because the same request may reset that.
fn check_destinations(
    context: RequestContext<'_>,
    image: &Image,
    queue: &str,
) -> Result<(), DeadLetterDenial> {
    let named = named_destination(&image.configs_of(&Resource::Group(queue.to_owned())));
    for topic in named.into_iter().chain([default_dead_letter_topic(queue)]) {
        context.permit_for(op::Write, Topic(topic), DESTINATION)?;
    }
    Ok(())
}

fn named_destination(configs: &BTreeMap<String, String>) -> Option<String> {
    configs
        .get(DEAD_LETTER_TOPIC)
        .filter(|it| !it.is_empty())
        .cloned()
}

pub(crate) async fn check_group(
    context: RequestContext<'_>,
    group: &str,
    change: &SettingsChange,
) -> Result<(), DeadLetterDenial> {
    let node = context.node;
    let image = context.node.image();
    let has_all_rights = node
        .security
        .authorizer
        .enforcement_for(&context.caller.principal)
        == Enforcement::Off;
    if has_all_rights {
        return Ok(());
    }
    let before = image.configs_of(&Resource::Group(group.to_owned()));
    let Some(after) = change.after(&before, &[DEAD_LETTER_TOPIC, DEAD_LETTER_COPY]) else {
        return Ok(());
    };
    let queue = image
        .queue(group)
        .filter(|it| it.settings.queue.sends_dead_letters());
    let Some(destination) =
        named_destination(&after).or(queue.map(|_| default_dead_letter_topic(group)))
    else {
        return Ok(());
    };
    context.permit_for(op::Write, Topic(destination), DESTINATION)?;
    let topics = topics_of(node, group)
        .await
        .ok_or(DeadLetterDenial::NoCoordinator)?;
    for topic in topics.iter().chain(queue.map(|it| &it.topic.name)) {
        if let Err(denied) = context.permit_for(op::Read, Topic(topic), SOURCE) {
            let is_visible = context.may(op::Describe, Topic(topic)).is_some();
            return Err(if is_visible {
                denied.into()
            } else {
                DeadLetterDenial::HiddenTopic
            });
        }
    }
    Ok(())
}

/// Asks the coordinator, which may be another node. `None`: it does not respond.
async fn topics_of(node: &NodeContext, group: &str) -> Option<Vec<String>> {
    if node.image().topic(GROUPS_TOPIC).is_none() {
        return Some(Vec::new());
    }
    let broker = RequestContext::new(node, &Caller::RELAYED_BROKER);
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: group.to_owned(),
            topics: None,
        }],
    };
    let described = broker.ask_coordinator(group, &request).await;
    let described = described.ok()?.groups.pop()?;
    let names = described.topics.into_iter().map(|it| it.topic_name);
    described.error_code.is_none().then(|| names.collect())
}
