//! Consumer groups and their offsets, one file per API.
//!
//! All requests run in the order of the responses: a client that sends a commit and an offset fetch without
//! waiting in between gets the committed offsets.

mod delete_groups;
mod describe_groups;
mod heartbeat;
mod join_group;
mod leave_group;
mod list_groups;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod sync_group;

use super::error_codes::group_code;
use super::{Peer, Started, admin, encode};
use crate::context::Context;
use bytes::Bytes;
use laminarmq_core::groups::{Answer, GroupError, MemberRef, OffsetKey, Request};
use laminarmq_core::metadata::Image;
use laminarmq_kafka::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use laminarmq_kafka::{AnyRequest, EncodeError, ErrorCode, RequestHeader};

/// A request about consumer groups.
#[derive(Debug)]
pub(crate) enum Deferred {
    Commit(OffsetCommitRequest),
    Fetch(OffsetFetchRequest),
    Join(JoinGroupRequest),
    Heartbeat(HeartbeatRequest),
    Leave(LeaveGroupRequest),
    Sync(SyncGroupRequest),
    Describe(DescribeGroupsRequest),
    List(ListGroupsRequest),
    Delete(DeleteGroupsRequest),
    DeleteOffsets(OffsetDeleteRequest),
}

/// See [`super::start`].
pub(super) async fn start(
    context: &Context,
    peer: &Peer,
    header: RequestHeader,
    request: AnyRequest,
) -> Started {
    let deferred = match request {
        AnyRequest::OffsetCommit(request) => Deferred::Commit(request),
        AnyRequest::OffsetFetch(request) => Deferred::Fetch(request),
        AnyRequest::JoinGroup(request) => Deferred::Join(request),
        AnyRequest::Heartbeat(request) => Deferred::Heartbeat(request),
        AnyRequest::LeaveGroup(request) => Deferred::Leave(request),
        AnyRequest::SyncGroup(request) => Deferred::Sync(request),
        AnyRequest::DescribeGroups(request) => Deferred::Describe(request),
        AnyRequest::ListGroups(request) => Deferred::List(request),
        AnyRequest::DeleteGroups(request) => Deferred::Delete(request),
        AnyRequest::OffsetDelete(request) => Deferred::DeleteOffsets(request),
        other => return admin::start(context, peer, header, other).await,
    };
    Started::Groups(header, deferred)
}

/// See [`super::finish`].
pub(super) async fn finish(
    context: &Context,
    peer: &Peer,
    header: &RequestHeader,
    request: Deferred,
) -> Result<Vec<Bytes>, EncodeError> {
    let version = header.api_version;
    match request {
        Deferred::Commit(request) => encode(
            context,
            header,
            &offset_commit::handle(context, request).await,
        ),
        Deferred::Fetch(request) => {
            let response = offset_fetch::handle(context, request, version).await;
            encode(context, header, &response)
        }
        Deferred::Join(request) => {
            let client_id = header.client_id.as_deref().unwrap_or_default();
            let response = join_group::handle(context, peer, client_id, request, version).await;
            encode(context, header, &response)
        }
        Deferred::Heartbeat(request) => {
            encode(context, header, &heartbeat::handle(context, request).await)
        }
        Deferred::Leave(request) => {
            let response = leave_group::handle(context, request, version).await;
            encode(context, header, &response)
        }
        Deferred::Sync(request) => encode(
            context,
            header,
            &sync_group::handle(context, peer, request).await,
        ),
        Deferred::Describe(request) => encode(
            context,
            header,
            &describe_groups::handle(context, request, version).await,
        ),
        Deferred::List(request) => encode(
            context,
            header,
            &list_groups::handle(context, &request).await,
        ),
        Deferred::Delete(request) => encode(
            context,
            header,
            &delete_groups::handle(context, request).await,
        ),
        Deferred::DeleteOffsets(request) => encode(
            context,
            header,
            &offset_delete::handle(context, request).await,
        ),
    }
}

/// Sends a request that depends on other members and may take long. Ends early if the client disconnects or
/// the broker shuts down.
async fn ask_patiently(context: &Context, peer: &Peer, group: String, request: Request) -> Answer {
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
fn mismatch(answer: &Answer) -> ! {
    unreachable!("the response does not match the request: {answer:?}")
}

fn code<T>(result: &Result<T, GroupError>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::NONE, group_code)
}

/// The key under which the offset of a partition is stored. `None` if the partition does not exist.
fn offset_key(image: &Image, topic: &str, partition: i32) -> Option<OffsetKey> {
    image.partition(topic, partition)?;
    let topic = image.topic(topic)?.topic.id;
    Some(OffsetKey { topic, partition })
}

fn member(id: String, instance: Option<String>) -> MemberRef {
    MemberRef { id, instance }
}
