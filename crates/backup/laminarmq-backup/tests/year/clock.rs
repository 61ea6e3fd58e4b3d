//! Simulated time. It skips the timers with which an idle agent polls its node, so an hour takes few steps.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot::{self, Sender};

use crate::lock;

/// The timers of these lengths poll, or limit a call that has long ended.
const POLLS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];

#[derive(Default)]
pub(crate) struct Clock(Mutex<Timers>);

#[derive(Default)]
struct Timers {
    now: Duration,
    created: u64,
    /// By their ends and their numbers, each with its length.
    pending: BTreeMap<(Duration, u64), (Duration, Sender<()>)>,
}

impl Clock {
    pub(crate) fn now(&self) -> Duration {
        lock(&self.0).now
    }

    pub(crate) fn sleep(&self, length: Duration) -> BoxFuture<'static, ()> {
        let (wake, woken) = oneshot::channel();
        let mut timers = lock(&self.0);
        timers.created += 1;
        let key = (timers.now + length, timers.created);
        timers.pending.insert(key, (length, wake));
        woken.map(drop).boxed()
    }

    /// Ends the next timers. Returns false once it is `end`, and nothing else is due.
    pub(crate) fn advance(&self, end: Duration) -> bool {
        let mut timers = lock(&self.0);
        timers.pending.retain(|_, (_, wake)| !wake.is_closed());
        let mut others = timers
            .pending
            .iter()
            .filter(|(_, (length, _))| !POLLS.contains(length));
        let next = others.next().map_or(end, |((due, _), _)| end.min(*due));
        let has_ended = timers.now == end;
        timers.now = next.max(timers.now);
        let now = timers.now;
        let mut has_woken = false;
        for (_, (_, wake)) in timers.pending.extract_if(..=(now, u64::MAX), |_, _| true) {
            has_woken |= wake.send(()).is_ok();
        }
        has_woken || !has_ended
    }
}
