//! Polls a future until it waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

pub(crate) struct Task<'a, T = ()>(LocalBoxFuture<'a, T>);

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl<'a, T> Task<'a, T> {
    pub(crate) fn new(future: impl Future<Output = T> + 'a) -> Self {
        Self(future.boxed_local())
    }

    /// `None`: it waits.
    pub(crate) fn run(&mut self) -> Option<T> {
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        loop {
            if let std::task::Poll::Ready(result) =
                self.0.as_mut().poll(&mut Context::from_waker(&waker))
            {
                return Some(result);
            }
            if !woken.0.swap(false, Ordering::Relaxed) {
                return None;
            }
        }
    }
}

/// Runs a future that waits for nothing.
pub(crate) fn complete<T>(future: impl Future<Output = T>) -> T {
    Task::new(future).run().expect("it does not wait")
}
