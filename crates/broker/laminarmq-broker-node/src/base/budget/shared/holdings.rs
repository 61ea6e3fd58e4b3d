//! What a budget knows of one account.

use std::fmt::Debug;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The connection that an account belongs to.
pub trait Client: Debug + Send + Sync {
    /// Names it for an operator.
    fn describe(&self) -> String;

    /// Closes it, which releases its memory.
    fn evict(&self);
}

/// What one account holds, and what the supervision needs to judge it.
#[derive(Debug, Default)]
pub(super) struct Holdings {
    /// `None`: the node itself.
    pub(super) client: Option<Arc<dyn Client>>,
    /// The bytes of the budget.
    pub(super) shared: AtomicUsize,
    /// The bytes of the allowance.
    pub(super) own: AtomicUsize,
    pub(super) is_slow: AtomicBool,
    /// Whether the supervision knows the account.
    pub(super) is_supervised: AtomicBool,
    /// The number of its tasks that wait for the client, and of those that wait for records, a group or other nodes.
    pub(super) stalls: AtomicU32,
    pub(super) dependencies: AtomicU32,
    /// The bytes that were sent or received.
    pub(super) progress: AtomicU64,
    /// The bytes per second while its client last held it up; 0 if that is unknown.
    pub(super) rate: AtomicU64,
    /// Whether a reservation has ended since the last look of the supervision.
    pub(super) has_finished: AtomicBool,
    /// Whether a batch has waited for replicas since then, before it could be written.
    pub(super) has_backlog: AtomicBool,
    /// Notified when `shared` falls below the limit of one connection.
    pub(super) below_limit: Notify,
    pub(super) last_wait: Mutex<Option<LastWait>>,
}

/// What an account remembers of its last wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastWait {
    /// [`Holdings::progress`] at that time. A request or response is the same one as long as no byte was sent or received.
    progress: u64,
    pub(super) since: Instant,
    /// When the account was last served as the favourite, and when it was before this request or response.
    turn: Option<Instant>,
    pub(super) earlier_turn: Option<Instant>,
}

impl Holdings {
    pub(super) fn record_turn(&self) {
        if let Some(wait) = &mut *self.last_wait() {
            wait.turn = Some(Instant::now());
        }
    }

    fn last_wait(&self) -> MutexGuard<'_, Option<LastWait>> {
        self.last_wait.lock().expect("no holder panics")
    }

    pub(super) fn begin_wait(&self) -> LastWait {
        let progress = self.progress.load(Relaxed);
        let mut last = self.last_wait();
        let continued = last.filter(|it| it.progress == progress && self.client.is_some());
        let turn = last.and_then(|it| it.turn);
        *last.insert(continued.unwrap_or_else(|| LastWait {
            progress,
            since: Instant::now(),
            turn,
            earlier_turn: turn,
        }))
    }
}
