//! DeleteTopics: responds once the topics are unavailable to clients and their files are deleted.

use super::change_wait_of;
use super::error_codes::{change_error, delete_code};
use crate::limits::CHANGE_WAIT_MAX;
use crate::services::{RequestContext, topics};
use laminarmq_core::metadata::{DeleteError, Topic, TopicRef};
use laminarmq_kafka::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use std::sync::Arc;

/// First version with topic ids. In it, a topic name may be null.
const IDS_FROM: i16 = 6;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: DeleteTopicsRequest,
    version: i16,
) -> DeleteTopicsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let wanted = wanted(request, version);
    let responses = match topics::delete(context, wanted.clone(), wait).await {
        Ok(results) => wanted
            .into_iter()
            .zip(results)
            .map(|(topic, result)| answer(topic, result))
            .collect(),
        Err(error) => {
            let (code, message) = change_error(&error);
            wanted
                .into_iter()
                .map(|topic| failed(topic, code, message.clone()))
                .collect()
        }
    };
    DeleteTopicsResponse {
        responses,
        ..DeleteTopicsResponse::default()
    }
}

fn wanted(request: DeleteTopicsRequest, version: i16) -> Vec<TopicRef> {
    if version < IDS_FROM {
        return request
            .topic_names
            .into_iter()
            .map(TopicRef::Name)
            .collect();
    }
    let topics = request.topics.into_iter();
    topics
        .map(|topic| {
            topic
                .name
                .map_or(TopicRef::Id(topic.topic_id), TopicRef::Name)
        })
        .collect()
}

fn answer(topic: TopicRef, result: Result<Arc<Topic>, DeleteError>) -> DeletableTopicResult {
    match result {
        Ok(deleted) => DeletableTopicResult {
            name: Some(deleted.name.clone()),
            topic_id: deleted.id,
            ..DeletableTopicResult::default()
        },
        Err(error) => failed(topic, delete_code(&error), error.to_string()),
    }
}

fn failed(topic: TopicRef, error_code: ErrorCode, message: String) -> DeletableTopicResult {
    let (name, topic_id) = match topic {
        TopicRef::Name(name) => (Some(name), Uuid::ZERO),
        TopicRef::Id(id) => (None, id),
    };
    DeletableTopicResult {
        name,
        topic_id,
        error_code,
        error_message: Some(message),
    }
}
