//! The due times of a timing.

use super::{CRON_BYTES_MAX, INTERVAL_MAX_MS, INTERVAL_MIN_MS, InvalidSchedule, Timing};
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// One count visits at most this many times of a cron expression, so that a long outage takes several short steps.
pub(super) const COUNTED_TIMES_MAX: u64 = 1000;

/// A time that summer time removes is due at the end of the gap, and one that it repeats is due once.
#[derive(Debug, Clone)]
pub struct Calendar(Rule);

#[derive(Debug, Clone)]
enum Rule {
    Cron(Box<Cron>, TimeZone),
    /// In milliseconds; positive.
    Every(i64),
}

/// Consecutive due times.
pub(super) struct Times {
    pub(super) count: u64,
    pub(super) last_ms: i64,
}

fn zone_named(name: &str) -> Result<TimeZone, InvalidSchedule> {
    let zone = TimeZone::get(name.trim()).ok();
    zone.filter(|zone| !zone.is_unknown())
        .ok_or(InvalidSchedule::Zone)
}

impl Timing {
    pub(super) fn normalized(self) -> Result<Self, InvalidSchedule> {
        let Self::Cron { expression, zone } = self else {
            return Ok(self);
        };
        Ok(Self::Cron {
            expression: Vec::from_iter(expression.split_whitespace()).join(" "),
            zone: zone_named(&zone)?.iana_name().unwrap_or(&zone).to_owned(),
        })
    }
}

impl Calendar {
    pub fn new(timing: &Timing) -> Result<Self, InvalidSchedule> {
        let rule = match timing {
            Timing::Every { interval_ms } => {
                if !(INTERVAL_MIN_MS..=INTERVAL_MAX_MS).contains(interval_ms) {
                    return Err(InvalidSchedule::Interval);
                }
                Rule::Every(interval_ms.cast_signed())
            }
            Timing::Cron { expression, .. } if expression.len() > CRON_BYTES_MAX => {
                let why = format!("it has more than {CRON_BYTES_MAX} bytes");
                return Err(InvalidSchedule::Cron(why));
            }
            Timing::Cron { expression, zone } => {
                let parser = CronParser::builder()
                    .year(Year::Disallowed)
                    .fixed_time_rule(FixedTimeRule::All)
                    .build();
                let cron = parser.parse(expression).map_err(|error| {
                    InvalidSchedule::Cron(error.to_string().trim_end_matches('.').to_owned())
                })?;
                Rule::Cron(Box::new(cron), zone_named(zone)?)
            }
        };
        Ok(Self(rule))
    }

    /// The first due time after this one.
    pub fn next_after(&self, time_ms: i64) -> Option<i64> {
        match &self.0 {
            Rule::Every(interval_ms) => {
                (time_ms.div_euclid(*interval_ms) + 1).checked_mul(*interval_ms)
            }
            Rule::Cron(cron, zone) => {
                let second = Timestamp::from_second(time_ms.div_euclid(1000)).ok()?;
                let start = jiff::ZonedDateTime::new(second, zone.clone());
                let next = cron.find_next_occurrence(&start, false).ok()?;
                Some(next.timestamp().as_millisecond())
            }
        }
    }

    /// The due times from `first_ms`, which is one, up to `end_ms`. It may stop after [`COUNTED_TIMES_MAX`].
    pub(super) fn times(&self, first_ms: i64, end_ms: i64) -> Times {
        assert!(first_ms <= end_ms);
        if let Rule::Every(interval_ms) = self.0 {
            return Times {
                count: end_ms.abs_diff(first_ms) / interval_ms.unsigned_abs() + 1,
                last_ms: end_ms - end_ms.rem_euclid(interval_ms),
            };
        }
        let mut times = Times {
            count: 1,
            last_ms: first_ms,
        };
        while times.count < COUNTED_TIMES_MAX
            && let Some(next_ms) = self.next_after(times.last_ms)
            && next_ms <= end_ms
        {
            times.count += 1;
            times.last_ms = next_ms;
        }
        times
    }
}
