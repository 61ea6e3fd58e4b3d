//! CreateTopics: responds once the partitions of the topics exist and have leaders.

use super::change_wait_of;
use super::error_codes::{change_error, create_code};
use crate::limits::CHANGE_WAIT_MAX;
use crate::services::{RequestContext, configs, topics};
use laminarmq_core::metadata::{CreateError, NewTopic, Topic, TopicImage};
use laminarmq_core::topics::Described;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use std::sync::Arc;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let names: Vec<_> = request.topics.iter().map(|it| it.name.clone()).collect();
    let wanted = request.topics.into_iter().map(new_topic).collect();
    let topics = match topics::create(context, wanted, request.validate_only, wait).await {
        Ok(results) => names
            .into_iter()
            .zip(results)
            .map(|(name, result)| answer(context, name, result))
            .collect(),
        Err(error) => {
            let (code, message) = change_error(&error);
            names
                .into_iter()
                .map(|name| failed(name, code, message.clone()))
                .collect()
        }
    };
    CreateTopicsResponse {
        topics,
        ..CreateTopicsResponse::default()
    }
}

fn new_topic(topic: CreatableTopic) -> NewTopic {
    NewTopic {
        name: topic.name,
        partitions: (topic.num_partitions != -1).then_some(topic.num_partitions),
        replication_factor: (topic.replication_factor != -1).then_some(topic.replication_factor),
        assignments: topic
            .assignments
            .into_iter()
            .map(|a| (a.partition_index, a.broker_ids))
            .collect(),
        settings: topic
            .configs
            .into_iter()
            .map(|config| (config.name, config.value))
            .collect(),
        internal: false,
    }
}

fn answer(
    context: RequestContext<'_>,
    name: String,
    result: Result<Arc<TopicImage>, CreateError>,
) -> CreatableTopicResult {
    match result {
        Ok(image) => CreatableTopicResult {
            name,
            topic_id: image.topic.id,
            num_partitions: i32::try_from(image.topic.partitions.len()).expect("a limited number"),
            replication_factor: replication_factor(&image.topic),
            configs: Some(configs(context, &image)),
            ..CreatableTopicResult::default()
        },
        Err(error) => failed(name, create_code(&error), error.to_string()),
    }
}

fn replication_factor(topic: &Topic) -> i16 {
    let replicas = topic.partitions.first().map_or(1, |p| p.nodes.len());
    i16::try_from(replicas).expect("a limited number of nodes")
}

/// All configs of a topic, with their sources.
fn configs(context: RequestContext<'_>, image: &TopicImage) -> Vec<CreatableTopicConfigs> {
    let described = configs::of_topic(context, &context.node.image(), image);
    let config = |described: Described| CreatableTopicConfigs {
        name: described.name.to_owned(),
        value: Some(described.value),
        config_source: described.source as i8,
        ..CreatableTopicConfigs::default()
    };
    described.into_iter().map(config).collect()
}

fn failed(name: String, error_code: ErrorCode, message: String) -> CreatableTopicResult {
    CreatableTopicResult {
        name,
        error_code,
        error_message: Some(message),
        ..CreatableTopicResult::default()
    }
}
