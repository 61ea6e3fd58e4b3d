//! Framing of the protocol between nodes.
//!
//! ```text
//! u32 length of kind and body    u32 CRC-32C of the length, kind and body    u8 kind    body
//! ```
//!
//! - Each frame is read into a buffer of its own, so keeping a part of a frame keeps no other data in memory.
//! - An announced length does not allocate memory: beyond [`FRAME_RESERVE_BYTES`], the buffer grows as the bytes
//!   arrive.
//! - The connection is closed if a frame is not complete within [`FRAME_WAIT_MAX`] of its first byte.

use crate::limits::{FRAME_RESERVE_BYTES, FRAME_WAIT_MAX, READ_AHEAD_BYTES};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use laminarmq::Crc32cHasher;
use laminarmq_replica::codec::GatherWriter;
use std::hash::Hasher;
use std::time::Duration;
use std::{io, iter};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

/// Length of the fields before the kind: length and checksum.
pub(super) const HEAD_BYTES: usize = 4 + 4;

/// Type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum FrameKind {
    Hello = 1,
    Refusal = 2,
    Messages = 3,
    Heartbeats = 4,
    Call = 5,
    Answer = 6,
    Ping = 7,
    Pong = 8,
    Alive = 9,
    Slice = 10,
}

impl FrameKind {
    pub(super) fn from_u8(number: u8) -> Option<Self> {
        Some(match number {
            1 => Self::Hello,
            2 => Self::Refusal,
            3 => Self::Messages,
            4 => Self::Heartbeats,
            5 => Self::Call,
            6 => Self::Answer,
            7 => Self::Ping,
            8 => Self::Pong,
            9 => Self::Alive,
            10 => Self::Slice,
            _ => return None,
        })
    }
}

/// Appends a frame with this body to `out`. `body` is empty afterwards.
pub(super) fn seal(kind: FrameKind, body: &mut GatherWriter, out: &mut GatherWriter) {
    let length = u32::try_from(1 + body.len()).expect("bodies are bounded before they are sealed");
    let kind_byte = [kind as u8];
    let crc = checksum_of(length, iter::once(&kind_byte[..]).chain(body.pieces()));
    out.u32(length);
    out.u32(crc);
    out.u8(kind as u8);
    out.append(body);
}

/// The checksum of a frame whose kind and body are in `pieces`.
fn checksum_of<'a>(length: u32, pieces: impl IntoIterator<Item = &'a [u8]>) -> u32 {
    let mut crc = Crc32cHasher::default();
    crc.write(&length.to_le_bytes());
    pieces.into_iter().for_each(|piece| crc.write(piece));
    u32::try_from(crc.finish()).expect("a CRC-32 has 32 bits")
}

/// A complete frame with a valid checksum.
#[derive(Debug)]
pub struct Frame {
    pub kind: FrameKind,
    pub body: Bytes,
}

impl Frame {
    /// Size of the frame on the wire.
    pub(super) fn wire_bytes(&self) -> u64 {
        (HEAD_BYTES + 1 + self.body.len()) as u64
    }
}

/// Why no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("a frame of {length} bytes, 1 to {max} are allowed")]
    Length { length: u32, max: u32 },
    #[error("a frame with an invalid checksum")]
    Checksum,
    #[error("a frame of unknown kind {0}")]
    Kind(u8),
    #[error("the connection was closed in the middle of a frame")]
    Cut,
    #[error("idle timeout: nothing received from the node")]
    Idle,
    #[error("timed out while reading a frame")]
    Slow,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads the frames of one connection.
#[derive(Debug)]
pub struct FrameReader<R> {
    socket: R,
    /// Bytes that were read but do not belong to a frame yet. At most [`READ_AHEAD_BYTES`].
    ahead: BytesMut,
    /// Maximum frame length.
    max: u32,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(socket: R, max: u32) -> Self {
        Self {
            socket,
            ahead: BytesMut::new(),
            max,
        }
    }

    /// Sets the maximum length of the following frames.
    pub(super) fn set_max(&mut self, max: u32) {
        self.max = max;
    }

    /// Returns the next frame, or `None` if the peer closed the connection between two frames.
    ///
    /// Not cancel-safe: if the future is dropped before it completes, no further frames can be read.
    pub async fn next(&mut self, idle: Duration) -> Result<Option<Frame>, FrameError> {
        if self.ahead.is_empty() {
            let read = timeout(idle, self.read_ahead())
                .await
                .map_err(|_| FrameError::Idle)??;
            if read == 0 {
                return Ok(None);
            }
        }
        timeout(FRAME_WAIT_MAX, self.frame())
            .await
            .map_err(|_| FrameError::Slow)?
            .map(Some)
    }

    async fn frame(&mut self) -> Result<Frame, FrameError> {
        while self.ahead.len() < HEAD_BYTES {
            if self.read_ahead().await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        let announced = self.ahead.get_u32_le();
        let checksum = self.ahead.get_u32_le();
        if !(1..=self.max).contains(&announced) {
            return Err(FrameError::Length {
                length: announced,
                max: self.max,
            });
        }
        let length = announced as usize;
        let head = self.ahead.len().min(length);
        let mut buffer = BytesMut::with_capacity(length.min(FRAME_RESERVE_BYTES));
        buffer.put_slice(&self.ahead[..head]);
        self.ahead.advance(head);
        while buffer.len() < length {
            if buffer.len() == buffer.capacity() {
                // Doubles the buffer, so it is at most twice as large as the bytes received.
                buffer.reserve(buffer.len().min(length - buffer.len()));
            }
            let room = length - buffer.len();
            if self.socket.read_buf(&mut (&mut buffer).limit(room)).await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        let mut bytes = buffer.freeze();
        let crc = checksum_of(announced, [&bytes[..]]);
        if crc != checksum {
            return Err(FrameError::Checksum);
        }
        let kind = bytes.get_u8();
        Ok(Frame {
            kind: FrameKind::from_u8(kind).ok_or(FrameError::Kind(kind))?,
            body: bytes,
        })
    }

    async fn read_ahead(&mut self) -> io::Result<usize> {
        let room = READ_AHEAD_BYTES - self.ahead.len();
        self.ahead.reserve(room);
        self.socket
            .read_buf(&mut (&mut self.ahead).limit(room))
            .await
    }
}
