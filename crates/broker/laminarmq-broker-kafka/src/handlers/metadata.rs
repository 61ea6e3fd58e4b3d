//! Metadata: returns the nodes, the topics and the leaders of their partitions. Creates missing topics if
//! the client, the configuration and the ACLs allow it.

use super::error_codes::{create_code, denied, missing_code};
use super::operations::{cluster_operations, operations};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::metadata::{
    self, Broker, NoLeader, PartitionState, brokers_for_clients, controller,
};
use laminarmq_broker_services::security::access::{Permit, Topic, op};
use laminarmq_broker_services::topics::{self, NotCreated};
use laminarmq_kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::ops::Range;

/// First version in which the topic name may be null.
const NULL_NAME_FROM: i16 = 12;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: MetadataRequest,
    version: i16,
) -> MetadataResponse {
    let broker = |broker: Broker| MetadataResponseBroker {
        node_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    let mut topics = answer_topics(context, &request, version).await;
    for topic in &mut topics {
        let asked = request.include_topic_authorized_operations
            && topic.error_code != ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let name = topic.name.as_deref().unwrap_or_default();
        topic.topic_authorized_operations = operations(context, asked, &Topic(name));
    }
    MetadataResponse {
        brokers: brokers_for_clients(context)
            .into_iter()
            .map(broker)
            .collect(),
        cluster_id: Some(context.node.cluster_id.clone()),
        controller_id: controller(context),
        topics,
        cluster_authorized_operations: cluster_operations(
            context,
            request.include_cluster_authorized_operations,
        ),
        ..MetadataResponse::default()
    }
}

async fn answer_topics(
    context: RequestContext<'_>,
    request: &MetadataRequest,
    version: i16,
) -> Vec<MetadataResponseTopic> {
    let asked = match &request.topics {
        // In version 0, an empty list means all topics.
        Some(topics) if !(version == 0 && topics.is_empty()) => topics,
        _ => {
            let image = context.node.image();
            let topics = image.topics();
            let visible =
                topics.filter_map(|it| context.may_in(&image, op::Describe, Topic(&**it)));
            return visible.map(|it| describe(context, it)).collect();
        }
    };
    let mut failed = BTreeMap::new();
    if request.allow_auto_topic_creation {
        let names = asked.iter().filter_map(|topic| topic.name.as_deref());
        let visible = names.filter(|name| context.may(op::Describe, Topic(name)).is_some());
        failed = topics::create_missing(context, visible.collect()).await;
    }
    let image = context.node.image();
    let found = |topic: &TopicImage| {
        let permit = context.permit_in(&image, op::Describe, Topic(topic));
        Ok(describe(context, permit.map_err(|denial| denied(&denial))?))
    };
    let missing = |name: &str| {
        let permit = context.permit_in(&image, op::Describe, Topic(name));
        match (&permit, failed.get(name)) {
            (Err(error), _) | (_, Some(NotCreated::Denied(error))) => denied(error),
            (_, Some(NotCreated::Failed(error))) => create_code(error),
            (_, None) => missing_code(name),
        }
    };
    let answer = |topic: &MetadataRequestTopic| match &topic.name {
        // Java clients send an empty name with the id.
        Some(name) if topic.topic_id == Uuid::ZERO => {
            let topic = image.topic(name).ok_or_else(|| missing(name));
            let described = topic.and_then(|topic| found(topic));
            described.unwrap_or_else(|code| unknown(Some(name.clone()), Uuid::ZERO, code))
        }
        _ => {
            let by_id = image.topic_by_id(topic.topic_id);
            let described = by_id.map_or(Err(ErrorCode::UNKNOWN_TOPIC_ID), |topic| found(topic));
            let name = (version < NULL_NAME_FROM).then(String::new);
            described.unwrap_or_else(|code| unknown(name, topic.topic_id, code))
        }
    };
    asked.iter().map(answer).collect()
}

fn unknown(name: Option<String>, topic_id: Uuid, error_code: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code,
        name,
        topic_id,
        ..MetadataResponseTopic::default()
    }
}

type MayDescribe<'a> = Permit<op::Describe, Topic<&'a TopicImage>>;

fn describe(context: RequestContext<'_>, permit: MayDescribe<'_>) -> MetadataResponseTopic {
    let topic = &permit.resource().0.topic;
    MetadataResponseTopic {
        name: Some(topic.name.clone()),
        topic_id: topic.id,
        is_internal: is_internal(&topic.name),
        partitions: describe_partitions(context, permit, 0..topic.partitions.len()),
        ..MetadataResponseTopic::default()
    }
}

/// Describes some partitions of a topic. The range must be in bounds.
pub(super) fn describe_partitions(
    context: RequestContext<'_>,
    permit: MayDescribe<'_>,
    range: Range<usize>,
) -> Vec<MetadataResponsePartition> {
    let first = i32::try_from(range.start).expect("a limited number");
    let states = metadata::describe_partitions(context, permit, range);
    (first..).zip(states).map(to_response).collect()
}

fn to_response((partition_index, state): (i32, PartitionState)) -> MetadataResponsePartition {
    let partition = MetadataResponsePartition {
        partition_index,
        leader_id: -1,
        replica_nodes: state.replicas,
        isr_nodes: state.in_sync,
        offline_replicas: state.offline,
        ..MetadataResponsePartition::default()
    };
    match state.leader {
        Ok((leader_id, term)) => MetadataResponsePartition {
            leader_id,
            leader_epoch: term.leader_epoch(),
            ..partition
        },
        Err(reason) => MetadataResponsePartition {
            error_code: match reason {
                NoLeader::Unknown => ErrorCode::LEADER_NOT_AVAILABLE,
                NoLeader::Offline => ErrorCode::KAFKA_STORAGE_ERROR,
            },
            ..partition
        },
    }
}
