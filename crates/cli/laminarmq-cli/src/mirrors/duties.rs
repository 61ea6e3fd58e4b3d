//! The results of the loops other than the lanes.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_control::mirrors::Remark;

use super::hold::{Hold, Trouble};
use super::limits::SETTINGS_INTERVAL;
use crate::values::quantity::exact_duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Duty {
    Topics,
    Configs,
    Groups,
    Shares,
    GroupConfigs,
    Schedules,
    Schemas,
    Grants,
    Promoted,
}

/// Those that copy a kind of state.
const COPYING: [Duty; 8] = [
    Duty::Topics,
    Duty::Configs,
    Duty::Groups,
    Duty::Shares,
    Duty::GroupConfigs,
    Duty::Schedules,
    Duty::Schemas,
    Duty::Grants,
];

impl Duty {
    const fn subject(self) -> &'static str {
        match self {
            Self::Topics => "the search for topics to mirror",
            Self::Configs => "the mirror of topic configs",
            Self::Groups => "the mirror of group offsets",
            Self::Shares => "the mirror of queues and share groups",
            Self::GroupConfigs => "the mirror of the settings of queues and share groups",
            Self::Schedules => "the mirror of schedules",
            Self::Schemas => "the mirror of schemas",
            Self::Grants => "the mirror of ACLs and quotas",
            Self::Promoted => "the check of promoted topics",
        }
    }
}

#[derive(Default)]
struct Results {
    /// When the last pass began that has succeeded.
    complete_ms: Option<i64>,
    /// Those of that pass. They hold until another one succeeds.
    remarks: Vec<Remark>,
    trouble: Option<Trouble>,
    /// Set while the present pass waits for records.
    wait: Option<Remark>,
}

#[derive(Default)]
pub(super) struct Duties(BTreeMap<Duty, Results>);

impl Duties {
    pub(super) fn record(
        &mut self,
        duty: Duty,
        result: Result<Vec<Remark>, Hold>,
        began_ms: i64,
        now_ms: i64,
    ) {
        let results = self.0.entry(duty).or_default();
        match result {
            Ok(remarks) => {
                *results = Results {
                    complete_ms: Some(began_ms),
                    remarks,
                    ..Results::default()
                };
            }
            Err(hold) => {
                results.trouble = Some(Trouble::after(results.trouble.take(), hold, now_ms));
            }
        }
    }

    pub(super) fn set_wait(&mut self, duty: Duty, wait: Option<Remark>) {
        self.0.entry(duty).or_default().wait = wait;
    }

    /// The kind of state that is furthest behind, and the time at which the source had what the target has of it. `None`: this
    /// process has not copied it yet.
    pub(super) fn oldest(&self) -> (Option<i64>, Duty) {
        let times = COPYING.map(|duty| (self.0.get(&duty).and_then(|it| it.complete_ms), duty));
        times.into_iter().min().expect("the array is not empty")
    }

    pub(super) fn remarks(&self, now_ms: i64) -> Vec<Remark> {
        let remarks = self.0.iter().flat_map(|(duty, results)| {
            let trouble =
                (results.trouble.as_ref()).and_then(|it| it.remark(duty.subject(), now_ms));
            results
                .remarks
                .iter()
                .chain(&results.wait)
                .cloned()
                .chain(trouble)
        });
        remarks.collect()
    }

    /// The pauses between the passes do not count towards `lag_max`.
    pub(super) fn excess_lag(
        &self,
        lag_max: Duration,
        started_ms: i64,
        now_ms: i64,
    ) -> Option<Remark> {
        let (complete_ms, duty) = self.oldest();
        let age =
            Duration::from_millis((now_ms - complete_ms.unwrap_or(started_ms)).unsigned_abs());
        (age > lag_max.saturating_add(2 * SETTINGS_INTERVAL)).then(|| {
            Remark::problem(format!(
                "{} is more than {} behind its source",
                duty.subject(),
                exact_duration(lag_max)
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_pass_keeps_the_age_and_the_remarks_of_the_last_complete_one() {
        let mut duties = Duties::default();
        assert_eq!(duties.oldest().0, None);
        let problem = Remark::problem("a group does not follow".to_owned());
        duties.record(Duty::Groups, Ok(vec![problem.clone()]), 1_000, 1_001);
        for duty in COPYING {
            let result = (duty != Duty::Groups)
                .then(Vec::new)
                .ok_or(Hold::Unavailable(String::new()));
            duties.record(duty, result, 90_000, 90_001);
        }
        assert_eq!(duties.oldest(), (Some(1_000), Duty::Groups));
        assert_eq!(duties.remarks(90_002), [problem]);
        let excess = |seconds| duties.excess_lag(Duration::from_secs(seconds), 0, 90_002);
        assert!(excess(60).is_some() && excess(90).is_none());
    }
}
