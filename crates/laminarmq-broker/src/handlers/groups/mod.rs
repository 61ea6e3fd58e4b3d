//! Consumer groups and their offsets, one file per API.
//!
//! All requests run in the order of the responses: a client that sends a commit and an offset fetch without
//! waiting in between gets the committed offsets.

mod coordinator;
mod deferred;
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
use coordinator::{ask_patiently, code, member, mismatch, offset_key};
pub(crate) use deferred::Deferred;
use laminarmq_kafka::{AnyRequest, EncodeError, RequestHeader};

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
