//! A connection with or without TLS, for threads without a runtime.
//!
//! It also works with a socket that does not block, under two rules. A read that does not fill its buffer has left nothing
//! to read but what `poll` reports. While [`BlockingStream::has_unsent`], the writer waits for the socket and flushes.

use super::Stream;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use tokio_rustls::TlsStream;

/// Bytes per system call with TLS. Without a buffer, each record of 16 KiB would take a call of its own.
const TRANSFER_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub struct BlockingStream(Kind);

#[derive(Debug)]
enum Kind {
    Plain(TcpStream),
    Tls(Box<Tls>),
}

#[derive(Debug)]
struct Tls {
    session: rustls::Connection,
    socket: BufReader<TcpStream>,
}

impl Stream {
    /// Takes the connection from its runtime.
    pub fn into_blocking(self) -> io::Result<BlockingStream> {
        let (socket, session): (_, Option<rustls::Connection>) = match self {
            Self::Plain(socket) => (Some(socket), None),
            Self::Tls(stream) => match *stream {
                TlsStream::Client(stream) => {
                    let (socket, session) = stream.into_inner();
                    (socket.into_socket(), Some(session.into()))
                }
                TlsStream::Server(stream) => {
                    let (socket, session) = stream.into_inner();
                    (socket.into_socket(), Some(session.into()))
                }
            },
        };
        let socket = socket.ok_or_else(|| io::Error::other("the connection has unread data"))?;
        let socket = socket.into_std()?;
        socket.set_nonblocking(false)?;
        let Some(mut session) = session else {
            return Ok(BlockingStream(Kind::Plain(socket)));
        };
        session.set_buffer_limit(Some(TRANSFER_BYTES));
        let socket = BufReader::with_capacity(TRANSFER_BYTES, socket);
        Ok(BlockingStream(Kind::Tls(Box::new(Tls { session, socket }))))
    }
}

impl BlockingStream {
    /// The socket, for its options and for `poll`.
    #[inline]
    pub fn socket(&self) -> &TcpStream {
        match &self.0 {
            Kind::Plain(socket) => socket,
            Kind::Tls(tls) => tls.socket.get_ref(),
        }
    }

    /// Whether a write has accepted bytes that the socket has not.
    #[inline]
    pub fn has_unsent(&self) -> bool {
        matches!(&self.0, Kind::Tls(tls) if tls.session.wants_write())
    }
}

impl Tls {
    /// Returns all that has arrived and fits. Reads from the socket only while there is nothing to return.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.session.reader().read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if filled > 0 && self.socket.buffer().is_empty() {
                        break;
                    }
                    self.session.read_tls(&mut self.socket)?;
                    let processed = self.session.process_new_packets();
                    processed.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
                }
                // An end without `close_notify`, as in `Stream`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    /// Encrypts more only when all earlier records are sent, which bounds the buffer.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut taken = 0;
        loop {
            match self.flush() {
                Ok(()) if taken == bytes.len() => return Ok(taken),
                Ok(()) => match self.session.writer().write(&bytes[taken..])? {
                    0 => return Ok(taken),
                    count => taken += count,
                },
                // The next write or flush reports it again.
                Err(_) if taken > 0 => return Ok(taken),
                Err(error) => return Err(error),
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.session.wants_write() {
            match self.session.write_tls(self.socket.get_mut()) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }
}

impl Read for BlockingStream {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            Kind::Plain(socket) => socket.read(buffer),
            Kind::Tls(tls) => tls.read(buffer),
        }
    }
}

impl Write for BlockingStream {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Kind::Plain(socket) => socket.write(bytes),
            Kind::Tls(tls) => tls.write(bytes),
        }
    }

    #[inline]
    fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Kind::Plain(_) => Ok(()),
            Kind::Tls(tls) => tls.flush(),
        }
    }
}
