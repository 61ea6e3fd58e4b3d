//! Rates per second.

use std::time::Duration;

use laminarmq_text::output::human;

/// The rate of a change that took this time; `None` if no time has elapsed.
pub(super) fn per_second(change: i64, elapsed: Duration) -> Option<f64> {
    #[expect(
        clippy::cast_precision_loss,
        reason = "the change of an interval is far below 2^53"
    )]
    let change = change as f64;
    (!elapsed.is_zero()).then(|| change / elapsed.as_secs_f64())
}

/// The sum of the known values; `None` if there are none.
pub(super) fn sum_known(values: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    values.into_iter().flatten().reduce(i64::saturating_add)
}

/// `0.2/s`, `1500/s`, or `-` for an unknown rate: without a space, for `awk`.
pub(super) fn text(rate: Option<f64>) -> String {
    let Some(rate) = rate else {
        return String::from("-");
    };
    match rate.abs() {
        0.0 => String::from("0/s"),
        ..0.1 => format!("{rate:.2}/s"),
        ..10.0 => format!("{rate:.1}/s"),
        _ => format!("{rate:.0}/s"),
    }
}

/// Like [`text`], with a sign also for an increase.
pub(super) fn signed_text(rate: Option<f64>) -> String {
    let sign = if rate > Some(0.0) { "+" } else { "" };
    format!("{sign}{}", text(rate))
}

/// `1.5KiB/s`, or `-` for an unknown rate.
pub(super) fn bytes_text(rate: Option<u64>) -> String {
    let text = |rate| format!("{}/s", human::bytes(rate).replace(' ', ""));
    rate.map_or_else(|| String::from("-"), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_one_word_with_few_digits() {
        let over = |change, millis| per_second(change, Duration::from_millis(millis));
        for (rate, plain, signed) in [
            (over(0, 2000), "0/s", "0/s"),
            (over(1, 60_000), "0.02/s", "+0.02/s"),
            (over(3, 2000), "1.5/s", "+1.5/s"),
            (over(750, 500), "1500/s", "+1500/s"),
            (over(-50, 2000), "-25/s", "-25/s"),
            (over(5, 0), "-", "-"),
        ] {
            assert_eq!([text(rate), signed_text(rate)], [plain, signed]);
        }
        assert_eq!(bytes_text(Some(1536)), "1.5KiB/s");
    }
}
