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
mod peer;
mod produce;
mod produce_legacy;
pub(crate) mod produce_single;
mod read_replica;
mod replicas;
mod response;
mod security;
mod started;
mod timeouts;
mod transactions;

use crate::context::Context;
use crate::sockets::Timer;
use laminarmq_core::features::FeatureLevel;
use laminarmq_kafka::api::supported_range;
use laminarmq_kafka::{AnyRequest, ApiKey, Reader, RequestHeader};
pub(crate) use peer::Peer;
pub(crate) use response::{Answer, Frame};
use response::{count_errors, encode, unwritable};
pub(crate) use started::Started;
use started::ready;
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
