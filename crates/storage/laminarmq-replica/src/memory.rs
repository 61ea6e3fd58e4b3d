//! Keeps a burst from leaving its memory in the queues of each replica.

use std::collections::VecDeque;

/// A queue keeps this capacity in bytes, so that a few entries at a time need no allocation.
const KEPT_BYTES: usize = 1 << 10;

/// Shrinks a queue that is less than a third full.
#[inline]
pub fn free_spare_capacity<T>(queue: &mut VecDeque<T>) {
    let kept = (KEPT_BYTES / size_of::<T>()).max(4);
    if queue.capacity() > kept.max(3 * queue.len()) {
        move_to_smaller(queue, kept.max(2 * queue.len()));
    }
}

/// A copy, because the allocator leaves a hole behind a block that shrinks in place.
#[cold]
fn move_to_smaller<T>(queue: &mut VecDeque<T>, capacity: usize) {
    let mut smaller = VecDeque::with_capacity(capacity);
    smaller.append(queue);
    *queue = smaller;
}
