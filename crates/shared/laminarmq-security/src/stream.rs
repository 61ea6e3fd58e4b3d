//! A TCP connection with or without TLS.
//!
//! TLS buffers what is written: a writer must flush before it waits for anything else.

mod blocking;
mod read_ahead;

pub use blocking::BlockingStream;
pub use read_ahead::ReadAhead;

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::TlsStream;

type Tls = Box<TlsStream<ReadAhead>>;

#[derive(Debug)]
pub enum Stream {
    Plain(TcpStream),
    Tls(Tls),
}

#[derive(Debug)]
pub enum ReadHalf {
    Plain(OwnedReadHalf),
    Tls(tokio::io::ReadHalf<Tls>),
}

#[derive(Debug)]
pub enum WriteHalf {
    Plain(OwnedWriteHalf),
    Tls(tokio::io::WriteHalf<Tls>),
}

impl Stream {
    pub fn tls(stream: impl Into<TlsStream<ReadAhead>>) -> Self {
        Self::Tls(Box::new(stream.into()))
    }

    /// Waits for bytes, and copies them without consuming them. Returns their number, or 0 at the end of the stream.
    pub async fn peek(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.peek(buffer).await,
            Self::Tls(stream) => io::Read::read(&mut stream.fill_buf().await?, buffer),
        }
    }

    /// The socket, for its addresses and options.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0.socket(),
        }
    }

    /// The halves of a plain stream share no lock.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Self::Plain(stream) => {
                let (read, write) = stream.into_split();
                (ReadHalf::Plain(read), WriteHalf::Plain(write))
            }
            Self::Tls(stream) => {
                let (read, write) = tokio::io::split(stream);
                (ReadHalf::Tls(read), WriteHalf::Tls(write))
            }
        }
    }
}

/// Calls a method of whichever stream `$this` holds.
macro_rules! either {
    ($this:expr, $method:ident($($argument:expr),*)) => {
        match $this.get_mut() {
            Self::Plain(it) => Pin::new(it).$method($($argument),*),
            Self::Tls(it) => Pin::new(it).$method($($argument),*),
        }
    };
}

macro_rules! reads {
    ($($name:ident),+) => {$(
        impl AsyncRead for $name {
            /// Most clients close their sockets without TLS's `close_notify`. That counts as an ordinary end: all messages
            /// have lengths, so their readers notice a truncation.
            #[inline]
            fn poll_read(self: Pin<&mut Self>, task: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
                match either!(self, poll_read(task, buffer)) {
                    Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
                    other => other,
                }
            }
        }
    )+};
}

macro_rules! writes {
    ($($name:ident),+) => {$(
        impl AsyncWrite for $name {
            #[inline]
            fn poll_write(self: Pin<&mut Self>, task: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
                either!(self, poll_write(task, bytes))
            }

            #[inline]
            fn poll_write_vectored(self: Pin<&mut Self>, task: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
                either!(self, poll_write_vectored(task, slices))
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            #[inline]
            fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
                either!(self, poll_flush(task))
            }

            fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
                either!(self, poll_shutdown(task))
            }
        }
    )+};
}

reads!(Stream, ReadHalf);
writes!(Stream, WriteHalf);
