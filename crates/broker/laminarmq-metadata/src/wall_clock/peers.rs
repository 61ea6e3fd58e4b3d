//! Compares the wall clock with those of the other nodes. Clocks *agree* if they are at most [`JUMP_MS`] apart.
//!
//! | the clocks | the expiry is limited by | current timestamps reach up to |
//! |---|---|---|
//! | of a majority agree, and have not jumped | their time | their time |
//! | of all nodes are known | the earliest | the latest |
//! | otherwise | no time at all, for up to a day | the latest |
//!
//! All times here are offsets from the time since this node's boot, so what a node has told stays valid while it is down.

use super::{EVEN_MS, JUMP_MS, Reading};
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;

/// The time that another node has told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// Its wall clock, and the time since the boot of this node.
    pub time: Reading,
    /// Whether it has only one possible time.
    pub is_certain: bool,
}

/// `ahead_ms` is negative if this node's clock is behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disagreement {
    /// A majority agrees on another time.
    Outvoted { ahead_ms: i64 },
    /// No majority agrees. This node's clock differs most from that of `node`.
    Undecided { node: NodeId, ahead_ms: i64 },
}

impl Disagreement {
    pub fn ahead_ms(self) -> i64 {
        let (Self::Outvoted { ahead_ms } | Self::Undecided { ahead_ms, .. }) = self;
        ahead_ms
    }
}

/// Each time is set only if it does not agree with the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Comparison {
    pub(super) earliest_ms: Option<i64>,
    pub(super) majority_ms: Option<i64>,
    pub(super) latest_ms: Option<i64>,
    /// A node that has not told its time may be the one that is right.
    pub(super) is_incomplete: bool,
    pub(super) disagreement: Option<Disagreement>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Peers {
    claims: BTreeMap<NodeId, Option<Claim>>,
    /// The time since boot until which nodes that have not told their time hold back the expiry.
    waits_until_ms: i64,
}

impl Peers {
    pub(super) fn update(
        &mut self,
        nodes: impl IntoIterator<Item = NodeId>,
        claims: &[(NodeId, Claim)],
        steady_ms: i64,
    ) {
        let earlier = std::mem::take(&mut self.claims);
        for node in nodes {
            if !earlier.contains_key(&node) {
                self.waits_until_ms = steady_ms.saturating_add(EVEN_MS);
            }
            let new = claims.iter().find(|(teller, _)| *teller == node);
            let old = earlier.get(&node).copied().flatten();
            self.claims
                .insert(node, new.map(|(_, claim)| *claim).or(old));
        }
    }

    pub(super) fn stop_waiting(&mut self) {
        self.waits_until_ms = i64::MIN;
    }

    pub(super) fn compare(&self, own_ms: i64, is_settled: bool, steady_ms: i64) -> Comparison {
        let known = || self.claims.values().flatten();
        let offsets = || known().map(|claim| claim.time.offset());
        let certain = known().filter(|claim| claim.is_certain);
        let certain = certain.map(|claim| claim.time.offset());
        let confirmed = self.agreed(certain.chain(is_settled.then_some(own_ms)), own_ms);
        // Nodes that were all off for a weekend are uncertain, but tell which of them is wrong.
        let agreed = confirmed.or_else(|| self.agreed(offsets().chain([own_ms]), own_ms));
        let differs = |offset_ms: &i64| !agree(*offset_ms, own_ms);
        let has_unknown = self.claims.values().any(Option::is_none);
        Comparison {
            earliest_ms: confirmed.or(offsets().min()).filter(differs),
            majority_ms: agreed.filter(differs),
            latest_ms: agreed.or(offsets().max()).filter(differs),
            is_incomplete: confirmed.is_none() && has_unknown && steady_ms < self.waits_until_ms,
            disagreement: match agreed {
                Some(agreed_ms) => differs(&agreed_ms).then(|| Disagreement::Outvoted {
                    ahead_ms: own_ms.saturating_sub(agreed_ms),
                }),
                None => self.largest_difference(own_ms),
            },
        }
    }

    /// The time of a majority of all nodes whose clocks agree: `own_ms` if that agrees with all of them.
    fn agreed(&self, offsets: impl Iterator<Item = i64>, own_ms: i64) -> Option<i64> {
        let majority = self.claims.len().div_ceil(2) + 1;
        let mut offsets = Vec::from_iter(offsets);
        offsets.sort_unstable();
        let spans = offsets
            .windows(majority)
            .map(|group| [group[0], group[majority - 1]]);
        let mut agreeing = spans.filter(|[first, last]| agree(*first, *last));
        let includes_own = |span: [i64; 2]| span.iter().all(|end| agree(*end, own_ms));
        if agreeing.clone().any(includes_own) {
            return Some(own_ms);
        }
        agreeing.next().map(|[first, _]| first)
    }

    fn largest_difference(&self, own_ms: i64) -> Option<Disagreement> {
        let claims = self.claims.iter();
        let offsets =
            claims.filter_map(|(node, claim)| Some((*node, claim.as_ref()?.time.offset())));
        let (node, offset_ms) = offsets.max_by_key(|(_, offset_ms)| offset_ms.abs_diff(own_ms))?;
        (!agree(offset_ms, own_ms)).then(|| Disagreement::Undecided {
            node,
            ahead_ms: own_ms.saturating_sub(offset_ms),
        })
    }
}

fn agree(one_ms: i64, other_ms: i64) -> bool {
    one_ms.abs_diff(other_ms) <= JUMP_MS.unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::super::{Times, WallClock};
    use super::*;

    const NOW: i64 = 1_900_000_000_000;
    const HOUR: i64 = 3_600_000;

    fn at(wall_ms: i64) -> Reading {
        Reading {
            wall_ms,
            steady_ms: 0,
        }
    }

    /// Takes the error of each clock in hours; `None` for a node that has not told its time.
    fn compared(own: i64, others: &[Option<i64>]) -> WallClock {
        let nodes = Vec::from_iter((2..).filter_map(NodeId::new).take(others.len()));
        let claim = |hours: i64| Claim {
            time: at(NOW + hours * HOUR),
            is_certain: true,
        };
        let claims = nodes.iter().zip(others);
        let claims = claims.filter_map(|(node, hours)| Some((*node, claim((*hours)?))));
        let mut clock = WallClock::new(at(NOW + own * HOUR));
        clock.compare(nodes.clone(), &Vec::from_iter(claims));
        clock
    }

    #[test]
    fn wrong_clock_expires_nothing_early_and_rejects_nothing_current() {
        // The own error, the others, the earliest, present and latest time, and whether the node is named.
        let cases: [(i64, &[_], [i64; 3], bool); 10] = [
            (8, &[], [8, 8, 8], false),
            (8, &[Some(0), Some(0)], [0, 0, 8], true),
            (-5, &[Some(0), Some(0)], [-5, 0, 0], true),
            (0, &[Some(0), Some(8)], [0, 0, 0], false),
            (0, &[Some(0), Some(-5)], [0, 0, 0], false),
            (0, &[Some(0), None], [0, 0, 0], false),
            (8, &[Some(0)], [0, 8, 8], true),
            (0, &[Some(8)], [0, 0, 8], true),
            (0, &[Some(-5)], [-5, 0, 0], true),
            (8, &[Some(0), Some(100)], [0, 8, 100], true),
        ];
        for (own, others, expected, is_named) in cases {
            let clock = compared(own, others);
            let [earliest_ms, present_ms, latest_ms] = expected.map(|hours| NOW + hours * HOUR);
            let is_outvoted = matches!(clock.disagreement(), Some(Disagreement::Outvoted { .. }));
            let expected = Times {
                earliest_ms,
                present_ms,
                stamp_ms: if is_outvoted { present_ms } else { latest_ms },
                latest_ms,
            };
            assert_eq!(clock.possible_times(0), expected, "{own} {others:?}");
            assert_eq!(clock.due_time(at(NOW + own * HOUR)), present_ms);
            assert_eq!(clock.disagreement().is_some(), is_named, "{own} {others:?}");
        }
    }

    #[test]
    fn unknown_clocks_hold_back_the_expiry_for_a_day_or_until_it_is_confirmed() {
        for others in [&[None][..], &[None, None], &[Some(100), None]] {
            assert_eq!(compared(8, others).possible_times(0).earliest_ms, 0);
        }
        let mut clock = compared(0, &[None]);
        assert!(clock.is_unconfirmed());
        let mut confirmed = clock.clone();
        assert_eq!(confirmed.confirm(), Ok(()));
        confirmed.compare(NodeId::new(2), &[]);
        assert_eq!(confirmed.possible_times(0).earliest_ms, NOW);

        clock.observe(Reading {
            wall_ms: NOW + EVEN_MS,
            steady_ms: EVEN_MS,
        });
        clock.compare(NodeId::new(2), &[]);
        assert_eq!(clock.possible_times(EVEN_MS).earliest_ms, NOW + EVEN_MS);
    }

    #[test]
    fn claim_lasts_until_its_node_is_removed_and_forbids_a_confirmation() {
        let mut clock = compared(8, &[Some(0)]);
        clock.compare(NodeId::new(2), &[]);
        assert_eq!(
            clock.confirm().map_err(Disagreement::ahead_ms),
            Err(8 * HOUR)
        );
        assert_eq!(clock.possible_times(0).earliest_ms, NOW);
        clock.compare(None, &[]);
        assert_eq!(clock.possible_times(0).earliest_ms, NOW + 8 * HOUR);
    }
}
