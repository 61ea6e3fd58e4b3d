//! Request handlers, one file per API.
//!
//! A request is processed in two steps. [`start`] runs in the order of the requests: it hands appends to
//! their partitions in that order, and completes changes of topics before the next request is processed.
//! [`finish`] runs in the order of the responses: it waits for results and looks up data. So a request sees
//! the effects of all earlier ones, and a slow request does not delay later appends.

mod admin;
mod api_versions;
mod create_topics;
mod delete_topics;
mod error_codes;
mod fetch;
mod find_coordinator;
mod groups;
mod init_producer_id;
mod list_offsets;
mod metadata;
mod node;
mod produce;
mod produce_legacy;
pub(crate) mod produce_single;
mod replicas;
mod security;
mod transactions;

pub(crate) use init_producer_id::ProducerIds;

use crate::context::Context;
use crate::limits::CHANGE_WAIT_MIN;
use crate::net::Activity;
use crate::net::timer::Timer;
use bytes::Bytes;
use laminarmq_core::features::FeatureLevel;
use laminarmq_kafka::api::supported_range;
use laminarmq_kafka::messages::{FetchRequest, InitProducerIdRequest, ListOffsetsRequest};
use laminarmq_kafka::{
    AnyRequest, ApiKey, EncodeError, Message, Reader, RequestHeader, encode_response,
};
use laminarmq_replica::Sendable;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};

/// The client of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    /// The address of the client.
    pub(crate) remote: SocketAddr,
    /// The address of this broker that the client connected to.
    pub(crate) dialled: SocketAddr,
    /// Becomes true when the client sends no more requests.
    pub(crate) gone: watch::Receiver<bool>,
    /// Whether a request other than a fetch is queued after the current fetch.
    pub(crate) request_pending: watch::Receiver<bool>,
    /// Tracks whether the connection is idle.
    pub(crate) activity: Arc<Activity>,
}

/// An encoded response.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The frame, starting with its length prefix.
    pub(crate) frame: Frame,
    /// Its share of the fetch response bytes in flight. Released on drop.
    pub(crate) share: Option<OwnedSemaphorePermit>,
}

/// An encoded frame.
#[derive(Debug)]
pub(crate) enum Frame {
    /// It is in memory.
    Memory(Vec<Bytes>),
    /// Some of its record batches are sent from files.
    Mixed(Vec<Sendable>),
}

/// A request after its first step.
#[derive(Debug)]
pub(crate) enum Started {
    Answer(Answer),
    Produce(produce::Started),
    Fetch(RequestHeader, FetchRequest),
    ListOffsets(RequestHeader, ListOffsetsRequest),
    InitProducerId(RequestHeader, InitProducerIdRequest),
    Admin(RequestHeader, admin::Deferred),
    Groups(RequestHeader, groups::Deferred),
    /// No response is possible. The connection is closed.
    Impossible(String),
}

impl Started {
    /// Whether this is a fetch that may wait for new records.
    pub(crate) fn waits_for_records(&self) -> bool {
        matches!(self, Self::Fetch(_, request) if !request.topics.is_empty())
    }
}

/// The result of checking a request header.
#[derive(Debug)]
pub(crate) enum HeaderCheck {
    /// The API and its version are supported.
    Served,
    /// They are not supported, and this is the response.
    Answer(Answer),
    /// They are not supported, and no response is possible: the connection is closed.
    Close,
}

/// Checks a request header. `body` is the rest of the request.
pub(crate) fn check_header(header: &RequestHeader, body: &Reader) -> HeaderCheck {
    if supported_range(header.api_key).is_some_and(|range| range.serves(header.api_version)) {
        return HeaderCheck::Served;
    }
    let pieces = match header.api_key {
        ApiKey::ApiVersions => api_versions::answer(header, FeatureLevel::FIRST).ok(),
        ApiKey::Produce => produce_legacy::answer(header, body),
        _ => None,
    };
    match pieces {
        Some(pieces) => HeaderCheck::Answer(Answer {
            frame: Frame::Memory(pieces),
            share: None,
        }),
        None => HeaderCheck::Close,
    }
}

/// Runs the first step of a request; see the module documentation.
pub(crate) async fn start(
    context: &Context,
    peer: &Peer,
    header: RequestHeader,
    request: AnyRequest,
    frame_length: usize,
) -> Started {
    match request {
        AnyRequest::Produce(request) => {
            Started::Produce(produce::start(context, header, request, frame_length).await)
        }
        AnyRequest::Fetch(request) => Started::Fetch(header, request),
        AnyRequest::ListOffsets(request) => Started::ListOffsets(header, request),
        AnyRequest::InitProducerId(request) => Started::InitProducerId(header, request),
        AnyRequest::ApiVersions(_) => {
            match api_versions::answer(&header, context.image().level()) {
                Ok(pieces) => Started::Answer(Answer {
                    frame: Frame::Memory(pieces),
                    share: None,
                }),
                Err(error) => Started::Impossible(unwritable(&error)),
            }
        }
        AnyRequest::FindCoordinator(request) => ready(
            context,
            &header,
            &find_coordinator::handle(context, peer, request, header.api_version).await,
        ),
        AnyRequest::Metadata(request) => ready(
            context,
            &header,
            &metadata::handle(context, peer, request, header.api_version).await,
        ),
        AnyRequest::CreateTopics(request) => ready(
            context,
            &header,
            &create_topics::handle(context, request).await,
        ),
        AnyRequest::DeleteTopics(request) => ready(
            context,
            &header,
            &delete_topics::handle(context, request, header.api_version).await,
        ),
        other => groups::start(context, peer, header, other).await,
    }
}

fn unwritable(error: &EncodeError) -> String {
    format!("cannot encode the response: {error}")
}

/// Encodes a response, and counts its error codes in the metrics.
fn encode<M: Message>(
    context: &Context,
    header: &RequestHeader,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    count_errors(context, header, response);
    encode_response(header, response)
}

fn count_errors<M: Message>(context: &Context, header: &RequestHeader, response: &M) {
    let requests = &context.metrics.requests;
    response.error_codes(&mut |code| requests.code(header.api_key, code));
}

fn ready<M: Message>(context: &Context, header: &RequestHeader, response: &M) -> Started {
    match encode(context, header, response) {
        Ok(pieces) => Started::Answer(Answer {
            frame: Frame::Memory(pieces),
            share: None,
        }),
        Err(error) => Started::Impossible(unwritable(&error)),
    }
}

/// Runs the second step of a request and returns the response, or `None` if the client expects none. An
/// error closes the connection. `timer` is the connection's timer for responses.
pub(crate) async fn finish(
    context: &Context,
    peer: &Peer,
    started: Started,
    timer: &mut Timer,
) -> Result<Option<Answer>, String> {
    let pieces = match started {
        Started::Answer(answer) => return Ok(Some(answer)),
        Started::Impossible(reason) => return Err(reason),
        Started::Produce(started) => match produce::finish(&context.metrics, started, timer).await?
        {
            Some((header, response)) => encode(context, &header, &response),
            None => return Ok(None),
        },
        Started::Fetch(header, request) => {
            let fetched = fetch::handle(context, peer, request).await;
            let frame = fetch::encode(context, &header, &fetched.response, fetched.records);
            let frame = frame.map_err(|error| unwritable(&error))?;
            let share = fetched.share;
            return Ok(Some(Answer { frame, share }));
        }
        Started::ListOffsets(header, request) => {
            let response = list_offsets::handle(context, request, header.api_version).await;
            encode(context, &header, &response)
        }
        Started::InitProducerId(header, request) => {
            let response = init_producer_id::handle(context, &request).await;
            encode(context, &header, &response)
        }
        Started::Groups(header, request) => groups::finish(context, peer, &header, request).await,
        Started::Admin(header, request) => admin::finish(context, &header, request).await,
    };
    let pieces = pieces.map_err(|error| unwritable(&error))?;
    Ok(Some(Answer {
        frame: Frame::Memory(pieces),
        share: None,
    }))
}

/// The client's timeout, limited to `max`.
fn wait_of(timeout_ms: i32, max: Duration) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)).min(max)
}

/// The same for operations that sync to disk, with a minimum: some clients send a timeout of zero, and
/// would never learn that their request succeeded.
fn change_wait_of(timeout_ms: i32, max: Duration) -> Duration {
    wait_of(timeout_ms, max).max(CHANGE_WAIT_MIN)
}
