//! Sends requests to the coordinator, and converts their common fields.

use crate::context::Context;
use crate::handlers::Peer;
use crate::handlers::error_codes::group_code;
use laminarmq_core::groups::{Answer, GroupError, MemberRef, OffsetKey, Request};
use laminarmq_core::metadata::Image;
use laminarmq_kafka::ErrorCode;

/// Sends a request that depends on other members and may take long. Ends early if the client disconnects or
/// the broker shuts down.
pub(super) async fn ask_patiently(
    context: &Context,
    peer: &Peer,
    group: String,
    request: Request,
) -> Answer {
    let gone = request.refuse(GroupError::NotCoordinator);
    let (mut left, mut stopping) = (peer.gone.clone(), context.stopping.clone());
    tokio::select! {
        biased;
        answer = context.groups.ask(group, request) => answer,
        _ = left.wait_for(|left| *left) => gone,
        _ = stopping.wait_for(|stop| *stop) => gone,
    }
}

/// A response of the wrong kind is a bug of the coordinator.
pub(super) fn mismatch(answer: &Answer) -> ! {
    unreachable!("the response does not match the request: {answer:?}")
}

pub(super) fn code<T>(result: &Result<T, GroupError>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::NONE, group_code)
}

/// The key under which the offset of a partition is stored. `None` if the partition does not exist.
pub(super) fn offset_key(image: &Image, topic: &str, partition: i32) -> Option<OffsetKey> {
    image.partition(topic, partition)?;
    let topic = image.topic(topic)?.topic.id;
    Some(OffsetKey { topic, partition })
}

pub(super) fn member(id: String, instance: Option<String>) -> MemberRef {
    MemberRef { id, instance }
}
