//! Request handlers, one file per API.
//!
//! A request has two steps: [`start`] runs in the order of the requests, and [`finish`] in the order of the responses. The
//! [`table`] says in which of them its handler runs. So a request sees the effects of all earlier ones, and a slow request does
//! not delay later appends.

mod admin;
mod api_versions;
mod create_topics;
mod delete_topics;
mod each_topic;
mod error_codes;
mod fetch;
mod find_coordinator;
pub(crate) mod forwarding;
mod frame_memory;
mod groups;
mod init_producer_id;
mod leader_hints;
mod list_offsets;
pub(crate) mod lists;
mod metadata;
mod operations;
mod peer;
mod produce;
mod produce_legacy;
pub(crate) mod produce_single;

mod queues;
pub mod relay;
mod repeats;
mod replicas;
mod response;
mod security;
mod table;
mod timeouts;
mod transactions;

pub(crate) use api_versions::answer as api_versions_response;
pub(crate) use frame_memory::FrameMemory;
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::api::supported_range;
use laminarmq_kafka::{AnyRequest, ApiKey, Reader, RequestHeader};
use laminarmq_types::features::FeatureLevel;
pub(crate) use peer::Peer;
pub(crate) use queues::{ShareConnection, ShareSessions};
pub(crate) use response::{Answer, Unanswerable};
use response::{Response, encode};
use std::pin::Pin;
use table::Turn;
use timeouts::{change_wait_of, wait_of};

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
    pieces.map_or(HeaderCheck::Close, |it| HeaderCheck::Answer(it.into()))
}

/// A request after its first step.
#[derive(Debug)]
pub(crate) enum Started {
    Handled(Response),
    /// It runs in the order of the responses.
    Deferred(RequestHeader, AnyRequest, FrameMemory),
}

impl Started {
    pub(crate) fn holds_response(&self) -> bool {
        match self {
            Self::Handled(Response::Ready(Ok(answer))) => answer.memory.is_some(),
            Self::Handled(Response::AfterAppends(..)) => true,
            Self::Handled(Response::Ready(Err(_))) | Self::Deferred(..) => false,
        }
    }

    /// Whether this is a fetch that may wait for new records.
    pub(crate) fn waits_for_records(&self) -> bool {
        match self {
            Self::Deferred(_, AnyRequest::Fetch(request), _) => {
                !request.topics.is_empty() || request.session_epoch > 0
            }
            Self::Deferred(_, AnyRequest::ShareFetch(request), _) => {
                queues::fetch::may_wait(request)
            }
            _ => false,
        }
    }
}

impl From<Answer> for Started {
    fn from(answer: Answer) -> Self {
        Self::Handled(Response::Ready(Ok(answer)))
    }
}

/// Runs the first step of a request.
pub(crate) async fn start(
    node: &NodeContext,
    peer: &Peer,
    header: RequestHeader,
    request: AnyRequest,
    memory: FrameMemory,
) -> Started {
    match table::turn(&request) {
        Turn::Request => Started::Handled(run(node, peer, &header, request, memory).await),
        Turn::Response => Started::Deferred(header, request, memory),
    }
}

/// Runs the second step of a request and returns the response, or `None` if the client expects none. An
/// error closes the connection. `timer` is the connection's timer for responses.
pub(crate) async fn finish(
    node: &NodeContext,
    peer: &Peer,
    started: Started,
    timer: &mut Timer,
) -> Result<Option<Answer>, Unanswerable> {
    let response = match started {
        Started::Handled(response) => response,
        Started::Deferred(header, request, memory) => {
            // The decoded request holds its memory while it waits for records or for a group.
            let running = run(node, peer, &header, request, FrameMemory::unreserved(0));
            let response = peer.accounts.requests.depending_on(running).await;
            drop(memory);
            response
        }
    };
    let answer = match response {
        Response::Ready(answer) => answer,
        Response::AfterAppends(header, started) => {
            let finishing = produce::finish(&node.metrics, started, timer);
            let Some(mut response) = peer.accounts.responses.depending_on(finishing).await? else {
                return Ok(None);
            };
            if header.api_version >= leader_hints::PRODUCE_FROM {
                leader_hints::add_to_produce(
                    RequestContext::new(node, &peer.caller),
                    peer,
                    &mut response,
                )
                .await;
            }
            response.throttle_time_ms = peer.meter.throttle_time_ms(node, ApiKey::Produce);
            encode(node, &header, &response).map(Answer::from)
        }
    };
    Ok(Some(answer?))
}

/// The handler is boxed, so an idle connection does not hold its state.
async fn run(
    node: &NodeContext,
    peer: &Peer,
    header: &RequestHeader,
    mut request: AnyRequest,
    memory: FrameMemory,
) -> Response {
    repeats::remove(&mut request);
    let context = RequestContext::new(node, &peer.caller)
        .with_client_id(header.client_id.as_deref())
        .with_client(&peer.activity.client);
    let mut handler = table::run(context, peer, header, request, memory);
    let running = peer
        .meter
        .timed(context, header.api_key, Pin::new(&mut handler));
    match running.await {
        Response::Ready(Ok(answer)) => Response::Ready(Ok(answer.charged_to(peer))),
        other => other,
    }
}
