//! A socket below TLS. rustls reads 4 KiB per system call, so a connection that receives much borrows a larger buffer.
//!
//! It returns the buffer whenever it has to wait, so idle connections have none.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

const BUFFER_BYTES: usize = 128 << 10;

/// In the whole process. Connections that find none free read directly.
const BUFFERS_MAX: usize = 16;

/// More than a handshake and a login have, so that a stranger gets no buffer.
const DIRECT_BYTES: usize = 512 << 10;

struct Pool {
    free: Vec<Box<[u8]>>,
    allocated: usize,
}

static POOL: Mutex<Pool> = Mutex::new(Pool {
    free: Vec::new(),
    allocated: 0,
});

#[derive(Debug)]
struct Borrowed(Box<[u8]>);

impl Borrowed {
    fn take() -> Option<Self> {
        let mut pool = POOL.lock().expect("no holder panics");
        if pool.free.is_empty() && pool.allocated < BUFFERS_MAX {
            pool.allocated += 1;
            return Some(Self(vec![0; BUFFER_BYTES].into()));
        }
        pool.free.pop().map(Self)
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.0);
        POOL.lock().expect("no holder panics").free.push(buffer);
    }
}

#[derive(Debug)]
pub struct ReadAhead {
    socket: TcpStream,
    buffer: Option<Borrowed>,
    /// The part of `buffer` that is not read yet.
    unread: Range<usize>,
    /// Received without a buffer.
    direct_bytes: usize,
}

impl ReadAhead {
    pub(crate) fn new(socket: TcpStream) -> Self {
        Self {
            socket,
            buffer: None,
            unread: 0..0,
            direct_bytes: 0,
        }
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// `None` if that would lose received bytes.
    pub(crate) fn into_socket(self) -> Option<TcpStream> {
        self.unread.is_empty().then_some(self.socket)
    }

    /// Borrows a buffer for the next read if this one fills `out`, because more is then likely to follow.
    fn read_directly(
        &mut self,
        task: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let space = out.remaining();
        ready!(Pin::new(&mut self.socket).poll_read(task, out))?;
        self.direct_bytes = self.direct_bytes.saturating_add(space - out.remaining());
        if out.remaining() == 0 && self.direct_bytes > DIRECT_BYTES {
            self.buffer = Borrowed::take();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for ReadAhead {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some(Borrowed(buffer)) = &mut this.buffer else {
            return this.read_directly(task, out);
        };
        if this.unread.is_empty() {
            let mut space = ReadBuf::new(buffer);
            match Pin::new(&mut this.socket).poll_read(task, &mut space) {
                Poll::Ready(Ok(())) => this.unread = 0..space.filled().len(),
                other => {
                    this.buffer = None;
                    return other;
                }
            }
        }
        let count = this.unread.len().min(out.remaining());
        out.put_slice(&buffer[this.unread.start..][..count]);
        this.unread.start += count;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ReadAhead {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write(task, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write_vectored(task, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(task)
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_long_transfer_borrows_a_buffer_and_arrives_unchanged() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut far = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let mut near = ReadAhead::new(listener.accept().await.unwrap().0);
        let sent: Vec<u8> = (0..=250).cycle().take(4 * DIRECT_BYTES).collect();
        let receiving = async {
            let (mut received, mut piece, mut has_borrowed) = (Vec::new(), [0; 4096], false);
            while received.len() < sent.len() {
                let count = near.read(&mut piece).await.unwrap();
                received.extend_from_slice(&piece[..count]);
                assert!(count > 0 && (received.len() > DIRECT_BYTES || near.buffer.is_none()));
                has_borrowed |= !near.unread.is_empty();
            }
            (received, has_borrowed)
        };
        let (written, (received, has_borrowed)) = tokio::join!(far.write_all(&sent), receiving);
        written.unwrap();
        assert!(received == sent && has_borrowed);
        let mut task = Context::from_waker(std::task::Waker::noop());
        let polled = Pin::new(&mut near).poll_read(&mut task, &mut ReadBuf::new(&mut [0; 1]));
        assert!(polled.is_pending() && near.buffer.is_none());
    }
}
