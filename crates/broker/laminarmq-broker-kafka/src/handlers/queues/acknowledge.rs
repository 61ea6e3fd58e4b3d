//! ShareAcknowledge: responds once the outcomes are committed.

use super::acknowledgements::{Named, Renewal};
use super::error::RequestError;
use super::member::{Member, by_topic};
use super::session::{CLOSING_EPOCH, Ending, OPENING_EPOCH};
use crate::handlers::error_codes::{acknowledge_code, share_request_code};
use crate::handlers::{Peer, leader_hints};
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_services::RequestContext;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::share_acknowledge::{
    AcknowledgeTopic, PartitionData, ShareAcknowledgeTopicResponse,
};
use laminarmq_kafka::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use std::sync::Arc;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    match acknowledge(context, peer, request).await {
        Ok(mut response) => {
            leader_hints::add_to_share_acknowledge(context, peer, &mut response).await;
            response
        }
        Err(error) => ShareAcknowledgeResponse {
            error_code: share_request_code(&error),
            error_message: Some(error.to_string()),
            ..ShareAcknowledgeResponse::default()
        },
    }
}

async fn acknowledge(
    context: RequestContext<'_>,
    peer: &Peer,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, RequestError> {
    let image = context.node.image();
    let epoch = request.share_session_epoch;
    let member = Member::authorize(
        context,
        &image,
        request.group_id.as_deref(),
        request.member_id.as_deref(),
    )?;
    if epoch == OPENING_EPOCH {
        return Err(RequestError::Epoch);
    }
    let named = named(request.topics)?;
    let claim = peer
        .shares
        .as_ref()
        .ok_or(RequestError::NoSession)?
        .claim(&member);
    let mut turn = claim.turn().await;
    let owner = Arc::clone(&turn.resume(epoch)?.owner);
    let renewal = Renewal::of(&image, &member, request.is_renew_ack);
    let mut handover = Handover::default();
    let acknowledging = named.acknowledge(context, &image, &member, renewal, &mut handover);
    handover.send(&context.node.router).await;
    if epoch == CLOSING_EPOCH {
        turn.close(context.node, Ending::Closed).await;
    }
    drop(turn);

    let failures = acknowledging.failures(&owner.client.held_jobs).await;
    let partitions = named.partitions().map(|key| {
        let error = failures.get(&key);
        let data = PartitionData {
            partition_index: key.partition,
            error_code: error.map_or(ErrorCode::NONE, acknowledge_code),
            error_message: error.map(ToString::to_string),
            ..PartitionData::default()
        };
        (key, data)
    });
    let topic = |(topic_id, partitions)| ShareAcknowledgeTopicResponse {
        topic_id,
        partitions,
    };
    Ok(ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: member.lock_duration_ms(&image),
        responses: by_topic(partitions).map(topic).collect(),
        ..ShareAcknowledgeResponse::default()
    })
}

fn named(topics: Vec<AcknowledgeTopic>) -> Result<Named, RequestError> {
    Named::collect(topics.into_iter().flat_map(|topic| {
        let key = move |partition| OffsetKey {
            topic: topic.topic_id,
            partition,
        };
        topic.partitions.into_iter().map(move |partition| {
            (
                key(partition.partition_index),
                partition.acknowledgement_batches,
            )
        })
    }))
}
