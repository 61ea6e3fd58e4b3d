//! Encodes responses.

use crate::context::Context;
use bytes::Bytes;
use laminarmq_kafka::{EncodeError, Message, RequestHeader, encode_response};
use laminarmq_replica::Sendable;
use tokio::sync::OwnedSemaphorePermit;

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

pub(super) fn unwritable(error: &EncodeError) -> String {
    format!("cannot encode the response: {error}")
}

/// Encodes a response, and counts its error codes in the metrics.
pub(super) fn encode<M: Message>(
    context: &Context,
    header: &RequestHeader,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    count_errors(context, header, response);
    encode_response(header, response)
}

pub(super) fn count_errors<M: Message>(context: &Context, header: &RequestHeader, response: &M) {
    let requests = &context.metrics.requests;
    response.error_codes(&mut |code| requests.code(header.api_key, code));
}
