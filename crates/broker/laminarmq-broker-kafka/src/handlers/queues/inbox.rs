//! How partitions wake a session.
//!
//! - A partition that has no jobs keeps a registration, and is *parked*: no fetch of the session asks it until it has woken or
//!   dropped the registration.
//! - A session counts as waiting only until the first partition wakes it, and asks that one first. So two partitions do not both
//!   rely on a worker that takes a single job.

use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_shard::queues::Waiter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Busy,
    Waiting,
    WokenBy(OffsetKey),
}

pub(super) enum WaitEnd {
    /// This partition has jobs for the session.
    WokenBy(OffsetKey),
    /// Some partition may no longer be parked.
    Changed,
    GaveUp,
}

impl Inbox {
    pub(super) fn register(self: &Arc<Self>, partition: OffsetKey) -> (Parking, Arc<dyn Waiter>) {
        let registration = Arc::new(Registration {
            inbox: Arc::clone(self),
            partition,
            is_active: AtomicBool::new(true),
        });
        (Parking(Arc::downgrade(&registration)), registration)
    }

    pub(super) async fn wait(&self, give_up: impl Future<Output = ()>) -> WaitEnd {
        *self.state() = State::Waiting;
        let end = tokio::select! {
            biased;
            () = give_up => WaitEnd::GaveUp,
            () = self.changed.notified() => WaitEnd::Changed,
        };
        match std::mem::take(&mut *self.state()) {
            State::WokenBy(partition) => WaitEnd::WokenBy(partition),
            State::Busy | State::Waiting => end,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Registration {
    inbox: Arc<Inbox>,
    partition: OffsetKey,
    /// Whether it was neither woken nor withdrawn.
    is_active: AtomicBool,
}

impl Waiter for Registration {
    fn is_waiting(&self) -> bool {
        self.is_active.load(Ordering::Acquire) && *self.inbox.state() == State::Waiting
    }

    fn wake(&self) {
        if !self.is_active.swap(false, Ordering::AcqRel) {
            return;
        }
        let mut state = self.inbox.state();
        if *state == State::Waiting {
            *state = State::WokenBy(self.partition);
        }
        drop(state);
        self.inbox.changed.notify_one();
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.wake();
    }
}

/// The session's end of a registration. Dropping it withdraws the registration.
#[derive(Debug, Default)]
pub(super) struct Parking(Weak<Registration>);

impl Parking {
    pub(super) fn is_parked(&self) -> bool {
        self.0
            .upgrade()
            .is_some_and(|it| it.is_active.load(Ordering::Acquire))
    }
}

impl Drop for Parking {
    fn drop(&mut self) {
        if let Some(registration) = self.0.upgrade() {
            registration.is_active.store(false, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use laminarmq_kafka::Uuid;
    use std::future::pending;
    use std::pin::pin;

    #[test]
    fn only_one_partition_relies_on_a_waiting_session() {
        let inbox = Arc::new(Inbox::default());
        let register = |partition| {
            inbox.register(OffsetKey {
                topic: Uuid::ZERO,
                partition,
            })
        };
        let [(idle, other), (woken, waiter), (forgotten, withdrawn)] = [0, 1, 2].map(register);
        drop(forgotten);
        assert!(!waiter.is_waiting());

        let mut waiting = pin!(inbox.wait(pending()));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(waiter.is_waiting() && other.is_waiting() && !withdrawn.is_waiting());
        waiter.wake();
        assert!(!other.is_waiting());
        assert!(matches!(waiting.now_or_never(), Some(WaitEnd::WokenBy(it)) if it.partition == 1));
        assert!(idle.is_parked() && !woken.is_parked());

        drop(other);
        assert!(!idle.is_parked());
        assert!(inbox.wait(pending()).now_or_never().is_some());
    }
}
