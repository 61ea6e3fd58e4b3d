//! Starts the runtime, and reports an error if the system has too few threads.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use laminarmq_text::failure::Failure;
use tokio::runtime::{Builder, Runtime};

/// The hint if the system cannot start a thread.
pub(super) const HINT: &str = "the system allows no more threads: raise the limit (`ulimit -u`, TasksMax= of systemd, pids.max of \
                               the cgroup), or set fewer --shards";

/// Idle time after which a thread for blocking calls exits. The runtime panics if it has no such thread and cannot
/// start one, so the first one, which the start of the broker needs, is kept.
const KEEP: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Starts the runtime.
pub(super) fn runtime() -> Result<Runtime, Failure> {
    let workers = thread::available_parallelism().map_or(1, usize::from);
    let started = check(thread::Builder::new, workers + 1).and_then(|()| {
        Builder::new_multi_thread()
            .thread_keep_alive(KEEP)
            .enable_all()
            .build()
    });
    started.map_err(|error| {
        Failure::failed(format_args!("cannot start the runtime: {error}")).hint(HINT)
    })
}

/// Starts this many threads at the same time and stops them, since the runtime panics if it cannot start a thread.
fn check(builder: fn() -> thread::Builder, count: usize) -> io::Result<()> {
    let gate = Mutex::new(());
    let wait = || drop(gate.lock().unwrap_or_else(PoisonError::into_inner));
    thread::scope(|scope| {
        let closed = gate.lock().unwrap_or_else(PoisonError::into_inner);
        let started: io::Result<Vec<_>> = (0..count)
            .map(|_| builder().spawn_scoped(scope, wait))
            .collect();
        drop(closed);
        started.map(drop)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_thread_is_an_error() {
        assert!(check(thread::Builder::new, 3).is_ok());
        // A stack that is larger than any address space.
        let refused = || thread::Builder::new().stack_size(usize::MAX / 4);
        assert!(check(refused, 3).is_err());
    }
}
