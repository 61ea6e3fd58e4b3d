//! Positions in a partition, as in `consume -o`, `group seek --to` and `topic trim --to`.
//!
//! | argument | position | |
//! |---|---|---|
//! | `start` | the first record | also `earliest`, `oldest`, `beginning` |
//! | `end` | after the last record | also `latest`, `newest` |
//! | `N` | offset N | clamped to the bounds of the partition |
//! | `+N` | N offsets after the start | |
//! | `-N` | N offsets before the end | |
//! | `@TIME` | the first record at or after this time | the end if all records are older; see [`time`] |
//! | `-1h` | the same as `@-1h` | with any unit of time |
//!
//! Each position is resolved separately for every partition. `end` is always exclusive.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::str::FromStr;

use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError};

use super::gaps::Gaps;
use super::time;
use crate::values::quantity;

/// A position in a partition, not yet resolved to an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OffsetPosition {
    Start,
    End,
    At(i64),
    AfterStart(i64),
    BeforeEnd(i64),
    /// Milliseconds since the Unix epoch.
    Time(i64),
}

/// The first readable offset, and the offset after the last readable record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) start: i64,
    pub(super) end: i64,
}

/// For each timestamp, the first offset at or after it; `None`: all records are older.
pub(super) type OffsetsByTime = BTreeMap<i64, Option<i64>>;

impl OffsetPosition {
    /// The timestamp to look up before this position can be resolved.
    pub(super) fn time(self) -> Option<i64> {
        match self {
            Self::Time(time) => Some(time),
            _ => None,
        }
    }

    /// The time that was meant by an offset beyond all `ends`, if it looks like a Unix timestamp: `rpk` takes those
    /// without `@`.
    pub(super) fn as_time(self, ends: impl IntoIterator<Item = i64>) -> Option<Self> {
        let Self::At(number) = self else {
            return None;
        };
        let is_beyond = ends.into_iter().all(|end| number > end);
        let millis = match number {
            1_000_000_000..10_000_000_000 => number * 1000,
            1_000_000_000_000..10_000_000_000_000 => number,
            1_000_000_000_000_000_000.. => number / 1_000_000,
            _ => return None,
        };
        is_beyond.then_some(Self::Time(millis))
    }

    /// The offset of this position in a partition with these bounds. `found` has the offsets for the timestamps of
    /// [`Self::time`].
    pub(super) fn resolve(self, bounds: Bounds, found: &OffsetsByTime) -> i64 {
        let Bounds { start, end } = bounds;
        let offset = match self {
            Self::Start => start,
            Self::End => end,
            Self::At(offset) => offset,
            Self::AfterStart(count) => start.saturating_add(count),
            Self::BeforeEnd(count) => end.saturating_sub(count),
            Self::Time(time) => found.get(&time).copied().flatten().unwrap_or(end),
        };
        offset.clamp(start, end.max(start))
    }

    /// The requested offset, if it was given as a number and differs from the `resolved` one.
    pub(super) fn outside(self, resolved: i64) -> Option<i64> {
        match self {
            Self::At(asked) if asked != resolved => Some(asked),
            _ => None,
        }
    }
}

/// The bounds of partitions, and the offsets found by time.
pub(super) type Known = BTreeMap<i32, (Bounds, OffsetsByTime)>;

/// Fetches the bounds of partitions, and the offsets by time that `positions` need. Partitions without a leader are
/// added to `gaps`. Returns an error if no leader responds.
pub(super) async fn look_up(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    positions: impl IntoIterator<Item = OffsetPosition>,
    gaps: &mut Gaps,
) -> Result<Known, ClientError> {
    let bounds = client.known_bounds(topic, partitions).await;
    if bounds.found.is_empty()
        && let Some(error) = bounds.missing.values().next()
    {
        return Err(error.clone());
    }
    gaps.partitions(topic, bounds.missing);
    let mut known: Known = bounds
        .found
        .into_iter()
        .map(|(partition, (start, end))| (partition, (Bounds { start, end }, OffsetsByTime::new())))
        .collect();
    let answering: Vec<i32> = known.keys().copied().collect();
    for time in positions.into_iter().filter_map(OffsetPosition::time) {
        let offsets = client.offsets_at(topic, &answering, time).await?;
        for (partition, (_, found)) in &mut known {
            found.insert(time, offsets.get(partition).copied().flatten());
        }
    }
    Ok(known)
}

impl FromStr for OffsetPosition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A date needs no `@`.
        if text.get(4..5) == Some("-") && text.starts_with(|c: char| c.is_ascii_digit()) {
            return time::parse(text, clock::wall_ms()).map(Self::Time);
        }
        let number = |digits: &str| -> Result<i64, String> {
            // `parse` accepts a second sign; this does not.
            let number = digits
                .bytes()
                .all(|b| b.is_ascii_digit())
                .then(|| digits.parse());
            number
                .and_then(Result::ok)
                .ok_or_else(|| match quantity::parse_duration(text) {
                    Ok(_) => format!("`{text}` is not an offset; -{text} is a time before now"),
                    Err(_) => {
                        format!("`{text}` is not an offset (want start, end, N, +N, -N or @TIME)")
                    }
                })
        };
        match text.to_ascii_lowercase().as_str() {
            "start" | "beginning" | "earliest" | "oldest" => return Ok(Self::Start),
            "end" | "latest" | "newest" | "now" => return Ok(Self::End),
            _ => {}
        }
        if let Some(count) = text.strip_prefix('+') {
            return number(count).map(Self::AfterStart);
        }
        if let Some(count) = text.strip_prefix('-') {
            // A number with a unit is a time before now.
            let is_ago = count.starts_with(|c: char| c.is_ascii_digit())
                && count.contains(char::is_alphabetic);
            if is_ago {
                return time::parse(text, clock::wall_ms()).map(Self::Time);
            }
            return number(count).map(Self::BeforeEnd);
        }
        match text.strip_prefix('@') {
            Some(text) => time::parse(text, clock::wall_ms()).map(Self::Time),
            None => number(text).map(Self::At),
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

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { start: 10, end: 20 };

    fn resolve(text: &str) -> (i64, Option<i64>) {
        let position: OffsetPosition = text.parse().expect(text);
        let found = OffsetsByTime::from([(5000, Some(13)), (9000, None)]);
        let offset = position.resolve(BOUNDS, &found);
        (offset, position.outside(offset))
    }

    #[test]
    fn each_place_in_a_partition() {
        for (text, offset) in [
            ("start", 10),
            ("beginning", 10),
            ("earliest", 10),
            ("end", 20),
            ("Latest", 20),
            ("15", 15),
            ("+3", 13),
            ("-3", 17),
            ("+0", 10),
            ("-0", 20),
            ("@5", 13),
            ("@9", 20),
        ] {
            assert_eq!(resolve(text), (offset, None), "{text}");
        }
    }

    #[test]
    fn a_time_ago_needs_no_at() {
        for text in ["-1h", "-7d", "-1h30m"] {
            let position: OffsetPosition = text.parse().expect(text);
            assert!(position.time().is_some(), "{text}");
        }
        let date: OffsetPosition = "2026-11-26".parse().expect("a date");
        assert_eq!(date.time(), Some(1_795_651_200_000));
        let error = "2h".parse::<OffsetPosition>().expect_err("no offset");
        assert!(error.contains("-2h"), "{error}");
        assert_eq!("-5".parse(), Ok(OffsetPosition::BeforeEnd(5)));
    }

    #[test]
    fn positions_out_of_range_are_clamped_and_absolute_ones_reported() {
        assert_eq!(resolve("3"), (10, Some(3)));
        assert_eq!(resolve("99"), (20, Some(99)));
        assert_eq!(resolve("20"), (20, None));
        assert_eq!(resolve("+99"), (20, None));
        assert_eq!(resolve("-99"), (10, None));
        assert_eq!(resolve("-9223372036854775807"), (10, None));
    }

    #[test]
    fn a_timestamp_is_no_offset() {
        let time = |number, end| OffsetPosition::At(number).as_time([0, end]);
        let want = Some(OffsetPosition::Time(1_700_000_000_000));
        assert_eq!(time(1_700_000_000, 20), want);
        assert_eq!(time(1_700_000_000_000, 20), want);
        assert_eq!(time(1_700_000_000_000_000_000, 20), want);
        assert_eq!(time(1_700_000_000, 2_000_000_000), None);
        assert_eq!(time(5000, 20), None);
        assert_eq!(OffsetPosition::End.as_time([0]), None);
    }

    #[test]
    fn an_empty_partition_has_one_place() {
        let empty = Bounds { start: 7, end: 7 };
        for text in ["start", "end", "0", "+5", "-5", "@5"] {
            let position: OffsetPosition = text.parse().expect(text);
            assert_eq!(position.resolve(empty, &OffsetsByTime::new()), 7, "{text}");
        }
        assert_eq!(empty.to_string(), "no records (next offset 7)");
        assert_eq!(BOUNDS.to_string(), "offsets 10 to 19");
    }

    #[test]
    fn invalid_positions_are_rejected() {
        for text in ["", "begin", "--5", "+-5", "-+5", "++5", "1.5", "@", "@x"] {
            assert!(
                text.parse::<OffsetPosition>().is_err(),
                "{text:?} was accepted"
            );
        }
    }
}
