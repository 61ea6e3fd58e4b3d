//! Flow control: limits the bytes of entries in flight to each peer.
//!
//! The raft crate limits the number of messages in flight, not their size. This module counts the bytes. If a peer is
//! at the limit, its window is set to the number of messages in flight, which pauses it until replies arrive. One round
//! may add as much as [`Store`](super::store::Store) allows for a round, so at most twice the limit and one entry are
//! in flight to a peer.
//!
//! A peer that is catching up has a smaller window. This limits how much its disk syncs at once, so that other syncs on
//! the same disk do not wait long; see [`FollowerState`].

use std::collections::{BTreeMap, VecDeque};

use raft::{ProgressState, Raft, StateRole, Storage};

use super::catch_up::{Bounds, FollowerState, Seen};
use crate::config::INFLIGHT_APPENDS_MAX;
use crate::{PeerBody, PeerMessage, ReplicaId};

/// Ticks after an election during which only little data can have been written in the new term.
const NEW_FOR_TICKS: u32 = 16;

pub(super) struct FlowControl {
    bounds: Bounds,
    led: Led,
    peers: BTreeMap<ReplicaId, Window>,
    /// The state of the peers that receive pipelined appends.
    states: BTreeMap<ReplicaId, FollowerState>,
}

/// The current or latest term of this replica as leader.
#[derive(Clone, Copy, Default)]
struct Led {
    /// The first entry of the term.
    first: u64,
    ticks: u32,
}

impl Led {
    /// Whether a peer that has all entries up to `matched` lacks only entries that were written moments ago, in a new
    /// term.
    fn wrote_all_after(self, matched: u64) -> bool {
        self.ticks <= NEW_FOR_TICKS && matched + 1 >= self.first
    }
}

#[derive(Default)]
struct Window {
    /// (index, bytes) of the appends in flight, in order.
    out: VecDeque<(u64, u64)>,
    bytes: u64,
    /// Mean size in bytes of recent appends, or more; not 0. It decreases by at most a quarter per message: one small
    /// entry at the start of a term among large ones does not predict the size of the missing entries.
    mean: Option<u64>,
    /// The maximum number of messages in flight, if it is below [`INFLIGHT_APPENDS_MAX`].
    bounded: Option<usize>,
}

impl Window {
    /// Updates the mean size after an append was sent.
    fn weigh(&mut self) {
        let mean = self.bytes / self.out.len() as u64;
        let before = self.mean.unwrap_or(1);
        self.mean = Some(mean.max(before - before / 4));
    }
}

impl FlowControl {
    pub(super) fn new(bytes_max: u64, catch_up_bytes: u64) -> Self {
        let max = bytes_max.max(1);
        let catch_up = catch_up_bytes.clamp(1, max);
        Self {
            bounds: Bounds { catch_up, max },
            led: Led::default(),
            peers: BTreeMap::new(),
            states: BTreeMap::new(),
        }
    }

    pub(super) fn bytes_max(&self) -> u64 {
        self.bounds.max
    }

    /// This replica became the leader; `first` is the first entry of its term.
    pub(super) fn lead(&mut self, first: u64) {
        self.led = Led { first, ticks: 0 };
    }

    /// Whether a peer is catching up.
    pub(super) fn is_behind(&self, id: ReplicaId) -> bool {
        matches!(self.states.get(&id), Some(FollowerState::CatchingUp(_)))
    }

    /// The number of appends that may still be sent to a peer; at least one.
    pub(super) fn free_appends(&self, id: ReplicaId) -> u64 {
        let free = |window: &Window| {
            window
                .bounded
                .unwrap_or(INFLIGHT_APPENDS_MAX)
                .saturating_sub(window.out.len())
        };
        self.peers.get(&id).map_or(1, free).max(1) as u64
    }

    /// Counts a message that is about to be sent.
    pub(super) fn sent(&mut self, to: ReplicaId, message: &PeerMessage) {
        let PeerBody::Append { entries, .. } = &message.body else {
            return;
        };
        let Some(last) = entries.last() else { return };
        let bytes = entries.iter().map(|entry| entry.payload.len() as u64).sum();
        let window = self.peers.entry(to).or_default();
        window.out.push_back((last.index.get(), bytes));
        window.bytes += bytes;
        window.weigh();
    }

    /// Processes a tick: updates which peers are catching up, and their windows.
    pub(super) fn tick<T: Storage>(&mut self, raft: &Raft<T>) {
        if raft.state != StateRole::Leader {
            self.states.clear();
            return;
        }
        self.led.ticks = self.led.ticks.saturating_add(1);
        let last = raft.raft_log.last_index();
        let before = std::mem::take(&mut self.states);
        for (&id, progress) in raft.prs().iter().filter(|(id, _)| **id != raft.id) {
            let id = ReplicaId(id);
            let seen = Seen {
                state: progress.state,
                matched: progress.matched,
                last,
                mean: self.peers.get(&id).and_then(|window| window.mean),
                lacks_new_only: self.led.wrote_all_after(progress.matched),
            };
            let state = FollowerState::after(before.get(&id).copied(), seen, self.bounds);
            self.states.extend(state.map(|state| (id, state)));
        }
    }

    /// Processes acknowledged appends, and pauses or resumes peers accordingly.
    pub(super) fn settle<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let Self {
            bounds,
            led,
            peers,
            states,
        } = self;
        peers.retain(|id, window| {
            let Some(progress) = raft.prs().get(id.get()) else {
                return false;
            };
            if progress.state != ProgressState::Replicate {
                // In the probe state, one message is in flight at a time, and all earlier ones
                // count as lost.
                *window = Window {
                    mean: window.mean,
                    bounded: window.bounded,
                    ..Window::default()
                };
            }
            while window
                .out
                .front()
                .is_some_and(|&(index, _)| index <= progress.matched)
            {
                let (_, bytes) = window.out.pop_front().expect("just looked at");
                window.bytes -= bytes;
            }
            let at_most = match states.get(id) {
                Some(FollowerState::CaughtUp) => None,
                Some(FollowerState::CatchingUp(catching_up)) => Some(catching_up.window),
                None if led.wrote_all_after(progress.matched) => None,
                // Before the first tick in this state.
                None => Some(bounds.catch_up),
            };
            let cap = match at_most {
                // Uses the mean size of earlier appends, since a round fills the whole window.
                Some(bytes) => messages(bytes / window.mean.unwrap_or(bytes)),
                None if window.bytes >= bounds.max => messages(window.out.len() as u64),
                None => INFLIGHT_APPENDS_MAX,
            };
            if window.bounded.is_some() || cap < INFLIGHT_APPENDS_MAX {
                raft.adjust_max_inflight_msgs(id.get(), cap);
            }
            window.bounded = (cap < INFLIGHT_APPENDS_MAX).then_some(cap);
            window.bounded.is_some() || window.mean.is_some()
        });
    }
}

fn messages(count: u64) -> usize {
    usize::try_from(count)
        .unwrap_or(INFLIGHT_APPENDS_MAX)
        .clamp(1, INFLIGHT_APPENDS_MAX)
}

#[cfg(test)]
mod tests;
