//! Connections without a runtime, for a load generator that must take less processor time than the broker it measures.

use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use laminarmq_kafka::frame::{LEN_BYTES, parse_len};
use laminarmq_security::BlockingStream;

use crate::session::Session;
use crate::{BrokerAddress, ClientError, ClientOptions, FRAME_BYTES_MAX, transport};

/// Timeout of reads and writes while a response is pending. Longer than the timeout in produce requests.
pub const SILENCE_MAX: Duration = Duration::from_secs(35);
/// Size of the first read buffer.
const FIRST_ROOM_BYTES: usize = 64 * 1024;

/// A connection whose reads and writes wait for at most [`SILENCE_MAX`]. [`BlockingStream`] has the rules for polling it.
#[derive(Debug)]
pub struct Stream {
    stream: BlockingStream,
    session: Option<Box<Session>>,
}

impl Stream {
    /// Must not be called from an asynchronous task.
    pub fn connect(broker: &BrokerAddress, options: &ClientOptions) -> Result<Self, ClientError> {
        let unusable = |error: io::Error| ClientError::unreachable(broker, &error);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.map_err(unusable)?;
        // The broker may be under the load of the other connections.
        let options = ClientOptions {
            connect_timeout: SILENCE_MAX,
            ..options.clone()
        };
        let opened = runtime.block_on(transport::open_silently(broker, &options))?;
        let stream = opened.stream.into_blocking().map_err(unusable)?;
        let socket = stream.socket();
        socket
            .set_read_timeout(Some(SILENCE_MAX))
            .map_err(unusable)?;
        socket
            .set_write_timeout(Some(SILENCE_MAX))
            .map_err(unusable)?;
        let session = opened.session.map(Box::new);
        Ok(Self { stream, session })
    }

    /// Sets whether reads and writes return at once, for a caller that polls many connections.
    pub fn set_nonblocking(&self, is_nonblocking: bool) -> io::Result<()> {
        self.stream.socket().set_nonblocking(is_nonblocking)
    }

    /// Whether a flush is needed, once the socket has space.
    #[inline]
    pub fn has_unsent(&self) -> bool {
        self.stream.has_unsent()
    }

    /// Whether [`Self::renew_session`] must precede the next request.
    #[inline]
    pub fn is_renewal_due(&self) -> bool {
        self.session.as_ref().is_some_and(|it| it.is_due())
    }

    /// Logs in again. The stream must block, and no response may be pending.
    pub fn renew_session(&mut self) -> Result<(), ClientError> {
        let Some(session) = &mut self.session else {
            return Ok(());
        };
        let broker = session.broker.clone();
        let secret = session.login.secret_blocking();
        let mut frames = FrameReader::new(&mut self.stream);
        let mut exchange = |request: Vec<Bytes>| {
            frames.get_mut().write_all(&request.concat())?;
            frames.get_mut().flush()?;
            frames.read_frame()
        };
        let lost = |error| ClientError::lost(&broker, reason(&error));
        let (mut dialog, mut request) = session.begin(&secret)?;
        while let Some(next) = dialog.step(exchange(request).map_err(lost)?)? {
            request = next;
        }
        Ok(())
    }
}

impl Read for Stream {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.read(buffer)
    }
}

impl Write for Stream {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    #[inline]
    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.socket().as_fd()
    }
}

/// Describes a connection error.
pub fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            format!("timed out after {} s", SILENCE_MAX.as_secs())
        }
        ErrorKind::UnexpectedEof => String::from("the connection was closed"),
        _ => error.to_string(),
    }
}

/// Reads frames from a stream. The buffer of a recycled frame is reused and overwritten, so that
/// steady reading neither allocates nor clears memory.
#[derive(Debug)]
pub struct FrameReader<R> {
    stream: R,
    spare: BytesMut,
    /// Size up to which a length prefix is trusted before its bytes arrive: the largest frame so
    /// far.
    room: usize,
}

impl<R: Read> FrameReader<R> {
    pub fn new(stream: R) -> Self {
        Self {
            stream,
            spare: BytesMut::new(),
            room: FIRST_ROOM_BYTES,
        }
    }

    /// Returns the next frame, without its length prefix. The end of the stream is an error: a
    /// response is pending.
    pub fn read_frame(&mut self) -> io::Result<Bytes> {
        let mut prefix = [0; LEN_BYTES];
        self.stream.read_exact(&mut prefix)?;
        let length = parse_len(prefix, FRAME_BYTES_MAX)
            .map_err(|error| io::Error::new(ErrorKind::InvalidData, error.to_string()))?;
        let mut frame = std::mem::take(&mut self.spare);
        let mut filled = 0;
        while filled < length {
            let end = length.min(filled + self.room.max(filled));
            frame.resize(end, 0);
            self.stream.read_exact(&mut frame[filled..])?;
            filled = end;
        }
        frame.truncate(length);
        self.room = self.room.max(length);
        Ok(frame.freeze())
    }

    /// The stream, to write requests to.
    pub fn get_mut(&mut self) -> &mut R {
        &mut self.stream
    }

    /// Recycles the buffer of a frame. If the frame is still referenced, its buffer is dropped.
    pub fn recycle(&mut self, frame: Bytes) {
        if let Ok(frame) = frame.try_into_mut()
            && frame.capacity() > self.spare.capacity()
        {
            self.spare = frame;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    fn sent(bodies: &[Vec<u8>]) -> Vec<u8> {
        let frames = bodies.iter().map(|body| {
            let length = u32::try_from(body.len()).expect("short");
            [&length.to_be_bytes(), &body[..]].concat()
        });
        frames.collect::<Vec<_>>().concat()
    }

    #[test]
    fn a_recycled_buffer_shows_nothing_of_its_past() {
        let bodies = [1000, 10, 200_000, 0, 300_000, 5].map(|size| vec![0xab; size]);
        let mut reader = FrameReader::new(Cursor::new(sent(&bodies)));
        for body in &bodies {
            let frame = reader.read_frame().expect("a frame");
            assert!(frame == body[..]);
            let kept = frame.clone();
            reader.recycle(frame); // in use: not taken
            reader.recycle(kept);
        }
        assert_eq!(
            reader.read_frame().map_err(|e| e.kind()),
            Err(ErrorKind::UnexpectedEof)
        );
    }

    #[test]
    fn frame_length_of_the_broker_is_bounded() {
        let mut stream = (100u32 << 20).to_be_bytes().to_vec();
        stream.extend_from_slice(&[1; 1000]);
        let mut reader = FrameReader::new(Cursor::new(stream));
        assert!(reader.read_frame().is_err());
        let mut reader = FrameReader::new(Cursor::new(vec![0xff; 8]));
        assert_eq!(
            reader.read_frame().map_err(|e| e.kind()),
            Err(ErrorKind::InvalidData)
        );
    }
}
