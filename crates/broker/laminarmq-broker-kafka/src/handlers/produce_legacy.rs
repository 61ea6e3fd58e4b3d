//! Produce versions 0 to 2, which use legacy message formats and are rejected.
//!
//! ApiVersions lists them nevertheless (see [`laminarmq_kafka::supported_apis`]), so a client may send one
//! and needs an error for each partition. The request body is that of version 3 without the first field.

use bytes::{Bytes, BytesMut};
use laminarmq_kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use laminarmq_kafka::{ErrorCode, Message, Reader, RequestHeader, Writer};

const NULL_STRING: [u8; 2] = [0xff; 2];

/// Memory for the topics and partitions of a request, in bytes: thousands of them. It is not charged to a budget.
const ELEMENT_BYTES_MAX: usize = 256 << 10;

/// Returns `None` if the body is invalid or too long, or the client expects no response.
pub(super) fn answer(header: &RequestHeader, body: &Reader) -> Option<Vec<Bytes>> {
    if !(0..=2).contains(&header.api_version) {
        return None;
    }
    let mut bytes = BytesMut::from(&NULL_STRING[..]);
    bytes.extend_from_slice(&body.rest());
    let mut reader = Reader::with_budget(bytes.freeze(), ELEMENT_BYTES_MAX);
    let request = ProduceRequest::decode(&mut reader, 3).ok()?;
    if request.acks == 0 {
        return None;
    }
    let mut w = Writer::frame();
    w.i32(header.correlation_id);
    count(&mut w, request.topic_data.len())?;
    for TopicProduceData {
        name,
        partition_data,
        ..
    } in &request.topic_data
    {
        w.i16(i16::try_from(name.len()).ok()?);
        w.put(name.as_bytes());
        count(&mut w, partition_data.len())?;
        for PartitionProduceData { index, .. } in partition_data {
            w.i32(*index);
            w.i16(ErrorCode::UNSUPPORTED_VERSION.0);
            w.i64(-1);
            if header.api_version >= 2 {
                w.i64(-1);
            }
        }
    }
    if header.api_version >= 1 {
        w.i32(0);
    }
    w.finish_frame().ok()
}

fn count(w: &mut Writer, count: usize) -> Option<()> {
    w.i32(i32::try_from(count).ok()?);
    Some(())
}
