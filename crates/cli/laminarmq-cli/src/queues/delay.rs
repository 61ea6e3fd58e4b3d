//! The due times of `queue send` and `queue move`, which the broker's clock decides.

use std::time::Duration;

use laminarmq_client::clock;
use laminarmq_control::queues::QueueAction;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use super::limits::RESPONSE_WAIT_MAX;
use super::target::Queue;
use crate::time;
use crate::values::quantity;

pub(super) fn parse_time(text: &str) -> Result<i64, String> {
    let time = time::parse_upcoming(text.trim_start_matches('@'), clock::wall_ms());
    time.ok_or_else(|| format!("`{text}` is not a time (want e.g. 2027-01-31T06:00Z or 06:00; --delay takes a duration)"))
}

/// How far the broker's clock is ahead of this one. It includes the way of the request, so that no job comes early.
pub(super) async fn clock_lead_ms(queue: &Queue) -> i64 {
    let own_ms = clock::wall_ms();
    match queue
        .call::<i64>(QueueAction::Time, RESPONSE_WAIT_MAX)
        .await
    {
        Ok(broker_ms) => broker_ms.saturating_sub(own_ms),
        Err(error) => {
            output::warn(
                Harmless::Advice,
                format_args!(
                    "cannot read the broker's clock, so the clock of this machine is used: {error}"
                ),
            );
            0
        }
    }
}

pub(super) fn check_delay(
    name: &str,
    delay_ms: i64,
    delay_max_ms: Option<u64>,
) -> Result<(), Failure> {
    let Ok(delay_ms) = u64::try_from(delay_ms) else {
        output::warn(
            Harmless::Advice,
            "the time of --at has passed, so the jobs are ready at once",
        );
        return Ok(());
    };
    match delay_max_ms {
        max if delay_ms <= max.unwrap_or(0) => Ok(()),
        Some(max) => {
            let max = quantity::exact_duration(Duration::from_millis(max));
            let what = format_args!("queue `{name}` allows delays of at most {max}");
            let command =
                format_args!("laminarmq topic alter-config {name} -c queue.delay.max.ms=TIME");
            Err(Failure::failed(what).hint(format_args!("`{command}` changes that")))
        }
        None => Err(
            Failure::failed(format_args!("queue `{name}` allows no delays"))
                .hint("it has --order key or --max-delay 0; send delayed jobs to another queue"),
        ),
    }
}
