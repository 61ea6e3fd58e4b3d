//! The header with which a producer delays a job.

use crate::time::millis;
use laminarmq_kafka::batch::Record;
use std::time::Duration;

/// Its value is the due time: milliseconds since the Unix epoch, in decimal digits.
pub const DUE_HEADER: &str = "laminarmq-due";

/// A due time may exceed the limit by this much, since the clocks of producer and broker differ.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(1);

/// Earlier due times, before March 1973, are seconds since the epoch or a duration. Such a job would be delivered at once.
const DUE_MS_MIN: i64 = 100_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDelay {
    #[error(
        "the header {DUE_HEADER} must be the due time in milliseconds since the Unix epoch, in decimal digits"
    )]
    Malformed,
    #[error(
        "the header {DUE_HEADER} is {0}, which looks like seconds or a duration; it must be the due time in milliseconds since the Unix epoch"
    )]
    WrongUnit(i64),
    #[error(
        "the job is delayed by {delay_ms} ms, but queue.delay.max.ms of the topic is {max_ms}; raise it with `laminarmq queue alter --max-delay`"
    )]
    TooLong { delay_ms: u64, max_ms: u64 },
    #[error(
        "the queue takes no delayed jobs, because it has queue.order=key or queue.delay.max.ms=0"
    )]
    Disabled,
}

/// The due time of a record. If the header is repeated, the last one counts.
pub fn due_ms(record: &Record) -> Result<Option<i64>, InvalidDelay> {
    let Some(header) = record.headers.iter().rfind(|it| it.key == DUE_HEADER) else {
        return Ok(None);
    };
    let text = header
        .value
        .as_deref()
        .and_then(|it| str::from_utf8(it).ok());
    let due_ms = text.and_then(|it| it.trim().parse().ok());
    due_ms.map(Some).ok_or(InvalidDelay::Malformed)
}

/// Checks a record that a producer sends. `max` is `None` for a queue without delays.
pub fn check(record: &Record, now_ms: i64, max: Option<Duration>) -> Result<(), InvalidDelay> {
    let Some(due_ms) = due_ms(record)? else {
        return Ok(());
    };
    if due_ms < DUE_MS_MIN && now_ms >= DUE_MS_MIN {
        return Err(InvalidDelay::WrongUnit(due_ms));
    }
    let Ok(delay_ms @ 1..) = u64::try_from(due_ms.saturating_sub(now_ms)) else {
        return Ok(());
    };
    let max = max.ok_or(InvalidDelay::Disabled)?;
    if delay_ms > millis(max.saturating_add(CLOCK_TOLERANCE.min(max / 10))) {
        return Err(InvalidDelay::TooLong {
            delay_ms,
            max_ms: millis(max),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::Header;

    #[test]
    fn invalid_delays_name_their_cause() {
        let check = |value: &'static str, max| {
            let header = Header {
                key: DUE_HEADER.into(),
                value: Some(value.into()),
            };
            let record = Record {
                offset: 0,
                timestamp: 0,
                key: None,
                value: None,
                headers: vec![header],
            };
            check(&record, 1_800_000_000_000, max)
        };
        let max = Some(Duration::from_secs(10));
        assert_eq!(check(" 1800000010000\n", max), Ok(()));
        assert_eq!(check("1700000000000", None), Ok(()));
        assert_eq!(check("1800000000001", None), Err(InvalidDelay::Disabled));
        assert_eq!(
            check("1800000020000", max),
            Err(InvalidDelay::TooLong {
                delay_ms: 20_000,
                max_ms: 10_000
            })
        );
        assert_eq!(
            check("1800000005", max),
            Err(InvalidDelay::WrongUnit(1_800_000_005))
        );
        for value in ["", "10s", "1800000000000.5", "99999999999999999999"] {
            assert_eq!(check(value, max), Err(InvalidDelay::Malformed), "{value}");
        }
    }
}
