//! The limit on the deliveries of a queue in time.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Maximum number of deliveries in the period of a rate.
pub const RATE_COUNT_MAX: u32 = 1_000_000;

/// The letters of the units, largest first, with their seconds.
const UNITS: [(&str, u32); 4] = [("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)];

/// A number of deliveries in a period. As text: `10/s`, `100/m`, `5/30s`, or `0` for no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Rate {
    count: u32,
    seconds: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a rate is a number of up to {RATE_COUNT_MAX} deliveries in a time of up to a day, such as 10/s, 100/m or 5/30s, or 0 for no limit"
)]
pub struct InvalidRate;

/// How a dispatcher spaces the deliveries of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The time in which it earns one delivery. It is not zero.
    pub interval: Duration,
    /// Maximum number of deliveries that it saves up; at least 1.
    pub burst: u32,
}

impl Rate {
    /// No limit.
    pub const NONE: Self = Self {
        count: 0,
        seconds: 0,
    };

    pub fn is_limit(self) -> bool {
        self.count > 0
    }

    /// The time between two deliveries, rounded up. `None`: there is no limit.
    pub fn interval(self) -> Option<Duration> {
        let nanos = u64::from(self.seconds) * 1_000_000_000;
        (self.is_limit()).then(|| Duration::from_nanos(nanos.div_ceil(self.count.into())))
    }
}

impl FromStr for Rate {
    type Err = InvalidRate;

    fn from_str(text: &str) -> Result<Self, InvalidRate> {
        let Some((count, period)) = text.split_once('/') else {
            return (text.trim() == "0")
                .then_some(Self::NONE)
                .ok_or(InvalidRate);
        };
        let count = count.trim().parse().map_err(|_| InvalidRate)?;
        let seconds = seconds_of(period.trim()).ok_or(InvalidRate)?;
        // `0/s` looks like a pause, and must not lift the limit.
        let is_valid = (1..=RATE_COUNT_MAX).contains(&count) && (1..=UNITS[0].1).contains(&seconds);
        is_valid
            .then_some(Self { count, seconds })
            .ok_or(InvalidRate)
    }
}

fn seconds_of(period: &str) -> Option<u32> {
    let (number, unit) = period.split_at(period.find(|c: char| !c.is_ascii_digit())?);
    let letter = match unit.trim().to_ascii_lowercase().as_str() {
        "s" | "sec" | "second" | "seconds" => "s",
        "m" | "min" | "minute" | "minutes" => "m",
        "h" | "hour" | "hours" => "h",
        "d" | "day" => "d",
        _ => return None,
    };
    let (_, seconds) = UNITS.into_iter().find(|(name, _)| *name == letter)?;
    match number {
        "" => Some(seconds),
        digits => digits.parse::<u32>().ok()?.checked_mul(seconds),
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_limit() {
            return f.write_str("0");
        }
        let mut units = UNITS.into_iter();
        let unit = units.find(|(_, seconds)| self.seconds.is_multiple_of(*seconds));
        let (letter, seconds) = unit.expect("a period has whole seconds");
        match self.seconds / seconds {
            1 => write!(f, "{}/{letter}", self.count),
            number => write!(f, "{}/{number}{letter}", self.count),
        }
    }
}

impl TryFrom<String> for Rate {
    type Error = InvalidRate;

    fn try_from(text: String) -> Result<Self, InvalidRate> {
        text.parse()
    }
}

impl From<Rate> for String {
    fn from(rate: Rate) -> Self {
        rate.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_one_spelling_and_an_interval() {
        for (typed, shown, interval_ms) in [
            ("10/s", "10/s", Some(100)),
            (" 100 / Min ", "100/m", Some(600)),
            ("5/30s", "5/30s", Some(6000)),
            ("2/60s", "2/m", Some(30_000)),
            ("1/24h", "1/d", Some(86_400_000)),
            ("0", "0", None),
        ] {
            let rate: Rate = typed.parse().unwrap();
            assert_eq!(rate.to_string(), shown);
            assert_eq!(rate.interval(), interval_ms.map(Duration::from_millis));
        }
        for invalid in [
            "",
            "10",
            "0/s",
            "-1/s",
            "1.5/s",
            "10/",
            "10/0s",
            "1/2d",
            "10/ms",
            "1000001/s",
        ] {
            assert_eq!(invalid.parse::<Rate>(), Err(InvalidRate), "{invalid}");
        }
    }
}
