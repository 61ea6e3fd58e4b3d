//! The `-o` argument of `consume`: an [`Position`], or a range `FROM:TO`, which stops before TO.

use std::str::FromStr;

use crate::offset_position::{self, Bounds, Lookups, Position};

/// Start position, and optional stop position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OffsetSpec {
    from: Position,
    to: Option<Position>,
}

/// An offset range of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) from: i64,
    /// Exclusive; `None`: no end offset, keep following.
    pub(super) to: Option<i64>,
    /// The requested offset, if it is outside the partition.
    pub(super) outside: Option<i64>,
}

impl OffsetSpec {
    /// Only new records.
    pub(super) const END: Self = Self {
        from: Position::End,
        to: None,
    };

    /// All records.
    pub(super) const START: Self = Self {
        from: Position::Start,
        to: None,
    };

    /// Resolves the range for a partition with these bounds. `stop_at_end` ends a range without an
    /// end at the current end of the partition.
    pub(super) fn resolve(self, bounds: Bounds, found: &Lookups, stop_at_end: bool) -> Span {
        let from = self.from.resolve(bounds, found);
        let to = match self.to {
            Some(position) => Some(position.resolve(bounds, found).max(from)),
            None if stop_at_end => Some(bounds.end),
            None => None,
        };
        let outside = self.from.outside(from);
        Span { from, to, outside }
    }

    /// The start position of a range without an end.
    pub(super) fn open_position(self) -> Option<Position> {
        self.to.is_none().then_some(self.from)
    }

    pub(super) fn positions(self) -> impl Iterator<Item = Position> {
        std::iter::once(self.from).chain(self.to)
    }
}

impl FromStr for OffsetSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `rpk` also takes `2-4` and `2:`.
        let numbers = text
            .split_once('-')
            .filter(|(from, to)| is_number(from) && is_number(to));
        let range = numbers.map(|(from, to)| format!("{from}:{to}"));
        let text = range.as_deref().unwrap_or(text);
        let text = text
            .strip_suffix(':')
            .filter(|from| is_number(from))
            .unwrap_or(text);
        // A timestamp may contain colons too, so the first colon is not always the separator.
        let whole = offset_position::parse(text).map(|from| Self { from, to: None });
        if whole.is_ok() || !text.contains(':') || looks_like_a_time_of_day(text) {
            return whole;
        }
        let halves = text
            .match_indices(':')
            .map(|(at, _)| (&text[..at], &text[at + 1..]));
        let mut ranges = halves.filter_map(|(from, to)| {
            // `:TO` reads from the start, as in a slice.
            let from = match from {
                "" => Position::Start,
                from => offset_position::parse(from).ok()?,
            };
            Some((from, offset_position::parse(to).ok()?))
        });
        let Some((from, to)) = ranges.next() else {
            return Err(format!(
                "`{text}` is not a range of offsets (want FROM:TO, each start, end, N, +N, -N or @TIME)"
            ));
        };
        let backwards = match (from, to) {
            (_, Position::Start) => {
                return Err(String::from("a range cannot end at `start`"));
            }
            (Position::At(from), Position::At(to)) | (Position::Time(from), Position::Time(to)) => {
                to < from
            }
            _ => false,
        };
        if backwards {
            return Err(format!("the range `{text}` ends before its start"));
        }
        Ok(Self { from, to: Some(to) })
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// `@25:00` is a mistyped time, not a range from 1970 to offset 0.
fn looks_like_a_time_of_day(text: &str) -> bool {
    let halves = text.strip_prefix('@').and_then(|text| text.split_once(':'));
    let is_short = |digits: &str| digits.len() <= 2 && digits.bytes().all(|b| b.is_ascii_digit());
    halves.is_some_and(|(hour, minute)| is_short(hour) && minute.len() == 2 && is_short(minute))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { start: 10, end: 20 };

    fn resolve(text: &str, stop_at_end: bool) -> (i64, Option<i64>) {
        let spec: OffsetSpec = text.parse().expect(text);
        let found = Lookups::from([(Position::Time(0), 10), (Position::Time(54_000_000), 13)]);
        let span = spec.resolve(BOUNDS, &found, stop_at_end);
        (span.from, span.to)
    }

    #[test]
    fn an_open_range_ends_nowhere_or_at_the_end_of_now() {
        for (text, from) in [("start", 10), ("15", 15), ("-3", 17), ("end", 20)] {
            assert_eq!(resolve(text, false), (from, None), "{text}");
            assert_eq!(resolve(text, true), (from, Some(20)), "{text}");
        }
    }

    #[test]
    fn ranges_end_before_their_second_half() {
        assert_eq!(resolve("12:14", false), (12, Some(14)));
        assert_eq!(resolve(":12", false), (10, Some(12)));
        assert_eq!(resolve("12-14", false), (12, Some(14)));
        assert_eq!(resolve("12:", false), (12, None));
        assert_eq!(resolve("start:+2", false), (10, Some(12)));
        assert_eq!(resolve("-5:end", false), (15, Some(20)));
        assert_eq!(resolve("15:99", false), (15, Some(20)));
        // An empty range, not a reversed one.
        assert_eq!(resolve("end:12", false), (20, Some(20)));
    }

    #[test]
    fn times_with_colons_begin_and_end_ranges() {
        assert_eq!(resolve("@1970-01-01T15:00", false), (13, None));
        assert_eq!(resolve("@1970-01-01T15:00:end", false), (13, Some(20)));
        assert_eq!(resolve("start:@1970-01-01T15:00:00", false), (10, Some(13)));
        assert_eq!(
            resolve("@1970-01-01T15:00:00Z:@1970-01-01T18:00", false),
            (13, Some(20))
        );
        assert_eq!(resolve("@0:@54000", false), (10, Some(13)));
        let today: OffsetSpec = "@15:00".parse().expect("a time of day");
        assert!(
            today
                .open_position()
                .is_some_and(|position| position.time().is_some())
        );
    }

    #[test]
    fn invalid_offset_ranges_are_rejected() {
        for text in [
            "",
            "begin",
            "end:",
            "2-",
            "5:start",
            "9:5",
            "@9:@5",
            "@25:00",
            "1:2:3",
            "99999999999999999999",
        ] {
            assert!(text.parse::<OffsetSpec>().is_err(), "{text:?} was accepted");
        }
    }
}
