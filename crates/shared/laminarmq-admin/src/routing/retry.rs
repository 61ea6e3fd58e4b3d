//! Retries with exponential backoff, up to a deadline.

use std::time::{Duration, Instant};

use crate::{ClientError, clock};

const FIRST_PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The attempts of one operation.
#[derive(Debug)]
pub struct Attempts {
    deadline: Instant,
    pause: Duration,
    /// The retries were already reported to the user.
    reported: bool,
}

impl Attempts {
    /// Allows retries for the duration `budget`.
    pub fn within(budget: Duration) -> Self {
        Self {
            deadline: clock::now() + budget,
            pause: FIRST_PAUSE,
            reported: false,
        }
    }

    /// The same without a warning, for callers that continue without the result and report that
    /// themselves.
    pub fn quietly_within(budget: Duration) -> Self {
        Self {
            reported: true,
            ..Self::within(budget)
        }
    }

    /// Waits before the next attempt. Returns `error` if it is not retriable or the deadline has passed.
    pub async fn after(&mut self, error: ClientError) -> Result<(), ClientError> {
        if !error.retriable() {
            return Err(error);
        }
        self.again(error).await
    }

    /// Waits before the next attempt, whether or not `error` is retriable. Returns `error` if the
    /// deadline has passed.
    pub async fn again(&mut self, error: ClientError) -> Result<(), ClientError> {
        let now = clock::now();
        let Some(pause) = self.pause_at(now) else {
            return Err(error);
        };
        // A short interruption is not reported. After about a second the command would seem to hang.
        if pause == PAUSE_MAX && !self.reported {
            self.reported = true;
            let left = self.deadline.saturating_duration_since(now).as_secs();
            tracing::warn!("{error}; retrying for up to {left} s");
        }
        clock::pause(pause).await;
        Ok(())
    }

    fn pause_at(&mut self, now: Instant) -> Option<Duration> {
        if now + self.pause > self.deadline {
            return None;
        }
        let pause = self.pause;
        self.pause = (pause * 2).min(PAUSE_MAX);
        Some(pause)
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::ErrorCode;

    use super::*;

    #[test]
    fn pauses_double_until_the_deadline() {
        let mut attempts = Attempts::within(Duration::from_secs(10));
        let start = attempts.deadline - Duration::from_secs(10);
        let pauses: Vec<_> = (0..8)
            .map_while(|_| attempts.pause_at(start))
            .map(|pause| pause.as_millis())
            .collect();
        assert_eq!(pauses, [20, 40, 80, 160, 320, 640, 1000, 1000]);
        assert_eq!(attempts.pause_at(attempts.deadline), None);
    }

    #[tokio::test]
    async fn permanent_error_is_returned_immediately() {
        let mut attempts = Attempts::within(Duration::from_secs(10));
        let refused = |code| ClientError::refused("x", code, None);
        let for_good = attempts.after(refused(ErrorCode::MESSAGE_TOO_LARGE)).await;
        assert_eq!(
            for_good.expect_err("given back").code(),
            Some(ErrorCode::MESSAGE_TOO_LARGE)
        );
        let may_help = attempts
            .after(refused(ErrorCode::NOT_LEADER_OR_FOLLOWER))
            .await;
        may_help.expect("another attempt");
        let may_help = attempts.again(refused(ErrorCode::MESSAGE_TOO_LARGE)).await;
        may_help.expect("another attempt");
    }
}
