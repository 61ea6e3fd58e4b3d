//! Sockets of the load generator.

use std::io::{self, ErrorKind, Read};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use laminarmq_kafka::frame::{LEN_BYTES, parse_len};

use super::leaders::Stop;
use crate::client::FRAME_BYTES_MAX;
use crate::config::HostPort;

/// Timeout of reads and writes while a response is pending. Longer than the timeout in produce requests.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(35);
/// Size of the first read buffer.
const FIRST_ROOM_BYTES: usize = 64 * 1024;

/// Connects to `address`.
pub(super) fn connect(address: &HostPort) -> Result<TcpStream, Stop> {
    let connect = || {
        let stream = TcpStream::connect((address.host.as_str(), address.port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(SILENCE_MAX))?;
        stream.set_write_timeout(Some(SILENCE_MAX))?;
        Ok(stream)
    };
    connect()
        .map_err(|error: io::Error| Stop::lost(&format!("cannot connect to {address}"), &error))
}

/// Describes a connection error.
pub(super) fn reason(error: &io::Error) -> String {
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
pub(super) struct FrameReader<R> {
    stream: R,
    spare: BytesMut,
    /// Size up to which a length prefix is trusted before its bytes arrive: the largest frame so
    /// far.
    room: usize,
}

impl<R: Read> FrameReader<R> {
    pub(super) fn new(stream: R) -> Self {
        Self {
            stream,
            spare: BytesMut::new(),
            room: FIRST_ROOM_BYTES,
        }
    }

    /// Returns the next frame, without its length prefix. The end of the stream is an error: a
    /// response is pending.
    pub(super) fn next(&mut self) -> io::Result<Bytes> {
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

    /// Recycles the buffer of a frame. If the frame is still referenced, its buffer is dropped.
    pub(super) fn recycle(&mut self, frame: Bytes) {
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
            let frame = reader.next().expect("a frame");
            assert!(frame == body[..]);
            let kept = frame.clone();
            reader.recycle(frame); // in use: not taken
            reader.recycle(kept);
        }
        assert_eq!(
            reader.next().map_err(|e| e.kind()),
            Err(ErrorKind::UnexpectedEof)
        );
    }

    #[test]
    fn frame_length_of_the_broker_is_bounded() {
        let mut stream = (100u32 << 20).to_be_bytes().to_vec();
        stream.extend_from_slice(&[1; 1000]);
        let mut reader = FrameReader::new(Cursor::new(stream));
        assert!(reader.next().is_err());
        let mut reader = FrameReader::new(Cursor::new(vec![0xff; 8]));
        assert_eq!(
            reader.next().map_err(|e| e.kind()),
            Err(ErrorKind::InvalidData)
        );
    }
}
