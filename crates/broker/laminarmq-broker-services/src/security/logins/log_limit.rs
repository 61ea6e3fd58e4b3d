//! Limits the log lines that anyone who reaches a port can cause.

use laminarmq_broker_node::limits::security::logins::LOGIN_LOG_LINES_MAX;
use std::sync::Mutex;
use std::time::Duration;

#[derive(Debug, Default)]
pub struct LogLimit(Mutex<Minute>);

#[derive(Debug, Default)]
struct Minute {
    /// By the monotonic clock.
    end: Duration,
    lines: u32,
    suppressed: u64,
}

impl LogLimit {
    /// `None`: the line must not be written. Otherwise the number of lines that were left out before it, if any.
    pub fn admit(&self, now: Duration) -> Option<Option<u64>> {
        let mut minute = self.0.lock().expect("no holder panics");
        if now >= minute.end {
            (minute.end, minute.lines) = (now + Duration::from_secs(60), 0);
        }
        if minute.lines == LOGIN_LOG_LINES_MAX {
            minute.suppressed += 1;
            return None;
        }
        minute.lines += 1;
        Some(Some(std::mem::take(&mut minute.suppressed)).filter(|it| *it > 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_minute_reports_the_suppressed_lines() {
        let limit = LogLimit::default();
        let lines = (0..LOGIN_LOG_LINES_MAX + 3).filter_map(|_| limit.admit(Duration::ZERO));
        assert_eq!(lines.count(), LOGIN_LOG_LINES_MAX as usize);
        assert_eq!(limit.admit(Duration::from_secs(60)), Some(Some(3)));
        assert_eq!(limit.admit(Duration::from_secs(60)), Some(None));
    }
}
