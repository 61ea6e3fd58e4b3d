//! Reads request frames from a socket: a length of four bytes, followed by the request.
//!
//! - Each frame is stored in one buffer. Bytes that were read ahead before the length was known (at most
//!   [`READ_AHEAD_BYTES`]) are copied into it; the rest is read into it directly.
//! - The buffer of a short frame has exactly its size, so keeping a batch of it keeps no other data in memory.
//! - Frames that were read ahead completely are returned without waiting, see [`FrameReader::ready`].
//! - A frame of ordinary size reserves all its bytes in flight before it is read. It never holds a part of them while
//!   it waits for the rest.
//! - An announced length does not allocate memory for a longer frame: it reserves bytes in flight, and memory beyond
//!   [`FRAME_RESERVE_BYTES`], only as its bytes arrive. Such frames [take turns](LongFrames).
//! - The connection is closed if a frame is not complete within [`FRAME_WAIT_MAX`] of its first byte.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use laminarmq_broker_node::base::budget::LongFrames;
use laminarmq_broker_node::limits::{
    FRAME_AT_ONCE_BYTES, FRAME_BYTES_MIN, FRAME_RESERVE_BYTES, FRAME_WAIT_MAX, PERMIT_STEP_BYTES,
    READ_AHEAD_BYTES,
};
use laminarmq_broker_node::net::{Activity, Timer};
use laminarmq_security::tls::looks_like_tls;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A request frame, without its length.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    /// Its reservation of the bytes in flight, released on drop.
    pub share: OwnedSemaphorePermit,
}

/// Why no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("a frame of {length} bytes, {FRAME_BYTES_MIN} to {max} are allowed")]
    Length { length: i32, max: u32 },
    #[error(
        "the client starts a TLS handshake, but this listener has no TLS; change security.protocol of the client, or --security"
    )]
    Tls,
    #[error("the client disconnected in the middle of a request")]
    Cut,
    #[error("idle timeout: no request received (see --idle-timeout)")]
    Idle,
    #[error("timed out while reading a request")]
    Slow,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl FrameError {
    /// The `reason` label of `laminarmq_connections_closed_total`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Length { .. } | Self::Tls => "bad_frame",
            Self::Cut => "cut",
            Self::Idle => "idle",
            Self::Slow => "slow",
            Self::Io(_) => "socket",
        }
    }
}

/// Reads the frames of one connection.
#[derive(Debug)]
pub struct FrameReader<R> {
    input: Input<R>,
    idle: Duration,
    timer: Timer,
}

#[derive(Debug)]
struct Input<R> {
    socket: R,
    /// Bytes that were read but do not belong to a frame yet. At most [`READ_AHEAD_BYTES`].
    ahead: BytesMut,
    frame_bytes_max: u32,
    in_flight: Arc<Semaphore>,
    long_frames: Option<LongFrames>,
    activity: Arc<Activity>,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(socket: R, frame_bytes_max: u32, idle: Duration, in_flight: Arc<Semaphore>) -> Self {
        Self {
            input: Input {
                socket,
                ahead: BytesMut::new(),
                frame_bytes_max,
                in_flight,
                long_frames: None,
                activity: Arc::default(),
            },
            idle,
            timer: Timer::default(),
        }
    }

    /// Lets long frames acquire their bytes in steps.
    pub(crate) fn taking_turns(mut self, long_frames: LongFrames) -> Self {
        self.input.long_frames = Some(long_frames);
        self
    }

    /// Records the start of each frame in `activity`.
    pub(crate) fn counting(mut self, activity: Arc<Activity>) -> Self {
        self.input.activity = activity;
        self
    }

    /// Returns the next frame, or `None` if the client closed the connection between two frames.
    ///
    /// Not cancel-safe: if the future is dropped before it completes, no further frames can be read.
    pub async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let Self { input, idle, timer } = self;
        if input.ahead.is_empty() {
            let read = timer
                .limit(*idle, input.read_ahead())
                .await
                .map_err(|_| FrameError::Idle)??;
            if read == 0 {
                return Ok(None);
            }
        }
        timer
            .limit(FRAME_WAIT_MAX, input.frame())
            .await
            .map_err(|_| FrameError::Slow)?
            .map(Some)
    }

    /// Returns the next frame if it was read ahead completely and its bytes in flight are available. `None` does not
    /// mean that there are no more frames: use [`Self::next`].
    pub fn ready(&mut self) -> Option<Frame> {
        self.input.ready()
    }
}

impl<R: AsyncRead + Unpin> Input<R> {
    fn ready(&mut self) -> Option<Frame> {
        let length = u32::from_be_bytes(*self.ahead.first_chunk()?);
        let is_whole = self.ahead.len() - 4 >= length as usize;
        // `frame` reports an invalid length as an error.
        if !is_whole || !(FRAME_BYTES_MIN..=self.frame_bytes_max).contains(&length) {
            return None;
        }
        let in_flight = Arc::clone(&self.in_flight);
        let share = in_flight.try_acquire_many_owned(length).ok()?;
        self.activity.begin();
        self.ahead.advance(4);
        let bytes = Bytes::copy_from_slice(&self.ahead[..length as usize]);
        self.ahead.advance(length as usize);
        Some(Frame { bytes, share })
    }

    async fn frame(&mut self) -> Result<Frame, FrameError> {
        self.activity.begin();
        while self.ahead.len() < 4 {
            if self.read_ahead().await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        let announced = self.ahead.get_i32();
        let length = match u32::try_from(announced) {
            Ok(length) if (FRAME_BYTES_MIN..=self.frame_bytes_max).contains(&length) => length,
            _ if looks_like_tls(&announced.to_be_bytes()) => return Err(FrameError::Tls),
            _ => {
                return Err(FrameError::Length {
                    length: announced,
                    max: self.frame_bytes_max,
                });
            }
        };
        let claim = match &self.long_frames {
            Some(frames) if length > FRAME_AT_ONCE_BYTES => Some(frames.claim(length).await),
            _ => None,
        };
        let claimed = claim.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let length = length as usize;
        let step_after = |paid: usize| {
            if paid + PERMIT_STEP_BYTES as usize <= claimed {
                PERMIT_STEP_BYTES
            } else {
                u32::try_from(length - paid).expect("the length of a frame is a u32")
            }
        };
        let mut share = self.share(step_after(0)).await;
        let head = self.ahead.len().min(length);
        let mut buffer = BytesMut::with_capacity(length.min(FRAME_RESERVE_BYTES));
        buffer.put_slice(&self.ahead[..head]);
        self.ahead.advance(head);
        while buffer.len() < length {
            let paid = share.num_permits();
            if buffer.len() == paid {
                share.merge(self.share(step_after(paid)).await);
            }
            if buffer.len() == buffer.capacity() {
                // Doubles the buffer, so it is at most twice as large as the bytes received.
                buffer.reserve(buffer.len().min(length - buffer.len()));
            }
            let room = share.num_permits() - buffer.len();
            if self.socket.read_buf(&mut (&mut buffer).limit(room)).await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        Ok(Frame {
            bytes: buffer.freeze(),
            share,
        })
    }

    async fn read_ahead(&mut self) -> io::Result<usize> {
        let room = READ_AHEAD_BYTES - self.ahead.len();
        self.ahead.reserve(room);
        self.socket
            .read_buf(&mut (&mut self.ahead).limit(room))
            .await
    }

    async fn share(&self, bytes: u32) -> OwnedSemaphorePermit {
        let in_flight = Arc::clone(&self.in_flight);
        in_flight
            .acquire_many_owned(bytes)
            .await
            .expect("the semaphore is never closed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    const IDLE: Duration = Duration::from_secs(600);

    fn frame(fill: u8, length: usize) -> Vec<u8> {
        let mut bytes = u32::try_from(length).unwrap().to_be_bytes().to_vec();
        bytes.resize(4 + length, fill);
        bytes
    }

    fn reader(bytes: &[u8], in_flight: usize) -> (FrameReader<&[u8]>, Arc<Semaphore>) {
        let semaphore = Arc::new(Semaphore::new(in_flight));
        (
            FrameReader::new(bytes, 32 << 20, IDLE, Arc::clone(&semaphore)),
            semaphore,
        )
    }

    #[tokio::test]
    async fn frames_of_all_sizes_are_read_and_release_their_bytes() {
        let lengths = [
            8,
            9,
            100,
            READ_AHEAD_BYTES - 4,
            READ_AHEAD_BYTES,
            300_000,
            9 << 20,
            8,
        ];
        let input: Vec<u8> = (1u8..)
            .zip(lengths)
            .flat_map(|(n, length)| frame(n, length))
            .collect();
        let (mut reader, semaphore) = reader(&input, 64 << 20);
        for (n, length) in (1u8..).zip(lengths) {
            let frame = reader.next().await.unwrap().unwrap();
            assert_eq!(frame.bytes.len(), length);
            assert!(frame.bytes.iter().all(|byte| *byte == n));
            assert_eq!(semaphore.available_permits(), (64 << 20) - length);
        }
        assert!(reader.next().await.unwrap().is_none());
        assert_eq!(semaphore.available_permits(), 64 << 20);
    }

    #[tokio::test]
    async fn buffered_frames_are_ready() {
        let input = [frame(1, 8), frame(2, 100), frame(3, 9)].concat();
        // Splits the input at every byte: exactly the frames before the split are ready, and the others are complete
        // later.
        for cut in 1..input.len() {
            let (mut peer, socket) = tokio::io::duplex(1 << 10);
            let semaphore = Arc::new(Semaphore::new(1 << 20));
            let mut reader = FrameReader::new(socket, 1 << 20, IDLE, Arc::clone(&semaphore));
            assert!(reader.ready().is_none());
            peer.write_all(&input[..cut]).await.unwrap();
            reader.input.read_ahead().await.unwrap();
            let mut frames = Vec::new();
            while let Some(frame) = reader.ready() {
                frames.push(frame);
            }
            let whole = [12, 116, 129].iter().filter(|end| **end <= cut).count();
            assert_eq!(frames.len(), whole, "{cut}");
            peer.write_all(&input[cut..]).await.unwrap();
            drop(peer);
            while let Some(frame) = reader.next().await.unwrap() {
                frames.push(frame);
            }
            let bytes: Vec<_> = frames.iter().map(|frame| frame.bytes.to_vec()).collect();
            assert_eq!(bytes, [vec![1; 8], vec![2; 100], vec![3; 9]], "{cut}");
            assert_eq!(semaphore.available_permits(), (1 << 20) - 117);
        }
    }

    #[tokio::test]
    async fn frame_beyond_bytes_in_flight_is_not_ready() {
        let input = [frame(1, 60), frame(2, 60)].concat();
        let (mut reader, semaphore) = reader(&input, 100);
        let first = reader.next().await.unwrap().unwrap();
        assert!(reader.ready().is_none());
        drop(first);
        assert_eq!(reader.ready().unwrap().bytes, [2; 60][..]);
        assert_eq!(semaphore.available_permits(), 100);
    }

    #[tokio::test]
    async fn frame_lengths_out_of_range_are_rejected() {
        for length in [-1, 0, 7, (32 << 20) + 1, i32::MAX, i32::MIN] {
            let mut input = length.to_be_bytes().to_vec();
            input.extend([0; 64]);
            let (mut reader, semaphore) = reader(&input, 64 << 20);
            reader.input.read_ahead().await.unwrap();
            assert!(reader.ready().is_none(), "{length}");
            let error = reader.next().await.unwrap_err();
            assert!(
                matches!(error, FrameError::Length { length: l, .. } if l == length),
                "{error}"
            );
            assert_eq!(semaphore.available_permits(), 64 << 20);
        }
    }

    #[tokio::test]
    async fn end_of_stream_within_frame_is_an_error() {
        let whole = frame(5, 5000);
        for cut in [1, 3, 4, 5, 4999] {
            let (mut reader, _) = reader(&whole[..cut], 1 << 20);
            assert!(matches!(reader.next().await, Err(FrameError::Cut)), "{cut}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_and_slow_clients_are_distinguished() {
        let (mut peer, socket) = tokio::io::duplex(1 << 16);
        let semaphore = Arc::new(Semaphore::new(1 << 20));
        let mut reader = FrameReader::new(socket, 1 << 20, IDLE, semaphore);
        assert!(matches!(reader.next().await, Err(FrameError::Idle)));
        peer.write_all(&frame(1, 50_000)[..40_000]).await.unwrap();
        assert!(matches!(reader.next().await, Err(FrameError::Slow)));
    }

    #[tokio::test(start_paused = true)]
    async fn frames_that_exceed_the_bytes_in_flight_together_take_turns() {
        let (semaphore, turns) = (
            Arc::new(Semaphore::new(12 << 20)),
            LongFrames::within(12 << 20),
        );
        let mut readers = tokio::task::JoinSet::new();
        for mebibytes in [8, 8, 3, 3, 12, 2, 2, 3, 8] {
            let (mut peer, socket) = tokio::io::duplex(1 << 16);
            tokio::spawn(async move { peer.write_all(&frame(1, mebibytes << 20)).await });
            let mut reader = FrameReader::new(socket, 12 << 20, IDLE, Arc::clone(&semaphore))
                .taking_turns(turns.clone());
            readers.spawn(async move {
                matches!(reader.next().await, Ok(Some(it)) if it.bytes.len() == mebibytes << 20)
            });
        }
        assert_eq!(readers.join_all().await, [true; 9]);
    }

    #[tokio::test]
    async fn large_frame_acquires_bytes_as_they_arrive() {
        let (mut peer, socket) = tokio::io::duplex(1 << 20);
        let semaphore = Arc::new(Semaphore::new(8 << 20));
        let mut reader = FrameReader::new(socket, 8 << 20, IDLE, Arc::clone(&semaphore))
            .taking_turns(LongFrames::within(8 << 20));
        let task = tokio::spawn(async move { reader.next().await });
        let input = frame(1, 8 << 20);
        peer.write_all(&input[..100_000]).await.unwrap();
        while semaphore.available_permits() == 8 << 20 {
            tokio::task::yield_now().await;
        }
        assert_eq!(
            semaphore.available_permits(),
            (8 << 20) - PERMIT_STEP_BYTES as usize
        );
        peer.write_all(&input[100_000..]).await.unwrap();
        assert_eq!(task.await.unwrap().unwrap().unwrap().bytes.len(), 8 << 20);
    }
}
