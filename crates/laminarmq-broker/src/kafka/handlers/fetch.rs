//! Fetch: returns record batches, and waits for new ones if there are not enough.
//!
//! - A fetch with too little data waits for its partitions to change, at most for the client's
//!   `max_wait_ms`, and then plans again. It ends early if the client disconnects, the broker shuts down,
//!   or the client has sent another request whose response must follow this one.
//! - If the ACLs have changed while it waited, it is authorized again.
//! - Fetch sessions are not supported: every fetch is a full fetch.

use super::error_codes::shard_error_code;
use super::response::{Answer, Respond, Response};
use super::{Frame, Peer, read_replica, wait_of};
use crate::limits::FETCH_WAIT_MAX;
use crate::services::partitions::{Batches, Bounds, PartitionService, Target};
use crate::services::security::access::{Permit, Topic, op};
use crate::services::security::throttles::FetchBytes;
use crate::services::{NodeContext, RequestContext};
use laminarmq_core::metadata::Image;
use laminarmq_core::shard::{ReadFrom, ShardError};
use laminarmq_kafka::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use laminarmq_kafka::{
    EncodeError, ErrorCode, FramePart, Records, RequestHeader, encode_response_around,
};
use laminarmq_replica::{FetchQuery, Isolation, Offset, Sendable};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

/// The result of a fetch.
#[derive(Default)]
pub(super) struct Fetched {
    response: FetchResponse,
    /// The batches of the partitions whose records are not in the response, see [`Records::elsewhere`].
    records: Vec<Vec<Sendable>>,
    /// The share of the fetch response bytes in flight.
    share: Option<OwnedSemaphorePermit>,
}

/// Fetches as much as the client's quota allows.
pub(super) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    mut request: FetchRequest,
) -> Fetched {
    let meter = &peer.meter;
    match meter.admit_fetch(context, interrupted(context, peer)).await {
        FetchBytes::Any => {}
        FetchBytes::AtMost(bytes) => request.max_bytes = request.max_bytes.min(bytes),
        FetchBytes::None => return Fetched::default(),
    }
    let fetched = fetch(context, peer, request).await;
    meter.fetched(context, || {
        let topics = fetched.response.responses.iter();
        let partitions = topics.flat_map(|topic| &topic.partitions);
        partitions.map(|it| it.records.len() as u64).sum()
    });
    fetched
}

async fn fetch(context: RequestContext<'_>, peer: &Peer, request: FetchRequest) -> Fetched {
    // A full fetch has the session epoch 0 (requests a new session, which this broker does not create) or
    // -1 (no session).
    if !matches!(request.session_epoch, 0 | -1) {
        return unknown_session();
    }
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let [min_bytes, max_bytes] =
        [request.min_bytes, request.max_bytes].map(|it| u64::try_from(it).unwrap_or(0));
    let permits = permits(context, &image, &request);
    let redirects = read_replica::redirects(context, &image, &request, &permits);
    // The consumer gets nothing from a redirected partition until it has the response.
    let min_bytes = if redirects.iter().any(Option::is_some) {
        0
    } else {
        min_bytes
    };
    let bounds = service.bounds(min_bytes, max_bytes);
    let from = match context.node.config.placement.rack.as_ref() == Some(&request.rack_id) {
        true => ReadFrom::AnyVoter,
        false => ReadFrom::Leader,
    };
    let mut targets = targets(service, &request, &permits, bounds, from);
    let mut is_redirected = redirects.iter().map(Option::is_some);
    targets.retain(|_| is_redirected.next() != Some(true));
    let mut redirects = redirects.into_iter();
    let give_up = async {
        let _ = timeout(
            wait_of(request.max_wait_ms, FETCH_WAIT_MAX),
            interrupted(context, peer),
        )
        .await;
    };
    let (results, share) = service.fetch(&mut targets, bounds, give_up).await;
    let readable = readable(context, &image, permits);
    let isolation = isolation(&request);
    let mut results = results.into_iter();
    let mut records = Vec::new();
    let mut partition = |wanted: &FetchPartition, readable| {
        if readable == Readable::No {
            return failed(wanted, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
        let mut result = || results.next().expect("one result per partition");
        match (redirects.next().flatten().ok_or_else(&mut result), readable) {
            (_, Readable::NoLonger) => failed(wanted, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            (Ok(redirect), _) => redirect,
            (Err(result), _) => answer(wanted, isolation, result, &mut records),
        }
    };
    let topics = request.topics.into_iter().zip(readable);
    let responses = topics.map(|(topic, readable)| FetchableTopicResponse {
        partitions: Vec::from_iter(topic.partitions.iter().map(|it| partition(it, readable))),
        topic: topic.topic,
    });
    let responses = responses.collect();
    let response = FetchResponse {
        responses,
        ..FetchResponse::default()
    };
    Fetched {
        response,
        records,
        share,
    }
}

fn unknown_session() -> Fetched {
    let response = FetchResponse {
        error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        ..FetchResponse::default()
    };
    Fetched {
        response,
        ..Fetched::default()
    }
}

type MayRead<'a> = Permit<op::Read, Topic<&'a str>>;

/// One for each topic of the request. A client may name a topic by its id; ACLs apply to the name.
fn permits<'a>(
    context: RequestContext<'_>,
    image: &'a Image,
    request: &'a FetchRequest,
) -> Vec<Option<MayRead<'a>>> {
    let permits = request.topics.iter().map(|wanted| {
        let found = image.topic_by_name_or_id(&wanted.topic);
        let name = found.map_or(&wanted.topic, |it| &it.topic.name);
        context.permit_in(image, op::Read, Topic(&**name)).ok()
    });
    permits.collect()
}

/// Whether the caller may read a topic when the fetch ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Readable {
    Yes,
    /// Its partitions were read, and the results are dropped.
    NoLonger,
    No,
}

fn readable(
    context: RequestContext<'_>,
    image: &Image,
    permits: Vec<Option<MayRead<'_>>>,
) -> Vec<Readable> {
    let latest = context.acls_changed_since(image);
    let is_revoked = |topic| {
        let latest = latest.as_ref();
        latest.is_some_and(|it| context.permit_in(it, op::Read, topic).is_err())
    };
    let readable = permits.into_iter().map(|permit| match permit {
        Some(permit) if is_revoked(permit.into_resource()) => Readable::NoLonger,
        Some(_) => Readable::Yes,
        None => Readable::No,
    });
    readable.collect()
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
        let share = self.share;
        let frame = encode(context.node, header, &self.response, self.records);
        Response::Ready(frame.map(|frame| Answer { frame, share }))
    }
}

/// Encodes a response, and adds the records that it does not contain.
fn encode(
    node: &NodeContext,
    header: &RequestHeader,
    response: &FetchResponse,
    records: Vec<Vec<Sendable>>,
) -> Result<Frame, EncodeError> {
    if records.is_empty() {
        return super::encode(node, header, response).map(Frame::Memory);
    }
    super::count_errors(node, header, response);
    let mut records = records.into_iter();
    let mut frame = Vec::new();
    for part in encode_response_around(header, response)? {
        match part {
            FramePart::Bytes(bytes) => frame.push(Sendable::Memory(bytes)),
            FramePart::Elsewhere(_) => {
                frame.extend(records.next().expect("one list for each gap"));
            }
        }
    }
    Ok(Frame::Mixed(frame))
}

fn isolation(request: &FetchRequest) -> Isolation {
    if request.isolation_level == 1 {
        Isolation::ReadCommitted
    } else {
        Isolation::ReadUncommitted
    }
}

fn targets(
    service: PartitionService<'_>,
    request: &FetchRequest,
    permits: &[Option<MayRead<'_>>],
    bounds: Bounds,
    from: ReadFrom,
) -> Vec<Target> {
    let isolation = isolation(request);
    let mut targets = Vec::new();
    for (topic, permit) in request.topics.iter().zip(permits) {
        let Some(permit) = permit else { continue };
        for wanted in &topic.partitions {
            let most = u64::try_from(wanted.partition_max_bytes).unwrap_or(0);
            let query = u64::try_from(wanted.fetch_offset)
                .ok()
                .map(|offset| FetchQuery {
                    offset: Offset(offset),
                    max_bytes: most.min(bounds.max_bytes),
                    at_least_one: true,
                    isolation,
                });
            targets.push(service.target(
                *permit,
                wanted.partition,
                query,
                wanted.current_leader_epoch,
                from,
            ));
        }
    }
    targets
}

/// Completes when a fetch should stop waiting.
async fn interrupted(context: RequestContext<'_>, peer: &Peer) {
    let (mut stopping, mut gone) = (context.node.stopping.clone(), peer.gone.clone());
    let mut request_pending = peer.request_pending.clone();
    tokio::select! {
        _ = request_pending.wait_for(|is_pending| *is_pending) => {}
        _ = stopping.wait_for(|stop| *stop) => {}
        _ = gone.wait_for(|gone| *gone) => {}
    }
}

fn answer(
    wanted: &FetchPartition,
    isolation: Isolation,
    result: Result<Batches, ShardError>,
    elsewhere: &mut Vec<Vec<Sendable>>,
) -> PartitionData {
    match result {
        Ok(batches) => PartitionData {
            partition_index: wanted.partition,
            high_watermark: batches.high_watermark.0.cast_signed(),
            last_stable_offset: batches.last_stable_offset.0.cast_signed(),
            log_start_offset: batches.start_offset.0.cast_signed(),
            aborted_transactions: (isolation == Isolation::ReadCommitted)
                .then_some(batches.aborted),
            records: records_of(batches.records, elsewhere),
            ..PartitionData::default()
        },
        Err(error) => failed(wanted, shard_error_code(&error)),
    }
}

fn failed(wanted: &FetchPartition, error_code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: wanted.partition,
        error_code,
        high_watermark: -1,
        ..PartitionData::default()
    }
}

/// Returns the records of a partition. If some are sent from a file, adds all of them to `elsewhere`.
fn records_of(found: Vec<Sendable>, elsewhere: &mut Vec<Vec<Sendable>>) -> Records {
    if found.iter().any(|part| matches!(part, Sendable::File(_))) {
        let length: u64 = found.iter().map(Sendable::len).sum();
        elsewhere.push(found);
        // A longer response cannot be encoded.
        return Records::elsewhere(usize::try_from(length).unwrap_or(usize::MAX));
    }
    let in_memory = found.into_iter().filter_map(|part| match part {
        Sendable::Memory(bytes) => Some(bytes),
        Sendable::File(_) => None,
    });
    Records::from(in_memory.collect::<Vec<_>>())
}
