//! A schedule as a client sets it.

use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use laminarmq_control::queues::schedules::{Missed, Overlap, ScheduleSpec, Timing};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// It has either `cron` or `every`. What is left out has its default, also if a schedule is replaced.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct NewSchedule {
    /// The minute, hour, day, month and weekday, as in `30 2 * * *`.
    cron: Option<String>,
    /// The time zone of `cron`, such as `Europe/Berlin`; by default `UTC`.
    tz: Option<String>,
    /// Seconds between two jobs, from 1 on. They count from 1970.
    every: Option<Seconds>,
    /// The value of each job. A string is stored as its text, and other JSON as it is written.
    #[schemars(with = "Option<Value>")]
    value: Option<Box<RawValue>>,
    /// Further headers of each job.
    #[serde(default)]
    headers: BTreeMap<String, String>,
    missed: Option<MissedTimes>,
    overlap: Option<OverlappingTimes>,
}

/// After an outage, one job stands for all missed times (`once`, the default), or none.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum MissedTimes {
    Once,
    Skip,
}

/// While the last job is unfinished, a time is skipped (`skip`, the default), or gives a job too.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum OverlappingTimes {
    Skip,
    Allow,
}

impl NewSchedule {
    pub(super) fn into_spec(self) -> Result<ScheduleSpec, Problem> {
        Ok(ScheduleSpec {
            timing: timing(self.cron, self.tz, self.every)?,
            value: self.value.as_deref().map_or(Ok(String::new()), text_of)?,
            headers: self.headers,
            missed: match self.missed {
                None | Some(MissedTimes::Once) => Missed::Once,
                Some(MissedTimes::Skip) => Missed::Skip,
            },
            overlap: match self.overlap {
                None | Some(OverlappingTimes::Skip) => Overlap::Skip,
                Some(OverlappingTimes::Allow) => Overlap::Allow,
            },
        })
    }
}

fn timing(
    cron: Option<String>,
    zone: Option<String>,
    every: Option<Seconds>,
) -> Result<Timing, Problem> {
    match (cron, every) {
        (Some(expression), None) => Ok(Timing::Cron {
            expression,
            zone: zone.unwrap_or_else(|| "UTC".to_owned()),
        }),
        (None, Some(_)) if zone.is_some() => Err(Problem::invalid(
            "every counts from 1970, and has no time zone; leave out tz, or use cron",
        )),
        (None, Some(interval)) => Ok(Timing::Every {
            interval_ms: interval.millis(),
        }),
        (Some(_), Some(_)) => Err(Problem::invalid("send cron or every, not both")),
        (None, None) => Err(Problem::invalid(
            "the schedule has no times; send cron, such as \"30 2 * * *\", or every, in seconds",
        )),
    }
}

fn text_of(value: &RawValue) -> Result<String, Problem> {
    let json = value.get();
    if !json.starts_with('"') {
        return Ok(json.to_owned());
    }
    serde_json::from_str(json)
        .map_err(|error| Problem::invalid(format!("the value is not valid text: {error}")))
}
