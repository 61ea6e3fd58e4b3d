//! Positions in a partition. Each is resolved separately for every partition.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// A time may be this far ahead of the clock, which can differ from that of its sender.
const CLOCK_SKEW_MS: i64 = 300_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Position {
    Start,
    End,
    At(i64),
    /// This many offsets after the start.
    AfterStart(i64),
    /// Before this many records, which [`start_of_last`](crate::merge::start_of_last) counts.
    BeforeEnd(i64),
    /// The first record at or after this time, in milliseconds since 1970; or else the end.
    Time(i64),
}

/// The first readable offset, and the offset after the last readable record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    pub start: i64,
    pub end: i64,
}

/// The offsets that were found in the log, for times and for counts of records.
pub type Lookups = BTreeMap<Position, i64>;

/// Why a position was probably not meant. The text continues a sentence about a partition.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mistake {
    #[error("has {0}, nothing near {1}")]
    BeyondEnd(Bounds, i64),
    #[error("has no record at or after that time, which is in the future")]
    Future,
    #[error("was given the time @{0}, which looks like seconds; use milliseconds since 1970")]
    Seconds(i64),
}

/// Whether a timestamp is a date from 2001 to 2286 in seconds. In milliseconds, it is in early 1970.
pub fn is_in_seconds(timestamp: i64) -> bool {
    (1_000_000_000..10_000_000_000).contains(&timestamp)
}

/// Whether a number can be read as `YYYYMMDD`, also with `hhmm`, `hhmmss` or `hhmmssSSS` after it. As a timestamp, such a number is
/// before 1977 or centuries ahead. Ten digits are not checked, because they are the seconds of the coming decades.
pub fn is_compact_date(number: i64) -> bool {
    let date = match number.checked_ilog10().map(|log| log + 1) {
        Some(digits @ (8 | 12 | 14 | 17)) => number / 10_i64.pow(digits - 8),
        _ => return false,
    };
    (1970..2200).contains(&(date / 10_000))
        && (1..=12).contains(&(date / 100 % 100))
        && (1..=31).contains(&(date % 100))
}

impl Position {
    /// Parses `start`, `end`, `N`, `+N`, `-N`, or `@` and milliseconds.
    pub fn from_plain(text: &str) -> Option<Self> {
        // `parse` would accept a second sign.
        let number = |digits: &str| {
            digits
                .parse()
                .ok()
                .filter(|_| !digits.starts_with(['+', '-']))
        };
        match (text, text.split_at_checked(1)?) {
            ("start", _) => Some(Self::Start),
            ("end", _) => Some(Self::End),
            (_, ("+", count)) => number(count).map(Self::AfterStart),
            (_, ("-", count)) => number(count).map(Self::BeforeEnd),
            (_, ("@", time)) => number(time).map(Self::Time),
            _ => number(text).map(Self::At),
        }
    }

    pub fn time(self) -> Option<i64> {
        match self {
            Self::Time(time) => Some(time),
            _ => None,
        }
    }

    /// The time that was meant by an offset beyond all `ends`, if it looks like a Unix timestamp: `rpk` takes those
    /// without `@`.
    pub fn as_time(self, ends: impl IntoIterator<Item = i64>) -> Option<Self> {
        let Self::At(number) = self else {
            return None;
        };
        let is_beyond = ends.into_iter().all(|end| number > end);
        let millis = match number {
            _ if is_in_seconds(number) => number * 1000,
            1_000_000_000_000..10_000_000_000_000 => number,
            1_000_000_000_000_000_000.. => number / 1_000_000,
            _ => return None,
        };
        is_beyond.then_some(Self::Time(millis))
    }

    /// A position outside of the bounds stands for the nearest end.
    pub fn resolve(self, Bounds { start, end }: Bounds, found: &Lookups) -> i64 {
        let offset = found.get(&self).copied().unwrap_or(match self {
            Self::Start => start,
            Self::End | Self::Time(_) => end,
            Self::At(offset) => offset,
            Self::AfterStart(count) => start.saturating_add(count),
            Self::BeforeEnd(count) => end.saturating_sub(count),
        });
        offset.clamp(start, end.max(start))
    }

    /// For operations that delete or skip the records before the position.
    pub fn check(self, bounds: Bounds, found: &Lookups, now_ms: i64) -> Result<(), Mistake> {
        match self {
            Self::At(offset) if offset > bounds.end => Err(Mistake::BeyondEnd(bounds, offset)),
            Self::Time(time) if is_in_seconds(time) => Err(Mistake::Seconds(time)),
            Self::Time(time) if time > now_ms + CLOCK_SKEW_MS && !found.contains_key(&self) => {
                Err(Mistake::Future)
            }
            _ => Ok(()),
        }
    }

    /// The requested offset, if it was given as a number and differs from the `resolved` one.
    pub fn outside(self, resolved: i64) -> Option<i64> {
        match self {
            Self::At(asked) if asked != resolved => Some(asked),
            _ => None,
        }
    }
}

impl Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.start >= self.end {
            write!(f, "no records (next offset {})", self.end)
        } else {
            write!(f, "offsets {} to {}", self.start, self.end - 1)
        }
    }
}
