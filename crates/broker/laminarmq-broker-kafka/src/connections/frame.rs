//! Reads request frames from a socket: a length of four bytes, followed by the request.
//!
//! - Each frame is stored in one buffer. Bytes that were read ahead before the length was known (at most
//!   [`READ_AHEAD_BYTES`]) are copied into it; the rest is read into it directly.
//! - The buffer of a short frame has exactly its size, so keeping a batch of it keeps no other data in memory.
//! - Frames that were read ahead completely are returned without waiting, see [`FrameReader::ready`].
//! - A frame takes its memory from the [`Account`] of its connection as its bytes arrive. An announced length allocates nothing.
//! - The connection is closed if a part of a frame that has its memory is not complete within [`FRAME_WAIT_MAX`].

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::FutureExt;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_broker_node::limits::{
    FRAME_AT_ONCE_BYTES, FRAME_BYTES_MIN, FRAME_WAIT_MAX, READ_AHEAD_BYTES,
};
use laminarmq_broker_node::net::{Activity, Timer};
use laminarmq_security::tls::looks_like_tls;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};

/// A request frame, without its length.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    pub memory: Reservation,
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
    #[error(
        "a produce request has waited more than a minute for its quota, and was not stored; send less, or raise producer_byte_rate with `laminarmq quota set`"
    )]
    Throttled,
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
            Self::Throttled => "refused",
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
    account: Account,
    activity: Arc<Activity>,
}

/// The length of a frame whose bytes must be read next.
#[derive(Debug, Clone, Copy)]
pub(super) struct Announced(pub(super) usize);

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(socket: R, frame_bytes_max: u32, idle: Duration, account: Account) -> Self {
        Self {
            input: Input {
                socket,
                ahead: BytesMut::new(),
                frame_bytes_max,
                account,
                activity: Arc::default(),
            },
            idle,
            timer: Timer::default(),
        }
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
        match self.begin().await? {
            Some(announced) => self.finish(announced).await.map(Some),
            None => Ok(None),
        }
    }

    /// The first step of [`Self::next`], which takes no memory.
    pub(super) async fn begin(&mut self) -> Result<Option<Announced>, FrameError> {
        let Self { input, idle, timer } = self;
        while input.ahead.is_empty() {
            match timer.limit(*idle, input.read_ahead()).await {
                Ok(Ok(0)) => return Ok(None),
                Ok(read) => _ = read?,
                Err(_) if input.activity.client.held_jobs.any() => {}
                Err(_) => return Err(FrameError::Idle),
            }
        }
        input.activity.begin();
        in_time(timer, input.fill_ahead(size_of::<i32>())).await?;
        let announced = input.ahead.get_i32();
        let max = input.frame_bytes_max;
        match u32::try_from(announced) {
            Ok(length) if (FRAME_BYTES_MIN..=max).contains(&length) => {
                Ok(Some(Announced(length as usize)))
            }
            _ if looks_like_tls(&announced.to_be_bytes()) => Err(FrameError::Tls),
            _ => Err(FrameError::Length {
                length: announced,
                max,
            }),
        }
    }

    /// Returns the first [`READ_AHEAD_BYTES`] of the frame, or all of it, and leaves them unread.
    pub(super) async fn peek(&mut self, Announced(length): Announced) -> Result<&[u8], FrameError> {
        let length = length.min(READ_AHEAD_BYTES);
        in_time(&mut self.timer, self.input.fill_ahead(length)).await?;
        Ok(&self.input.ahead[..length])
    }

    /// The last step of [`Self::next`].
    pub(super) async fn finish(
        &mut self,
        Announced(length): Announced,
    ) -> Result<Frame, FrameError> {
        let mut memory = self.input.account.empty();
        let mut buffer = Vec::new();
        while buffer.len() < length {
            memory.grow(length - buffer.len()).await;
            let end = memory.bytes();
            if buffer.capacity() < end {
                // A long frame is not copied for each part. The pages beyond its parts are not touched.
                let is_long = end > FRAME_AT_ONCE_BYTES as usize;
                let capacity = if is_long { length.min(2 * end) } else { end };
                buffer.reserve_exact(capacity - buffer.len());
            }
            in_time(&mut self.timer, self.input.fill(&mut buffer, end)).await?;
        }
        Ok(Frame {
            bytes: buffer.into(),
            memory,
        })
    }

    /// Whether the client is known to have closed the connection after the last frame. Does not wait.
    pub(super) fn has_ended(&mut self) -> bool {
        self.input.ahead.is_empty()
            && matches!(self.input.read_ahead().now_or_never(), Some(Ok(0) | Err(_)))
    }

    /// Returns the next frame if it was read ahead completely and its memory is available. `None` does not
    /// mean that there are no more frames: use [`Self::next`].
    pub fn ready(&mut self) -> Option<Frame> {
        self.input.ready()
    }

    /// Whether a whole frame was read ahead.
    pub fn has_frame(&self) -> bool {
        self.input.whole_length().is_some()
    }
}

async fn in_time(
    timer: &mut Timer,
    reading: impl Future<Output = Result<(), FrameError>>,
) -> Result<(), FrameError> {
    let result = timer.limit(FRAME_WAIT_MAX, reading).await;
    result.map_err(|_| FrameError::Slow)?
}

impl<R: AsyncRead + Unpin> Input<R> {
    /// The length of the next frame, if all of it was read ahead.
    fn whole_length(&self) -> Option<u32> {
        let length = u32::from_be_bytes(*self.ahead.first_chunk()?);
        (self.ahead.len() - 4 >= length as usize).then_some(length)
    }

    fn ready(&mut self) -> Option<Frame> {
        let length = self.whole_length()?;
        // `begin` reports an invalid length as an error.
        if !(FRAME_BYTES_MIN..=self.frame_bytes_max).contains(&length) {
            return None;
        }
        let length = length as usize;
        let mut memory = self.account.empty();
        if !memory.try_grow(length) {
            return None;
        }
        debug_assert_eq!(memory.bytes(), length, "it is shorter than any part");
        self.activity.begin();
        self.ahead.advance(4);
        let bytes = Bytes::copy_from_slice(&self.ahead[..length]);
        self.ahead.advance(length);
        Some(Frame { bytes, memory })
    }

    /// Reads until the buffer has `end` bytes.
    async fn fill(&mut self, buffer: &mut Vec<u8>, end: usize) -> Result<(), FrameError> {
        let ahead = self.ahead.len().min(end - buffer.len());
        buffer.extend_from_slice(&self.ahead[..ahead]);
        self.ahead.advance(ahead);
        while buffer.len() < end {
            let missing = end - buffer.len();
            let mut space = (&mut *buffer).limit(missing);
            let reading = self.socket.read_buf(&mut space);
            match self.account.stalled_by(reading).await? {
                0 => return Err(FrameError::Cut),
                read => self.account.record_progress(read as u64),
            }
        }
        Ok(())
    }

    async fn fill_ahead(&mut self, length: usize) -> Result<(), FrameError> {
        while self.ahead.len() < length {
            if self.read_ahead().await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        Ok(())
    }

    async fn read_ahead(&mut self) -> io::Result<usize> {
        let room = READ_AHEAD_BYTES - self.ahead.len();
        self.ahead.reserve(room);
        let mut space = (&mut self.ahead).limit(room);
        let read = self.socket.read_buf(&mut space).await?;
        self.account.record_progress(read as u64);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::base::budget::{ALLOWANCE_BYTES, Budget};
    use laminarmq_broker_node::cluster::control::Resource;
    use laminarmq_broker_node::limits::PERMIT_STEP_BYTES;
    use tokio::io::AsyncWriteExt;

    const IDLE: Duration = Duration::from_secs(600);

    fn frame(fill: u8, length: usize) -> Vec<u8> {
        let mut bytes = u32::try_from(length).unwrap().to_be_bytes().to_vec();
        bytes.resize(4 + length, fill);
        bytes
    }

    fn reader<R: AsyncRead + Unpin>(socket: R, in_flight: u32) -> (FrameReader<R>, Arc<Budget>) {
        let budget = Budget::new(Resource::RequestMemory, in_flight);
        let account = Account::open(&budget, None);
        (FrameReader::new(socket, 32 << 20, IDLE, account), budget)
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
        let (mut reader, budget) = reader(&input[..], 64 << 20);
        for (n, length) in (1u8..).zip(lengths) {
            let frame = reader.next().await.unwrap().unwrap();
            assert_eq!(frame.bytes.len(), length);
            assert!(frame.bytes.iter().all(|byte| *byte == n));
            assert_eq!(frame.memory.bytes(), length);
        }
        assert!(reader.next().await.unwrap().is_none());
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn buffered_frames_are_ready() {
        let input = [frame(1, 8), frame(2, 100), frame(3, 9)].concat();
        // Splits the input at every byte: exactly the frames before the split are ready, and the others are complete
        // later.
        for cut in 1..input.len() {
            let (mut peer, socket) = tokio::io::duplex(1 << 10);
            let (mut reader, _) = reader(socket, 1 << 20);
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
        }
    }

    #[tokio::test]
    async fn frame_beyond_the_allowance_and_the_budget_is_not_ready() {
        let length = ALLOWANCE_BYTES / 2 + 1;
        let input = [frame(1, length), frame(2, length)].concat();
        let (mut reader, _) = reader(&input[..], 1 << 20);
        let _others = reader.input.account.charge(1 << 20);
        let first = reader.next().await.unwrap().unwrap();
        assert!(reader.ready().is_none());
        drop(first);
        assert_eq!(reader.ready().unwrap().bytes, vec![2; length]);
    }

    #[tokio::test]
    async fn frame_lengths_out_of_range_are_rejected() {
        for length in [-1, 0, 7, (32 << 20) + 1, i32::MAX, i32::MIN] {
            let mut input = length.to_be_bytes().to_vec();
            input.extend([0; 64]);
            let (mut reader, budget) = reader(&input[..], 64 << 20);
            reader.input.read_ahead().await.unwrap();
            assert!(reader.ready().is_none(), "{length}");
            let error = reader.next().await.unwrap_err();
            assert!(
                matches!(error, FrameError::Length { length: l, .. } if l == length),
                "{error}"
            );
            assert_eq!(budget.used_bytes(), 0);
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

    #[tokio::test]
    async fn end_is_seen_only_after_the_last_frame() {
        let (mut peer, socket) = tokio::io::duplex(1 << 10);
        let (mut reader, _) = reader(socket, 1 << 20);
        assert!(!reader.has_ended());
        peer.write_all(&frame(1, 8)).await.unwrap();
        drop(peer);
        assert!(!reader.has_ended() && !reader.has_ended());
        assert_eq!(reader.next().await.unwrap().unwrap().bytes, vec![1; 8]);
        assert!(reader.has_ended());
    }

    #[tokio::test(start_paused = true)]
    async fn idle_and_slow_clients_are_distinguished() {
        let (mut peer, socket) = tokio::io::duplex(1 << 16);
        let (mut reader, _) = reader(socket, 1 << 20);
        assert!(matches!(reader.next().await, Err(FrameError::Idle)));
        peer.write_all(&frame(1, 50_000)[..40_000]).await.unwrap();
        assert!(matches!(reader.next().await, Err(FrameError::Slow)));
    }

    #[tokio::test(start_paused = true)]
    async fn worker_is_idle_only_after_its_lock() {
        let (_peer, socket) = tokio::io::duplex(1 << 16);
        let activity = Arc::<Activity>::default();
        let jobs = &activity.client.held_jobs;
        jobs.record_delivery(1, 3 * IDLE);
        let mut reader = reader(socket, 1 << 20).0.counting(Arc::clone(&activity));
        assert!(matches!(reader.next().await, Err(FrameError::Idle)));
        assert!(!jobs.any());
    }

    #[tokio::test(start_paused = true)]
    async fn frame_takes_memory_as_it_arrives_while_that_is_short() {
        let (mut peer, socket) = tokio::io::duplex(1 << 20);
        let (mut reader, budget) = reader(socket, 8 << 20);
        let _others = Account::open(&budget, None).charge(4 << 20);
        let task = tokio::spawn(async move { reader.next().await });
        let input = frame(1, 1 << 20);
        let step = PERMIT_STEP_BYTES as usize;
        peer.write_all(&input[..3 * step]).await.unwrap();
        laminarmq_broker_node::base::env::pause(Duration::from_secs(1)).await;
        assert_eq!(budget.used_bytes(), (4 << 20) + 4 * step as u64);
        peer.write_all(&input[3 * step..]).await.unwrap();
        assert_eq!(task.await.unwrap().unwrap().unwrap().bytes, input[4..]);
    }
}
