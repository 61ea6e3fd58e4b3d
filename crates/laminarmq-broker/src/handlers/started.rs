//! A request between its two steps.

use super::response::{Answer, Frame, encode, unwritable};
use super::{admin, groups, produce};
use crate::context::Context;
use laminarmq_kafka::messages::{FetchRequest, InitProducerIdRequest, ListOffsetsRequest};
use laminarmq_kafka::{Message, RequestHeader};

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

pub(super) fn ready<M: Message>(
    context: &Context,
    header: &RequestHeader,
    response: &M,
) -> Started {
    match encode(context, header, response) {
        Ok(pieces) => Started::Answer(Answer {
            frame: Frame::Memory(pieces),
            share: None,
        }),
        Err(error) => Started::Impossible(unwritable(&error)),
    }
}
