//! Disk faults.
//!
//! A broker with a full disk keeps running: it rejects new records, transfers its leaderships, and catches up
//! when there is free space again.

use std::time::Duration;

use rand::RngExt;

use super::{Chaos, DELIVERIES_DURING_FAULT, Disk, id, others};

/// So short that the broker often needs no space meanwhile.
const MOMENT_MAX: Duration = Duration::from_millis(40);
/// So long that the broker detects the full disk and transfers its leaderships.
const WHILE_MAX: Duration = Duration::from_secs(3);

impl Chaos {
    pub(super) fn disk_full(&mut self) -> String {
        let victim = self.often_a_leader();
        let bytes = self.disk(victim).fill();
        self.deliver(DELIVERIES_DURING_FAULT);
        let again = if self.rng.random() {
            self.cluster.brokers[victim].kill9();
            // The space that the broker has released.
            self.disk(victim).fill();
            self.restart(&[victim]);
            self.deliver(DELIVERIES_DURING_FAULT);
            "; restarted without free space"
        } else {
            ""
        };
        self.disk(victim).free();
        format!("node {}, {} KiB filled{again}", id(victim), bytes >> 10)
    }

    pub(super) fn disk_full_for_a_moment(&mut self) -> String {
        let victim = self.often_a_leader();
        self.disk(victim).fill();
        self.let_pass(MOMENT_MAX);
        self.disk(victim).free();
        self.deliver(DELIVERIES_DURING_FAULT);
        format!("node {}", id(victim))
    }

    pub(super) fn two_disks_full(&mut self) -> String {
        let left = self.any_place();
        for place in others(left) {
            self.disk(place).fill();
        }
        self.let_pass(WHILE_MAX);
        for place in others(left) {
            self.disk(place).free();
        }
        self.deliver(DELIVERIES_DURING_FAULT);
        format!("all but node {}", id(left))
    }

    fn disk(&self, place: usize) -> &Disk {
        let surroundings = self.surroundings.as_ref();
        &surroundings.expect("the fault needs it").disks[place]
    }
}
