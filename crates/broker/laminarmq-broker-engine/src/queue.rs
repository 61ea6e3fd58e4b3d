//! A bounded queue between threads with capacity for all possible items, so pushing never blocks.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;

/// Holds at most `capacity` items. Exceeding it is a bug in the caller.
#[derive(Debug)]
pub(super) struct Queue<T> {
    inner: Mutex<Inner<T>>,
    filled: Condvar,
    capacity: usize,
}

#[derive(Debug)]
struct Inner<T> {
    items: VecDeque<T>,
    closed: bool,
    /// The number of threads that wait for an item.
    waiting: usize,
}

impl<T> Inner<T> {
    fn is_idle(&mut self) -> bool {
        self.items.is_empty() && !self.closed
    }
}

impl<T> Queue<T> {
    pub(super) fn new(capacity: usize) -> Self {
        let inner = Mutex::new(Inner {
            items: VecDeque::new(),
            closed: false,
            waiting: 0,
        });
        Self {
            inner,
            filled: Condvar::new(),
            capacity,
        }
    }

    /// Adds an item.
    ///
    /// # Panics
    /// If the queue is full.
    pub(super) fn push(&self, item: T) {
        let mut inner = self.lock();
        assert!(
            inner.items.len() < self.capacity,
            "more jobs than partitions"
        );
        inner.items.push_back(item);
        self.wake_one(inner);
    }

    /// Adds an item that only wakes a thread, unless there is one.
    pub(super) fn push_if_empty(&self, item: T) {
        let mut inner = self.lock();
        if inner.items.is_empty() {
            inner.items.push_back(item);
            self.wake_one(inner);
        }
    }

    /// Adds all items of the list, and wakes one thread. Panics like [`Self::push`].
    pub(super) fn push_all(&self, items: Vec<T>) {
        if items.is_empty() {
            return;
        }
        let mut inner = self.lock();
        inner.items.extend(items);
        assert!(
            inner.items.len() <= self.capacity,
            "more jobs than partitions"
        );
        self.wake_one(inner);
    }

    /// Removes the share of one of `threads`, at most `most` items, and wakes another thread for the rest. Waits like [`Self::pop_all`].
    pub(super) fn pop_share(&self, threads: usize, most: usize) -> Vec<T> {
        let mut inner = self.wait();
        let count = inner.items.len().div_ceil(threads).min(most);
        let share = inner.items.drain(..count).collect();
        self.wake_one(inner);
        share
    }

    /// Removes all items, waiting at most `wait` for one. Returns `None` once the queue is closed and empty.
    pub(super) fn pop_all_within(&self, wait: Duration) -> Option<VecDeque<T>> {
        let mut inner = self.lock();
        inner.waiting += 1;
        let waited = self.filled.wait_timeout_while(inner, wait, Inner::is_idle);
        let (mut inner, _) = waited.expect("no holder panics");
        inner.waiting -= 1;
        Some(std::mem::take(&mut inner.items)).filter(|items| !items.is_empty() || !inner.closed)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    /// Returns the number of queued items.
    pub(super) fn len(&self) -> usize {
        self.lock().items.len()
    }

    /// Removes the oldest item, waiting for one. Returns `None` once the queue is closed and empty.
    pub(super) fn pop(&self) -> Option<T> {
        let mut inner = self.wait();
        inner.items.pop_front()
    }

    /// Removes all items, waiting for at least one. Returns none once the queue is closed and empty.
    pub(super) fn pop_all(&self) -> VecDeque<T> {
        std::mem::take(&mut self.wait().items)
    }

    /// Closes the queue. Items in it can still be removed, but no more can be added.
    pub(super) fn close(&self) {
        self.lock().closed = true;
        self.filled.notify_all();
    }

    fn wait(&self) -> MutexGuard<'_, Inner<T>> {
        let mut inner = self.lock();
        inner.waiting += 1;
        let waited = self.filled.wait_while(inner, Inner::is_idle);
        let mut inner = waited.expect("no holder panics");
        inner.waiting -= 1;
        inner
    }

    /// A notification is a system call even if no thread waits.
    fn wake_one(&self, inner: MutexGuard<'_, Inner<T>>) {
        let is_needed = inner.waiting > 0 && !inner.items.is_empty();
        drop(inner);
        if is_needed {
            self.filled.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner<T>> {
        self.inner.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn queue_is_fifo_and_drains_after_close() {
        let queue = Queue::new(3);
        queue.push(1);
        queue.push(2);
        queue.push(3);
        assert_eq!(queue.pop(), Some(1));
        queue.close();
        assert_eq!(queue.pop_all(), [2, 3]);
        assert_eq!(queue.pop(), None);
        assert!(queue.pop_all().is_empty());
    }

    #[test]
    fn pop_waits_for_next_item() {
        let queue = Arc::new(Queue::new(1));
        let other = Arc::clone(&queue);
        let thread = std::thread::spawn(move || (other.pop(), other.pop()));
        queue.push(7);
        queue.close();
        assert_eq!(thread.join().unwrap(), (Some(7), None));
    }

    #[test]
    #[should_panic(expected = "more jobs than partitions")]
    fn push_beyond_capacity_panics() {
        let queue = Queue::new(1);
        queue.push(1);
        queue.push(2);
    }
}
