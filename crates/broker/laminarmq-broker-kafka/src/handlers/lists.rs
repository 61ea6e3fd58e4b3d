//! Decodes a request once the memory for its lists is reserved.
//!
//! Handlers build a result for each element of a list, which is far larger than its encoding. So the memory of a request is that
//! of its frame, plus a price for each element and for each byte of text. The prices are the same for all APIs, and
//! `tests/request_memory.rs` of `laminarmq-broker` checks them against each list of each request.

use super::FrameMemory;
use laminarmq_broker_node::base::budget::Account;
use laminarmq_broker_node::limits::SHARE_OUTCOMES_MAX;
use laminarmq_broker_services::NodeContext;
use laminarmq_kafka::{AnyRequest, ApiKey, DecodeError, Extent, Reader, RequestHeader};
use laminarmq_shard::queues::Acknowledgement;

/// Memory for an element of a list, in bytes: the element, the state of its handler, and its result before and after encoding.
/// Numbers wider than a byte cost as much, because most are partitions, of which each gets a result.
const ELEMENT_BYTES: usize = 512;

/// Memory that an element of one byte can cause beside itself, in bytes. None has a result in the response, but each type of an
/// acknowledgement can begin a range with its own outcome. A request with more than [`SHARE_OUTCOMES_MAX`] ranges is rejected
/// before they are built.
const OUTCOME_BYTES: usize = 96;
const _: () = assert!(size_of::<Acknowledgement>() < OUTCOME_BYTES);

/// The number of copies of a string: in the request, in its handler, in the result, and in a buffer that grows by doubling.
const TEXT_COPIES: usize = 6;

/// Up to this size, lists are a part of the memory of their connection. So heartbeats never wait for others.
const UNCHARGED_BYTES: usize = 16 << 10;

/// From this size of its lists, a request waits for space in the budget of responses, which it would otherwise overdraw.
const LARGE_BYTES: usize = 256 << 10;

/// While memory is scarce, a fetch holds it for this long at most, so that idle consumers take turns with other clients, and do not
/// count as slow.
const SCARCE_FETCH_WAIT_MS: i32 = 250;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("invalid request: {0}")]
    Invalid(#[from] DecodeError),
    #[error(
        "the lists of a request ({api}) have {} entries and {} bytes of text, which need {bytes} bytes of memory, more than the maximum of {max}; send fewer entries in each request, or raise --memory",
        extent.elements + extent.byte_elements,
        extent.text_bytes
    )]
    TooLong {
        api: ApiKey,
        extent: Extent,
        bytes: usize,
        max: usize,
    },
}

fn memory_for(extent: Extent) -> usize {
    let of_elements = extent.elements.saturating_mul(ELEMENT_BYTES);
    let of_outcomes = extent.byte_elements.min(SHARE_OUTCOMES_MAX) * OUTCOME_BYTES;
    let of_text = extent.text_bytes.saturating_mul(TEXT_COPIES);
    of_elements
        .saturating_add(extent.byte_elements + of_outcomes)
        .saturating_add(of_text)
}

/// Decodes the body after this header, and adds the memory for its lists to that of its frame.
pub(crate) async fn decode(
    node: &NodeContext,
    header: &RequestHeader,
    body: &mut Reader,
    memory: &mut FrameMemory,
    responses: &Account,
) -> Result<AnyRequest, RequestError> {
    let extent = AnyRequest::measure(header, body)?;
    let bytes = memory_for(extent);
    let max = node.config.limits.bytes_in_flight as usize;
    if bytes > max {
        return Err(RequestError::TooLong {
            api: header.api_key,
            extent,
            bytes,
            max,
        });
    }
    if bytes > UNCHARGED_BYTES {
        memory.add(bytes, max).await;
    }
    // Produce requests and fetches have their own accounting of responses.
    if bytes > LARGE_BYTES && !matches!(header.api_key, ApiKey::Produce | ApiKey::Fetch) {
        drop(responses.take(bytes / 4).await);
    }
    let mut request = AnyRequest::decode(header, body)?;
    if let AnyRequest::Fetch(fetch) = &mut request
        && memory.is_scarce()
    {
        fetch.max_wait_ms = fetch.max_wait_ms.min(SCARCE_FETCH_WAIT_MS);
    }
    Ok(request)
}
