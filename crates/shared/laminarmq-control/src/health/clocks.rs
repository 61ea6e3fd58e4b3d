//! Describes nodes whose time is in doubt.

use super::{Finding, Kind, Subject};
use crate::messages::{ClockDoubt, ClockReport};

impl ClockReport {
    /// It is only a reminder while the time holds back no records, and no other node contradicts it.
    pub fn finding(self, node: i32) -> Finding {
        let (summary, step) = texts(node, &self);
        Finding::new(Kind::Clock, summary, step)
            .at(node)
            .about(Subject::Clock(self))
            .problem_if(self.doubt != ClockDoubt::Unconfirmed || self.held_partitions > 0)
    }
}

/// Returns the summary and the next step.
fn texts(node: i32, report: &ClockReport) -> (String, &'static str) {
    match report.doubt {
        ClockDoubt::Outvoted { ahead_ms } => (
            format!(
                "the clock of node {node} is {} those of the other nodes",
                distance(ahead_ms)
            ),
            "set it, for example with NTP; until then, its records expire by the earlier time",
        ),
        ClockDoubt::Undecided { other, ahead_ms } => (
            format!(
                "the clock of node {node} is {} that of node {other}",
                distance(ahead_ms)
            ),
            "set the one that is wrong, for example with NTP; until then, records expire by the earlier time",
        ),
        ClockDoubt::Unconfirmed => {
            let effect = match report.held_partitions {
                0 => "may be late".to_owned(),
                1 => "is held back in 1 partition".to_owned(),
                count => format!("is held back in {count} partitions"),
            };
            (
                format!(
                    "the clock of node {node} is not confirmed after a start or a jump, so retention {effect}"
                ),
                "if the clock is right, run `laminarmq cluster confirm-time`, or wait for a day; otherwise set it",
            )
        }
    }
}

fn distance(ahead_ms: i64) -> String {
    let minutes = (ahead_ms.unsigned_abs() + 30_000) / 60_000;
    let length = match minutes {
        ..120 => format!("{minutes} min"),
        120..2880 => format!("{} h", (minutes + 30) / 60),
        _ => format!("{} days", (minutes + 720) / 1440),
    };
    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    format!("{length} {direction}")
}
