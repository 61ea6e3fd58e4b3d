//! Tells a process from the children that it forks. A child has a copy of each stream, but none of its threads, and its locks may be held for ever.

#![allow(
    unsafe_code,
    reason = "asking the system for the id of the process takes as long as an append does"
)]

use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

use super::error::Error;

static FORKS: AtomicU64 = AtomicU64::new(0);

/// The number of streams of this process that keep their files open, and of those that wait for descriptors.
pub(super) static STREAMS_WITH_OPEN_FILES: AtomicU64 = AtomicU64::new(0);
pub(super) static STREAMS_WITHOUT_DESCRIPTORS: AtomicU64 = AtomicU64::new(0);

type Handler = Option<extern "C" fn()>;

unsafe extern "C" {
    fn pthread_atfork(prepare: Handler, parent: Handler, child: Handler) -> c_int;
}

extern "C" fn count_fork() {
    FORKS.fetch_add(1, Ordering::Relaxed);
    STREAMS_WITH_OPEN_FILES.store(0, Ordering::Relaxed);
    STREAMS_WITHOUT_DESCRIPTORS.store(0, Ordering::Relaxed);
}

/// The process in which something was created, as the number of forks that led to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Process(u64);

impl Process {
    pub(super) fn current() -> Self {
        static REGISTERED: Once = Once::new();
        REGISTERED.call_once(|| {
            // SAFETY: the handler only changes atomics, which is allowed between a fork and an exec.
            let failure = unsafe { pthread_atfork(None, None, Some(count_fork)) };
            assert_eq!(failure, 0, "registering a handler needs only memory");
        });
        Self(FORKS.load(Ordering::Relaxed))
    }

    pub(super) fn check(self) -> Result<(), Error> {
        if self.0 == FORKS.load(Ordering::Relaxed) {
            Ok(())
        } else {
            Err(Error::Forked)
        }
    }
}

/// A mutex that only the process which created it can lock.
pub(super) struct ProcessMutex<T> {
    process: Process,
    mutex: Mutex<T>,
}

impl<T> ProcessMutex<T> {
    pub(super) fn new(value: T) -> Self {
        Self {
            process: Process::current(),
            mutex: Mutex::new(value),
        }
    }

    pub(super) fn lock(&self) -> Result<MutexGuard<'_, T>, Error> {
        self.process.check()?;
        Ok(lock(&self.mutex))
    }

    /// For the threads of the stream, which a child does not have.
    pub(super) fn lock_in_task(&self) -> MutexGuard<'_, T> {
        self.lock()
            .expect("a task runs in the process that has started it")
    }
}

/// Ignores a panic of another holder, because destructors take these locks to report it to the waiting futures.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
