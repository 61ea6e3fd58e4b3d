//! Sends a range of a file to a socket without copying it (`sendfile`).

use laminarmq::FileSlice;
use std::future::Future;
use std::io;
use tokio::net::tcp::OwnedWriteHalf;

/// A socket that can send from a file.
pub(super) trait SendFile {
    /// Waits until the socket accepts bytes, and sends some of the range, without its first `sent` bytes. Returns their number,
    /// which is 0 only if the file is too short.
    fn send_file(
        &mut self,
        slice: &FileSlice,
        sent: u64,
    ) -> impl Future<Output = io::Result<u64>> + Send;
}

#[cfg(target_os = "linux")]
impl SendFile for OwnedWriteHalf {
    async fn send_file(&mut self, slice: &FileSlice, sent: u64) -> io::Result<u64> {
        let socket: &tokio::net::TcpStream = self.as_ref();
        let send = || {
            let mut position = slice.position() + sent;
            let length = usize::try_from(slice.len() - sent).unwrap_or(usize::MAX);
            let sent = rustix::fs::sendfile(socket, slice.file(), Some(&mut position), length)?;
            Ok(sent as u64)
        };
        socket.async_io(tokio::io::Interest::WRITABLE, send).await
    }
}

/// Elsewhere, [`laminarmq::ReadAt::cached`] never returns a range.
#[cfg(not(target_os = "linux"))]
impl SendFile for OwnedWriteHalf {
    async fn send_file(&mut self, _slice: &FileSlice, _sent: u64) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
