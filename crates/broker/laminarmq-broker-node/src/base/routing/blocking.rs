//! Keeps a shard that waits for a hung disk from stopping the threads and connections that serve the other shards.

use super::inputs::{Mailbox, ShardInput};
use laminarmq_shard::Input;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc::error::TrySendError;

/// What the router knows about one shard besides its mailbox.
#[derive(Default)]
pub(super) struct Blocking {
    is_blocked: AtomicBool,
    /// Results of jobs that did not fit into the mailbox. The number of jobs in flight limits them.
    results: Mutex<Vec<ShardInput>>,
    has_results: AtomicBool,
}

impl std::fmt::Debug for Blocking {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Blocking").finish_non_exhaustive()
    }
}

impl Blocking {
    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    /// Returns whether the shard has just become blocked. Only the watchdog writes the flag, and only when it changes.
    pub(super) fn set(&self, is_blocked: bool) -> bool {
        let is_change = self.is_blocked() != is_blocked;
        if is_change {
            self.is_blocked.store(is_blocked, Ordering::Relaxed);
        }
        is_change && is_blocked
    }

    pub(super) fn send_result(&self, mailbox: &Mailbox, result: ShardInput) {
        if let Err(TrySendError::Full(result)) = mailbox.try_send(result) {
            let mut results = self.results.lock().expect("no holder panics");
            results.push(result);
            self.has_results.store(true, Ordering::SeqCst);
            // Wakes the shard if it has emptied its mailbox meanwhile. If that is still full, it has a next step anyway.
            let _ = mailbox.try_send(Input::Release(Box::new(())));
        }
    }

    pub(super) fn take_results(&self, inputs: &mut Vec<ShardInput>) {
        if self.has_results.load(Ordering::SeqCst) {
            let mut results = self.results.lock().expect("no holder panics");
            self.has_results.store(false, Ordering::SeqCst);
            inputs.append(&mut results);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    #[test]
    fn results_do_not_wait_for_a_full_mailbox() {
        let (mailbox, mut received) = mpsc::channel(1);
        let shard = Blocking::default();
        (0..3).for_each(|_| shard.send_result(&mailbox, Input::Room));
        let mut inputs = vec![received.try_recv().unwrap()];
        shard.take_results(&mut inputs);
        shard.take_results(&mut inputs);
        assert!(matches!(
            inputs[..],
            [Input::Room, Input::Room, Input::Room]
        ));
    }
}
