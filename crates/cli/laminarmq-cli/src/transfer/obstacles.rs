//! Finds the configs with which a topic would reject or change a record that is transferred to it.

use laminarmq_kafka::batch::{HEAD_BYTES, NewRecord};

use crate::topic_config::{BATCH_BYTES_MAX, Cleanup, Configs, limit};

/// Allowance for the difference between the clocks of this host and the broker, and for the time until a batch is sent.
const CLOCK_MARGIN_MS: i64 = 5 * 60 * 1000;
/// Maximum size of the lengths and deltas of a record or header, or of the frame of a codec.
const FRAMING_BYTES: usize = 64;
/// No limit. A user writes -1 for that, so a change by the user can be distinguished from an override.
const UNLIMITED: &str = "9223372036854775807";
const BATCH_BYTES_MAX_TEXT: &str = "67108864";
const _: () = assert!(BATCH_BYTES_MAX == 67_108_864);

/// A reason why a record would not arrive as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The broker would replace its timestamp.
    AppendTime,
    /// Its timestamp is too far from the present.
    Timestamp,
    /// It has no key, and the topic is compacted.
    NoKey,
    Size,
}

impl Obstacle {
    /// The configs that remove the obstacle, if the broker has them.
    pub(super) const fn overrides(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::AppendTime => &[("message.timestamp.type", "CreateTime")],
            Self::Timestamp => &[
                ("message.timestamp.after.max.ms", UNLIMITED),
                ("message.timestamp.before.max.ms", UNLIMITED),
                ("message.timestamp.difference.max.ms", UNLIMITED),
            ],
            // The policy `delete` activates the retention limits, which a compacted topic ignores.
            Self::NoKey => &[
                ("cleanup.policy", "delete"),
                ("retention.bytes", UNLIMITED),
                ("retention.ms", UNLIMITED),
            ],
            Self::Size => &[("max.message.bytes", BATCH_BYTES_MAX_TEXT)],
        }
    }

    /// The purpose of the overrides.
    pub(super) const fn purpose(self) -> &'static str {
        match self {
            Self::AppendTime => "to keep the timestamps",
            Self::Timestamp => "to accept all timestamps",
            Self::NoKey => "to accept records without a key",
            Self::Size => "to accept large records",
        }
    }
}

/// The obstacles that a topic still has. A limit of `i64::MAX` is none.
#[derive(Debug, Clone, Copy)]
pub(super) struct Obstacles {
    has_append_time: bool,
    before_ms: i64,
    after_ms: i64,
    needs_key: bool,
    batch_bytes: usize,
}

impl Obstacles {
    pub(super) fn of(configs: &Configs) -> Self {
        let cleanup = Cleanup::of(configs);
        let timestamp_type = configs.get("message.timestamp.type");
        let difference = limit(configs, "message.timestamp.difference.max.ms");
        let batch_bytes = usize::try_from(limit(configs, "max.message.bytes")).ok();
        Self {
            has_append_time: timestamp_type.is_some_and(|name| name == "LogAppendTime"),
            before_ms: limit(configs, "message.timestamp.before.max.ms").min(difference),
            after_ms: limit(configs, "message.timestamp.after.max.ms").min(difference),
            needs_key: cleanup.compacts,
            batch_bytes: batch_bytes
                .filter(|bytes| *bytes < BATCH_BYTES_MAX)
                .unwrap_or(usize::MAX),
        }
    }

    /// Returns an obstacle for `record`, and forgets it.
    pub(super) fn take(&mut self, record: &NewRecord<'_>, now_ms: i64) -> Option<Obstacle> {
        // A negative timestamp stands for none.
        let age_ms = (record.timestamp >= 0).then(|| now_ms - record.timestamp);
        let exceeds = |ms: i64, limit| ms.saturating_add(CLOCK_MARGIN_MS) > limit;
        let obstacle = if self.has_append_time {
            Obstacle::AppendTime
        } else if age_ms
            .is_some_and(|ms| exceeds(ms, self.before_ms) || exceeds(-ms, self.after_ms))
        {
            Obstacle::Timestamp
        } else if self.needs_key && record.key.is_none() {
            Obstacle::NoKey
        } else if batch_bytes(record) > self.batch_bytes {
            Obstacle::Size
        } else {
            return None;
        };
        self.forget(obstacle);
        Some(obstacle)
    }

    pub(super) fn forget(&mut self, obstacle: Obstacle) {
        match obstacle {
            Obstacle::AppendTime => self.has_append_time = false,
            Obstacle::Timestamp => (self.before_ms, self.after_ms) = (i64::MAX, i64::MAX),
            Obstacle::NoKey => self.needs_key = false,
            Obstacle::Size => self.batch_bytes = usize::MAX,
        }
    }
}

/// Maximum size of a batch with only this record. A codec can make random bytes slightly larger.
fn batch_bytes(record: &NewRecord<'_>) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = record.headers.iter();
    let headers = headers.map(|(name, value)| name.len() + length(*value) + FRAMING_BYTES);
    let content = length(record.key) + length(record.value) + headers.sum::<usize>();
    HEAD_BYTES + 2 * FRAMING_BYTES + content + content / 64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic_config::configs;

    const NOW_MS: i64 = 1_800_000_000_000;
    const DAY_MS: i64 = 86_400_000;

    fn all(text: &str, record: &NewRecord<'_>) -> Vec<Obstacle> {
        let mut obstacles = Obstacles::of(&configs(text));
        std::iter::from_fn(|| obstacles.take(record, NOW_MS)).collect()
    }

    #[test]
    fn each_obstacle_is_found_once_and_only_for_records_that_meet_it() {
        let strict = "cleanup.policy=compact,delete retention.ms=86400000 max.message.bytes=1000 \
                      message.timestamp.before.max.ms=3600000 message.timestamp.after.max.ms=3600000";
        let usual = NewRecord {
            timestamp: NOW_MS,
            key: Some(b"k"),
            value: Some(b"v"),
            headers: &[],
        };
        let at = |timestamp| NewRecord { timestamp, ..usual };
        let large = [("h", Some(&[0; 1000][..]))];
        for (record, obstacles) in [
            (usual, vec![]),
            (at(-1), vec![]),
            (at(NOW_MS - DAY_MS / 2), vec![Obstacle::Timestamp]),
            (at(i64::MAX), vec![Obstacle::Timestamp]),
            (at(0), vec![Obstacle::Timestamp]),
            (NewRecord { key: None, ..usual }, vec![Obstacle::NoKey]),
            (
                NewRecord {
                    headers: &large,
                    ..usual
                },
                vec![Obstacle::Size],
            ),
        ] {
            assert_eq!(all(strict, &record), obstacles, "{record:?}");
            assert_eq!(all("retention.ms=-1", &record), [], "{record:?}");
        }
        let append_time = "message.timestamp.type=LogAppendTime";
        assert_eq!(all(append_time, &usual), [Obstacle::AppendTime]);
    }
}
