//! Standard output that knows how many of its bytes have arrived. A write to a pipe only fills a buffer of the kernel, which is
//! lost if the reader exits.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::failure::Failure;

/// It has no buffer. One thread may write while another asks.
#[derive(Debug)]
pub struct TrackedOut {
    file: File,
    is_pipe: bool,
    written_bytes: AtomicU64,
}

impl TrackedOut {
    pub fn stdout() -> Result<Self, Failure> {
        let open = || {
            let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
            io::Result::Ok(Self {
                is_pipe: file.metadata()?.file_type().is_fifo(),
                file,
                written_bytes: AtomicU64::new(0),
            })
        };
        open().map_err(|error| Failure::stdout(&error))
    }

    pub fn is_terminal(&self) -> bool {
        self.file.is_terminal()
    }

    /// Writes all bytes. Those before an error count as written.
    pub fn write(&self, mut bytes: &[u8]) -> Result<(), Failure> {
        while !bytes.is_empty() {
            match (&self.file).write(bytes) {
                Ok(0) => return Err(Failure::stdout(&io::ErrorKind::WriteZero.into())),
                Ok(count) => {
                    self.written_bytes.fetch_add(count as u64, Ordering::SeqCst);
                    bytes = &bytes[count..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Failure::stdout(&error)),
            }
        }
        Ok(())
    }

    /// A lower bound of the bytes that were written and are not in a pipe.
    pub fn delivered_bytes(&self) -> u64 {
        // Read first, so that a write in progress can only lower the result.
        let written = self.written_bytes.load(Ordering::SeqCst);
        if !self.is_pipe {
            return written;
        }
        unread_bytes(&self.file).map_or(0, |unread| written.saturating_sub(unread))
    }
}

/// Linux keeps the content of a pipe after its reader has closed it.
#[cfg(target_os = "linux")]
fn unread_bytes(pipe: &File) -> Option<u64> {
    rustix::io::ioctl_fionread(pipe).ok()
}

/// `None`: the reader has closed the pipe, and its content is gone.
#[cfg(not(target_os = "linux"))]
fn unread_bytes(pipe: &File) -> Option<u64> {
    let unread = pipe.metadata().ok()?.len();
    (!super::closed_pipe::is_output_closed()).then_some(unread)
}
