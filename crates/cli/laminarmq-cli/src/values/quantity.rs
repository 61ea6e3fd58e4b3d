//! Sizes and durations with units: `64MiB`, `1.5g`, `250ms`, `7d`, `1h30m`.

use std::time::Duration;

use super::typed;

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Parses a size in bytes: a number and an optional unit (`k`, `KB`, `KiB`, `Ki` and so on up to `T`, in either case,
/// all powers of 1024).
///
/// # Errors
///
/// Describes the invalid part.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let text = typed::clean(text);
    if let Some(bytes) = typed::whole(text) {
        return Ok(bytes);
    }
    let wrong = || format!("`{text}` is not a size (want e.g. 4096, 64KiB, 1.5GiB)");
    let (number, unit) = split_unit(text);
    let shift = match unit.to_ascii_lowercase().as_str() {
        "b" | "byte" | "bytes" => 0,
        "k" | "kb" | "ki" | "kib" => 10,
        "m" | "mb" | "mi" | "mib" => 20,
        "g" | "gb" | "gi" | "gib" => 30,
        "t" | "tb" | "ti" | "tib" => 40,
        _ => return Err(wrong()),
    };
    let (whole, fraction) = decimal(number).ok_or_else(wrong)?;
    times(whole, fraction, 1 << shift).ok_or_else(|| format!("`{text}` is too large"))
}

/// Parses a duration: numbers with units from `ms` to `y`, one or several (`1h30m`). Only 0 needs no unit, because `7` may mean
/// days as well as seconds.
///
/// # Errors
///
/// Describes the invalid part.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = typed::clean(text);
    let wrong = || format!("`{text}` is not a duration (want e.g. 250ms, 10s, 1h30m, 7d)");
    let long = || format!("`{text}` is too long");
    match typed::whole(text) {
        Some(0) => return Ok(Duration::ZERO),
        Some(number) => {
            return Err(format!(
                "`{text}` has no unit; write {number}ms, {number}s, {number}m, {number}h or {number}d"
            ));
        }
        None => {}
    }
    let mut millis = 0_u64;
    let mut rest = text;
    while !rest.is_empty() {
        let (number, tail) = split_unit(rest);
        let end = tail.find(|c: char| !c.is_alphabetic());
        let (unit, tail) = tail.split_at(end.unwrap_or(tail.len()));
        let unit = unit_millis(unit).ok_or_else(wrong)?;
        let (whole, fraction) = decimal(number).ok_or_else(wrong)?;
        let part = times(whole, fraction, unit).ok_or_else(long)?;
        millis = millis.checked_add(part).ok_or_else(long)?;
        rest = tail.trim_start();
    }
    if text.is_empty() {
        return Err(wrong());
    }
    Ok(Duration::from_millis(millis))
}

fn unit_millis(unit: &str) -> Option<u64> {
    // Ambiguous: a month or a minute.
    if unit == "M" {
        return None;
    }
    Some(match unit.to_ascii_lowercase().as_str() {
        "ms" | "msec" | "msecs" | "millis" | "millisecond" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
        "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
        "d" | "day" | "days" => DAY,
        "w" | "week" | "weeks" => 7 * DAY,
        "y" | "year" | "years" => 365 * DAY,
        _ => return None,
    })
}

/// Formats a size in the largest unit that is exact, so that it parses to the same number.
pub fn exact_bytes(number: u64) -> String {
    for (shift, unit) in [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")] {
        if number != 0 && number.trailing_zeros() >= shift {
            return format!("{}{unit}", number >> shift);
        }
    }
    number.to_string()
}

/// Formats a duration in the largest unit that is exact to the millisecond, so that it parses to the same duration.
pub fn exact_duration(duration: Duration) -> String {
    let millis = duration.as_millis();
    for (unit_millis, unit) in [(DAY, "d"), (HOUR, "h"), (MINUTE, "m"), (SECOND, "s")] {
        let unit_millis = u128::from(unit_millis);
        if millis != 0 && millis.is_multiple_of(unit_millis) {
            return format!("{}{unit}", millis / unit_millis);
        }
    }
    format!("{millis}ms")
}

/// Splits a text after its leading number.
fn split_unit(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !(c.is_ascii_digit() || matches!(c, '.' | '_')));
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    (number, unit.trim_start())
}

/// Parses a decimal number: the integer part, and the fraction in billionths.
fn decimal(text: &str) -> Option<(u64, u64)> {
    let (whole, fraction) = match text.split_once('.') {
        Some((_, "")) => return None,
        Some(halves) => halves,
        None => (text, ""),
    };
    let fraction = format!("{fraction:0<9}");
    let billionths = fraction.get(..9)?.parse().ok()?;
    Some((whole.replace('_', "").parse().ok()?, billionths))
}

/// Multiplies the number by `unit`, rounded down; `None`: overflow.
fn times(whole: u64, billionths: u64, unit: u64) -> Option<u64> {
    let part = u128::from(billionths) * u128::from(unit) / 1_000_000_000;
    whole
        .checked_mul(unit)?
        .checked_add(u64::try_from(part).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_with_and_without_units() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("1_000_000", 1_000_000),
            ("1e+06", 1_000_000),
            ("64KiB", 64 << 10),
            ("64k", 64 << 10),
            ("64Ki", 64 << 10),
            ("1 MiB", 1 << 20),
            ("2g\r\n", 2 << 30),
            ("1.5GB", 3 << 29),
            ("100 bytes", 100),
        ] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
        for text in [
            "",
            "k",
            "-1",
            "1.5",
            "1.M",
            "1,5M",
            "12 parsecs",
            "99999999999999T",
        ] {
            assert!(parse_bytes(text).is_err(), "{text:?} was accepted");
        }
    }

    #[test]
    fn a_shown_size_parses_back() {
        for bytes in [0, 1, 1023, 1024, 1536, 1 << 20, 3 << 30, u64::MAX] {
            assert_eq!(parse_bytes(&exact_bytes(bytes)), Ok(bytes));
        }
        assert_eq!(exact_bytes(64 << 20), "64MiB");
    }

    #[test]
    fn a_shown_duration_parses_back() {
        for millis in [0, 1, 999, 1000, 1500, 60_000, 600_000, 3_600_000, 3 * DAY] {
            let duration = Duration::from_millis(millis);
            assert_eq!(parse_duration(&exact_duration(duration)), Ok(duration));
        }
        assert_eq!(exact_duration(Duration::from_secs(600)), "10m");
    }

    #[test]
    fn durations_need_a_unit_unless_they_are_zero() {
        for (text, millis) in [
            ("0", 0),
            ("250ms", 250),
            ("2m", 2 * MINUTE),
            ("1.5s", 1500),
            ("7d", 7 * DAY),
            ("7 days", 7 * DAY),
            ("1h30m", 90 * MINUTE),
            ("1h 0m 5s", HOUR + 5 * SECOND),
            ("2W", 14 * DAY),
            ("' 10s '", 10_000),
        ] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_millis(millis)),
                "{text}"
            );
        }
        for text in [
            "",
            "soon",
            "10",
            "1e+03",
            "1.5",
            "1M",
            "5m soon",
            "m",
            "1,5s",
            "-1s",
            "9999999999999y",
        ] {
            assert!(parse_duration(text).is_err(), "{text:?} was accepted");
        }
    }
}
