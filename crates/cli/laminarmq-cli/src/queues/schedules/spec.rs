//! The flags of `queue schedule set`, which are also the keys of a schedule in the files of `laminarmq apply`.
//!
//! No flag is required or depends on another one here, because each key of a file is parsed alone. [`SpecArgs::spec`] has those rules.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::queues::schedules::{
    InvalidSchedule, Missed, Overlap, ScheduleSpec, Timing,
};

use crate::produce::parse_header;
use crate::queues::client::millis;
use crate::values::{quantity, typed};

pub(crate) const CRON: &str = "cron";
pub(crate) const EVERY: &str = "every";
pub(crate) const ZONE: &str = "tz";
pub(crate) const HEADER: &str = "header";

const DEFAULT_ZONE: &str = "UTC";

#[derive(Debug, Args)]
pub(crate) struct SpecArgs {
    /// The times as minute, hour, day, month and weekday, such as '30 2 * * *'
    #[arg(id = CRON, long = CRON, value_name = "EXPRESSION")]
    cron: Option<String>,
    /// The interval, such as 5m; the times are its multiples since 1970
    #[arg(id = EVERY, long = EVERY, value_name = "TIME", value_parser = quantity::parse_duration)]
    every: Option<Duration>,
    /// Time zone of the cron expression, such as Europe/Berlin [default: UTC]
    #[arg(id = ZONE, long = ZONE, aliases = ["timezone", "time-zone"], value_name = "ZONE")]
    zone: Option<String>,
    /// Value of each job
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    value: Option<String>,
    /// Header of each job; may be repeated
    #[arg(id = HEADER, short = 'H', long = HEADER, alias = "headers", value_name = "NAME:VALUE", value_parser = parse_header)]
    headers: Vec<(String, String)>,
    /// After an outage, send one job for all missed times, or skip them
    #[arg(long, value_name = "once|skip", default_value = "once", value_parser = parse_missed)]
    missed: Missed,
    /// While the last job is unfinished, skip a time, or allow a further job
    #[arg(long, value_name = "skip|allow", default_value = "skip", value_parser = parse_overlap)]
    overlap: Overlap,
}

/// The messages suit both flags and keys.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidSpec {
    #[error("a schedule needs either `cron` or `every`, and cannot have both")]
    Timing,
    #[error("`every` counts from 1970 and has no time zone; use `cron` for local times")]
    ZoneOfInterval,
    #[error("a schedule needs the `value` of its jobs, which may be empty")]
    NoValue,
    #[error("the header `{0}` is given twice, and a schedule has one value for each name")]
    RepeatedHeader(String),
    #[error(transparent)]
    Schedule(#[from] InvalidSchedule),
}

fn parse_missed(text: &str) -> Result<Missed, String> {
    match text {
        "once" => Ok(Missed::Once),
        "skip" => Ok(Missed::Skip),
        _ => Err(format!("`{text}` is neither `once` nor `skip`")),
    }
}

fn parse_overlap(text: &str) -> Result<Overlap, String> {
    match text {
        "skip" => Ok(Overlap::Skip),
        "allow" => Ok(Overlap::Allow),
        _ => Err(format!("`{text}` is neither `skip` nor `allow`")),
    }
}

impl SpecArgs {
    /// In the form that the broker stores.
    pub(crate) fn spec(&self) -> Result<ScheduleSpec, InvalidSpec> {
        let timing = match (&self.cron, self.every) {
            (Some(expression), None) => Timing::Cron {
                expression: typed::clean(expression).to_owned(),
                zone: typed::clean(self.zone.as_deref().unwrap_or(DEFAULT_ZONE)).to_owned(),
            },
            (None, Some(_)) if self.zone.is_some() => return Err(InvalidSpec::ZoneOfInterval),
            (None, Some(interval)) => Timing::Every {
                interval_ms: millis(interval),
            },
            _ => return Err(InvalidSpec::Timing),
        };
        let mut headers = BTreeMap::new();
        for (name, value) in &self.headers {
            if headers.insert(name.clone(), value.clone()).is_some() {
                return Err(InvalidSpec::RepeatedHeader(name.clone()));
            }
        }
        let spec = ScheduleSpec {
            timing,
            value: self.value.clone().ok_or(InvalidSpec::NoValue)?,
            headers,
            missed: self.missed,
            overlap: self.overlap,
        };
        Ok(spec.checked(clock::wall_ms())?)
    }
}

/// The flags that set this schedule, each with its values, without those that have their defaults. Only [`HEADER`] has several.
pub(crate) fn flags_of(spec: &ScheduleSpec) -> Vec<(&'static str, Vec<String>)> {
    let mut flags = Vec::new();
    let mut add = |flag: &'static str, value: &str| flags.push((flag, vec![value.to_owned()]));
    match &spec.timing {
        Timing::Cron { expression, zone } => {
            add(CRON, expression);
            if zone != DEFAULT_ZONE {
                add(ZONE, zone);
            }
        }
        Timing::Every { interval_ms } => add(EVERY, &interval_text(*interval_ms)),
    }
    add("value", &spec.value);
    if spec.missed == Missed::Skip {
        add("missed", "skip");
    }
    if spec.overlap == Overlap::Allow {
        add("overlap", "allow");
    }
    if !spec.headers.is_empty() {
        let headers = spec.headers.iter();
        let texts = headers.map(|(name, value)| format!("{name}:{value}"));
        flags.push((HEADER, texts.collect()));
    }
    flags
}

pub(super) fn interval_text(interval_ms: u64) -> String {
    quantity::exact_duration(Duration::from_millis(interval_ms))
}
