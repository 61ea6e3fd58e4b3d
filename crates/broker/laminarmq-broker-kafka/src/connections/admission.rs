//! Holds a request back until the quotas of its client allow it.
//!
//! A producer aborts a request that waits too long, and sends it again on a new connection. If the first one were stored too, its
//! records would be there twice. The end of a connection is hidden behind its unread bytes, so only a write reveals it. After a long
//! wait, the broker therefore sends the start of the response before it stores the request.

use super::frame::{Announced, Frame, FrameError, FrameReader};
use super::outgoing::Received;
use super::writer::{Queued, Work};
use crate::handlers::Peer;
use bytes::Bytes;
use laminarmq_broker_services::security::throttles;
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::{AnyRequest, ApiKey, Reader, RequestHeader};
use laminarmq_security::ReadHalf;
use std::borrow::Cow;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// After this wait for a quota, the broker checks that the producer is still there.
const PROBED_WAIT_MIN: Duration = Duration::from_secs(1);

/// A probe needs a response below 64 KiB. This size leaves room for error messages.
const PROBED_RESPONSE_BYTES_MAX: usize = 48 << 10;

/// Maximum size of a partition in a response without errors, and of a topic without its name.
const RESPONSE_ITEM_BYTES: usize = 40;

/// The first version of Produce with compact strings.
const FLEXIBLE_PRODUCE_VERSION: i16 = 9;

/// Reads a frame once the quotas of its client allow that. `None`: the client has left.
pub(super) async fn next_frame(
    frames: &mut FrameReader<ReadHalf>,
    node: &NodeContext,
    peer: &Peer,
    queue: &mpsc::Sender<Queued>,
) -> Result<Option<Frame>, FrameError> {
    let Some(announced) = frames.begin().await? else {
        return Ok(None);
    };
    if !throttles::is_on(node) {
        return frames.finish(announced).await.map(Some);
    }
    // Boxed, so that connections without quotas do not hold its state.
    Box::pin(async {
        let began = Instant::now();
        wait_for_turn(frames.peek(announced).await?, announced, node, peer).await?;
        let may_be_aborted = began.elapsed() >= PROBED_WAIT_MIN;
        let frame = frames.finish(announced).await?;
        if !may_be_aborted || !awaits_short_response(&frame.bytes) {
            return Ok(Some(frame));
        }
        // The probe follows the earlier responses, which may wait for replicas.
        let has_left = peer.accounts.requests.depending_on(has_left(node, queue));
        Ok((!has_left.await).then_some(frame))
    })
    .await
}

async fn wait_for_turn(
    start: &[u8],
    Announced(length): Announced,
    node: &NodeContext,
    peer: &Peer,
) -> Result<(), FrameError> {
    let Some((api, client_id)) = sender_of(start) else {
        return Ok(());
    };
    let context = RequestContext::new(node, &peer.caller).with_client_id(Some(&client_id));
    if peer.meter.admit(context, api, length).await {
        return Ok(());
    }
    // A client that expects no response neither aborts its request nor sends it again.
    if !expects_no_response(start) {
        return Err(FrameError::Throttled);
    }
    // It may have left long ago, so its connection counts as idle, and makes room for others.
    peer.activity.end();
    while !peer.meter.admit(context, api, length).await {}
    peer.activity.begin();
    Ok(())
}

/// The API and the client id at the start of a request. `None` for a control request, and for an invalid one.
fn sender_of(start: &[u8]) -> Option<(ApiKey, Cow<'_, str>)> {
    let (key, rest) = start.split_first_chunk()?;
    let api = ApiKey::try_from(i16::from_be_bytes(*key)).ok()?;
    // The version and the correlation id are between them.
    let (length, rest) = rest.get(6..)?.split_first_chunk()?;
    let length = usize::try_from(i16::from_be_bytes(*length)).unwrap_or(0);
    Some((
        api,
        String::from_utf8_lossy(rest.get(..length).unwrap_or(rest)),
    ))
}

/// Whether the produce request with this start has no transactional id, and `acks=0`.
fn expects_no_response(start: &[u8]) -> bool {
    let mut reader = Reader::new(Bytes::copy_from_slice(start));
    let Ok(header) = RequestHeader::decode(&mut reader) else {
        return false;
    };
    let has_no_id = if header.api_version >= FLEXIBLE_PRODUCE_VERSION {
        reader.uvarint().is_ok_and(|length| length == 0)
    } else {
        reader.i16().is_ok_and(|length| length == -1)
    };
    has_no_id && reader.i16().is_ok_and(|acks| acks == 0)
}

/// Whether this is a produce request whose response begins with two bytes of zero.
fn awaits_short_response(frame: &Bytes) -> bool {
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader).ok();
    let header = header.filter(|header| header.api_key == ApiKey::Produce);
    let request = header.and_then(|header| AnyRequest::decode(&header, &mut reader).ok());
    let Some(AnyRequest::Produce(request)) = request else {
        return false;
    };
    let topics = request.topic_data.iter();
    let sizes =
        topics.map(|it| it.name.len() + (it.partition_data.len() + 1) * RESPONSE_ITEM_BYTES);
    request.acks != 0 && sizes.sum::<usize>() <= PROBED_RESPONSE_BYTES_MAX
}

async fn has_left(node: &NodeContext, queue: &mpsc::Sender<Queued>) -> bool {
    let (confirm, confirmed) = oneshot::channel();
    let probe = Queued {
        work: Work::Probe(confirm),
        request: Received {
            api: ApiKey::Produce,
            arrived: node.metrics.now(),
        },
    };
    queue.send(probe).await.is_err() || confirmed.await.is_err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::encode_request;
    use laminarmq_kafka::messages::ProduceRequest;

    #[test]
    fn only_requests_with_a_response_are_aborted_and_probed() {
        for version in [3, 8, 9, 13] {
            for acks in [-1, 0, 1] {
                let request = ProduceRequest {
                    acks,
                    ..ProduceRequest::default()
                };
                let pieces = encode_request(version, 0, Some("client"), &request).unwrap();
                let frame = Bytes::from(pieces.concat()).slice(4..);
                assert_eq!(expects_no_response(&frame), acks == 0, "{version}");
                assert_eq!(awaits_short_response(&frame), acks != 0, "{version}");
            }
        }
    }
}
