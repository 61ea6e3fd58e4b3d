//! Decodes frames of any kind and encodes them again. Only for tests and fuzzers.

use super::calls::{Answer, Call};
use super::frame::{Frame, FrameKind};
use super::handshake::{HandshakeError, Hello};
use super::messages::Envelopes;
use super::slices::Joiner;
use bytes::Bytes;
use laminarmq_replica::codec::{GatherWriter, HeartbeatWriter, PackedHeartbeat};
use laminarmq_shard::envelope::Lane;

/// Returns whether the frame is valid. Decodes one message at a time, like a connection.
pub fn read(kind: u8, body: Bytes) -> bool {
    let all = |mut envelopes: Envelopes| {
        loop {
            match envelopes.next() {
                Ok(Some(_)) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    };
    match FrameKind::from_u8(kind) {
        Some(FrameKind::Hello) => Hello::decode(body).is_some(),
        Some(FrameKind::Refusal) => HandshakeError::decode(body).is_some(),
        Some(FrameKind::Messages) => all(Envelopes::of_messages(body, Lane::Live)),
        Some(FrameKind::Heartbeats) => all(Envelopes::of_heartbeats(body, Lane::Live)),
        Some(FrameKind::Call) => Call::decode(body).is_some(),
        Some(FrameKind::Answer) => Answer::decode(body).is_some(),
        Some(FrameKind::Ping | FrameKind::Pong | FrameKind::Alive) => body.is_empty(),
        Some(kind @ FrameKind::Slice) => Joiner::default().add(Frame { kind, body }).is_ok(),
        None => false,
    }
}

/// Decodes a frame and encodes it again. Returns the new body, or `None` if the frame is invalid.
pub fn reencode(kind: u8, body: Bytes) -> Option<Vec<u8>> {
    let mut out = GatherWriter::new();
    match FrameKind::from_u8(kind)? {
        FrameKind::Hello => Hello::decode(body)?.encode(&mut out),
        FrameKind::Refusal => HandshakeError::decode(body)?.encode(&mut out),
        FrameKind::Messages => {
            let mut envelopes = Envelopes::of_messages(body, Lane::Live);
            while let Some(envelope) = envelopes.next().ok()? {
                let mut message = GatherWriter::new();
                envelope.message.encode(&mut message).ok()?;
                out.u64(envelope.group.get());
                out.u64(envelope.from.get());
                out.u64(envelope.to.get());
                out.u32(u32::try_from(message.len()).ok()?);
                out.append(&mut message);
            }
        }
        FrameKind::Heartbeats => {
            let mut envelopes = Envelopes::of_heartbeats(body, Lane::Live);
            let mut writer = HeartbeatWriter::default();
            while let Some(envelope) = envelopes.next().ok()? {
                let (from, to) = (envelope.from, envelope.to);
                let beat = PackedHeartbeat::of(envelope.group, from, to, &envelope.message)?;
                writer.write(beat, &mut out);
            }
        }
        FrameKind::Call => Call::decode(body)?.encode(&mut out),
        FrameKind::Answer => Answer::decode(body)?.encode(&mut out),
        FrameKind::Ping | FrameKind::Pong | FrameKind::Alive if body.is_empty() => {}
        FrameKind::Ping | FrameKind::Pong | FrameKind::Alive => return None,
        FrameKind::Slice => return read(kind, body.clone()).then(|| body.to_vec()),
    }
    Some(out.take().concat())
}
