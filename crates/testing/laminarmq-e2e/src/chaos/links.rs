//! Network faults: between the nodes, and between nodes and client.

use std::time::Duration;

use laminarmq_testkit::{Deadline, eventually};
use rand::RngExt;

use super::network::{End, Network};
use super::{Chaos, DELIVERIES_DURING_FAULT, TOPIC, id, others};

/// Maximum duration of a network fault where the test does not wait for a condition. An election begins 0.8
/// to 1.6 s after the last message of a leader, so there is one in some rounds only.
const CUT_MAX: Duration = Duration::from_secs(4);
/// Timeout until the other nodes lead the partitions of an isolated node.
const OTHERS_LEAD_SECONDS: u64 = 60;

impl Chaos {
    pub(super) fn one_way(&mut self) -> String {
        let from = self.often_a_leader();
        let to = self.other_than(from);
        self.network().cut(End::Node(from), End::Node(to));
        self.deliver_and_heal();
        format!("from node {} to node {}", id(from), id(to))
    }

    pub(super) fn two_apart(&mut self) -> String {
        let one = self.often_a_leader();
        let other = self.other_than(one);
        self.network().cut_both(End::Node(one), End::Node(other));
        self.deliver_and_heal();
        format!("nodes {} and {}", id(one), id(other))
    }

    pub(super) fn isolated(&mut self) -> String {
        let victim = self.a_leader();
        self.isolate(victim);
        self.wait_for_new_leaders(victim);
        self.deliver_and_heal();
        format!("node {}", id(victim))
    }

    pub(super) fn unreachable(&mut self) -> String {
        let victim = self.often_a_leader();
        self.isolate(victim);
        self.network().cut_both(End::Node(victim), End::Client);
        self.wait_for_new_leaders(victim);
        self.deliver_and_heal();
        format!("node {}", id(victim))
    }

    pub(super) fn all_apart(&mut self) -> String {
        for (one, other) in [(0, 1), (1, 2), (0, 2)] {
            self.network().cut_both(End::Node(one), End::Node(other));
        }
        self.let_pass(CUT_MAX);
        self.network().heal();
        self.deliver(DELIVERIES_DURING_FAULT);
        "until healed".to_owned()
    }

    fn network(&mut self) -> &mut Network {
        let surroundings = self.surroundings.as_mut();
        &mut surroundings.expect("the fault needs it").network
    }

    fn other_than(&mut self, place: usize) -> usize {
        others(place)[self.rng.random_range(0..2)]
    }

    fn isolate(&mut self, victim: usize) {
        for other in others(victim) {
            self.network().cut_both(End::Node(victim), End::Node(other));
        }
    }

    /// Sends until the other nodes lead all partitions. The isolated node must not acknowledge records
    /// meanwhile.
    fn wait_for_new_leaders(&mut self, victim: usize) {
        let others = others(victim);
        let deadline = Deadline::seconds(OTHERS_LEAD_SECONDS);
        eventually("the others lead", deadline, || {
            self.load.send();
            self.cluster.leaders_now(others[0], TOPIC, &others)
        });
    }

    fn deliver_and_heal(&mut self) {
        self.deliver(DELIVERIES_DURING_FAULT);
        self.let_pass(CUT_MAX);
        self.network().heal();
    }
}
