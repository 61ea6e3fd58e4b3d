//! The flags that `queue create` and `queue alter` share.
//!
//! The id of each flag is the config that stores it. By that, the files of `laminarmq apply` and `cluster export` get it as a key.

use std::time::Duration;

use clap::Args;
use laminarmq_control::queues::{
    BURST_MAX, DELIVERIES_MAX, InvalidRate, QueueOptions, Rate, configs,
};

use super::client::millis;
use super::work::parse_lease;
use crate::values::{quantity, typed};

#[derive(Debug, Args)]
pub(super) struct OptionArgs {
    /// Deliveries of a job before it becomes a dead letter [new queue: 5]
    #[arg(id = configs::DELIVERY_LIMIT, long = "max-deliveries", value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(DELIVERIES_MAX)))]
    max_deliveries: Option<u32>,
    /// Wait before the second delivery; it doubles with each further one [new queue: 1s]
    #[arg(id = configs::BACKOFF, long = "backoff", value_name = "TIME", value_parser = quantity::parse_duration)]
    backoff: Option<Duration>,
    /// Wait at which the doubling ends [new queue: 15m]
    #[arg(id = configs::BACKOFF_MAX, long = "max-backoff", value_name = "TIME", value_parser = quantity::parse_duration)]
    max_backoff: Option<Duration>,
    /// Time after which a job returns if its worker does not respond [new queue: 30s]
    #[arg(id = configs::LEASE, long = "lease", alias = "visibility-timeout", value_name = "TIME", value_parser = parse_lease)]
    lease: Option<Duration>,
    /// Longest delay that a job may have [new queue: 7d; none with --order key]
    #[arg(id = configs::DELAY_MAX, long = "max-delay", value_name = "TIME", value_parser = quantity::parse_duration)]
    max_delay: Option<Duration>,
    /// Size of a partition from which it rejects new jobs [new queue: no limit]
    #[arg(id = configs::BYTES_MAX, long = "max-bytes", value_name = "SIZE", value_parser = quantity::parse_bytes)]
    max_bytes: Option<u64>,
    /// Number of jobs that all workers together may hold; 0 for no limit [new queue: 0]
    #[arg(id = configs::HELD_MAX, long = "max-held", value_name = "N")]
    max_held: Option<u64>,
    /// Time for which the id of a job keeps out its duplicates [new queue: 5m]
    #[arg(id = configs::ID_WINDOW, long = "id-window", value_name = "TIME", value_parser = quantity::parse_duration)]
    id_window: Option<Duration>,
    /// Deliveries to all workers together, such as 10/s or 100/m; needs one partition; 0 for no limit [new queue: 0]
    #[arg(id = configs::RATE, long = "rate", value_name = "N/TIME", value_parser = parse_rate)]
    rate: Option<Rate>,
    /// Deliveries that a queue with a rate saves up while it is idle [new queue: 1]
    #[arg(id = configs::BURST, long = "burst", value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(BURST_MAX)))]
    burst: Option<u32>,
}

fn parse_rate(text: &str) -> Result<Rate, InvalidRate> {
    typed::clean(text).parse()
}

impl OptionArgs {
    pub(super) fn values(&self) -> QueueOptions {
        QueueOptions {
            deliveries_max: self.max_deliveries,
            backoff_ms: self.backoff.map(millis),
            backoff_max_ms: self.max_backoff.map(millis),
            lease_ms: self.lease.map(millis),
            delay_max_ms: self.max_delay.map(millis),
            bytes_max: self.max_bytes,
            held_max: self.max_held,
            id_window_ms: self.id_window.map(millis),
            is_paused: None,
            pause_ms: None,
            rate: self.rate,
            burst: self.burst,
        }
    }
}
