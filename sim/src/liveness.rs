//! Node liveness, on which quiescence depends: each node sends heartbeats to the others, and detects unreachable
//! nodes. The broker does the same for all groups of a node.

use crate::checkers::Broken;
use crate::cluster::{Cluster, Event};
use laminarmq_replica::ReplicaId;
use std::collections::BTreeMap;

/// Ticks between two heartbeats of a node.
const HEARTBEAT_TICKS: u64 = 2;
/// A node without heartbeats for this number of ticks is unreachable.
pub(crate) const NODE_TIMEOUT_TICKS: u32 = 6;

/// The last heartbeats that a node has received.
#[derive(Default)]
pub(crate) struct Liveness {
    ticks: u64,
    last_heartbeats: BTreeMap<u64, u64>,
}

impl Liveness {
    fn is_unreachable(&self, id: u64) -> bool {
        let last = self.last_heartbeats.get(&id).copied().unwrap_or(0);
        self.ticks - last >= NODE_TIMEOUT_TICKS.into()
    }
}

impl Cluster {
    /// One tick of a node that is up.
    pub(crate) fn tick(&mut self, id: u64) -> Result<(), Broken> {
        let others: Vec<_> = self.nodes.keys().copied().filter(|it| *it != id).collect();
        let up = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut());
        let up = up.expect("it ticks while it is up");
        up.liveness.ticks += 1;
        let sends_heartbeats = up.liveness.ticks.is_multiple_of(HEARTBEAT_TICKS);
        let members = up.replica.members();
        let is_missing = |other: &&u64| {
            members.contains(ReplicaId(**other)) && up.liveness.is_unreachable(**other)
        };
        let missing = others.iter().find(is_missing).copied();
        let is_quiesced = up.replica.is_quiesced();
        if let Some(missing) = missing.filter(|_| is_quiesced) {
            up.replica.unquiesce(NODE_TIMEOUT_TICKS);
            self.counts.unreachable_while_quiesced += 1;
            self.note(format_args!("{id}: node {missing} is unreachable"));
        }
        let up = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut());
        let up = up.expect("it is up");
        let (replica, liveness) = (&mut up.replica, &up.liveness);
        if missing.is_some() {
            replica.suspect(|other| liveness.is_unreachable(other.get()));
        }
        if replica.waits_for_room() {
            self.counts.ticks_on_full_disk += 1;
            replica.retry();
        }
        replica.tick();
        if sends_heartbeats {
            self.send_heartbeats(id, &others);
        }
        self.pump(id)
    }

    fn send_heartbeats(&mut self, from: u64, others: &[u64]) {
        let now = self.clock.now();
        for &to in others {
            for arrival in self.network.send(from, to, now, &mut self.counts) {
                self.clock.at(arrival, Event::Heartbeat { from, to });
            }
        }
    }

    pub(crate) fn on_heartbeat(&mut self, from: u64, to: u64) {
        if self.network.is_blocked(from, to) {
            self.counts.blocked += 1;
        } else if let Some(up) = self.nodes.get_mut(&to).and_then(|node| node.up.as_mut()) {
            let ticks = up.liveness.ticks;
            up.liveness.last_heartbeats.insert(from, ticks);
        }
    }

    /// Records when a replica is quiesced.
    pub(crate) fn record_quiescence(&mut self, id: u64) {
        let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut()) else {
            return;
        };
        let is_quiesced = up.replica.is_quiesced();
        if std::mem::replace(&mut up.was_quiesced, is_quiesced) != is_quiesced {
            let is_leader = up.replica.is_leader();
            self.counts.quiesced += u64::from(is_quiesced && is_leader);
            self.note(format_args!(
                "{id} {}",
                if is_quiesced {
                    "is quiesced"
                } else {
                    "is active"
                }
            ));
        }
    }

    /// Clients pause for a short time.
    pub(crate) fn pause_clients(&mut self) {
        let lasts = self.timing.between(200, 1_500) * 1000;
        self.quiet_until = self.clock.now().after_micros(lasts);
        let pause = self.timing.between(2_000, 6_000) * 1000;
        self.clock.in_micros(pause, Event::PauseClients);
    }
}
