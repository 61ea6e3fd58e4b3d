//! Consumer groups and their offsets, one file per API.

pub(super) mod consumer_group_describe;
pub(super) mod consumer_group_heartbeat;
pub(super) mod delete_groups;
pub(super) mod describe_groups;
pub(super) mod heartbeat;
pub(super) mod join_group;
pub(super) mod leave_group;
pub(super) mod list_groups;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod sync_group;

use super::Peer;
use super::error_codes::{denied, group_code, offset_code};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups::{self, OffsetError, mismatch};
use laminarmq_broker_services::security::access::{Group, Permit, op};
use laminarmq_coordinator::groups::{Answer, GroupError, MemberRef, Partitions, Request};
use laminarmq_kafka::{ErrorCode, Uuid};
use laminarmq_metadata::access::Op;

/// Sends a request that depends on other members and may take long. Ends early if the client disconnects or
/// the broker shuts down.
async fn ask_patiently(
    context: RequestContext<'_>,
    peer: &Peer,
    permit: Permit<op::Read, Group<String>>,
    request: Request,
) -> Answer {
    let gone = request.refuse(GroupError::NotCoordinator);
    let mut left = peer.gone.clone();
    let mut stopping = context.node.stopping.clone();
    tokio::select! {
        biased;
        answer = groups::ask(context, permit, request) => answer,
        _ = left.wait_for(|left| *left) => gone,
        _ = stopping.wait_for(|stop| *stop) => gone,
    }
}

pub(crate) fn permit<O: Op>(
    context: RequestContext<'_>,
    operation: O,
    group: String,
) -> Result<Permit<O, Group<String>>, ErrorCode> {
    let permit = context.permit(operation, Group(group));
    permit.map_err(|error| denied(&error))
}

fn code<T>(result: &Result<T, GroupError>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::NONE, group_code)
}

pub(crate) fn offset_result(result: &Result<(), OffsetError>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::NONE, offset_code)
}

/// The address of the client, in Kafka's form.
pub(crate) fn client_host(context: RequestContext<'_>) -> String {
    context
        .caller
        .address()
        .map_or_else(String::new, |it| format!("/{}", it.ip()))
}

/// Partition numbers by topic.
fn by_topic(partitions: &Partitions) -> Vec<(Uuid, Vec<i32>)> {
    let keys = Vec::from_iter(partitions);
    let topics = keys.chunk_by(|a, b| a.topic == b.topic);
    topics
        .map(|keys| {
            (
                keys[0].topic,
                keys.iter().map(|key| key.partition).collect(),
            )
        })
        .collect()
}

pub(crate) fn member(id: String, instance: Option<String>) -> MemberRef {
    MemberRef { id, instance }
}
