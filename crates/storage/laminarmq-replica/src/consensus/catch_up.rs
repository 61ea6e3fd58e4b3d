//! Tracks which followers have caught up, and limits how fast the others catch up.

use raft::ProgressState;

/// An in-sync peer counts as catching up if it lacks more entries than this, ...
const FALLS_BEHIND_ENTRIES: u64 = 1024;
/// ... or about this many bytes. This is more than is normally in flight to an in-sync peer.
const FALLS_BEHIND_BYTES: u64 = 64 << 20;

/// The state of a peer at the last tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FollowerState {
    /// The peer is in sync.
    CaughtUp,
    /// The peer is catching up.
    CatchingUp(CatchingUp),
}

/// A peer that is catching up, and its window: the size in bytes of the entries in flight.
///
/// The window is adjusted at each tick. It is doubled if the gap shrinks by less than the new entries, and halved if
/// the gap shrinks by more than three times the new entries. The peer thus catches up under any load, but no faster
/// than necessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CatchingUp {
    pub(super) window: u64,
    matched: u64,
    last: u64,
}

/// Bounds of the entries in flight to a peer, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// The minimum while it is catching up.
    pub(super) catch_up: u64,
    /// The maximum.
    pub(super) max: u64,
}

/// The progress of a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    pub(super) state: ProgressState,
    pub(super) matched: u64,
    /// The leader's last entry.
    pub(super) last: u64,
    /// Mean size in bytes of recent appends to the peer; `None` if there were none.
    pub(super) mean: Option<u64>,
    /// Whether the missing entries are all new: the peer had all entries when the current term started, moments ago.
    pub(super) lacks_new_only: bool,
}

impl FollowerState {
    /// The state at the next tick. `None` if the state of the peer is unknown, since it has not acknowledged appends
    /// recently.
    pub(super) fn after(before: Option<Self>, seen: Seen, bounds: Bounds) -> Option<Self> {
        let Seen {
            state,
            matched,
            last,
            mean,
            lacks_new_only,
        } = seen;
        if state != ProgressState::Replicate {
            return None;
        }
        let lacks = last - matched;
        let bytes = mean.map_or(u64::MAX, |mean| mean.saturating_mul(lacks));
        let catching_up = |window| {
            let catching_up = CatchingUp {
                window,
                matched,
                last,
            };
            Some(Self::CatchingUp(catching_up))
        };
        let is_near = |window: u64| lacks == 0 || bytes <= window.saturating_mul(2);
        match before {
            Some(Self::CaughtUp) if lacks > FALLS_BEHIND_ENTRIES || bytes > FALLS_BEHIND_BYTES => {
                // The missing entries are new, so there is no reason to slow the peer down.
                catching_up(bounds.max)
            }
            Some(Self::CatchingUp(mut it)) if !is_near(it.window) => {
                it.tick(matched, last, bounds);
                Some(Self::CatchingUp(it))
            }
            None if !is_near(bounds.catch_up) && !lacks_new_only => catching_up(bounds.catch_up),
            _ => Some(Self::CaughtUp),
        }
    }
}

impl CatchingUp {
    fn tick(&mut self, matched: u64, last: u64, bounds: Bounds) {
        let gained = matched.saturating_sub(self.matched);
        let new = last.saturating_sub(self.last);
        if gained < 2 * new {
            self.window = self.window.saturating_mul(2).min(bounds.max);
        } else if gained > 4 * new {
            self.window = (self.window / 2).max(bounds.catch_up);
        }
        (self.matched, self.last) = (matched, last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds {
        catch_up: 100,
        max: 1_000,
    };

    fn seen(matched: u64, last: u64) -> Seen {
        Seen {
            state: ProgressState::Replicate,
            matched,
            last,
            mean: Some(10),
            lacks_new_only: false,
        }
    }

    fn window(state: Option<FollowerState>) -> Option<u64> {
        match state {
            Some(FollowerState::CatchingUp(catching_up)) => Some(catching_up.window),
            _ => None,
        }
    }

    #[test]
    fn catch_up_window_follows_the_load() {
        let (mut matched, mut last) = (0, 100_000);
        let mut state = FollowerState::after(None, seen(matched, last), BOUNDS);
        assert_eq!(window(state), Some(100), "as gentle as can be");
        let mut tick = |gained, new| {
            (matched, last) = (matched + gained, last + new);
            state = FollowerState::after(state, seen(matched, last), BOUNDS);
            window(state).expect("catching up")
        };
        assert_eq!(tick(10, 0), 100);
        // The gap shrinks by less than the new entries.
        assert_eq!(
            [200, 400, 800, 1_000, 1_000].map(|_| tick(19, 10)),
            [200, 400, 800, 1_000, 1_000]
        );
        // The gap shrinks by as much as the new entries, and by three times as much: the window
        // stays the same.
        assert_eq!([tick(20, 10), tick(40, 10)], [1_000, 1_000]);
        assert_eq!([(); 5].map(|()| tick(41, 10)), [500, 250, 125, 100, 100]);
        // No progress, but no new entries either: no change.
        assert_eq!(tick(0, 0), 100);
    }

    #[test]
    fn caught_up_follower_lags_only_past_a_threshold() {
        let caught_up = Some(FollowerState::CaughtUp);
        let after =
            |before, matched, last| FollowerState::after(before, seen(matched, last), BOUNDS);
        assert_eq!(after(None, 80, 100), caught_up);
        assert_eq!(window(after(None, 79, 100)), Some(100));
        assert_eq!(after(caught_up, 0, FALLS_BEHIND_ENTRIES), caught_up);
        let catching_up = after(caught_up, 0, FALLS_BEHIND_ENTRIES + 1);
        assert_eq!(
            window(catching_up),
            Some(1_000),
            "only new entries are missing"
        );
        assert_eq!(after(catching_up, 825, 1_025), caught_up);
        assert_eq!(window(after(catching_up, 824, 1_025)), Some(500));
        let large = Seen {
            mean: Some(FALLS_BEHIND_BYTES / 10),
            ..seen(0, 11)
        };
        assert_eq!(
            window(FollowerState::after(caught_up, large, BOUNDS)),
            Some(1_000)
        );
        // The peer had all entries moments ago, or lacks only entries from the new term.
        let new_only = |before| {
            let seen = Seen {
                lacks_new_only: true,
                ..seen(0, 2_000)
            };
            FollowerState::after(before, seen, BOUNDS)
        };
        assert_eq!(new_only(None), caught_up);
        assert_eq!(window(new_only(caught_up)), Some(1_000));
        // Nothing was sent yet, so the size of the missing entries is unknown.
        let unknown = Seen {
            mean: None,
            ..seen(99, 100)
        };
        assert_eq!(
            window(FollowerState::after(None, unknown, BOUNDS)),
            Some(100)
        );
        let away = Seen {
            state: ProgressState::Probe,
            ..seen(0, 100)
        };
        assert_eq!(FollowerState::after(catching_up, away, BOUNDS), None);
    }
}
