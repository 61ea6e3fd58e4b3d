//! Passes results from the threads of a stream to futures.
//!
//! A waker is never called or dropped under a lock, because either can run the code of a task.

use std::fmt;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use super::error::Error;
use super::process::ProcessMutex;
use super::task::Task;

/// The result of an operation. Await it in any runtime, or block with [`Pending::wait`].
///
/// A change begins when its method is called. Dropping this future does not cancel it.
#[must_use = "only `.await` or `.wait()` shows that the operation has succeeded"]
pub struct Pending<T> {
    future: Pin<Box<dyn Future<Output = Result<T, Error>> + Send + Sync>>,
    /// The writer, if its next round completes the operation.
    writer: Option<Arc<Task>>,
}

impl<T> Pending<T> {
    pub(super) fn new(
        future: impl Future<Output = Result<T, Error>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            future: Box::pin(future),
            writer: None,
        }
    }

    pub(super) fn of_writer(
        writer: &Arc<Task>,
        future: impl Future<Output = Result<T, Error>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            future: Box::pin(future),
            writer: Some(Arc::clone(writer)),
        }
    }

    /// Blocks this thread until the operation has ended. The thread may do the writing itself, with that of other queued calls and retention.
    ///
    /// # Errors
    ///
    /// Those of the operation.
    pub fn wait(mut self) -> Result<T, Error> {
        if let Some(writer) = self.writer.take() {
            let mut context = Context::from_waker(Waker::noop());
            if let Poll::Ready(result) = self.future.as_mut().poll(&mut context) {
                return result;
            }
            writer.help();
        }
        block_on(self)
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.future.as_mut().poll(context)
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}

struct Unparker(Thread);

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub(super) fn block_on<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unparker(thread::current())));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

struct Slot<T> {
    result: Option<Result<T, Error>>,
    /// One entry for each receiver that has waited.
    wakers: Vec<Option<Waker>>,
    /// The entries of receivers that were dropped.
    free_entries: Vec<usize>,
}

/// Sends one result to any number of receivers. If it is dropped before that, they get [`Error::Closed`].
pub(super) struct Sender<T>(Option<Arc<ProcessMutex<Slot<T>>>>);

impl<T> Default for Sender<T> {
    fn default() -> Self {
        Self(Some(Arc::new(ProcessMutex::new(Slot {
            result: None,
            wakers: Vec::new(),
            free_entries: Vec::new(),
        }))))
    }
}

impl<T> Sender<T> {
    pub(super) fn subscribe(&self) -> Receiver<T> {
        Receiver {
            slot: self.0.clone().expect("sending consumes the sender"),
            entry: None,
        }
    }

    pub(super) fn has_receivers(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|slot| Arc::strong_count(slot) > 1)
    }

    pub(super) fn send(mut self, result: Result<T, Error>) {
        self.complete(result);
    }

    fn complete(&mut self, result: Result<T, Error>) {
        let Some(slot) = self.0.take() else { return };
        let wakers = {
            let Ok(mut slot) = slot.lock() else { return };
            slot.result = Some(result);
            std::mem::take(&mut slot.wakers)
        };
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.complete(Err(Error::Closed));
    }
}

pub(super) struct Receiver<T> {
    slot: Arc<ProcessMutex<Slot<T>>>,
    /// The place of its waker in the slot.
    entry: Option<usize>,
}

impl<T> Receiver<T> {
    /// Moves the result out of the slot, which must have no other receiver.
    pub(super) fn poll_take(&mut self, context: &Context<'_>) -> Poll<Result<T, Error>> {
        self.poll_with(context, Option::take)
    }

    pub(super) fn has_succeeded(&self) -> bool {
        (self.slot.lock()).is_ok_and(|slot| matches!(slot.result, Some(Ok(_))))
    }

    fn poll_with(
        &mut self,
        context: &Context<'_>,
        get: impl FnOnce(&mut Option<Result<T, Error>>) -> Option<Result<T, Error>>,
    ) -> Poll<Result<T, Error>> {
        let mut slot = self.slot.lock()?;
        if let Some(result) = get(&mut slot.result) {
            self.entry = None;
            return Poll::Ready(result);
        }
        let entry = *self.entry.get_or_insert_with(|| {
            slot.free_entries.pop().unwrap_or_else(|| {
                slot.wakers.push(None);
                slot.wakers.len() - 1
            })
        });
        let previous = slot.wakers[entry].replace(context.waker().clone());
        drop(slot);
        drop(previous);
        Poll::Pending
    }
}

impl<T: Clone> Future for Receiver<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_with(context, |result| result.clone())
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self {
            slot: Arc::clone(&self.slot),
            entry: None,
        }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let waker = self.entry.and_then(|entry| {
            let mut slot = self.slot.lock().ok()?;
            let waker = slot.wakers.get_mut(entry)?.take();
            slot.free_entries.push(entry);
            waker
        });
        drop(waker);
    }
}
