//! Checks the deliveries of a queue with a rate, by the true times at which its leaders respond.
//!
//! A replaced leader may learn of a commit arbitrarily late. So its last responses count only against the burst.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::checkers::Broken;
use crate::clock::Time;

/// Nodes read their clocks in whole milliseconds.
const ROUNDING_MILLIS: u64 = 1;

pub(super) struct RateChecker {
    per_second: u64,
    burst: u64,
    /// One for each delivery, ascending.
    times: Vec<Time>,
    terms: BTreeMap<u32, Term>,
    /// The highest term that has had a leader.
    led_term: u32,
}

#[derive(Default)]
struct Term {
    /// When a replica has first reported it.
    start: Time,
    deliveries: u64,
    /// Of those, after the election of a successor.
    late_deliveries: u64,
}

impl RateChecker {
    pub(super) fn new(per_second: u64, burst: u64) -> Self {
        Self {
            per_second,
            burst,
            times: Vec::new(),
            terms: BTreeMap::new(),
            led_term: 0,
        }
    }

    pub(super) fn term_seen(&mut self, term: u32, has_leader: bool, now: Time) {
        self.terms.entry(term).or_insert(Term {
            start: now,
            ..Term::default()
        });
        if has_leader {
            self.led_term = self.led_term.max(term);
        }
    }

    /// Returns whether it is the first delivery of a leader that has followed another one with deliveries.
    pub(super) fn delivered(&mut self, term: u32, now: Time) -> Result<bool, Broken> {
        let leader = self.terms.get_mut(&term).expect("its leader has a status");
        leader.deliveries += 1;
        let millis = now.millis() - leader.start.millis();
        if leader.deliveries > (millis + ROUNDING_MILLIS) * self.per_second / 1000 {
            return Err(format!(
                "the leader of term {term} has begun with a credit: {} deliveries in {millis} ms",
                leader.deliveries
            ));
        }
        if term < self.led_term {
            leader.late_deliveries += 1;
            if leader.late_deliveries > self.burst {
                return Err(format!("the replaced leader of term {term} delivers on"));
            }
            return Ok(false);
        }
        let is_takeover = leader.deliveries == 1 && !self.times.is_empty();
        self.times.push(now);
        let is_recent = |time: &&Time| time.after_millis(1000 - ROUNDING_MILLIS) > now;
        let count = self.times.iter().rev().take_while(is_recent).count() as u64;
        if count > self.per_second + self.burst {
            return Err(format!(
                "one second has {count} deliveries, with a rate of {}/s and a burst of {}",
                self.per_second, self.burst
            ));
        }
        Ok(is_takeover)
    }

    pub(super) fn deliveries_in(&self, period: &Range<Time>) -> u64 {
        let times = self.times.iter();
        times.filter(|time| period.contains(time)).count() as u64
    }

    pub(super) fn deliveries_of_last_leader(&self) -> u64 {
        (self.terms.get(&self.led_term)).map_or(0, |term| term.deliveries)
    }
}
