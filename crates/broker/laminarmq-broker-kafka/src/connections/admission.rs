//! Holds a request back until the quotas of its client allow it.
//!
//! A producer aborts a request that waits too long, and sends it again on a new connection. If the first one were stored too, its
//! records would be there twice. The end of a connection is hidden behind its unread bytes, so only a write reveals it. After a long
//! wait, the broker therefore sends the start of the response before it stores the request. A request that is not stored is not charged.

use super::frame::{Announced, Arrival, FrameError, FrameReader};
use super::outgoing::Received;
use super::writer::{Queued, Work};
use crate::handlers::Peer;
use bytes::Bytes;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_services::security::throttles::{self, Charge};
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::{AnyRequest, ApiKey, Reader, RequestHeader};
use laminarmq_security::ReadHalf;
use std::borrow::Cow;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// After this wait for a quota, the broker checks that the producer is still there.
const PROBED_WAIT_MIN: Duration = Duration::from_secs(1);

/// The default timeouts of all common clients are multiples of this time.
const CLIENT_TIMEOUT_STEP: Duration = Duration::from_secs(10);

/// The time that a request is given to be read, probed and stored before a timeout of its client.
const STORING_TIME: Duration = Duration::from_secs(2);

/// A probe needs a response below 64 KiB. This size leaves room for error messages.
const PROBED_RESPONSE_BYTES_MAX: usize = 48 << 10;

/// Maximum size of a partition in a response without errors, and of a topic without its name.
const RESPONSE_ITEM_BYTES: usize = 40;

/// The first version of Produce with a transactional id.
const TRANSACTIONAL_PRODUCE_VERSION: i16 = 3;

/// The first version of Produce with compact strings.
const FLEXIBLE_PRODUCE_VERSION: i16 = 9;

/// Reads a frame once the quotas of its client allow that. Also returns whether no further one has arrived. `None`: the client has left.
pub(super) async fn next_frame<'a>(
    frames: &'a mut FrameReader<ReadHalf>,
    node: &NodeContext,
    peer: &Peer,
    queue: &mpsc::Sender<Queued>,
) -> Result<Option<(Arrival<'a>, bool)>, FrameError> {
    if !frames.wait_for_bytes().await? {
        return Ok(None);
    }
    let has_quotas = throttles::is_on(node);
    if !has_quotas && let Some(memory) = frames.reserve_whole() {
        let is_last = !frames.has_frame_after(&memory);
        return Ok(Some((frames.lend(memory), is_last)));
    }
    let announced = frames.begin().await?;
    if !has_quotas {
        let frame = frames.finish(announced).await?;
        return Ok(Some((frame.into(), !frames.has_frame())));
    }
    // Boxed, so that connections without quotas do not hold its state.
    Box::pin(async {
        let began = Instant::now();
        let start = frames.peek(announced).await?;
        let charge = wait_for_turn(start, announced, node, peer).await?;
        if let Some(wait) = wait_for_likely_timeout(began.elapsed()) {
            pause(wait).await;
        }
        let may_be_aborted = began.elapsed() >= PROBED_WAIT_MIN;
        let frame = frames.finish(announced).await?;
        if may_be_aborted && awaits_short_response(&frame.bytes) {
            // The probe follows the earlier responses, which may wait for replicas.
            let probing = peer.accounts.requests.depending_on(has_left(node, queue));
            // The probe misses a client that leaves between its two writes.
            if frames.has_ended() || probing.await || frames.has_ended() {
                return Ok(None);
            }
        }
        if let Some(charge) = charge {
            charge.keep();
        }
        Ok(Some((frame.into(), !frames.has_frame())))
    })
    .await
}

/// Returns how long a request must wait further, if its client might otherwise abort it while it is being stored. Afterwards, the probe
/// shows whether the client has done so.
fn wait_for_likely_timeout(waited: Duration) -> Option<Duration> {
    let steps = waited.as_secs() / CLIENT_TIMEOUT_STEP.as_secs() + 1;
    let timeout = Duration::from_secs(steps * CLIENT_TIMEOUT_STEP.as_secs());
    Some(timeout.saturating_sub(waited)).filter(|left| *left <= STORING_TIME)
}

/// Returns the charge of a produce request.
async fn wait_for_turn<'a>(
    start: &[u8],
    Announced(length): Announced,
    node: &'a NodeContext,
    peer: &Peer,
) -> Result<Option<Charge<'a>>, FrameError> {
    let Some((api, client_id)) = sender_of(start) else {
        return Ok(None);
    };
    let context = RequestContext::new(node, &peer.caller).with_client_id(Some(&client_id));
    if api != ApiKey::Produce {
        peer.meter.admit(context, api).await;
        return Ok(None);
    }
    let terms = ProduceTerms::of(start).unwrap_or_default();
    let admit = || {
        peer.meter
            .admit_produce(node, context, length, terms.timeout)
    };
    let mut charge = admit().await;
    if charge.is_none() && terms.expects_no_response {
        // The client may have left long ago, so its connection counts as idle, and gives way to others.
        peer.activity.end();
        while charge.is_none() {
            charge = admit().await;
        }
        peer.activity.begin();
    }
    charge.map(Some).ok_or(FrameError::Throttled)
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

/// What the start of a produce request says about its client.
#[derive(Debug, Default)]
struct ProduceTerms {
    /// With `acks=0`, a client neither aborts its request nor sends it again.
    expects_no_response: bool,
    timeout: Duration,
}

impl ProduceTerms {
    /// `None` if the request is invalid, or if these fields are not within `start`.
    fn of(start: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(Bytes::copy_from_slice(start));
        let version = RequestHeader::decode(&mut reader).ok()?.api_version;
        let transactional_id_bytes = if version >= FLEXIBLE_PRODUCE_VERSION {
            reader.uvarint().ok()?.saturating_sub(1) as usize
        } else if version >= TRANSACTIONAL_PRODUCE_VERSION {
            usize::try_from(reader.i16().ok()?).unwrap_or(0)
        } else {
            0
        };
        let rest = &start[start.len() - reader.remaining()..];
        let (acks, rest) = rest.get(transactional_id_bytes..)?.split_first_chunk()?;
        let timeout_ms = i32::from_be_bytes(*rest.first_chunk()?);
        Some(Self {
            expects_no_response: i16::from_be_bytes(*acks) == 0,
            timeout: Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)),
        })
    }
}

/// Whether this is a produce request whose response begins with two bytes of zero.
fn awaits_short_response(frame: &Bytes) -> bool {
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader).ok();
    let header = header.filter(|header| header.api_key == ApiKey::Produce);
    // Long lists have no memory yet, and no short response.
    let header = header.filter(|header| {
        AnyRequest::measure(header, &reader).is_ok_and(|extent| {
            extent.elements * RESPONSE_ITEM_BYTES <= PROBED_RESPONSE_BYTES_MAX
                && extent.text_bytes <= 2 * PROBED_RESPONSE_BYTES_MAX
        })
    });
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
    fn request_is_not_stored_shortly_before_a_likely_timeout() {
        for (waited, further) in [
            (0, None),
            (7, None),
            (9, Some(1)),
            (10, None),
            (28, Some(2)),
        ] {
            let wait = wait_for_likely_timeout(Duration::from_secs(waited));
            assert_eq!(wait, further.map(Duration::from_secs), "{waited}");
        }
    }

    #[test]
    fn only_requests_with_a_response_are_aborted_and_probed() {
        for version in [3, 8, 9, 13] {
            for acks in [-1, 0, 1] {
                let request = ProduceRequest {
                    acks,
                    timeout_ms: 5000,
                    transactional_id: (acks == -1).then(|| "billing".to_owned()),
                    ..ProduceRequest::default()
                };
                let pieces = encode_request(version, 0, Some("client"), &request).unwrap();
                let frame = Bytes::from(pieces.concat()).slice(4..);
                let terms = ProduceTerms::of(&frame).unwrap();
                assert_eq!(terms.expects_no_response, acks == 0, "{version}");
                assert_eq!(terms.timeout, Duration::from_secs(5), "{version}");
                assert_eq!(awaits_short_response(&frame), acks != 0, "{version}");
            }
        }
    }
}
