//! DeleteTopics: responds once the topics are unavailable to clients and their files are deleted.

use super::change_wait_of;
use super::each_topic::{Refused, change_permitted};
use super::error_codes::{delete_code, denial, denied};
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{self, Cluster, op};
use laminarmq_broker_services::topics::{self, Deletion};
use laminarmq_kafka::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use laminarmq_metadata::{DeleteError, Topic, TopicRef};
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
    let results = change_permitted(
        wanted.clone().into_iter().map(|it| permit(context, it)),
        |permits| topics::delete(context, permits, wait),
        |error| refusal(&error),
    );
    let results = wanted.into_iter().zip(results.await);
    DeleteTopicsResponse {
        responses: results.map(|(topic, it)| answer(topic, it)).collect(),
        ..DeleteTopicsResponse::default()
    }
}

fn permit(context: RequestContext<'_>, topic: TopicRef) -> Result<Deletion, Refused> {
    let image = context.node.image();
    let (name, id) = match topic {
        TopicRef::Name(name) => (name, None),
        TopicRef::Id(id) => match image.topic_by_id(id) {
            Some(found) => (found.topic.name.clone(), Some(id)),
            None => {
                let permit = context.may(op::Delete, Cluster);
                let permit = permit.and_then(|_| {
                    context
                        .permit_for(op::Delete, Cluster, &format!("topic_id={id}"))
                        .ok()
                });
                let permit = permit.ok_or_else(|| refusal(&DeleteError::UnknownId))?;
                return Ok(Deletion::Unknown(permit, id));
            }
        },
    };
    let is_visible = context.may(op::Describe, access::Topic(&name)).is_some();
    let is_missing = image.topic(&name).is_none();
    match context.permit(op::Delete, access::Topic((name, id))) {
        Ok(permit) => Ok(Deletion::Known(permit)),
        Err(_) if is_visible && is_missing => Err(refusal(&DeleteError::Unknown)),
        // The usual message has the name of the topic.
        Err(error) if id.is_some() && !is_visible => {
            let why = "the user lacks the right Delete on the topic";
            Err((denied(&error), why.to_owned()))
        }
        Err(error) => Err(denial(&error)),
    }
}

fn refusal(error: &DeleteError) -> Refused {
    (delete_code(error), error.to_string())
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

fn answer(topic: TopicRef, result: Result<Arc<Topic>, Refused>) -> DeletableTopicResult {
    match result {
        Ok(deleted) => DeletableTopicResult {
            name: Some(deleted.name.clone()),
            topic_id: deleted.id,
            ..DeletableTopicResult::default()
        },
        Err((code, message)) => failed(topic, code, message),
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
