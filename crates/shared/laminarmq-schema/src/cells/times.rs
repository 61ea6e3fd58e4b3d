//! Converts dates and times in ISO 8601 to the numbers of Avro's logical types.

use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Timestamp};

const EPOCH: Date = Date::constant(1970, 1, 1);

#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeType {
    kind: Kind,
    unit: SignedDuration,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// Counts from midnight.
    TimeOfDay,
    /// Counts from the start of 1970, in no time zone.
    Local,
    /// Counts from the Unix epoch. Its text needs an offset, without which it would have a reading for each zone.
    Instant,
}

impl TimeType {
    pub(crate) fn named(logical_type: &str) -> Option<Self> {
        if logical_type == "date" {
            return Some(Self {
                kind: Kind::Local,
                unit: SignedDuration::from_hours(24),
            });
        }
        let (kind, unit) = logical_type.rsplit_once('-')?;
        Some(Self {
            kind: match kind {
                "time" => Kind::TimeOfDay,
                "local-timestamp" => Kind::Local,
                "timestamp" => Kind::Instant,
                _ => return None,
            },
            unit: match unit {
                "millis" => SignedDuration::from_millis(1),
                "micros" => SignedDuration::from_micros(1),
                "nanos" => SignedDuration::from_nanos(1),
                _ => return None,
            },
        })
    }

    /// The number of units. `None`: `text` is no time of this kind, or is more precise than the unit.
    pub(super) fn count(self, text: &str) -> Option<i128> {
        let elapsed = match self.kind {
            Kind::TimeOfDay => text.parse::<Time>().ok()?.duration_since(Time::MIN),
            Kind::Local => text.parse::<DateTime>().ok()?.duration_since(EPOCH.into()),
            Kind::Instant => text.parse::<Timestamp>().ok()?.as_duration(),
        };
        let unit = self.unit.as_nanos();
        (elapsed.as_nanos() % unit == 0).then(|| elapsed.as_nanos() / unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_converted_only_without_a_loss() {
        for (name, text, count) in [
            ("date", "1970-02-01", Some(31)),
            ("date", "1969-12-31", Some(-1)),
            ("date", "1970-02-01T10:00", None),
            ("date", "01.02.1970", None),
            ("time-millis", "00:01:00.5", Some(60_500)),
            (
                "timestamp-micros",
                "1970-01-01T01:00:01+01:00",
                Some(1_000_000),
            ),
            ("timestamp-millis", "1970-01-01 00:00:01", None),
            ("local-timestamp-millis", "1970-01-01 00:00:01", Some(1000)),
        ] {
            let of = TimeType::named(name).expect(name);
            assert_eq!(of.count(text), count, "{name} {text}");
        }
    }
}
