//! Fits the size and the number of concurrent writes to the link, so that each ends within a minute.
//!
//! The bytes in flight double after a quick write, and halve after a slow one. Objects grow to their full size before their number does.
//! A proxy may reject large objects, so after a failure they stay smaller for a while.
//!
//! A slice of the tiers ends only with its writes, so their runs have the size that one write moves in about two seconds.
//! A run has at least one batch. If that is larger, it takes the place of several runs.
//! The link may have become slow since the last slice, so each slice also begins with a small [`Window`].

use super::host::Config;
use std::time::Duration;

const BYTES_AT_START: usize = 2 << 20;
const BYTES_MIN: usize = 256 << 10;
const TIER_WRITE: Duration = Duration::from_secs(2);
const QUICK_WRITE: Duration = Duration::from_secs(15);
const SLOW_WRITE: Duration = Duration::from_secs(60);

/// Number of consecutive full objects that must be stored before they may exceed the half of one that has failed.
const WRITES_BEFORE_RETRY: u32 = 100;

/// Size in bytes of the window at the start of a slice. It is what four of the smallest runs have.
const WINDOW_BYTES_AT_START: usize = 4 * BYTES_MIN;

/// The bytes of runs that a slice may have in flight. Unlike [`Pace`], it relies only on the writes of that slice.
#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
}

impl Window {
    pub(super) fn new() -> Self {
        Self {
            bytes: WINDOW_BYTES_AT_START,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The window grows to what the write has shown to be possible. It also grows by the size of a timely write, because concurrent
    /// ones may be faster than one alone. A run that has its size takes about [`TIER_WRITE`], so twice that is timely.
    pub(super) fn succeeded(&mut self, bytes: usize, time: Duration) {
        if time <= 2 * TIER_WRITE {
            let grown = self.bytes.saturating_add(bytes);
            self.bytes = grown.max(bytes_per_tier_write(bytes, time));
        }
    }
}

/// What moves in [`TIER_WRITE`] at the speed of this write.
fn bytes_per_tier_write(bytes: usize, time: Duration) -> usize {
    let fitting = bytes as u128 * TIER_WRITE.as_millis() / time.as_millis().max(1);
    usize::try_from(fitting).unwrap_or(usize::MAX)
}

#[derive(Debug)]
pub(crate) struct Pace {
    bytes_in_flight: usize,
    block_bytes_max: usize,
    writes_max: usize,
    tier_run_bytes: usize,
    /// A lower limit for blocks, and the number of writes for which it still applies.
    after_failure: Option<(usize, u32)>,
}

impl Pace {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            bytes_in_flight: BYTES_AT_START.min(config.block_bytes * config.concurrent_writes),
            block_bytes_max: config.block_bytes,
            writes_max: config.concurrent_writes,
            tier_run_bytes: BYTES_MIN,
            after_failure: None,
        }
    }

    pub(super) fn block_bytes(&self) -> usize {
        let limit = self
            .after_failure
            .map_or(self.block_bytes_max, |(bytes, _)| bytes);
        self.bytes_in_flight.min(limit)
    }

    pub(super) fn writes(&self) -> usize {
        (self.bytes_in_flight / self.block_bytes_max).max(1)
    }

    pub(super) fn tier_run_bytes(&self) -> usize {
        self.tier_run_bytes.min(self.block_bytes())
    }

    /// Those runs adapt their size instead of their number, unless the link is very slow.
    pub(super) fn tier_writes(&self) -> usize {
        if self.bytes_in_flight >= BYTES_AT_START {
            self.writes_max
        } else {
            self.writes()
        }
    }

    /// The number of those writes whose place an object of this size takes.
    fn tier_places(&self, bytes: usize) -> usize {
        ((bytes + self.tier_run_bytes() / 2) / self.tier_run_bytes()).clamp(1, self.writes_max)
    }

    pub(super) fn succeeded(&mut self, bytes: usize, time: Duration) {
        // A run has whole blocks, so it may be well below its size.
        let is_telling = bytes >= self.tier_run_bytes() / 4;
        // The first run of a slice is smaller still.
        let is_late = bytes >= BYTES_MIN && time > TIER_WRITE;
        if is_telling || is_late {
            let share = bytes / self.tier_places(bytes);
            self.tier_run_bytes = bytes_per_tier_write(share, time)
                .min(2 * self.tier_run_bytes())
                .max(BYTES_MIN);
        }
        let is_full = bytes >= self.block_bytes() / 2;
        if is_full {
            self.after_failure = self
                .after_failure
                .and_then(|(limit, left)| Some((limit, left.checked_sub(1)?)));
        }
        if time > SLOW_WRITE {
            self.halve();
        } else if time < QUICK_WRITE && is_full {
            self.bytes_in_flight =
                (2 * self.bytes_in_flight).min(self.block_bytes_max * self.writes_max);
        }
    }

    pub(super) fn failed(&mut self, bytes: usize, time: Duration) {
        if bytes > BYTES_MIN {
            let limit = (bytes / 2).max(BYTES_MIN).min(self.block_bytes_max);
            self.after_failure = Some((limit, WRITES_BEFORE_RETRY));
        }
        // A quick refusal says nothing about the speed.
        if time >= QUICK_WRITE {
            self.halve();
        }
    }

    fn halve(&mut self) {
        self.bytes_in_flight = (self.bytes_in_flight / 2).max(BYTES_MIN.min(self.block_bytes_max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_start() -> Pace {
        Pace {
            bytes_in_flight: BYTES_AT_START,
            block_bytes_max: 15 << 20,
            writes_max: 4,
            tier_run_bytes: BYTES_MIN,
            after_failure: None,
        }
    }

    /// Returns the size and the number of writes after many on a link with this speed.
    fn settle(pace: &mut Pace, kilobits_per_second: u64) -> (usize, usize) {
        for _ in 0..20 {
            let bits = 8 * (pace.block_bytes() * pace.writes()) as u64;
            pace.succeeded(
                pace.block_bytes(),
                Duration::from_millis(bits / kilobits_per_second),
            );
        }
        (pace.block_bytes(), pace.writes())
    }

    #[test]
    fn writes_follow_the_speed_of_the_link() {
        let mut pace = at_start();
        assert_eq!(settle(&mut pace, 3_000), (8 << 20, 1));
        assert_eq!(settle(&mut pace, 1_000_000), (15 << 20, 4));
        pace.failed(15 << 20, Duration::ZERO);
        assert_eq!(settle(&mut pace, 1_000_000), (15 << 19, 4));
        assert_eq!(
            [(); 5].map(|()| settle(&mut pace, 1_000_000))[4],
            (15 << 20, 4)
        );
        assert_eq!(settle(&mut pace, 3_000), (15 << 20, 1));
        assert_eq!(settle(&mut pace, 10), (BYTES_MIN, 1));
        pace.succeeded(100, Duration::ZERO);
        assert_eq!(
            pace.block_bytes(),
            BYTES_MIN,
            "a small object shows no speed"
        );
    }

    #[test]
    fn runs_of_tiers_take_two_seconds() {
        let mut pace = at_start();
        let kilobytes = [8, 1000, 1].map(|megabytes_per_second: u64| {
            for _ in 0..20 {
                let bytes = (pace.tier_run_bytes() * pace.tier_writes()) as u64;
                pace.succeeded(
                    pace.tier_run_bytes(),
                    Duration::from_micros(bytes / megabytes_per_second),
                );
            }
            pace.tier_run_bytes() / 100_000 * 100
        });
        assert_eq!(kilobytes, [4000, 15_700, 500]);
    }

    #[test]
    fn slice_trusts_only_the_speed_that_it_has_seen() {
        let [slow, fast] = [10_000, 100].map(|milliseconds| {
            let mut pace = at_start();
            settle(&mut pace, 1_000_000);
            let mut window = Window::new();
            let first_run = pace.tier_run_bytes().min(window.bytes());
            assert_eq!(first_run, WINDOW_BYTES_AT_START);
            let time = Duration::from_millis(milliseconds);
            pace.succeeded(first_run, time);
            window.succeeded(first_run, time);
            (pace.tier_run_bytes(), window.bytes())
        });
        assert_eq!(slow, (BYTES_MIN, WINDOW_BYTES_AT_START));
        assert_eq!(fast, (15 << 20, 20 * WINDOW_BYTES_AT_START));
    }

    #[test]
    fn large_batches_are_written_one_at_a_time_only_on_a_slow_link() {
        let places = [3000, 50].map(|milliseconds| {
            let mut pace = at_start();
            assert_eq!(pace.tier_places(1_000_000), pace.tier_writes());
            (0..20).for_each(|_| pace.succeeded(1_000_000, Duration::from_millis(milliseconds)));
            pace.tier_places(1_000_000)
        });
        assert_eq!(places, [4, 1]);
    }

    #[test]
    fn small_runs_add_requests_on_a_fast_link_only_after_the_start() {
        for round_bytes in [1000, 300_000, 1 << 20, 5 << 20, 15 << 20] {
            let mut pace = at_start();
            let runs = [(); 20].map(|()| {
                let (mut left, mut runs) = (round_bytes, 0);
                while left > 0 {
                    let bytes = pace.tier_run_bytes().min(left);
                    // A latency of 100 ms, and 20 MB/s.
                    pace.succeeded(bytes, Duration::from_micros(100_000 + bytes as u64 / 20));
                    left -= bytes;
                    runs += 1;
                }
                runs
            });
            assert!(
                runs[0] <= 6 && runs[2..] == [1; 18],
                "{round_bytes}: {runs:?}"
            );
        }
    }
}
