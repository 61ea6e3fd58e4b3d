//! Tests of clock jumps, and a random walk that is compared with the true time.

use super::*;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// A day in 2026.
const NOW: i64 = 1_790_000_000_000;

/// A host with its clocks.
struct Machine {
    wall_ms: i64,
    steady_ms: i64,
    clock: WallClock,
}

impl Machine {
    fn new(wall_ms: i64) -> Self {
        let steady_ms = 5 * MINUTE;
        let clock = WallClock::new(Reading { wall_ms, steady_ms });
        Self {
            wall_ms,
            steady_ms,
            clock,
        }
    }

    fn read(&mut self) -> Option<Event> {
        self.clock.observe(Reading {
            wall_ms: self.wall_ms,
            steady_ms: self.steady_ms,
        })
    }

    /// Advances both clocks.
    fn run(&mut self, ms: i64) -> Option<Event> {
        self.wall_ms += ms;
        self.steady_ms += ms;
        self.read()
    }

    fn jump(&mut self, ms: i64) -> Option<Event> {
        self.wall_ms += ms;
        self.read()
    }

    /// Reboots the host. Its wall clock shows `wall_ms` afterwards.
    fn reboot(&mut self, wall_ms: i64) -> Option<Event> {
        let steady_ms = MINUTE;
        let (times, behind) = self.clock.times();
        let moved = self.steady_ms - steady_ms;
        let at_boot = |time: &Time| Time {
            offset_ms: time.offset_ms + moved,
            ..*time
        };
        let times = times.iter().map(at_boot).collect();
        self.clock = WallClock::restore(times, behind.map(at_boot), steady_ms, true);
        (self.wall_ms, self.steady_ms) = (wall_ms, steady_ms);
        self.read()
    }

    /// The earliest and the latest possible time, relative to the wall clock.
    fn range(&self) -> (i64, i64) {
        let (earliest, latest) = self.clock.range(self.steady_ms);
        (earliest - self.wall_ms, latest - self.wall_ms)
    }

    fn record_peer_time(&mut self, others: &[i64]) -> Option<Event> {
        let steady_ms = self.steady_ms;
        let others = others.iter().map(|&wall_ms| Reading { wall_ms, steady_ms });
        self.clock.record_peer_time(&others.collect::<Vec<_>>())
    }
}

#[test]
fn forward_jump_is_confirmed_after_a_day() {
    let mut machine = Machine::new(NOW);
    assert_eq!(machine.run(HOUR), None);
    assert_eq!(machine.range(), (0, 0));
    assert_eq!(
        machine.jump(9 * DAY),
        Some(Event::Jumped { by_ms: 9 * DAY })
    );
    assert_eq!(machine.range(), (-9 * DAY, 0));
    assert_eq!(machine.run(DAY - 1), None);
    assert_eq!(machine.range(), (-9 * DAY, 0));
    assert_eq!(machine.run(1), Some(Event::Confirmed { by_ms: 9 * DAY }));
    assert_eq!(machine.range(), (0, 0));
}

#[test]
fn backward_jump_is_confirmed_after_a_day() {
    let mut machine = Machine::new(NOW);
    assert_eq!(
        machine.jump(-9 * DAY),
        Some(Event::Jumped { by_ms: -9 * DAY })
    );
    assert_eq!(machine.range(), (0, 9 * DAY));
    assert_eq!(machine.run(DAY - 1), None);
    assert_eq!(machine.run(1), Some(Event::Confirmed { by_ms: -9 * DAY }));
    assert_eq!(machine.range(), (0, 0));
}

#[test]
fn corrected_clock_has_one_possible_time() {
    let mut machine = Machine::new(NOW);
    for by_ms in [9 * DAY, -9 * DAY, -NOW, 70 * 365 * DAY] {
        assert_eq!(machine.jump(by_ms), Some(Event::Jumped { by_ms }));
        machine.run(23 * HOUR);
        assert_eq!(machine.jump(50 - by_ms), Some(Event::Returned));
        assert_eq!(machine.range(), (0, 0));
    }
}

#[test]
fn small_clock_corrections_are_not_jumps() {
    let mut machine = Machine::new(NOW);
    for _ in 0..1_000 {
        assert_eq!(machine.jump(JUMP_MS - 1), None);
        assert_eq!(machine.jump(-100), None);
        assert_eq!(machine.run(10_000), None);
        assert_eq!(machine.range(), (0, 0));
    }
}

#[test]
fn range_of_times_covers_all_jumps() {
    let mut machine = Machine::new(NOW);
    machine.jump(2 * DAY);
    machine.run(HOUR);
    assert_eq!(
        machine.jump(3 * DAY),
        Some(Event::Jumped { by_ms: 5 * DAY })
    );
    assert_eq!(machine.range(), (-5 * DAY, 0));
    // The clock is now behind the times after both jumps.
    assert_eq!(machine.jump(-4 * DAY), Some(Event::Jumped { by_ms: DAY }));
    machine.run(23 * HOUR);
    assert_eq!(
        machine.range(),
        (-DAY, 0),
        "no time is confirmed by another"
    );
    assert_eq!(machine.run(HOUR), Some(Event::Confirmed { by_ms: DAY }));
}

#[test]
fn clock_that_starts_in_1970_is_corrected() {
    // The clock starts at 1970, without and then with a saved time. It is corrected a minute later.
    let mut machine = Machine::new(0);
    machine.run(MINUTE);
    machine.jump(NOW);
    assert_eq!(machine.range(), (-NOW, 0));
    assert_eq!(machine.run(DAY), Some(Event::Confirmed { by_ms: NOW }));
    let off = machine.wall_ms + 10 * MINUTE;
    assert!(matches!(machine.reboot(0), Some(Event::Jumped { .. })));
    assert_eq!(
        machine.range(),
        (0, off - 10 * MINUTE),
        "it limits no timestamps of now"
    );
    machine.run(MINUTE);
    assert_eq!(
        machine.jump(off),
        Some(Event::Returned),
        "it was off for some minutes"
    );
    assert_eq!(machine.range(), (0, 0));
}

#[test]
fn long_downtime_is_confirmed_after_a_day() {
    let mut machine = Machine::new(NOW);
    machine.run(DAY);
    let wall_ms = machine.wall_ms;
    assert_eq!(machine.reboot(wall_ms + DOWNTIME_MAX_MS), None);
    assert_eq!(machine.range(), (0, 0));
    let year = 365 * DAY;
    let wall_ms = machine.wall_ms;
    assert_eq!(
        machine.reboot(wall_ms + year),
        Some(Event::Jumped { by_ms: year })
    );
    assert_eq!(machine.range(), (-year, 0));
    assert_eq!(machine.run(DAY), Some(Event::Confirmed { by_ms: year }));
}

#[test]
fn nightly_downtime_keeps_range_small() {
    for shows_1970_at_first in [false, true] {
        let mut machine = Machine::new(NOW);
        for _ in 0..100 {
            machine.run(8 * HOUR);
            let (earliest, latest) = machine.range();
            assert!(
                earliest >= -3 * 16 * HOUR && latest == 0,
                "{earliest} {latest}"
            );
            let on = machine.wall_ms + 16 * HOUR;
            if shows_1970_at_first {
                machine.reboot(0);
                machine.run(MINUTE);
                machine.jump(on - MINUTE);
            } else {
                machine.reboot(on);
            }
        }
    }
}

#[test]
fn other_nodes_confirm_or_contradict_a_jump() {
    for by_ms in [9 * DAY, -9 * DAY] {
        let mut machine = Machine::new(NOW);
        machine.run(DAY);
        assert_eq!(machine.record_peer_time(&[machine.wall_ms]), None);
        machine.jump(by_ms);
        let (right, wrong) = (machine.wall_ms, machine.wall_ms - by_ms);
        let event = Event::Contradicted { by_ms };
        assert_eq!(
            machine.record_peer_time(&[wrong + 100, right, wrong]),
            Some(event)
        );
        machine.run(DAY - 1);
        assert_eq!(
            machine.record_peer_time(&[wrong + DAY]),
            None,
            "it is reported once"
        );
        assert_eq!(machine.run(DAY - 1), None, "it does not count as even");
        assert!(!machine.clock.is_settled());
        let (right, wrong) = (machine.wall_ms, machine.wall_ms - by_ms);
        assert_eq!(machine.record_peer_time(&[]), None);
        assert_eq!(
            machine.record_peer_time(&[right, wrong]),
            None,
            "nothing is decided"
        );
        let event = Event::Confirmed { by_ms };
        assert_eq!(machine.record_peer_time(&[right + MINUTE]), Some(event));
        assert_eq!(machine.range(), (0, 0));
    }
}

/// If the wall clock is wrong for less than a day at a time, no records expire early, and no correct timestamp is
/// rejected.
#[test]
fn clock_errors_under_a_day_expire_and_reject_nothing() {
    let mut state = 7u64;
    let mut random = |end: i64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        i64::try_from(state >> 33).unwrap() % end
    };
    let mut machine = Machine::new(NOW);
    let (mut error, mut wrong_for) = (0, 0);
    for _ in 0..100_000 {
        let passed = random(5 * HOUR);
        if error != 0 && wrong_for + passed >= DAY || random(4) == 0 {
            machine.jump(-error);
            (error, wrong_for) = (0, 0);
        } else if random(3) == 0 {
            let new = [1, DAY, 400 * DAY][usize::try_from(random(3)).unwrap()];
            let new = random(2 * new) - new;
            machine.jump(new - error);
            error = new;
        }
        machine.run(passed);
        wrong_for = if error == 0 { 0 } else { wrong_for + passed };
        let (earliest, latest) = machine.range();
        assert!(earliest <= 0 && latest >= 0);
        assert!(
            earliest + error <= JUMP_MS,
            "records age too fast: {earliest} {error}"
        );
        assert!(
            latest + error >= -JUMP_MS,
            "the present is the future: {latest} {error}"
        );
    }
    machine.jump(-error);
    machine.run(DAY);
    assert_eq!(machine.range(), (0, 0));
}
