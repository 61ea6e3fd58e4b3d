//! Handles wall clocks that jump, or differ from those of the other nodes.
//!
//! By a wrong clock, records and offsets could expire early, and correct timestamps could be rejected. So there may be
//! two times: expiration uses the earlier one, and the limit for timestamps in the future uses the later one.
//! [`wall_clock`] tracks the possible times. This module reads the clocks and saves the time.

use crate::base::env::Env;
use crate::disk::data_dir::{SavedClock, SavedTime};
use bytes::Bytes;
use laminarmq_metadata::wall_clock::{
    self, Claim, Disagreement, Event, Reading, Time, Times, WallClock,
};
use laminarmq_shard::queues::QueueTime;
use laminarmq_types::ids::NodeId;
use laminarmq_types::time::millis;
use std::sync::{Mutex, MutexGuard};

/// Maximum number of retries to read both clocks without a pause between them.
const READ_RETRIES_MAX: u32 = 3;

/// See the module's documentation.
#[derive(Debug)]
pub struct Timekeeper {
    pub env: Env,
    state: Mutex<State>,
    /// Locked while the time is saved.
    saving: Mutex<()>,
}

#[derive(Debug)]
struct State {
    clock: WallClock,
    /// The clock has jumped, or a jump was resolved, since the time was last saved.
    changed: bool,
}

impl State {
    fn record(&mut self, event: Option<Event>) {
        if let Some(event) = event {
            report(event);
            self.changed = true;
        }
    }
}

impl Timekeeper {
    /// Compares the wall clock with the saved time.
    pub fn open(env: &Env, saved: Option<&SavedClock>) -> Self {
        let now = read(env);
        let mut clock = saved.map_or_else(|| WallClock::new(now), |saved| restore(env, saved, now));
        match clock.observe(now) {
            Some(Event::Jumped { by_ms }) => tracing::warn!(
                difference_s = by_ms / 1000,
                "the wall clock differs from the last time that this node saved: if the node was down for that long, no action \
                 is needed; until a day has passed or other nodes confirm the time, records and offsets expire by the earlier \
                 time; to confirm it now, run `laminarmq cluster confirm-time`; if it is wrong, set the clock"
            ),
            Some(event) => report(event),
            None => {}
        }
        Self {
            env: env.clone(),
            state: Mutex::new(State {
                clock,
                changed: true,
            }),
            saving: Mutex::new(()),
        }
    }

    /// Reads the clocks and returns the possible times.
    pub fn now(&self) -> Times {
        let (state, now) = self.observe();
        state.clock.possible_times(now.steady_ms)
    }

    fn observe(&self) -> (MutexGuard<'_, State>, Reading) {
        let mut state = self.lock();
        // Read under the lock, so that readings are observed in order.
        let now = read(&self.env);
        let event = state.clock.observe(now);
        state.record(event);
        (state, now)
    }

    /// The time for locks, leases and due times. The periodic checks of the clock observe its jumps.
    pub fn for_queues(&self) -> QueueTime {
        let now = read(&self.env);
        QueueTime {
            steady: self.env.monotonic(),
            wall_ms: self.lock().clock.due_time(now),
        }
    }

    /// Sets the other nodes, and processes the times that some of them have just told.
    pub fn compare(&self, others: impl IntoIterator<Item = NodeId>, claims: &[(NodeId, Claim)]) {
        let (mut state, _) = self.observe();
        let before = state.clock.disagreement();
        let event = state.clock.compare(others, claims);
        state.record(event);
        match (before, state.clock.disagreement()) {
            (None, Some(disagreement)) => tracing::warn!(
                difference_s = disagreement.ahead_ms() / 1000,
                "the wall clock differs from that of other nodes: records and offsets expire by the earlier time; `laminarmq cluster \
                 health` says which clock to set"
            ),
            (Some(_), None) => {
                tracing::info!("the wall clock agrees with those of the other nodes again");
            }
            _ => {}
        }
    }

    pub fn disagreement(&self) -> Option<Disagreement> {
        self.lock().clock.disagreement()
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.lock().clock.is_unconfirmed()
    }

    /// Accepts the wall clock on the word of an operator, unless other nodes contradict it.
    pub fn confirm(&self) -> Result<(), Disagreement> {
        let (mut state, _) = self.observe();
        state.clock.confirm()?;
        state.changed = true;
        tracing::info!(
            "an operator has confirmed the wall clock: records and offsets expire by it"
        );
        Ok(())
    }

    /// Passes the time to `write`, which saves it for the next start. Only one save runs at a time.
    pub fn save<R>(&self, write: impl FnOnce(&SavedClock) -> R) -> R {
        let turn = self.saving.lock();
        let result = write(&self.to_save());
        drop(turn);
        result
    }

    fn to_save(&self) -> SavedClock {
        self.now();
        let mut state = self.lock();
        state.changed = false;
        let steady_ms = read(&self.env).steady_ms;
        let saved = |time: &Time| SavedTime {
            wall_ms: steady_ms.saturating_add(time.offset_ms),
            even_ms: time.even_ms,
        };
        let (times, behind) = state.clock.times();
        let times = times.iter().map(saved).collect();
        SavedClock::new(self.env.boot_id(), steady_ms, times, behind.map(saved))
    }

    pub fn has_changed(&self) -> bool {
        self.lock().changed
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("no code panics while it holds this lock")
    }
}

/// Reads both clocks at the same moment. A pause between the two readings would look like a jump, so they are read
/// again if the host was suspended in between.
pub fn read(env: &Env) -> Reading {
    let steady_ms = || i64::try_from(millis(env.since_boot())).unwrap_or(i64::MAX);
    let mut reading = Reading {
        wall_ms: env.now_ms(),
        steady_ms: steady_ms(),
    };
    for _ in 0..READ_RETRIES_MAX {
        let before = reading.steady_ms;
        reading = Reading {
            wall_ms: env.now_ms(),
            steady_ms: steady_ms(),
        };
        if reading.steady_ms.saturating_sub(before) < wall_clock::JUMP_MS {
            break;
        }
    }
    reading
}

fn restore(env: &Env, saved: &SavedClock, now: Reading) -> WallClock {
    let is_same_boot = saved.boot_id.is_some()
        && saved.boot_id == env.boot_id()
        && saved.steady_ms <= now.steady_ms;
    // After a reboot the elapsed time is unknown. It counts as zero until the wall clock shows a later time.
    let steady_ms = if is_same_boot {
        saved.steady_ms
    } else {
        now.steady_ms
    };
    let time = |saved: &SavedTime| Time {
        offset_ms: saved.wall_ms.saturating_sub(steady_ms),
        even_ms: saved.even_ms,
    };
    let times = saved.times.iter().map(time).collect();
    WallClock::restore(
        times,
        saved.behind.as_ref().map(time),
        steady_ms,
        !is_same_boot,
    )
}

fn report(event: Event) {
    match event {
        Event::Jumped { by_ms } => tracing::warn!(
            difference_s = by_ms / 1000,
            "the wall clock jumped: until a day has passed without another jump, or other nodes confirm the new time, records \
             and offsets expire by the earlier time; if the new time is wrong, set the clock"
        ),
        Event::Returned => {
            tracing::info!("the wall clock is back at the time before the jump");
        }
        Event::Confirmed { by_ms } => tracing::info!(
            difference_s = by_ms / 1000,
            "the new time of the wall clock is confirmed: records and offsets expire by it"
        ),
        Event::Contradicted { by_ms } => tracing::warn!(
            difference_s = by_ms / 1000,
            "the wall clock is wrong: other nodes have the time before the jump; set the clock"
        ),
    }
}

/// Encodes the time of this node for another node. It leaves out what others have told, so that each clock counts once.
pub fn answer(time: &Timekeeper) -> Bytes {
    let (state, now) = time.observe();
    let (_, latest_ms) = state.clock.range(now.steady_ms);
    let mut bytes = vec![u8::from(state.clock.is_settled())];
    bytes.extend_from_slice(&latest_ms.to_le_bytes());
    bytes.into()
}
