//! DeleteTopics: responds once the topics are unavailable to clients and their files are deleted.

use super::change_wait_of;
use super::error_codes::{change_code, delete_code};
use crate::context::Context;
use crate::limits::{CHANGE_WAIT_MAX, TOPICS_PER_CHANGE_MAX};
use laminarmq_core::metadata::{DeleteError, Topic, TopicRef};
use laminarmq_kafka::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use std::sync::Arc;
use tokio::time::timeout;

/// First version with topic ids. In it, a topic name may be null.
const IDS_FROM: i16 = 6;

pub(super) async fn handle(
    context: &Context,
    request: DeleteTopicsRequest,
    version: i16,
) -> DeleteTopicsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let topics = wanted(request, version);
    let responses = if topics.len() > TOPICS_PER_CHANGE_MAX {
        let message = format!(
            "{} topics in one request, the maximum is {TOPICS_PER_CHANGE_MAX}",
            topics.len()
        );
        all_failed(topics, ErrorCode::POLICY_VIOLATION, &message)
    } else {
        match timeout(wait, context.controller.delete_topics(topics.clone())).await {
            Ok(Ok(results)) => topics
                .into_iter()
                .zip(results)
                .map(|(t, r)| answer(t, r))
                .collect(),
            Ok(Err(error)) => all_failed(topics, change_code(&error), &error.to_string()),
            Err(_) => all_failed(
                topics,
                ErrorCode::REQUEST_TIMED_OUT,
                "timed out; the topics are still being deleted",
            ),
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

fn all_failed(topics: Vec<TopicRef>, code: ErrorCode, message: &str) -> Vec<DeletableTopicResult> {
    topics
        .into_iter()
        .map(|topic| failed(topic, code, message.to_owned()))
        .collect()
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
