//! Wall clocks that are wrong from the start, and the comparison of the clocks between nodes.

use laminarmq_metadata::wall_clock::{Claim, Reading, WallClock};
use laminarmq_types::ids::NodeId;

use super::world::{DAY_MS, World};

/// The errors of clocks. Records of the simulator expire a day after the start, so each of the positive ones would delete them.
const ERRORS_MS: [i64; 5] = [
    2 * DAY_MS,
    -30 * DAY_MS,
    365 * DAY_MS,
    -DAY_MS / 4,
    9 * DAY_MS,
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClockFaults {
    /// Single clocks jump, as one of many faults.
    AmongOthers,
    /// At each fault, all clocks jump.
    OnlyJumps,
    /// No clock jumps.
    WrongFromStart,
    /// Only the scenario itself sets clocks.
    OfScenario,
}

impl World {
    /// At least one clock stays right, and no two have the same error: a wrong majority is not told from a right one.
    pub(super) fn set_wrong_clocks(&mut self) {
        self.clock_faults = ClockFaults::WrongFromStart;
        let right = self.random.pick(&self.ids);
        let first_error = self.random.pick(&[0, 1, 2, 3, 4]);
        let errors = ERRORS_MS.iter().cycle().skip(first_error);
        for (id, error_ms) in self.others(right).into_iter().zip(errors) {
            if self.counts.wrong_clocks == 0 || self.random.per_mille(300) {
                self.counts.wrong_clocks += 1;
                self.node(id).offset.wall_ms += error_ms;
                self.note(format_args!("{id}'s clock is wrong by {error_ms} ms"));
            }
        }
    }

    pub(super) fn read_clocks(&self, id: NodeId) -> Reading {
        let elapsed = self.clock.now().millis().cast_signed();
        let offset = self.nodes[&id].offset;
        Reading {
            wall_ms: offset.wall_ms + elapsed,
            steady_ms: offset.steady_ms + elapsed,
        }
    }

    /// A process that starts knows no other clock, and its own has never jumped.
    pub(super) fn forget_clocks(&mut self, id: NodeId) {
        if self.clock_faults == ClockFaults::WrongFromStart {
            let mut clock = WallClock::new(self.read_clocks(id));
            clock.compare(self.others(id), &[]);
            self.node(id).wall_clock = clock;
        }
    }

    /// Asks the nodes that run and are reached. A third of the requests is lost.
    pub(super) fn compare_clocks(&mut self, id: NodeId) {
        if self.clock_faults == ClockFaults::AmongOthers {
            return;
        }
        let now = self.read_clocks(id);
        let others = self.others(id);
        let mut claims = Vec::new();
        for &other in &others {
            if self.engine(other).is_some() && self.reaches(id, other) && self.random.per_mille(667)
            {
                claims.push((other, self.claim_of(other, now.steady_ms)));
            }
        }
        let clock = &mut self.node(id).wall_clock;
        clock.observe(now);
        clock.compare(others, &claims);
    }

    fn claim_of(&mut self, id: NodeId, steady_ms: i64) -> Claim {
        let now = self.read_clocks(id);
        let clock = &mut self.node(id).wall_clock;
        clock.observe(now);
        let (_, wall_ms) = clock.range(now.steady_ms);
        Claim {
            time: Reading { wall_ms, steady_ms },
            is_certain: clock.is_settled(),
        }
    }
}
