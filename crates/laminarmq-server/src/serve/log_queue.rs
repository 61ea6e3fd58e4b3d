//! Writes the output of a broker on a thread of its own, so that a reader that has stalled stops nothing else.
//!
//! A line normally is written when its call returns, so that it survives SIGKILL. Once a call has waited in vain, none waits until the
//! reader has caught up. Lines that do not fit meanwhile are dropped and counted. Errors have room of their own.

use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

/// The size of the lines that may wait, in bytes. Errors may use twice as much.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// How long a call waits for the write of its line. It is far below the time after which a shard counts as blocked.
const LINE_WAIT_MAX: Duration = Duration::from_millis(20);
/// How long a process that ends waits for a reader that takes no line.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(5);

static QUEUE: LogQueue = LogQueue::new();
/// Whether the thread runs.
static HAS_WRITER: OnceLock<bool> = OnceLock::new();

/// Where a line goes, and whether it is dropped last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Log,
    Error,
    /// For stdout, which often has the same reader.
    Banner,
}

struct State {
    lines: VecDeque<(Kind, Vec<u8>)>,
    bytes: usize,
    /// The numbers of the lines that were accepted, and of those whose write has ended.
    accepted: u64,
    written: u64,
    dropped: u64,
    is_stalled: bool,
}

struct LogQueue {
    state: Mutex<State>,
    added: Condvar,
    progressed: Condvar,
}

impl LogQueue {
    const fn new() -> Self {
        Self {
            state: Mutex::new(State {
                lines: VecDeque::new(),
                bytes: 0,
                accepted: 0,
                written: 0,
                dropped: 0,
                is_stalled: false,
            }),
            added: Condvar::new(),
            progressed: Condvar::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, kind: Kind, line: Vec<u8>) {
        let mut state = self.lock();
        let bytes_max = match kind {
            Kind::Log => QUEUED_BYTES_MAX,
            Kind::Error | Kind::Banner => 2 * QUEUED_BYTES_MAX,
        };
        if state.bytes >= bytes_max {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push_back((kind, line));
        state.accepted += 1;
        self.added.notify_one();
        let number = state.accepted;
        let waits = |state: &mut State| state.written < number && !state.is_stalled;
        let waited = self
            .progressed
            .wait_timeout_while(state, LINE_WAIT_MAX, waits);
        let (mut state, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stalled |= wait.timed_out();
    }

    /// Waits for a line and passes it to `write`. Returns the number of dropped lines once no other one waits.
    fn write_next(&self, write: impl FnOnce(Kind, &[u8])) -> u64 {
        let waited = self
            .added
            .wait_while(self.lock(), |state| state.lines.is_empty());
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        let (kind, line) = state.lines.pop_front().expect("waited for it");
        state.bytes -= line.len();
        drop(state);
        write(kind, &line);
        let mut state = self.lock();
        state.written += 1;
        self.progressed.notify_all();
        if !state.lines.is_empty() {
            return 0;
        }
        // The report of dropped lines is logged by this thread, which must not wait for itself.
        state.is_stalled = state.dropped > 0;
        std::mem::take(&mut state.dropped)
    }

    /// Waits until all lines are written, or the reader has stalled.
    fn flush(&self) {
        let mut state = self.lock();
        let accepted = state.accepted;
        while let before = state.written
            && before < accepted
        {
            let is_unchanged = |state: &mut State| state.written == before;
            let waited = self
                .progressed
                .wait_timeout_while(state, FLUSH_WAIT_MAX, is_unchanged);
            match waited.unwrap_or_else(PoisonError::into_inner) {
                (_, wait) if wait.timed_out() => return,
                (changed, _) => state = changed,
            }
        }
    }
}

/// A closed pipe loses the line, and does not end the broker.
fn write_now(kind: Kind, line: &[u8]) {
    let _ = match kind {
        Kind::Log | Kind::Error => io::stderr().write_all(line),
        Kind::Banner => (io::stdout().write_all(line)).and_then(|()| io::stdout().flush()),
    };
}

fn run_writer() {
    loop {
        if let lines @ 1.. = QUEUE.write_next(write_now) {
            tracing::error!(
                lines,
                "dropped log lines, because the reader of stderr did not take them; check the log driver"
            );
        }
    }
}

/// Writes a line, with its line end.
pub(super) fn write(kind: Kind, line: Vec<u8>) {
    let spawn = || {
        thread::Builder::new()
            .name("log".to_owned())
            .spawn(run_writer)
    };
    if *HAS_WRITER.get_or_init(|| spawn().is_ok()) {
        QUEUE.push(kind, line);
    } else {
        write_now(kind, &line);
    }
}

/// Call it before the process ends.
pub(super) fn flush() {
    QUEUE.flush();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_limit_are_counted_and_errors_still_fit() {
        let queue = LogQueue::new();
        for _ in 0..7 {
            queue.push(Kind::Log, vec![b'x'; QUEUED_BYTES_MAX / 4]);
        }
        queue.push(Kind::Error, b"fatal".to_vec());
        let mut kinds = Vec::new();
        let dropped = [(); 5].map(|()| queue.write_next(|kind, _| kinds.push(kind)));
        assert_eq!(dropped, [0, 0, 0, 0, 3]);
        assert_eq!(kinds[3..], [Kind::Log, Kind::Error]);
        assert_eq!(queue.lock().bytes, 0);
    }
}
