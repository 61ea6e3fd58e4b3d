//! Tracks the possible times after a jump of the wall clock. It reads no clocks itself.
//!
//! A time is stored as the offset between the wall clock and the time since boot, which never jumps. Possible times:
//!
//! ```text
//! times    ascending; the first is the one that records expire by, the last is that of the wall clock
//! behind   the wall clock, if it is behind all of them
//! ```
//!
//! A time is confirmed if the wall clock has not fallen behind it for a day, or if other nodes have the same time.
//! Earlier times are then dropped. So a host that is shut down every night has a few possible times, and confirms each
//! of them in turn.
//!
//! A clock that was wrong from its first start has never jumped. Only the clocks of the other nodes reveal it.

mod peers;

use laminarmq_types::ids::NodeId;
pub use peers::{Claim, Disagreement};
use peers::{Comparison, Peers};

/// A smaller difference is a clock correction, not a jump.
pub const JUMP_MS: i64 = 60_000;
/// Longest downtime that is accepted without confirmation.
pub const DOWNTIME_MAX_MS: i64 = 3_600_000;
/// How long the wall clock must run without a jump to be confirmed.
pub const EVEN_MS: i64 = 24 * 3_600_000;
/// Maximum difference between the clocks of two nodes that agree on the time.
const AGREEMENT_MS: i64 = 5 * 60_000;
/// Maximum number of possible times, not counting the first.
const TIMES_MAX: usize = 16;

/// The wall clock and the time since boot, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    pub wall_ms: i64,
    pub steady_ms: i64,
}

/// What the time may be, in milliseconds since 1970-01-01 UTC. All are the same unless a clock has jumped or differs from the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Times {
    /// Records and offsets expire by this time. It is 0 while too few of the other nodes have told theirs.
    pub earliest_ms: i64,
    /// The most likely time. Durations that clients give count from it.
    pub present_ms: i64,
    /// The timestamps that the broker sets. One that is too early would expire early once the clock is set.
    pub stamp_ms: i64,
    /// The limit for timestamps in the future starts here.
    pub latest_ms: i64,
}

/// A possible time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time {
    /// Wall clock minus time since boot.
    pub offset_ms: i64,
    /// For how long the wall clock has not fallen behind this time.
    pub even_ms: i64,
}

/// A change of the wall clock. `by_ms` is the difference from the time that records expire by, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The clock jumped: there are now two possible times.
    Jumped { by_ms: i64 },
    /// The clock jumped back to the previous time.
    Returned,
    /// The new time is confirmed: there is only one time again.
    Confirmed { by_ms: i64 },
    /// Other nodes have the previous time.
    Contradicted { by_ms: i64 },
}

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WallClock {
    /// Never empty.
    times: Vec<Time>,
    behind: Option<Time>,
    /// The time since boot at the last reading.
    steady_ms: i64,
    /// The host was down for an unknown time. Cleared once the wall clock is not behind the last known time.
    was_off: bool,
    /// `Contradicted` has been reported; it is reported once per jump.
    contradicted: bool,
    peers: Peers,
    /// The result of the last [`Self::compare`].
    comparison: Comparison,
}

impl WallClock {
    /// Creates a clock without history: the current time is the only one.
    pub fn new(now: Reading) -> Self {
        let time = Time {
            offset_ms: now.offset(),
            even_ms: 0,
        };
        Self::restore(vec![time], None, now.steady_ms, false)
    }

    /// Restores the state that was valid when the time since boot was `steady_ms`. `was_off`: the host has rebooted
    /// since then, or may have. `times` is ascending and not empty.
    pub fn restore(times: Vec<Time>, behind: Option<Time>, steady_ms: i64, was_off: bool) -> Self {
        assert!(!times.is_empty(), "the caller validates the saved times");
        Self {
            times,
            behind,
            steady_ms,
            was_off,
            contradicted: false,
            peers: Peers::default(),
            comparison: Comparison::default(),
        }
    }

    /// Returns the possible times, and that of the wall clock if it is behind all of them.
    pub fn times(&self) -> (&[Time], Option<&Time>) {
        (&self.times, self.behind.as_ref())
    }

    /// Returns the possible times by the clocks of all nodes. No other clock makes anything expire sooner.
    pub fn possible_times(&self, steady_ms: i64) -> Times {
        let (earliest_ms, latest_ms) = self.range(steady_ms);
        let at = |offset_ms: i64| steady_ms.saturating_add(offset_ms);
        let others = &self.comparison;
        let latest_of_all_ms = (others.latest_ms).map_or(latest_ms, |it| latest_ms.max(at(it)));
        Times {
            earliest_ms: if others.is_incomplete {
                0
            } else {
                others
                    .earliest_ms
                    .map_or(earliest_ms, |it| earliest_ms.min(at(it)))
            },
            present_ms: others.majority_ms.map_or(latest_ms, at),
            stamp_ms: others.majority_ms.map_or(latest_of_all_ms, at),
            latest_ms: latest_of_all_ms,
        }
    }

    /// Sets the other nodes of the cluster, and compares the clocks with what they have last told.
    pub fn compare(
        &mut self,
        others: impl IntoIterator<Item = NodeId>,
        claims: &[(NodeId, Claim)],
    ) -> Option<Event> {
        self.peers.update(others, claims, self.steady_ms);
        let certain = claims.iter().filter(|(_, claim)| claim.is_certain);
        let event = self.record_peer_time(&Vec::from_iter(certain.map(|(_, claim)| claim.time)));
        self.comparison =
            self.peers
                .compare(self.current().offset_ms, self.is_settled(), self.steady_ms);
        event
    }

    /// How the wall clock differs from those of the other nodes.
    pub fn disagreement(&self) -> Option<Disagreement> {
        self.comparison.disagreement
    }

    /// Whether the time is neither confirmed by this node's history, nor by enough of the others.
    pub fn is_unconfirmed(&self) -> bool {
        !self.is_settled() || self.comparison.is_incomplete
    }

    /// Accepts the wall clock on the word of an operator, unless other nodes contradict it.
    pub fn confirm(&mut self) -> Result<(), Disagreement> {
        self.disagreement().map_or(Ok(()), Err)?;
        self.settle_at(self.current().offset_ms);
        self.peers.stop_waiting();
        self.comparison.is_incomplete = false;
        Ok(())
    }

    fn settle_at(&mut self, offset_ms: i64) {
        self.behind = None;
        self.times = vec![Time {
            offset_ms,
            even_ms: 0,
        }];
    }

    /// The time of the wall clock.
    fn current(&self) -> &Time {
        self.behind.as_ref().unwrap_or(self.last())
    }

    /// Returns the earliest and the latest possible time by this node's own clock.
    pub fn range(&self, steady_ms: i64) -> (i64, i64) {
        let earliest = self.behind.as_ref().unwrap_or(&self.times[0]);
        let at = |time: &Time| steady_ms.saturating_add(time.offset_ms);
        (at(earliest), at(self.last()))
    }

    /// The time by which jobs become due: that of the wall clock, unless other nodes contradict it. By the earliest possible time,
    /// a node that was off overnight would deliver late for a day.
    pub fn due_time(&self, now: Reading) -> i64 {
        if let Some(majority_ms) = self.comparison.majority_ms {
            now.steady_ms.saturating_add(majority_ms)
        } else if self.contradicted && !self.is_settled() {
            now.steady_ms.saturating_add(self.times[0].offset_ms)
        } else {
            now.wall_ms
        }
    }

    /// Whether there is only one possible time.
    pub fn is_settled(&self) -> bool {
        self.times.len() == 1 && self.behind.is_none()
    }

    fn last(&self) -> &Time {
        self.times.last().expect("there is at least one")
    }

    fn last_mut(&mut self) -> &mut Time {
        self.times.last_mut().expect("there is at least one")
    }

    /// Difference between the wall clock and the time before the jump.
    fn difference(&self) -> i64 {
        self.current()
            .offset_ms
            .saturating_sub(self.times[0].offset_ms)
    }

    /// Processes a reading of the clocks.
    pub fn observe(&mut self, now: Reading) -> Option<Event> {
        let passed = now.steady_ms.saturating_sub(self.steady_ms).max(0);
        self.steady_ms = self.steady_ms.max(now.steady_ms);
        let running = match &mut self.behind {
            Some(behind) => std::slice::from_mut(behind),
            None => &mut self.times[..],
        };
        for time in running {
            time.even_ms = time.even_ms.saturating_add(passed);
        }
        let before = self.difference();
        let was_settled = self.is_settled();
        self.follow(now.offset());
        if self.is_settled() {
            self.contradicted = false;
            return (!was_settled).then_some(Event::Returned);
        }
        let by_ms = self.difference();
        if by_ms.abs_diff(before) >= JUMP_MS.unsigned_abs() {
            self.contradicted = false;
            return Some(Event::Jumped { by_ms });
        }
        self.confirm_even()
    }

    /// Updates the possible times with the current offset of the wall clock.
    fn follow(&mut self, offset_ms: i64) {
        let new = Time {
            offset_ms,
            even_ms: 0,
        };
        if offset_ms <= self.times[0].offset_ms.saturating_sub(JUMP_MS) {
            match &mut self.behind {
                // The clock may approach the previous time in steps. Records already expire by the wall clock, so this
                // time need not be exact.
                Some(behind) if offset_ms > behind.offset_ms.saturating_sub(JUMP_MS) => {
                    behind.offset_ms = offset_ms;
                }
                behind => *behind = Some(new),
            }
            return;
        }
        self.behind = None;
        // Times that the wall clock has fallen behind again are no longer possible.
        while self.times.len() > 1 && self.last().offset_ms >= offset_ms.saturating_add(JUMP_MS) {
            self.times.pop();
        }
        let ahead = offset_ms.saturating_sub(self.last().offset_ms);
        if std::mem::take(&mut self.was_off) && (0..=DOWNTIME_MAX_MS).contains(&ahead) {
            for time in &mut self.times {
                time.offset_ms = time.offset_ms.saturating_add(ahead);
            }
        } else if ahead < JUMP_MS {
            self.last_mut().offset_ms = offset_ms;
            self.merge();
        } else if self.times.len() <= TIMES_MAX {
            self.times.push(new);
        } else {
            *self.last_mut() = new;
        }
    }

    /// Merges the last two times if a correction has made them nearly equal.
    fn merge(&mut self) {
        if let [.., before, last] = &mut self.times[..]
            && last.offset_ms.saturating_sub(before.offset_ms) < JUMP_MS
        {
            before.offset_ms = last.offset_ms;
            self.times.pop();
        }
    }

    fn confirm_even(&mut self) -> Option<Event> {
        let by_ms = self.difference();
        if let Some(behind) = self.behind.take_if(|time| time.even_ms >= EVEN_MS) {
            self.times = vec![behind];
            return Some(Event::Confirmed { by_ms });
        }
        let latest = self.times.iter().rposition(|time| time.even_ms >= EVEN_MS);
        let latest = latest.filter(|at| *at > 0 && self.behind.is_none())?;
        let old = self.times[0].offset_ms;
        self.times.drain(..latest);
        let by_ms = self.times[0].offset_ms.saturating_sub(old);
        Some(Event::Confirmed { by_ms })
    }

    /// Processes the times `others` of nodes whose clocks have not jumped. The majority decides.
    fn record_peer_time(&mut self, others: &[Reading]) -> Option<Event> {
        if self.is_settled() {
            return None;
        }
        let by_ms = self.difference();
        let old = self.times[0].offset_ms;
        let current = old.saturating_add(by_ms);
        let mut agree = 0;
        let mut disagree = 0;
        for other in others {
            let to_new = other.offset().abs_diff(current);
            let to_old = other.offset().abs_diff(old);
            agree += usize::from(to_new < to_old && to_new <= AGREEMENT_MS.unsigned_abs());
            disagree += usize::from(to_old < to_new);
        }
        if agree > disagree {
            self.settle_at(current);
            return Some(Event::Confirmed { by_ms });
        }
        if disagree > agree {
            // The wall clock is wrong, even if it has not jumped for a long time.
            for time in self.times[1..].iter_mut().chain(&mut self.behind) {
                time.even_ms = 0;
            }
            if !std::mem::replace(&mut self.contradicted, true) {
                return Some(Event::Contradicted { by_ms });
            }
        }
        None
    }
}

impl Reading {
    fn offset(self) -> i64 {
        self.wall_ms.saturating_sub(self.steady_ms)
    }
}

#[cfg(test)]
mod tests;
