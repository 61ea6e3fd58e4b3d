//! Passes the standard error of a command on to that of the worker, and keeps its end as the detail of a failure.
//!
//! Invariants:
//! - The next part is read only after the last one is written, so a slow reader slows the command, and memory is bounded.
//! - Another thread writes, so the worker extends its leases meanwhile.
//! - All that a command has written is passed on before its outcome. What its children write later delays nothing.

use std::io::{self, Write as _};
use std::process::Stdio;

use laminarmq_control::queues::DETAIL_BYTES_MAX;
use laminarmq_text::output::closed_pipe::is_closed;
use rustix::io::ioctl_fionread;
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStderr, Command};
use tokio::task::{JoinHandle, spawn_blocking};

/// The usual capacity of a pipe. A read then ends where a write has ended, and the lines of two commands do not mix.
const READ_BYTES: usize = 64 << 10;

pub(super) struct Relay {
    /// `None` after its end, or once the standard error of the worker is closed.
    pipe: Option<ChildStderr>,
    writing: Option<JoinHandle<io::Result<()>>>,
    tail: Tail,
}

impl Relay {
    pub(super) fn new(pipe: Option<ChildStderr>) -> Self {
        Self {
            pipe,
            writing: None,
            tail: Tail::default(),
        }
    }

    /// Returns at the end of the pipe. Cancel safe.
    pub(super) async fn run(&mut self) {
        while self.forward().await > 0 {}
    }

    /// Call it after the end of the command. Returns the end of its standard error, unless that is blank.
    pub(super) async fn finish(mut self) -> Option<String> {
        // Before the count, because a child may write and end in between.
        let has_writer = self.pipe.as_ref().is_some_and(|pipe| !is_closed(pipe));
        let unread = (self.pipe.as_ref()).and_then(|pipe| ioctl_fionread(pipe).ok());
        let mut unread = unread.unwrap_or(0);
        while unread > 0 && self.pipe.is_some() {
            unread = unread.saturating_sub(self.forward().await as u64);
        }
        self.await_write().await;
        if let Some(pipe) = self.pipe.filter(|_| has_writer) {
            // The job has its outcome in any case.
            let _ = hand_over(pipe);
        }
        self.tail.text()
    }

    /// Reads one part, and starts to write it. Returns its size, which is 0 at the end. Cancel safe.
    async fn forward(&mut self) -> usize {
        self.await_write().await;
        let Some(pipe) = &mut self.pipe else {
            return 0;
        };
        let mut part = Vec::with_capacity(READ_BYTES);
        let Ok(count @ 1..) = pipe.read_buf(&mut part).await else {
            self.pipe = None;
            return 0;
        };
        self.tail.push(&part);
        self.writing = Some(spawn_blocking(move || io::stderr().write_all(&part)));
        count
    }

    async fn await_write(&mut self) {
        let Some(writing) = &mut self.writing else {
            return;
        };
        // The command gets SIGPIPE, as it would without the worker in between. A full disk must not kill it.
        if let Ok(Err(error)) = writing.await
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            self.pipe = None;
        }
        self.writing = None;
    }
}

/// A child that a command leaves behind may outlive the worker, and would get SIGPIPE without a reader that lives as long.
fn hand_over(pipe: ChildStderr) -> io::Result<()> {
    let input: Stdio = pipe.try_into()?;
    let mut reader = Command::new("cat");
    reader.stdin(input).stdout(io::stderr());
    reader
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map(drop)
}

/// The last bytes of an output.
#[derive(Default)]
struct Tail(Vec<u8>);

impl Tail {
    /// The further bytes complete a character of UTF-8 that the limit of a detail would cut.
    const BYTES_MAX: usize = DETAIL_BYTES_MAX + 3;

    fn push(&mut self, part: &[u8]) {
        let part = &part[part.len().saturating_sub(Self::BYTES_MAX)..];
        let excess = (self.0.len() + part.len()).saturating_sub(Self::BYTES_MAX);
        self.0.drain(..excess);
        self.0.extend_from_slice(part);
    }

    /// It has at most [`DETAIL_BYTES_MAX`] bytes, although the replacement of an invalid byte takes three.
    fn text(&self) -> Option<String> {
        let text = String::from_utf8_lossy(&self.0);
        let start = text.ceil_char_boundary(text.len().saturating_sub(DETAIL_BYTES_MAX));
        let end = &text[start..];
        (!end.trim().is_empty()).then(|| end.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detail_of(output: &[u8], part_bytes: usize) -> Option<String> {
        let mut tail = Tail::default();
        for part in output.chunks(part_bytes) {
            tail.push(part);
            assert!(tail.0.len() <= Tail::BYTES_MAX);
        }
        tail.text()
    }

    #[test]
    fn detail_is_the_end_of_the_output_in_whole_characters() {
        for last in ["", "a", "ab", "abc"] {
            let output = "🦀".repeat(DETAIL_BYTES_MAX) + last;
            for part_bytes in [7, READ_BYTES] {
                let detail = detail_of(output.as_bytes(), part_bytes).unwrap();
                assert!(output.ends_with(&detail));
                assert!((DETAIL_BYTES_MAX - 3..=DETAIL_BYTES_MAX).contains(&detail.len()));
            }
        }
    }

    #[test]
    fn invalid_bytes_stay_within_the_limit_and_blank_output_is_no_detail() {
        let detail = detail_of(&[0xff; DETAIL_BYTES_MAX], 100).unwrap();
        assert!(detail.len() <= DETAIL_BYTES_MAX);
        assert_eq!(detail_of(b" \n", 1), None);
    }
}
