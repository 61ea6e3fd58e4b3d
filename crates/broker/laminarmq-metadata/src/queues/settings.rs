//! The topic configs of work queues.

use crate::topics::settings::values::{boolean_value, number};
use laminarmq_types::limits::{DELAY_MAX_DEFAULT_MS, DELAY_MAX_MS};
use laminarmq_types::queues::limits::{BURST_MAX, HELD_MAX};
use laminarmq_types::queues::partitioning::Partitioning;
use laminarmq_types::queues::rate::{Pace, Rate};
use laminarmq_types::queues::{Order, ids};
use std::time::Duration;

pub const QUEUE_ENABLE: &str = "queue.enable";
pub const QUEUE_ORDER: &str = "queue.order";
pub const QUEUE_DELAY_MAX: &str = "queue.delay.max.ms";
pub const QUEUE_FORMER_NAMES: &str = "queue.former.names";
pub const QUEUE_HELD_MAX: &str = "queue.held.max";
pub const QUEUE_ID_WINDOW: &str = "queue.id.window.ms";
pub const QUEUE_PAUSED: &str = "queue.paused";
pub const QUEUE_PAUSED_UNTIL: &str = "queue.paused.until.ms";
pub const QUEUE_RATE: &str = "queue.rate";
pub const QUEUE_BURST: &str = "queue.burst";
pub const DEAD_LETTERS_ENABLE: &str = "errors.deadletterqueue.group.enable";

/// What a topic is to share groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QueueSettings {
    /// Whether the topic and the share group of the same name are a declared queue.
    pub is_declared: bool,
    pub order: Order,
    /// Whether share groups may store their dead letters here.
    pub takes_dead_letters: bool,
    /// See [`Self::delay_max`].
    pub delay_max_ms: u64,
    pub is_paused: bool,
    /// It is also paused before this time, in milliseconds since the Unix epoch.
    pub paused_until_ms: i64,
    pub rate: Rate,
    /// See [`Self::burst`].
    pub extra_burst: u32,
    /// Maximum number of jobs that workers hold in all partitions together; 0 for no limit.
    pub held_max: usize,
    /// See [`Self::id_window`].
    pub id_window_ms: Option<u64>,
    pub partitioning: Partitioning,
}

impl QueueSettings {
    /// Whether the records are jobs or dead letters. These are counted by their offsets, and their workers keep no positions, so their
    /// logs skip no offsets after a restore or a loss.
    pub fn has_jobs(&self) -> bool {
        self.is_declared || self.takes_dead_letters
    }

    /// How far ahead a record may be due. `None`: its due time has no effect.
    pub fn delay_max(&self) -> Option<Duration> {
        (self.delay_max_ms > 0).then(|| Duration::from_millis(self.delay_max_ms))
    }

    /// For how long the id of a job keeps out its duplicates.
    pub fn id_window(&self) -> Duration {
        self.id_window_ms
            .map_or(ids::WINDOW_DEFAULT, Duration::from_millis)
    }

    /// The number of deliveries that a queue with a rate saves up.
    pub fn burst(&self) -> u32 {
        self.extra_burst + 1
    }

    /// That of each partition. A queue with a rate has several only if they were added at the same time as the rate.
    pub(crate) fn pace(&self, partitions: usize) -> Option<Pace> {
        let partitions = u32::try_from(partitions.max(1)).expect("a limited number");
        self.rate.interval().map(|interval| Pace {
            interval: interval * partitions,
            burst: (self.burst() / partitions).max(1),
        })
    }

    /// Whether failed jobs move to another topic. Those of a destination never do, so that there are no cycles.
    pub fn sends_dead_letters(&self) -> bool {
        self.is_declared && !self.takes_dead_letters
    }

    /// The config because of which the topic must not be compacted: that would remove unfinished jobs that share a key.
    pub fn against_compaction(&self) -> Option<&'static str> {
        let configs = [
            (QUEUE_ENABLE, self.is_declared),
            (DEAD_LETTERS_ENABLE, self.takes_dead_letters),
            (QUEUE_DELAY_MAX, self.delay_max_ms > 0),
        ];
        configs
            .into_iter()
            .find_map(|(name, is_on)| is_on.then_some(name))
    }

    pub(crate) fn default_delay_max_ms(&self) -> u64 {
        match self.order {
            Order::None if self.is_declared => DELAY_MAX_DEFAULT_MS,
            Order::None | Order::Key => 0,
        }
    }

    pub(crate) fn order_name(&self) -> &'static str {
        match self.order {
            Order::None => "none",
            Order::Key => "key",
        }
    }

    pub(crate) fn set_order(&mut self, value: &str) -> Result<(), String> {
        self.order = match value.to_ascii_lowercase().as_str() {
            "none" => Order::None,
            "key" => Order::Key,
            _ => return Err("\"none\" or \"key\"".to_owned()),
        };
        Ok(())
    }

    pub(crate) fn set_paused(&mut self, value: &str) -> Result<(), String> {
        self.is_paused = boolean_value(value)?;
        Ok(())
    }

    pub(crate) fn set_paused_until(&mut self, value: &str) -> Result<(), String> {
        self.paused_until_ms = number(value, 0, i64::MAX.unsigned_abs())?.cast_signed();
        Ok(())
    }

    pub(crate) fn set_rate(&mut self, value: &str) -> Result<(), String> {
        self.rate = (value.parse()).map_err(|_| "a rate such as 10/s, 100/m or 5/30s, or 0")?;
        Ok(())
    }

    pub(crate) fn set_burst(&mut self, value: &str) -> Result<(), String> {
        let burst = number(value, 1, BURST_MAX.into())?;
        self.extra_burst = u32::try_from(burst - 1).expect("at most BURST_MAX");
        Ok(())
    }

    pub(crate) fn set_held_max(&mut self, value: &str) -> Result<(), String> {
        self.held_max =
            usize::try_from(number(value, 0, HELD_MAX as u64)?).expect("at most HELD_MAX");
        Ok(())
    }

    pub(crate) fn set_id_window(&mut self, value: &str) -> Result<(), String> {
        self.id_window_ms = Some(number(value, ids::WINDOW_MIN_MS, DELAY_MAX_MS)?)
            .filter(|window_ms| Duration::from_millis(*window_ms) != ids::WINDOW_DEFAULT);
        Ok(())
    }

    pub(crate) fn set_partitioning(&mut self, value: &str) -> Result<(), String> {
        self.partitioning =
            Partitioning::parse(value).ok_or("one of auto, murmur2, crc32, fnv1a, any")?;
        Ok(())
    }

    pub(crate) fn set_declared(&mut self, value: &str) -> Result<(), String> {
        self.is_declared = boolean_value(value)?;
        Ok(())
    }

    pub(crate) fn set_takes_dead_letters(&mut self, value: &str) -> Result<(), String> {
        self.takes_dead_letters = boolean_value(value)?;
        Ok(())
    }

    pub(crate) fn set_delay_max(&mut self, value: &str) -> Result<(), String> {
        self.delay_max_ms = number(value, 0, DELAY_MAX_MS)?;
        Ok(())
    }
}
