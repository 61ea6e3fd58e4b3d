//! Detects that the reader of stdout has closed the pipe, without a write. Otherwise a command that
//! waits for records would only notice it at the next one.

use std::io;
use std::os::fd::AsFd;
use std::thread;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use tokio::sync::watch;

/// Watches stdout, if it is a pipe.
#[derive(Debug)]
pub struct ClosedPipe {
    seen: watch::Receiver<bool>,
}

impl ClosedPipe {
    /// Starts to watch stdout.
    pub fn watch() -> Self {
        let (tell, seen) = watch::channel(false);
        let watching = thread::Builder::new().name(String::from("stdout-watch"));
        // The thread blocks until the pipe is closed or the process exits. If it cannot be started, the
        // next write detects the closed pipe.
        let _ = watching.spawn(move || {
            if wait_for_close(&io::stdout(), None) {
                tell.send_replace(true);
            }
        });
        Self { seen }
    }

    /// Returns once the reader has closed the pipe. Cancel safe.
    pub async fn wait(&mut self) {
        if self.seen.wait_for(|seen| *seen).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Whether the reader of stdout or stderr has closed it.
#[must_use]
pub fn is_output_closed() -> bool {
    is_closed(&io::stdout()) || is_closed(&io::stderr())
}

/// Whether no process has the other end of a pipe any more.
pub fn is_closed(pipe: &impl AsFd) -> bool {
    wait_for_close(pipe, Some(&Timespec::default()))
}

/// Blocks until the other end is closed. Returns false after the timeout, or if that cannot be detected.
fn wait_for_close(output: &impl AsFd, timeout: Option<&Timespec>) -> bool {
    loop {
        // `poll` always reports errors and hang-ups, without any requested events.
        let mut watched = [PollFd::new(output, PollFlags::empty())];
        match poll(&mut watched, timeout) {
            Ok(_) => {
                return watched[0]
                    .revents()
                    .intersects(PollFlags::ERR | PollFlags::HUP);
            }
            Err(Errno::INTR) => {}
            Err(_) => return false,
        }
    }
}
