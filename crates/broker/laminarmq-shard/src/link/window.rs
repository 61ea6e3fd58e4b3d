//! Limits the bytes in flight to those that the receiver has confirmed recently. They then take about one period, whatever the rate is.
//!
//! The sender puts a *mark* after each quarter of the window, and the receiver confirms the marks in order. While that takes less than
//! the period, the window doubles with each round trip. All times are relative to the same fixed point.

use std::collections::VecDeque;
use std::time::Duration;

/// The marks in a full window.
const PARTS: usize = 4;
/// Beyond this number of unconfirmed marks, the window asks for no further one.
const MARKS_MAX: usize = 2 * PARTS;
/// Beyond this number of recent confirmations, the oldest ones do not count.
const RECENT_MAX: usize = 256;

#[derive(Debug)]
pub struct Window {
    bytes_min: usize,
    period: Duration,
    /// The shortest time until a confirmation. Twice that is added to the period, up to doubling it, so that distance does not
    /// limit the rate.
    round_trip: Option<Duration>,
    in_flight: usize,
    /// The bytes after the last mark.
    unmarked: Option<Run>,
    /// Each with its time, and the bytes between it and the previous one.
    marks: VecDeque<(Duration, Option<Run>)>,
    /// The times and the bytes of confirmations.
    recent: VecDeque<(Duration, usize)>,
    recent_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
struct Run {
    began: Duration,
    bytes: usize,
}

impl Window {
    pub fn new(bytes_min: usize, period: Duration) -> Self {
        Self {
            bytes_min,
            period,
            round_trip: None,
            in_flight: 0,
            unmarked: None,
            marks: VecDeque::new(),
            recent: VecDeque::new(),
            recent_bytes: 0,
        }
    }

    /// The bytes to send before the next decision. `None`: the sender must wait for a confirmation.
    pub fn allowance(&mut self, now: Duration) -> Option<usize> {
        let size = self.size(now);
        (self.in_flight < size).then_some(size / PARTS)
    }

    pub fn record_sent(&mut self, bytes: usize, now: Duration) {
        if bytes > 0 {
            let began = now;
            self.unmarked.get_or_insert(Run { began, bytes: 0 }).bytes += bytes;
            self.in_flight += bytes;
        }
    }

    /// The sender must ask this before it waits, because the window may have shrunk below the bytes that have no mark.
    pub fn needs_mark(&mut self, now: Duration) -> bool {
        let part = self.size(now) / PARTS;
        self.marks.len() < MARKS_MAX && self.unmarked.is_some_and(|run| run.bytes >= part)
    }

    pub fn record_mark(&mut self, now: Duration) {
        self.marks.push_back((now, self.unmarked.take()));
    }

    /// Confirms the oldest mark, if there is one.
    pub fn confirm(&mut self, now: Duration) {
        let Some((marked, run)) = self.marks.pop_front() else {
            return;
        };
        let took = now.saturating_sub(marked);
        self.round_trip = Some(self.round_trip.map_or(took, |shortest| shortest.min(took)));
        let Some(Run { began, bytes }) = run else {
            return;
        };
        self.in_flight -= bytes;
        // Bytes that took longer than a period count in part. Otherwise confirmations that were held up would look like a fast link.
        let period = self.full_period().as_micros();
        let took = now.saturating_sub(began).as_micros().max(period);
        let counted = usize::try_from(bytes as u128 * period / took).expect("at most `bytes`");
        self.recent.push_back((now, counted));
        self.recent_bytes += counted;
    }

    fn full_period(&self) -> Duration {
        // A connection that began under load takes the queues of others for distance, and must not make them ever longer.
        self.period + (2 * self.round_trip.unwrap_or_default()).min(self.period)
    }

    fn size(&mut self, now: Duration) -> usize {
        let period = self.full_period();
        while let Some(&(confirmed, bytes)) = self.recent.front()
            && (confirmed + period <= now || self.recent.len() > RECENT_MAX)
        {
            self.recent.pop_front();
            self.recent_bytes -= bytes;
        }
        self.recent_bytes.max(self.bytes_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MIN: usize = 100_000;
    const PERIOD: Duration = Duration::from_millis(100);

    /// A sender that always has data, on a link that queues without a limit.
    struct Link {
        window: Window,
        now: Duration,
        busy_until: Duration,
        confirmations: VecDeque<Duration>,
    }

    impl Link {
        fn new() -> Self {
            Self {
                window: Window::new(BYTES_MIN, PERIOD),
                now: Duration::ZERO,
                busy_until: Duration::ZERO,
                confirmations: VecDeque::new(),
            }
        }

        /// Returns the percentage of the rate that was used in ten seconds, and the longest queue.
        fn run(&mut self, bytes_per_second: u32, round_trip: Duration) -> (u128, Duration) {
            let length = Duration::from_secs(10);
            let end = self.now + length;
            let mut used = Duration::ZERO;
            let mut longest = Duration::ZERO;
            while self.now < end {
                let bytes = self.window.allowance(self.now).unwrap_or(0);
                let took = Duration::from_secs(bytes as u64) / bytes_per_second;
                self.busy_until = self.busy_until.max(self.now) + took;
                used += took;
                longest = longest.max(self.busy_until - self.now);
                self.window.record_sent(bytes, self.now);
                if self.window.needs_mark(self.now) {
                    self.window.record_mark(self.now);
                    self.confirmations.push_back(self.busy_until + round_trip);
                } else if bytes == 0 {
                    self.now = self.confirmations.pop_front().expect("a mark");
                    self.window.confirm(self.now);
                }
            }
            (100 * used.as_micros() / length.as_micros(), longest)
        }
    }

    #[test]
    fn window_fills_any_link_and_queues_little() {
        for rate in [1_000_000, 5_000_000, 100_000_000, 3_000_000_000] {
            for round_trip in [100, 2_000, 30_000].map(Duration::from_micros) {
                let (used, longest) = Link::new().run(rate, round_trip);
                assert!(used >= 90, "{rate} {round_trip:?}: {used}%");
                assert!(longest < 3 * PERIOD, "{rate} {round_trip:?}: {longest:?}");
            }
        }
    }

    #[test]
    fn window_follows_a_link_that_has_become_slow() {
        let mut link = Link::new();
        let round_trip = Duration::from_millis(1);
        link.run(50_000_000, round_trip);
        link.run(2_000_000, round_trip);
        let (used, longest) = link.run(2_000_000, round_trip);
        assert!(used >= 90 && longest < 3 * PERIOD, "{used}% {longest:?}");
    }

    #[test]
    fn late_confirmation_does_not_open_the_window() {
        let mut window = Window::new(BYTES_MIN, PERIOD);
        window.record_mark(Duration::ZERO);
        window.confirm(Duration::ZERO);
        window.record_sent(100 * BYTES_MIN, Duration::ZERO);
        let later = 100 * PERIOD;
        assert!(window.allowance(later).is_none() && window.needs_mark(later));
        window.record_mark(later);
        window.confirm(later);
        assert_eq!(window.allowance(later), Some(BYTES_MIN / PARTS));
    }
}
