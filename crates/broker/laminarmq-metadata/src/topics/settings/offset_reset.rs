//! The values of `share.auto.offset.reset`.

use std::time::Duration;

/// Where a share group starts in a topic that it has not read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old.
    ByDuration(Duration),
}

impl OffsetReset {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            other => duration(other.strip_prefix("by_duration:p")?).map(Self::ByDuration),
        }
    }
}

/// Parses what follows the `p` of a duration of ISO 8601 in lower case, such as `1dt2h30m`.
fn duration(text: &str) -> Option<Duration> {
    if text.is_empty() || text.ends_with('t') {
        return None;
    }
    let (date, time) = text.split_once('t').unwrap_or((text, ""));
    let time = sum_of_units(time, &[('h', 3600), ('m', 60), ('s', 1)])?;
    sum_of_units(date, &[('d', 86_400)])?.checked_add(time)
}

/// `units` are the letters that may occur, in their order, with their seconds.
fn sum_of_units(mut text: &str, units: &[(char, u32)]) -> Option<Duration> {
    let mut sum = Duration::ZERO;
    for (letter, seconds) in units {
        if let Some((count, rest)) = text.split_once(*letter) {
            let count = Duration::try_from_secs_f64(count.parse().ok()?).ok()?;
            sum = sum.checked_add(count.checked_mul(*seconds)?)?;
            text = rest;
        }
    }
    text.is_empty().then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_those_of_iso_8601() {
        let parse = |text| OffsetReset::parse(&format!("by_duration:{text}"));
        for (text, ms) in [
            ("P1DT2H3M4S", 93_784_000),
            ("P2D", 172_800_000),
            ("PT0.5S", 500),
            ("PT90M", 5_400_000),
        ] {
            assert_eq!(
                parse(text),
                Some(OffsetReset::ByDuration(Duration::from_millis(ms))),
                "{text}"
            );
        }
        for text in [
            "P",
            "PT",
            "P1DT",
            "P1M",
            "PT1",
            "PT1S1H",
            "PT-1S",
            "P999999999999999999D",
            "1H",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
