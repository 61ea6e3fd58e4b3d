//! ShareFetch: acknowledges jobs, and acquires further ones.
//!
//! - Both reach a partition together, so that they share a commit.
//! - The wait for jobs ends like that of a fetch, and with the first job: its lock would run while the fetch waited for `min_bytes`.
//! - The response has the partitions that the request names, and those with jobs or errors.

use super::acknowledgements::{Named, Renewal};
use super::acquire::{Demand, acquire};
use super::delivery::{Delivery, JobReader};
use super::error::{PartitionError, RequestError};
use super::member::{Member, by_topic};
use super::session::{CLOSING_EPOCH, Ending, OPENING_EPOCH, Session};
use super::sessions::Claim;
use crate::handlers::error_codes::{acknowledge_code, acquire_code, share_request_code};
use crate::handlers::fetch::interrupted;
use crate::handlers::response::{Answer, Respond, Response, encode};
use crate::handlers::{Peer, leader_hints, wait_of};
use futures_util::FutureExt;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::FETCH_WAIT_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::throttles::FetchBytes;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::RequestHeader;
use laminarmq_kafka::messages::share_fetch::{
    self as wire, AcquiredRecords, FetchTopic, PartitionData, ShareFetchableTopicResponse,
};
use laminarmq_kafka::messages::{ShareFetchRequest, ShareFetchResponse};
use laminarmq_shard::queues::{AcquireMode, Amount};
use laminarmq_types::queues::Run;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use tokio::time::timeout;

pub(crate) struct Fetched {
    response: ShareFetchResponse,
    memory: Option<Reservation>,
}

impl Respond for Fetched {
    fn throttled(
        mut self,
        context: RequestContext<'_>,
        peer: &Peer,
        header: &RequestHeader,
    ) -> Self {
        self.response = self.response.throttled(context, peer, header);
        self
    }

    fn respond(self, context: RequestContext<'_>, header: &RequestHeader) -> Response {
        let memory = self.memory;
        let frame = encode(context.node, header, &self.response);
        Response::Ready(frame.map(|frame| Answer {
            memory,
            ..frame.into()
        }))
    }
}

pub(crate) fn may_wait(request: &ShareFetchRequest) -> bool {
    request.max_records > 0 && request.share_session_epoch != CLOSING_EPOCH
}

pub(crate) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    request: ShareFetchRequest,
) -> Fetched {
    let wait = wait_of(request.max_wait_ms, FETCH_WAIT_MAX);
    match fetch(context, peer, request).await {
        Ok(mut fetched) => {
            leader_hints::add_to_share_fetch(context, peer, &mut fetched.response).await;
            fetched
        }
        Err(error) => {
            if matches!(error, RequestError::SessionsFull) {
                // Clients retry without a pause.
                let _ = timeout(wait, interrupted(context, peer)).await;
            }
            let response = ShareFetchResponse {
                error_code: share_request_code(&error),
                error_message: Some(error.to_string()),
                ..ShareFetchResponse::default()
            };
            Fetched {
                response,
                memory: None,
            }
        }
    }
}

async fn fetch(
    context: RequestContext<'_>,
    peer: &Peer,
    mut request: ShareFetchRequest,
) -> Result<Fetched, RequestError> {
    let node = context.node;
    let image = node.image();
    let epoch = request.share_session_epoch;
    let member = &Member::authorize(
        context,
        &image,
        request.group_id.as_deref(),
        request.member_id.as_deref(),
    )?;
    let named = named(std::mem::take(&mut request.topics))?;
    validate(&request, &named)?;

    let connection = peer.shares.as_ref().ok_or(RequestError::NoSession)?;
    let claim = connection.claim(member);
    let mut turn = claim.turn().await;
    if epoch == OPENING_EPOCH {
        turn.open(node, connection, &peer.activity).await?;
    }
    let session = turn.resume(epoch)?;
    if let Err(error) = update(session, &request, &named) {
        turn.close(node, Ending::Lost).await;
        return Err(error);
    }

    let owner = Arc::clone(&session.owner);
    let held = &owner.client.held_jobs;
    let renewal = Renewal::of(&image, member, request.is_renew_ack);
    let mut handover = Handover::default();
    let acknowledging = named.acknowledge(context, &image, member, renewal, &mut handover);
    let reader = JobReader {
        context,
        member,
        account: &peer.accounts.responses,
    };
    let mut delivery = deliver(reader, peer, &request, &claim, session, &mut handover).await;
    handover.send(&node.router).await;
    if epoch == CLOSING_EPOCH {
        turn.close(node, Ending::Closed).await;
    }
    let unacknowledged = acknowledging.failures(held).await;
    if *peer.gone.borrow() {
        for (key, selection) in std::mem::take(&mut delivery.selections) {
            reader.give_back(key, selection.runs).await;
        }
    }
    held.record_delivery(delivery.job_count(), member.lock_duration(&image));
    let memory = delivery.memory.take();
    let response = ShareFetchResponse {
        acquisition_lock_timeout_ms: member.lock_duration_ms(&image),
        responses: responses(&named, unacknowledged, delivery),
        ..ShareFetchResponse::default()
    };
    Ok(Fetched { response, memory })
}

fn named(topics: Vec<FetchTopic>) -> Result<Named, RequestError> {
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

fn validate(request: &ShareFetchRequest, named: &Named) -> Result<(), RequestError> {
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    let reason = if request.is_renew_ack && limits != [0; 4] {
        "with IsRenewAck, its wait and its limits must be 0"
    } else if request.share_session_epoch == OPENING_EPOCH && named.has_acknowledgements() {
        "the first fetch of a share session cannot have acknowledgements"
    } else if !matches!(
        request.share_acquire_mode,
        wire::BATCH_OPTIMIZED | wire::RECORD_LIMIT
    ) {
        "its acquire mode is unknown"
    } else {
        return Ok(());
    };
    Err(RequestError::Invalid(reason))
}

/// A partition that is named only for its acknowledgements joins the session too, unless the request also forgets it.
fn update(
    session: &mut Session,
    request: &ShareFetchRequest,
    named: &Named,
) -> Result<(), RequestError> {
    if request.share_session_epoch == CLOSING_EPOCH {
        return Ok(());
    }
    named.partitions().try_for_each(|key| session.add(key))?;
    for topic in &request.forgotten_topics_data {
        for &partition in &topic.partitions {
            session.forget(OffsetKey {
                topic: topic.topic_id,
                partition,
            });
        }
    }
    Ok(())
}

/// Acquires and reads as much as the client's quota allows. It sends the handover before it waits.
async fn deliver(
    reader: JobReader<'_>,
    peer: &Peer,
    request: &ShareFetchRequest,
    claim: &Claim<'_>,
    session: &mut Session,
    handover: &mut Handover,
) -> Delivery {
    if !may_wait(request) {
        return Delivery::default();
    }
    let JobReader {
        context,
        member,
        account,
    } = reader;
    let interruption = || async {
        tokio::select! {
            () = interrupted(context, peer) => {}
            () = claim.contended() => {}
        }
    };
    let give_up = async {
        let _ = timeout(wait_of(request.max_wait_ms, FETCH_WAIT_MAX), interruption()).await;
    };
    if request.max_bytes <= 0 {
        handover.send(&context.node.router).await;
        // As in Kafka, this limit has no exception for the first batch.
        give_up.await;
        return Delivery::default();
    }
    let mut admission = pin!(peer.meter.admit_fetch(context, interruption()));
    let admitted = if let Some(admitted) = admission.as_mut().now_or_never() {
        admitted
    } else {
        handover.send(&context.node.router).await;
        admission.await
    };
    let bytes_max = match admitted {
        FetchBytes::Any => request.max_bytes,
        FetchBytes::AtMost(bytes) => request.max_bytes.min(bytes),
        FetchBytes::None => return Delivery::default(),
    };
    let bytes_max = bytes_max
        .unsigned_abs()
        .min(context.node.memory.fetch_bytes);
    let amount = Amount {
        records_max: usize::try_from(request.max_records).unwrap_or(0),
        bytes_max: u64::from(bytes_max).min(account.offer() as u64),
    };
    let mode = match request.share_acquire_mode {
        wire::RECORD_LIMIT => AcquireMode::RecordLimit,
        _ => AcquireMode::BatchOptimized,
    };
    let demand = Demand { amount, mode };
    let acquired = acquire(context, member, session, demand, handover, give_up).await;
    let delivery = reader.read(acquired, amount.bytes_max).await;
    peer.meter.fetched(context, || delivery.record_bytes());
    delivery
}

fn responses(
    named: &Named,
    unacknowledged: BTreeMap<OffsetKey, PartitionError>,
    delivery: Delivery,
) -> Vec<ShareFetchableTopicResponse> {
    let empty = |key: &OffsetKey| PartitionData {
        partition_index: key.partition,
        ..PartitionData::default()
    };
    let mut partitions: BTreeMap<_, _> = named.partitions().map(|key| (key, empty(&key))).collect();
    for (key, error) in unacknowledged {
        let data = partitions.entry(key).or_insert_with_key(empty);
        data.acknowledge_error_code = acknowledge_code(&error);
        data.acknowledge_error_message = Some(error.to_string());
    }
    for (key, error) in delivery.failures {
        let data = partitions.entry(key).or_insert_with_key(empty);
        data.error_code = acquire_code(&error);
        data.error_message = Some(error.to_string());
    }
    for (key, selection) in delivery.selections {
        let data = partitions.entry(key).or_insert_with_key(empty);
        data.records = selection.pieces.into();
        data.acquired_records = selection.runs.iter().map(acquired_records).collect();
    }
    let topic = |(topic_id, partitions)| ShareFetchableTopicResponse {
        topic_id,
        partitions,
    };
    by_topic(partitions).map(topic).collect()
}

fn acquired_records(run: &Run) -> AcquiredRecords {
    AcquiredRecords {
        first_offset: run.offsets.start.0.cast_signed(),
        last_offset: run.offsets.end.0.cast_signed() - 1,
        delivery_count: i16::try_from(run.deliveries).unwrap_or(i16::MAX),
    }
}
