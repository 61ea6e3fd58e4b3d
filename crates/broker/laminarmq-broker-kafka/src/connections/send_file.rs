//! Sends a range of a file to a socket: without copying it (`sendfile`), or in chunks if it must be encrypted.

use laminarmq::FileSlice;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_security::WriteHalf;
use std::future::Future;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use tokio::net::tcp::OwnedWriteHalf;

/// A socket that may be able to send from a file.
pub(super) trait SendFile {
    /// Whether the bytes need not pass through this process.
    fn sends_files(&self) -> bool;

    /// Waits until the socket accepts bytes, and sends some of the range, without its first `sent` bytes. Returns their number,
    /// which is 0 only if the file is too short.
    fn send_file(
        &mut self,
        slice: &FileSlice,
        sent: u64,
    ) -> impl Future<Output = io::Result<u64>> + Send;
}

impl SendFile for WriteHalf {
    fn sends_files(&self) -> bool {
        matches!(self, Self::Plain(_))
    }

    async fn send_file(&mut self, slice: &FileSlice, sent: u64) -> io::Result<u64> {
        match self {
            Self::Plain(socket) => send(socket, slice, sent).await,
            Self::Tls(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

#[cfg(target_os = "linux")]
async fn send(socket: &OwnedWriteHalf, slice: &FileSlice, sent: u64) -> io::Result<u64> {
    let socket: &tokio::net::TcpStream = socket.as_ref();
    let send = || {
        let mut position = slice.position() + sent;
        let length = usize::try_from(slice.len() - sent).unwrap_or(usize::MAX);
        let sent = rustix::fs::sendfile(socket, slice.file(), Some(&mut position), length)?;
        Ok(sent as u64)
    };
    socket.async_io(tokio::io::Interest::WRITABLE, send).await
}

/// Elsewhere, [`laminarmq::ReadAt::cached`] never returns a range.
#[cfg(not(target_os = "linux"))]
async fn send(_socket: &OwnedWriteHalf, _slice: &FileSlice, _sent: u64) -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fills `chunk[into]` from the range, after its first `skipped` bytes.
pub(super) async fn read_into(
    mut chunk: Vec<u8>,
    into: Range<usize>,
    slice: &FileSlice,
    skipped: u64,
) -> io::Result<Vec<u8>> {
    let position = slice.position() + skipped;
    if read_cached(slice, position, &mut chunk[into.clone()]) {
        return Ok(chunk);
    }
    // The range was in the page cache when the response was made, but a slow client gives the kernel time to evict it.
    let slice = slice.clone();
    let reading = blocking(move || {
        slice.file().read_exact_at(&mut chunk[into], position)?;
        Ok(chunk)
    });
    (reading.await).unwrap_or_else(|| Err(io::ErrorKind::Interrupted.into()))
}

/// Returns false instead of waiting for the disk.
#[cfg(target_os = "linux")]
fn read_cached(slice: &FileSlice, position: u64, buffer: &mut [u8]) -> bool {
    use rustix::io::{ReadWriteFlags, preadv2};

    let length = buffer.len();
    let buffers = &mut [io::IoSliceMut::new(buffer)];
    preadv2(slice.file(), buffers, position, ReadWriteFlags::NOWAIT) == Ok(length)
}

#[cfg(not(target_os = "linux"))]
fn read_cached(_slice: &FileSlice, _position: u64, _buffer: &mut [u8]) -> bool {
    false
}
