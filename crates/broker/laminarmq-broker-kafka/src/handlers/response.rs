//! Encodes responses.

use super::{Peer, produce};
use bytes::Bytes;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::limits::JOINED_RESPONSE_BYTES_MAX;
use laminarmq_broker_services::partitions::{Origin, ProduceError};
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::{EncodeError, Message, RequestHeader, encode_response};

/// Why a request closes its connection instead of getting a response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unanswerable {
    #[error("a produce request with acks=0 failed: {0}")]
    FailedSilently(Box<ProduceError>),
    #[error("cannot encode the response: {0}")]
    Unencodable(#[from] EncodeError),
    #[error(
        "the response to a delayed produce request is too long; send fewer partitions in a request"
    )]
    TooLong,
}

/// An encoded response.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The frame, starting with its length prefix.
    pub(crate) frame: Vec<Bytes>,
    /// A small response has none.
    pub(crate) memory: Option<Reservation>,
    /// Of the buffers in `frame` that can be read again.
    pub(crate) origins: Vec<Origin>,
}

impl Answer {
    /// Counts all of a large response for its connection. Only its records had their memory before they were read.
    pub(crate) fn charged_to(mut self, peer: &Peer) -> Self {
        let bytes: usize = self.frame.iter().map(Bytes::len).sum();
        if bytes > JOINED_RESPONSE_BYTES_MAX {
            let account = &peer.accounts.responses;
            self.memory
                .get_or_insert_with(|| account.empty())
                .resize(bytes);
        }
        self
    }
}

impl From<Vec<Bytes>> for Answer {
    fn from(pieces: Vec<Bytes>) -> Self {
        Self {
            frame: pieces,
            memory: None,
            origins: Vec::new(),
        }
    }
}

/// What a handler leaves for its connection.
#[derive(Debug)]
pub(crate) enum Response {
    /// An error closes the connection.
    Ready(Result<Answer, EncodeError>),
    /// It depends on batches that the partitions are still writing.
    AfterAppends(RequestHeader, produce::Started),
}

/// The result of a handler.
pub(super) trait Respond: Sized {
    /// Sets the throttle time, if the response is complete.
    fn throttled(self, _: RequestContext<'_>, _: &Peer, _: &RequestHeader) -> Self {
        self
    }

    fn respond(self, context: RequestContext<'_>, header: &RequestHeader) -> Response;
}

impl<M: Message> Respond for M {
    fn throttled(
        mut self,
        context: RequestContext<'_>,
        peer: &Peer,
        header: &RequestHeader,
    ) -> Self {
        self.set_throttle_time_ms(peer.meter.throttle_time_ms(context.node, header.api_key));
        self
    }

    fn respond(self, context: RequestContext<'_>, header: &RequestHeader) -> Response {
        Response::Ready(encode(context.node, header, &self).map(Answer::from))
    }
}

impl Respond for produce::Started {
    fn respond(self, _: RequestContext<'_>, header: &RequestHeader) -> Response {
        // Without the client id, which would be copied.
        let header = RequestHeader {
            client_id: None,
            ..*header
        };
        Response::AfterAppends(header, self)
    }
}

/// Encodes a response, and counts its error codes in the metrics.
pub(super) fn encode<M: Message>(
    node: &NodeContext,
    header: &RequestHeader,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    let requests = &node.metrics.requests;
    response.error_codes(&mut |code| requests.code(header.api_key, code));
    encode_response(header, response)
}
