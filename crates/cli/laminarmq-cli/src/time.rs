//! Parses the timestamps of `@TIME` positions.
//!
//! | argument | meaning |
//! |---|---|
//! | `1700000000` | seconds since the Unix epoch |
//! | `1700000000123` | milliseconds since the Unix epoch |
//! | `2026-11-26` | the start of that day, UTC |
//! | `2026-11-26T15:04`, `...:05`, `...:05.678` | UTC, unless `Z`, `+01:00` or `-0530` follows |
//! | `15:04`, `15:04:05` | the most recent time of day, UTC unless a zone follows |
//! | `-15m` | 15 minutes ago (`ms`, `s`, `m`, `h`, `d`, `w`) |

use jiff::civil::{self, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use laminarmq_query::is_compact_date;

use crate::values::quantity;

/// Numbers from here on are milliseconds: as seconds this is in the year 5138.
const MILLIS_FROM: i64 = 100_000_000_000;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// Parses a timestamp to milliseconds since the Unix epoch; `now` has the same unit.
pub(super) fn parse(text: &str, now: i64) -> Result<i64, String> {
    let wrong =
        || format!("`@{text}` is not a time (want e.g. @2026-11-26T15:00:00Z, @1700000000, @-15m)");
    if let Some(typed) = text.strip_prefix('-') {
        let ago = quantity::parse_duration(typed).map_err(|_| wrong())?;
        let ago = i64::try_from(ago.as_millis()).map_err(|_| wrong())?;
        return Ok(now.saturating_sub(ago).max(0));
    }
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        let number: i64 = text.parse().map_err(|_| wrong())?;
        if is_compact_date(number) {
            let digits = number.to_string();
            let date = format!("{}-{}-{}", &digits[..4], &digits[4..6], &digits[6..8]);
            return Err(format!(
                "`@{text}` can be a date or a number of seconds or milliseconds since 1970; write a date with dashes, as in @{date} or @{date}T15:00"
            ));
        }
        let scale = if number < MILLIS_FROM { 1000 } else { 1 };
        return Ok(number * scale);
    }
    let time = calendar(text).or_else(|| last_time_of_day(text, now));
    time.filter(|time| *time >= 0).ok_or_else(wrong)
}

/// The same for a time that is to come: `15:04` is today, or tomorrow if that time has passed.
pub(super) fn parse_upcoming(text: &str, now: i64) -> Option<i64> {
    last_time_of_day(text, now + DAY_MS).or_else(|| parse(text, now).ok())
}

/// `15:04` or `9:30`: today, or yesterday if that time is in the future.
fn last_time_of_day(text: &str, now: i64) -> Option<i64> {
    let zero = if text.find(':')? == 1 { "0" } else { "" };
    let time = calendar(&format!("1970-01-01T{zero}{text}"))?;
    Some(now - (now - time).rem_euclid(DAY_MS))
}

/// A date of ISO 8601, with an optional time and offset.
fn calendar(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    // `[Europe/Oslo]` needs the time zone database; ignoring it would give another time.
    if pieces.time_zone_annotation().is_some() {
        return None;
    }
    let time = pieces.time().unwrap_or(Time::midnight());
    let local = pieces.date().to_datetime(time).duration_since(EPOCH);
    let offset = pieces.to_numeric_offset().map_or(0, |zone| zone.seconds());
    Some(i64::try_from(local.as_millis()).ok()? - i64::from(offset) * 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_700_000_000_000;

    #[test]
    fn upcoming_time_of_day_is_in_the_future() {
        assert_eq!(parse_upcoming("22:14", NOW), Some(NOW + 40_000));
        assert_eq!(parse_upcoming("22:13", NOW), Some(NOW - 20_000 + DAY_MS));
        assert_eq!(parse_upcoming("1970-01-02", NOW), Some(DAY_MS));
    }

    #[test]
    fn every_form_of_a_time() {
        for (text, want) in [
            ("0", 0),
            ("20271304", 20_271_304_000),
            ("1700000000", 1_700_000_000_000),
            ("1700000000123", 1_700_000_000_123),
            ("1970-01-01", 0),
            ("1970-01-02", DAY_MS),
            ("2000-03-01", 951_868_800_000),
            ("2024-02-29", 1_709_164_800_000),
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
            ("2023-11-14 22:13:20", 1_700_000_000_000),
            ("2023-11-14T22:13:20.5", 1_700_000_000_500),
            ("2023-11-14T22:13:20.1239z", 1_700_000_000_123),
            ("2023-11-14T23:13:20+01:00", 1_700_000_000_000),
            ("2023-11-14T16:43:20-0530", 1_700_000_000_000),
            ("2023-11-14T22:13", 1_699_999_980_000),
            ("2023-11-14t23:13:20+01", NOW),
            ("2023-11-14T22", 1_699_999_200_000),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
            ("22:13:20", NOW),
            ("22:13", NOW - 20_000),
            ("22:14", NOW + 40_000 - DAY_MS),
            ("9:30", 1_699_954_200_000),
            ("23:13:20+01:00", NOW),
            ("-15m", NOW - 15 * 60 * 1000),
            ("-250ms", NOW - 250),
            ("-2d", NOW - 2 * DAY_MS),
            ("-999999999h", 0),
        ] {
            assert_eq!(parse(text, NOW), Ok(want), "{text}");
        }
    }

    #[test]
    fn invalid_times_are_rejected() {
        for text in [
            "",
            "-",
            "-x",
            "-d",
            "-1hd",
            "yesterday",
            "25:00",
            "15:0",
            "2026-13-01",
            "2026-02-29",
            "2026-00-10",
            "2026-1-1",
            "1969-12-31",
            "2026-11-26T24:00",
            "2026-11-26T15:00:00.",
            "2026-11-26T15:00:00+1",
            "2026-11-26T15:00é",
            "2026-11-26-01",
            "2026-11-26T15:00[Europe/Oslo]",
            "99999999999999999999",
            "20270104",
            "202701041200",
            "20270104120000",
            "20270104120000123",
        ] {
            assert!(parse(text, NOW).is_err(), "{text:?} was accepted");
        }
    }
}
