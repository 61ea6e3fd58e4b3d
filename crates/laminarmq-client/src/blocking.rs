//! Connections without a runtime, for a load generator that must take less processor time than the broker it measures.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use laminarmq_kafka::frame::{LEN_BYTES, parse_len};

use crate::{BrokerAddress, FRAME_BYTES_MAX, transport};

/// Timeout of reads and writes while a response is pending. Longer than the timeout in produce requests.
pub const SILENCE_MAX: Duration = Duration::from_secs(35);
/// Size of the first read buffer.
const FIRST_ROOM_BYTES: usize = 64 * 1024;

/// A connection whose reads and writes wait for at most [`SILENCE_MAX`].
#[derive(Debug)]
pub struct Stream(TcpStream);

impl Stream {
    /// Must not be called from an asynchronous task.
    pub fn connect(broker: &BrokerAddress) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?;
        let stream = runtime.block_on(transport::connect(broker))?.into_std()?;
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(SILENCE_MAX))?;
        stream.set_write_timeout(Some(SILENCE_MAX))?;
        Ok(Self(stream))
    }

    /// Sets whether reads and writes return at once, for a caller that polls many connections.
    pub fn set_nonblocking(&self, is_nonblocking: bool) -> io::Result<()> {
        self.0.set_nonblocking(is_nonblocking)
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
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
