//! Reads request frames from a socket: a length of four bytes, followed by the request.
//!
//! - Frames that were read ahead completely are lent without waiting, see `FrameReader::ready`. What is kept of them is copied, so
//!   that it keeps no other data in memory.
//! - Each other frame gets one buffer. Bytes that were read ahead before the length was known (at most [`READ_AHEAD_BYTES`]) are
//!   copied into it; the rest is read into it directly.
//! - A frame takes its memory from the [`Account`] of its connection as its bytes arrive. An announced length allocates nothing.
//! - The connection is closed if a part of a frame that has its memory is not complete within [`FRAME_WAIT_MAX`].

use bytes::{BufMut, Bytes};
use futures_util::FutureExt;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_broker_node::limits::{
    FRAME_AT_ONCE_BYTES, FRAME_BYTES_MIN, FRAME_WAIT_MAX, READ_AHEAD_BYTES,
};
use laminarmq_broker_node::net::{Activity, Timer};
use laminarmq_kafka::frame::LEN_BYTES;
use laminarmq_security::tls::looks_like_tls;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};

/// A request frame, without its length.
#[derive(Debug)]
pub struct Frame {
    pub bytes: Bytes,
    pub memory: Reservation,
}

/// The same, as it has arrived.
#[derive(Debug)]
pub(super) struct Arrival<'a> {
    pub(super) bytes: ArrivedBytes<'a>,
    pub(super) memory: Reservation,
}

#[derive(Debug)]
pub(super) enum ArrivedBytes<'a> {
    /// In the buffer of the connection.
    Lent(&'a [u8]),
    Own(Bytes),
}

impl Deref for ArrivedBytes<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Lent(bytes) => bytes,
            Self::Own(bytes) => bytes,
        }
    }
}

impl From<Frame> for Arrival<'_> {
    fn from(Frame { bytes, memory }: Frame) -> Self {
        let bytes = ArrivedBytes::Own(bytes);
        Self { bytes, memory }
    }
}

impl From<Arrival<'_>> for Frame {
    fn from(Arrival { bytes, memory }: Arrival<'_>) -> Self {
        let bytes = match bytes {
            ArrivedBytes::Lent(bytes) => Bytes::copy_from_slice(bytes),
            ArrivedBytes::Own(bytes) => bytes,
        };
        Self { bytes, memory }
    }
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
    /// The bytes of the latest reads. At most [`READ_AHEAD_BYTES`].
    buffer: Vec<u8>,
    /// The number of them that belong to frames already.
    taken: usize,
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
                buffer: Vec::new(),
                taken: 0,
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
        if !self.wait_for_bytes().await? {
            return Ok(None);
        }
        if let Some(frame) = self.ready() {
            return Ok(Some(frame.into()));
        }
        let announced = self.begin().await?;
        self.finish(announced).await.map(Some)
    }

    /// The first step of [`Self::next`]. Returns false if the client has closed the connection.
    pub(super) async fn wait_for_bytes(&mut self) -> Result<bool, FrameError> {
        let Self { input, idle, timer } = self;
        while input.ahead().is_empty() {
            match timer.limit(*idle, input.read_ahead()).await {
                Ok(Ok(0)) => return Ok(false),
                Ok(read) => _ = read?,
                Err(_) if input.activity.client.held_jobs.any() => {}
                Err(_) => return Err(FrameError::Idle),
            }
        }
        Ok(true)
    }

    /// The second step, which takes no memory.
    pub(super) async fn begin(&mut self) -> Result<Announced, FrameError> {
        let Self { input, timer, .. } = self;
        input.activity.begin();
        in_time(timer, input.fill_ahead(LEN_BYTES)).await?;
        let announced = i32::from_be_bytes(input.take(LEN_BYTES).try_into().expect("its size"));
        let max = input.frame_bytes_max;
        match u32::try_from(announced) {
            Ok(length) if (FRAME_BYTES_MIN..=max).contains(&length) => {
                Ok(Announced(length as usize))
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
        Ok(&self.input.ahead()[..length])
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
        self.input.ahead().is_empty()
            && matches!(self.input.read_ahead().now_or_never(), Some(Ok(0) | Err(_)))
    }

    /// Returns the next frame if it was read ahead completely and its memory is available. `None` does not
    /// mean that there are no more frames: use [`Self::next`].
    pub(super) fn ready(&mut self) -> Option<Arrival<'_>> {
        self.reserve_whole().map(|memory| self.lend(memory))
    }

    /// The first step of [`Self::ready`].
    pub(super) fn reserve_whole(&self) -> Option<Reservation> {
        self.input.reserve_whole()
    }

    /// The second step, with the result of the first.
    pub(super) fn lend(&mut self, memory: Reservation) -> Arrival<'_> {
        self.input.activity.begin();
        let bytes = ArrivedBytes::Lent(&self.input.take(LEN_BYTES + memory.bytes())[LEN_BYTES..]);
        Arrival { bytes, memory }
    }

    /// Whether a whole frame was read ahead.
    pub(super) fn has_frame(&self) -> bool {
        whole_length(self.input.ahead()).is_some()
    }

    /// The same, after the frame that has this memory and is not lent yet.
    pub(super) fn has_frame_after(&self, memory: &Reservation) -> bool {
        whole_length(&self.input.ahead()[LEN_BYTES + memory.bytes()..]).is_some()
    }
}

/// The length of the first frame, if all of it is there.
fn whole_length(bytes: &[u8]) -> Option<u32> {
    let (length, rest) = bytes.split_first_chunk::<LEN_BYTES>()?;
    Some(u32::from_be_bytes(*length)).filter(|length| *length as usize <= rest.len())
}

async fn in_time(
    timer: &mut Timer,
    reading: impl Future<Output = Result<(), FrameError>>,
) -> Result<(), FrameError> {
    let result = timer.limit(FRAME_WAIT_MAX, reading).await;
    result.map_err(|_| FrameError::Slow)?
}

impl<R: AsyncRead + Unpin> Input<R> {
    /// The bytes that were read, and do not belong to a frame yet.
    fn ahead(&self) -> &[u8] {
        &self.buffer[self.taken..]
    }

    fn take(&mut self, length: usize) -> &[u8] {
        self.taken += length;
        &self.buffer[self.taken - length..self.taken]
    }

    fn reserve_whole(&self) -> Option<Reservation> {
        let length = whole_length(self.ahead())?;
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
        Some(memory)
    }

    /// Reads until the buffer has `end` bytes.
    async fn fill(&mut self, buffer: &mut Vec<u8>, end: usize) -> Result<(), FrameError> {
        let ahead = self.ahead().len().min(end - buffer.len());
        buffer.extend_from_slice(self.take(ahead));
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
        while self.ahead().len() < length {
            if self.read_ahead().await? == 0 {
                return Err(FrameError::Cut);
            }
        }
        Ok(())
    }

    async fn read_ahead(&mut self) -> io::Result<usize> {
        self.buffer.drain(..std::mem::take(&mut self.taken));
        let room = READ_AHEAD_BYTES - self.buffer.len();
        self.buffer.reserve_exact(room);
        let mut space = (&mut self.buffer).limit(room);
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
                frames.push(Frame::from(frame));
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
        assert_eq!(*reader.ready().unwrap().bytes, vec![2; length]);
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
