//! CreateTopics: responds once the partitions of the topics exist and have leaders.

use super::change_wait_of;
use super::each_topic::{Refused, change_permitted};
use super::error_codes::{create_code, denial};
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::security::access::{self, Permit, op};
use laminarmq_broker_services::{RequestContext, configs, topics};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use laminarmq_metadata::topics::Described;
use laminarmq_metadata::{CreateError, NewTopic, Topic, TopicImage};
use std::sync::Arc;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let names: Vec<_> = request.topics.iter().map(|it| it.name.clone()).collect();
    let validate_only = request.validate_only;
    let permit = |topic: CreatableTopic| {
        let partitions = topic.num_partitions;
        let replicas = topic.replication_factor;
        let detail =
            format!("partitions={partitions} replicas={replicas} validate_only={validate_only}");
        let permit = context.permit_for(op::Create, access::Topic(new_topic(topic)), &detail);
        permit.map_err(|denied| denial(&denied))
    };
    let results = change_permitted(
        request.topics.into_iter().map(permit),
        |permits| topics::create(context, permits, validate_only, wait),
        |error| refusal(context, &error),
    );
    let results = names.into_iter().zip(results.await);
    CreateTopicsResponse {
        topics: results
            .map(|(name, it)| answer(context, name, it))
            .collect(),
        ..CreateTopicsResponse::default()
    }
}

/// Names another topic only if the caller may describe it.
fn refusal(context: RequestContext<'_>, error: &CreateError) -> Refused {
    let message = match error {
        CreateError::Lookalike(topic) | CreateError::SameButForCase { topic, .. }
            if context.may(op::Describe, access::Topic(topic)).is_none() =>
        {
            "the name is too similar to that of another topic; choose another name".to_owned()
        }
        _ => error.to_string(),
    };
    (create_code(error), message)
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
        replication_origin: None,
        internal: false,
        restore: None,
    }
}

fn answer(
    context: RequestContext<'_>,
    name: String,
    result: Result<Arc<TopicImage>, Refused>,
) -> CreatableTopicResult {
    let image = match result {
        Ok(image) => image,
        Err((code, message)) => return failed(name, code, message),
    };
    let created = CreatableTopicResult {
        name,
        topic_id: image.topic.id,
        ..CreatableTopicResult::default()
    };
    match context.may(op::DescribeConfigs, access::Topic(&*image)) {
        Some(permit) => CreatableTopicResult {
            num_partitions: i32::try_from(image.topic.partitions.len()).expect("a limited number"),
            replication_factor: replication_factor(&image.topic),
            configs: Some(configs(context, permit)),
            ..created
        },
        None => CreatableTopicResult {
            topic_config_error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ..created
        },
    }
}

fn replication_factor(topic: &Topic) -> i16 {
    let replicas = topic.partitions.first().map_or(1, |p| p.nodes.len());
    i16::try_from(replicas).expect("a limited number of nodes")
}

/// All configs of a topic, with their sources.
fn configs(
    context: RequestContext<'_>,
    permit: Permit<op::DescribeConfigs, access::Topic<&TopicImage>>,
) -> Vec<CreatableTopicConfigs> {
    let described = configs::of_topic(context, &context.node.image(), permit);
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
