//! Metadata: returns the nodes, the topics and the leaders of their partitions. Creates missing topics if
//! the client and the configuration allow it.

use super::error_codes::{create_code, missing_code};
use super::operations::{CLUSTER_OPERATIONS, TOPIC_OPERATIONS, operations};
use crate::services::metadata::{
    self, Broker, NoLeader, PartitionState, brokers_for_clients, controller,
};
use crate::services::{RequestContext, topics};
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::topics::is_internal;
use laminarmq_kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use laminarmq_kafka::{ErrorCode, Uuid};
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
        let asked = request.include_topic_authorized_operations;
        topic.topic_authorized_operations = operations(asked, TOPIC_OPERATIONS);
    }
    MetadataResponse {
        brokers: brokers_for_clients(context)
            .into_iter()
            .map(broker)
            .collect(),
        cluster_id: Some(context.node.cluster_id.clone()),
        controller_id: controller(context),
        topics,
        cluster_authorized_operations: operations(
            request.include_cluster_authorized_operations,
            CLUSTER_OPERATIONS,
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
            return context
                .node
                .image()
                .topics()
                .map(|topic| describe(context, topic))
                .collect();
        }
    };
    let mut failed = BTreeMap::new();
    if request.allow_auto_topic_creation {
        let names = asked.iter().filter_map(|topic| topic.name.as_deref());
        failed = topics::create_missing(context, names.collect()).await;
    }
    let image = context.node.image();
    let answer = |topic: &MetadataRequestTopic| match &topic.name {
        // Java clients send an empty name with the id.
        Some(name) if topic.topic_id == Uuid::ZERO => match image.topic(name) {
            Some(topic) => describe(context, topic),
            None => {
                let code = failed
                    .get(name)
                    .map_or_else(|| missing_code(name), create_code);
                unknown(Some(name.clone()), Uuid::ZERO, code)
            }
        },
        _ => match image.topic_by_id(topic.topic_id) {
            Some(topic) => describe(context, topic),
            None => {
                let name = (version < NULL_NAME_FROM).then(String::new);
                unknown(name, topic.topic_id, ErrorCode::UNKNOWN_TOPIC_ID)
            }
        },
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

fn describe(context: RequestContext<'_>, image: &TopicImage) -> MetadataResponseTopic {
    MetadataResponseTopic {
        name: Some(image.topic.name.clone()),
        topic_id: image.topic.id,
        is_internal: is_internal(&image.topic.name),
        partitions: describe_partitions(context, image, 0..image.topic.partitions.len()),
        ..MetadataResponseTopic::default()
    }
}

/// Describes some partitions of a topic. The range must be in bounds.
pub(super) fn describe_partitions(
    context: RequestContext<'_>,
    image: &TopicImage,
    range: Range<usize>,
) -> Vec<MetadataResponsePartition> {
    let first = i32::try_from(range.start).expect("a limited number");
    let states = metadata::describe_partitions(context, &image.topic.partitions[range]);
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
