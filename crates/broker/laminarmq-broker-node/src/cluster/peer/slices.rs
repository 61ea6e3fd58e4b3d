//! Sends a large frame in several small ones, so that other frames can pass it.
//!
//! ```text
//! slice    u32 length of the kind and the body of the whole frame, the next bytes of them
//! ```

use super::frame::{Frame, FrameKind, HEAD_BYTES, seal};
use crate::limits::{FRAME_RESERVE_BYTES, PEER_FRAME_BYTES_MAX};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use laminarmq_replica::codec::GatherWriter;
use std::collections::VecDeque;

/// The rest of the frame that a connection is sending in slices.
#[derive(Debug, Default)]
pub(super) struct Slicer {
    rest: VecDeque<Bytes>,
    length: u32,
}

impl Slicer {
    /// Takes one sealed frame, or none.
    pub(super) fn begin(&mut self, frame: &mut GatherWriter) {
        let length = frame.len().saturating_sub(HEAD_BYTES);
        self.length = u32::try_from(length).expect("the frame has its length");
        self.rest = frame.take().into();
        self.take(HEAD_BYTES);
    }

    /// Appends a slice with at most this many bytes to `out`. Returns whether there were any.
    pub(super) fn next(&mut self, bytes: usize, out: &mut GatherWriter) -> bool {
        let mut part = self.take(bytes);
        if part.is_empty() {
            return false;
        }
        let mut body = GatherWriter::new();
        body.u32(self.length);
        body.append(&mut part);
        seal(FrameKind::Slice, &mut body, out);
        true
    }

    fn take(&mut self, bytes: usize) -> GatherWriter {
        let mut part = GatherWriter::new();
        while part.len() < bytes
            && let Some(first) = self.rest.front_mut()
        {
            part.share(&first.split_to(first.len().min(bytes - part.len())));
            self.rest.pop_front_if(|first| first.is_empty());
        }
        part
    }
}

/// A slice that does not continue the previous ones, or whose frame is too long or may not be sliced.
#[derive(Debug, thiserror::Error)]
#[error("invalid slice of a frame")]
pub(super) struct InvalidSlice;

/// The start of the frame that a connection is receiving in slices. As for any frame, an announced length allocates little.
#[derive(Debug, Default)]
pub(super) struct Joiner {
    received: BytesMut,
    length: usize,
}

impl Joiner {
    /// Returns any other frame as it is, and a sliced one once it is complete.
    pub(super) fn add(&mut self, frame: Frame) -> Result<Option<Frame>, InvalidSlice> {
        if frame.kind != FrameKind::Slice {
            return Ok(Some(frame));
        }
        let mut part = frame.body;
        let length = part.try_get_u32_le().map_err(|_| InvalidSlice)? as usize;
        if self.received.is_empty() {
            self.length = length;
            self.received = BytesMut::with_capacity(length.min(FRAME_RESERVE_BYTES));
        }
        let missing = self.length - self.received.len();
        if length != self.length
            || length > PEER_FRAME_BYTES_MAX as usize
            || !(1..=missing).contains(&part.len())
        {
            return Err(InvalidSlice);
        }
        self.received.put(part);
        if self.received.len() < length {
            return Ok(None);
        }
        let mut body = std::mem::take(&mut self.received).freeze();
        match FrameKind::from_u8(body.get_u8()) {
            Some(kind @ (FrameKind::Messages | FrameKind::Call)) => Ok(Some(Frame { kind, body })),
            _ => Err(InvalidSlice),
        }
    }
}
