//! State of a partition that is temporarily unavailable: when to retry, and when to warn.

use std::time::{Duration, Instant};

use crate::ClientError;

const FIRST_PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Trouble {
    pub(super) since: Instant,
    pub(super) again_at: Instant,
    pause: Duration,
}

impl Trouble {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            since: now,
            again_at: now,
            pause: FIRST_PAUSE,
        }
    }

    /// Records another failed attempt.
    pub(super) fn after(&mut self, error: &ClientError, now: Instant) {
        self.again_at = now + self.pause;
        let next = (self.pause * 2).min(PAUSE_MAX);
        // A short interruption is not reported. After about a second the command would seem to
        // hang.
        if next == PAUSE_MAX && self.pause < PAUSE_MAX {
            tracing::warn!("{error}; retrying, and reading the other partitions");
        }
        self.pause = next;
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::ErrorCode;

    use super::*;

    #[test]
    fn pauses_double_up_to_a_second() {
        let start = crate::clock::now();
        let error = ClientError::refused("x", ErrorCode::NOT_LEADER_OR_FOLLOWER, None);
        let mut trouble = Trouble::new(start);
        let pauses: Vec<_> = (0..8)
            .map(|_| {
                trouble.after(&error, start);
                (trouble.again_at - start).as_millis()
            })
            .collect();
        assert_eq!(pauses, [20, 40, 80, 160, 320, 640, 1000, 1000]);
    }
}
