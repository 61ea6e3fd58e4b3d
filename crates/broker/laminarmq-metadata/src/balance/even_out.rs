//! Evens out the numbers of replicas or leaders by moves, and then their bytes by exchanges, which keep the numbers.
//!
//! Each step lowers the higher one of two loads, so planning ends, and the next plan does not undo it.

use super::layout::{Layout, Load, Role};
use std::collections::BTreeSet;

/// Numbers of partitions that differ by less than this are even.
const COUNT_TOLERANCE_PERCENT: i128 = 2;

/// A node may have this much more than its share of the bytes. Sizes change all the time, and exchanges copy data.
const BYTES_TOLERANCE_PERCENT: i128 = 12;

/// Smaller differences of bytes are ignored.
const BYTES_MIN: i128 = 1 << 20;

/// Number of partitions among which a move chooses.
const SAMPLE: usize = 64;

impl Layout<'_> {
    pub(super) fn even_out(&mut self, role: Role) {
        // Pairs of nodes between which nothing can move. They are not searched again.
        let mut exhausted = BTreeSet::new();
        while let Some((at, from, to)) = self.next_move(role, &mut exhausted) {
            self.shift(at, from, to);
        }
        exhausted.clear();
        while let Some(([large, small], from, to)) = self.next_exchange(role, &mut exhausted) {
            self.shift(large, from, to);
            self.shift(small, to, from);
        }
    }

    fn ranked(&self, role: Role, level: impl Fn(&Load) -> i128) -> Vec<(u32, &Load)> {
        let mut ranked: Vec<_> = self
            .loads(role)
            .iter()
            .map(|(node, load)| (*node, load))
            .collect();
        ranked.sort_by_cached_key(|(_, load)| (level(load), load.byte_level()));
        ranked
    }

    fn candidates(&self, role: Role, from: u32, to: u32) -> impl Iterator<Item = usize> {
        let all = self.loads(role)[&from].partitions.iter().copied();
        all.filter(move |at| self.may_shift(role, *at, from, to))
    }

    fn next_move(
        &self,
        role: Role,
        exhausted: &mut BTreeSet<(u32, u32)>,
    ) -> Option<(usize, u32, u32)> {
        let donors = self.ranked(role, |it| it.count_level(0));
        for (to, receiver) in self.ranked(role, |it| it.count_level(1)) {
            let least = receiver.count_level(1) * (100 + COUNT_TOLERANCE_PERCENT) / 100;
            for &(from, donor) in donors
                .iter()
                .rev()
                .take_while(|(_, it)| it.count_level(0) > least)
            {
                if exhausted.contains(&(from, to)) {
                    continue;
                }
                // With partitions of this size, the bytes are even when the numbers are.
                let ideal = (donor.byte_level() - receiver.byte_level())
                    / (donor.count_level(0) - receiver.count_level(0));
                let best = self
                    .candidates(role, from, to)
                    .take(SAMPLE)
                    .min_by_key(|at| {
                        let it = &self.partitions[*at];
                        let adds_copy =
                            it.partition.nodes.contains(&from) && !it.partition.nodes.contains(&to);
                        let of_topic = receiver.of_topic(it.topic) - donor.of_topic(it.topic);
                        (adds_copy, of_topic, (it.bytes - ideal).abs())
                    });
                match best {
                    Some(at) => return Some((at, from, to)),
                    None => exhausted.insert((from, to)),
                };
            }
        }
        None
    }

    fn next_exchange(
        &self,
        role: Role,
        exhausted: &mut BTreeSet<(u32, u32)>,
    ) -> Option<([usize; 2], u32, u32)> {
        let ranked = self.ranked(role, Load::byte_level);
        let (bytes, weight) = ranked
            .iter()
            .fold((0, 0), |sum, (_, it)| (sum.0 + it.bytes, sum.1 + it.weight));
        let size = |at: usize| self.partitions[at].bytes;
        for &(from, donor) in ranked.iter().rev() {
            let share = bytes * donor.weight / weight;
            if donor.bytes - share <= BYTES_MIN.max(share * BYTES_TOLERANCE_PERCENT / 100) {
                continue;
            }
            for &(to, receiver) in &ranked {
                // The difference of sizes that makes the two nodes even.
                let ideal = (donor.bytes * receiver.weight - receiver.bytes * donor.weight)
                    / (donor.weight + receiver.weight);
                // From this difference on, the receiver would be as loaded as the donor is now.
                let limit = donor.bytes * receiver.weight / donor.weight - receiver.bytes;
                if ideal <= 0 || exhausted.contains(&(from, to)) {
                    continue;
                }
                let small = self.candidates(role, to, from).min_by_key(|at| size(*at));
                let pair = small.and_then(|small| {
                    // An exchange of similar partitions, or one that only swaps the two loads, is not worth its copies.
                    let is_useful = |at: &usize| {
                        size(*at) > size(small) * 5 / 4 && size(*at) - size(small) < limit * 3 / 4
                    };
                    let useful = self.candidates(role, from, to).filter(is_useful);
                    let large = useful.min_by_key(|at| (size(*at) - size(small) - ideal).abs())?;
                    (size(large) - size(small) > ideal / 1000).then_some([large, small])
                });
                match pair {
                    Some(pair) => return Some((pair, from, to)),
                    None => exhausted.insert((from, to)),
                };
            }
        }
        None
    }
}
