//! Warnings of checks that repeat every second.

use crate::security::limits::certificates::DAY_SECONDS;
use laminarmq_security::tls::utc;

/// Logs a problem when it appears or its text changes.
#[derive(Debug, Default)]
pub(super) struct Notice(Option<String>);

impl Notice {
    pub(super) fn set(&mut self, problem: Option<String>) {
        if let Some(text) = problem.as_ref().filter(|_| problem != self.0) {
            tracing::warn!("{text}");
        }
        self.0 = problem;
    }
}

/// Continues the name of a certificate, if at most `warning` seconds are left. The text changes daily, so a [`Notice`] repeats it.
pub(super) fn expiry(end: i64, now: i64, warning: i64) -> Option<String> {
    let at = utc(end);
    let days = (end - now).abs() / DAY_SECONDS;
    match end - now {
        left if left > warning => None,
        0.. => Some(format!("expires at {at} (days left: {days})")),
        _ => Some(format!("expired at {at} (days since: {days})")),
    }
}
