//! Decides when the disk of a node counts as slow, so that the node should not lead.
//!
//! A disk that has hung once often does so again. So the node waits before it leads again, and twice as long each time.

/// An operation that takes this many ticks makes the disk slow: 4 s. A busy disk completes a sync much sooner.
pub const SLOW_AFTER_TICKS: u32 = 40;
/// The wait after the first time, in ticks: 10 s.
const WAIT_TICKS_MIN: u32 = 100;
/// The longest wait, in ticks: 10 min. After that much time without a slow operation, the wait is the shortest again.
const WAIT_TICKS_MAX: u32 = 6_000;

/// The state of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DiskState {
    #[default]
    Working,
    /// An operation has not returned for [`SLOW_AFTER_TICKS`].
    Hung,
    /// It was hung a short time ago.
    Recovering,
}

impl DiskState {
    /// Whether a node with this disk treats that of another node as slow. A disk that is recovering is better than a hung one.
    pub fn avoids(self, other: Self) -> bool {
        other == Self::Hung || (other == Self::Recovering && self != Self::Hung)
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct SlowDisk {
    state: DiskState,
    /// Ticks since it was last hung.
    quiet: u32,
    /// The wait after it was last hung, in ticks.
    wait: u32,
}

impl SlowDisk {
    /// Processes a tick. `longest` is the number of ticks for which the oldest operation has been in progress.
    pub fn tick(&mut self, longest: u32) -> DiskState {
        if longest >= SLOW_AFTER_TICKS {
            if self.state != DiskState::Hung {
                let before = if self.quiet < self.wait + WAIT_TICKS_MAX {
                    self.wait
                } else {
                    0
                };
                self.wait = (2 * before).clamp(WAIT_TICKS_MIN, WAIT_TICKS_MAX);
            }
            (self.state, self.quiet) = (DiskState::Hung, 0);
        } else {
            self.quiet = self.quiet.saturating_add(1);
            self.state = if self.quiet < self.wait {
                DiskState::Recovering
            } else {
                DiskState::Working
            };
        }
        self.state
    }

    /// The ticks for which the disk counts as recovering after it has hung.
    pub fn wait_ticks(&self) -> u32 {
        self.wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets the disk hang, and returns the ticks until it works again.
    fn hang(disk: &mut SlowDisk) -> usize {
        assert_eq!(disk.tick(SLOW_AFTER_TICKS), DiskState::Hung);
        assert_eq!(disk.tick(SLOW_AFTER_TICKS + 1), DiskState::Hung);
        1 + std::iter::repeat_with(|| disk.tick(0))
            .take_while(|it| *it == DiskState::Recovering)
            .count()
    }

    #[test]
    fn wait_doubles_up_to_a_limit_and_is_forgotten() {
        let mut disk = SlowDisk::default();
        assert_eq!(disk.tick(SLOW_AFTER_TICKS - 1), DiskState::Working);
        assert_eq!(
            [(); 7].map(|()| hang(&mut disk)),
            [100, 200, 400, 800, 1_600, 3_200, 6_000]
        );
        (0..WAIT_TICKS_MAX).for_each(|_| assert_eq!(disk.tick(1), DiskState::Working));
        assert_eq!(hang(&mut disk), 100);
    }
}
