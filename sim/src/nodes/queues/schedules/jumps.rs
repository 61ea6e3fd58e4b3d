//! Makes wall clocks wrong, and reads them for the schedules. They are corrected whenever partitions heal.

use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::schedules::Clock;

use crate::nodes::queues::QueueEvent;
use crate::nodes::world::{DAY_MS, Event, START_MS, World};

const YEAR_MS: i64 = 365 * DAY_MS;
const HOUR_MS: i64 = DAY_MS / 24;

/// The errors that the clocks of one run can have. Their number is no multiple of 2 or 3, which select other properties of a seed.
/// An error of less than a minute is never noticed, so it is not mixed with larger ones.
const ERRORS_MS: [&[i64]; 11] = [
    &[],
    &[],
    &[YEAR_MS],
    &[],
    &[2 * DAY_MS, 30 * DAY_MS, YEAR_MS],
    &[-5_000, 5_000],
    &[70_000],
    &[-HOUR_MS],
    &[-30 * DAY_MS, YEAR_MS],
    &[70_000, YEAR_MS],
    &[-HOUR_MS, 70_000, YEAR_MS],
];

pub(super) struct Jumps {
    errors_ms: &'static [i64],
    /// Whether a node takes its wall clock for certain, as it does if that was wrong from its start, or has been confirmed.
    are_unnoticed: bool,
}

impl Jumps {
    pub(super) fn of_seed(seed: u64) -> Self {
        let row = usize::try_from(seed % ERRORS_MS.len() as u64).expect("an index");
        let errors_ms = ERRORS_MS[row];
        // A position forgets the early jobs of a small error that nobody has noticed, once a large one follows.
        let is_mixed = errors_ms.contains(&70_000) && errors_ms.contains(&YEAR_MS);
        Self {
            errors_ms,
            are_unnoticed: seed.is_multiple_of(3) && !is_mixed,
        }
    }

    pub(super) fn are_absent(&self) -> bool {
        self.errors_ms.is_empty()
    }
}

impl World {
    /// The clocks of one node or of all nodes jump.
    pub(in crate::nodes::queues) fn jump_for_schedules(&mut self) {
        let errors_ms = self.schedules().jumps.errors_ms;
        if self.is_calm() || errors_ms.is_empty() {
            return;
        }
        self.within(4_000, Event::Queue(QueueEvent::JumpClocks));
        let error_ms = self.random.pick(errors_ms);
        let mut ids = self.ids.clone();
        if self.random.per_mille(500) {
            ids = vec![self.random.pick(&ids)];
        }
        self.counts.clock_jumps += 1;
        self.note(format_args!("{ids:?} have clocks {error_ms} ms ahead"));
        for id in ids {
            self.node(id).offset.wall_ms = START_MS + error_ms;
        }
    }

    pub(super) fn clock_for_schedules(&mut self, id: NodeId) -> Clock {
        let now = self.read_clocks(id);
        if self.schedules().jumps.are_unnoticed {
            return Clock {
                earliest_ms: now.wall_ms,
                now_ms: now.wall_ms,
                latest_ms: now.wall_ms,
            };
        }
        let clock = &mut self.node(id).wall_clock;
        clock.observe(now);
        let times = clock.possible_times(now.steady_ms);
        Clock {
            earliest_ms: times.earliest_ms,
            now_ms: clock.due_time(now),
            latest_ms: times.latest_ms,
        }
    }
}
