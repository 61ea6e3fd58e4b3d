//! The configs of tiered topics, and the producer of those that retention trims.

use std::collections::BTreeMap;

use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, validate};
use laminarmq_metadata::Command;
use laminarmq_replica::{Offset, TrimTo};
use laminarmq_shard::{Ack, Append, Input};
use laminarmq_types::ids::METADATA_GROUP;

use super::TierEvent;
use crate::nodes::topics::TOPIC;
use crate::nodes::transactions::OUTPUTS;
use crate::nodes::world::{START_MS, World};
use crate::random::Random;

/// Its retention is a time.
const AGING: &str = "aging";
/// Its retention is a size.
const BOUNDED: &str = "bounded";
/// Its tier is turned on and off.
const SWITCHED: &str = "switched";
const ENABLE: &str = "remote.storage.enable";

/// The ways in which a topic leaves the disk. With the first, only shortages and moves evict it.
const LOCAL_RETENTIONS: [Option<(&str, &str)>; 4] = [
    None,
    Some(("local.retention.ms", "500")),
    Some(("local.retention.bytes", "1")),
    Some(("local.retention.bytes", "3000")),
];

/// The retention of a topic.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    AgeMs(i64),
    Bytes(u64),
}

/// Queues stay local.
pub(in crate::nodes) fn is_tiered(topic: &str, configs: &BTreeMap<String, String>) -> bool {
    [TOPIC, OUTPUTS, AGING, BOUNDED, SWITCHED, "a", "b"].contains(&topic)
        && !configs.contains_key("queue.enable")
}

pub(super) fn has_local_retention(configs: &BTreeMap<String, String>) -> bool {
    let mut limits = LOCAL_RETENTIONS.iter().flatten();
    limits.any(|(name, _)| configs.contains_key(*name))
}

/// `None`: no record becomes due in a run.
pub(super) fn limit_of(topic: &str) -> Option<Limit> {
    match topic {
        "a" => Some(Limit::AgeMs(1_000)),
        AGING => Some(Limit::AgeMs(7_000)),
        BOUNDED => Some(Limit::Bytes(30_000)),
        _ => None,
    }
}

impl World {
    /// The topics that only this scenario has.
    pub(in crate::nodes) fn topics_for_tiers(&self) -> impl Iterator<Item = &'static str> {
        self.tiers.iter().flat_map(|_| [AGING, BOUNDED, SWITCHED])
    }

    /// Adds the configs of a tier to those with which a topic is created or changed.
    pub(in crate::nodes) fn add_tier_configs(
        &self,
        topic: &str,
        mut random: Random,
        configs: &mut BTreeMap<String, String>,
    ) {
        if !is_tiered(topic, configs) {
            return;
        }
        let mut set = |name: &str, value: &dyn ToString| {
            configs.insert(name.to_owned(), value.to_string());
        };
        match limit_of(topic) {
            Some(Limit::AgeMs(age_ms)) => set("retention.ms", &age_ms),
            Some(Limit::Bytes(bytes)) => set("retention.bytes", &bytes),
            None => {}
        }
        set(ENABLE, &true);
        if topic == SWITCHED {
            set("remote.log.delete.on.disable", &true);
            match random.below(4) {
                0 => return set(ENABLE, &false),
                1 => return set("remote.log.copy.disable", &true),
                _ => {}
            }
        }
        if let Some((name, value)) = random.pick(&LOCAL_RETENTIONS)
            && !self
                .tiers
                .as_ref()
                .is_some_and(|tiers| tiers.has_long_outage)
        {
            set(name, &value);
        }
    }

    /// Notes the records that a command of the administrator may delete.
    pub(in crate::nodes) fn expect_in_tiers(&mut self, command: &Command) {
        let Some(tiers) = &mut self.tiers else {
            return;
        };
        match command {
            Command::DeleteTopic { topic_id } => {
                tiers.deleted.insert(topic_id.0);
            }
            Command::AlterTopic { topic_id, settings }
                if settings.get(ENABLE).is_some_and(|value| value == "false") =>
            {
                for (key, followed) in &mut tiers.partitions {
                    followed.may_be_disabled |= key.topic == topic_id.0;
                }
            }
            _ => {}
        }
    }

    pub(super) fn switch_tier(&mut self) {
        if self.is_calm() {
            return;
        }
        self.within(6_000, TierEvent::Switch.into());
        let Some(id) = self.pick_node(METADATA_GROUP) else {
            return;
        };
        let Some(topic) = self.state_of(id).and_then(|state| state.topic(SWITCHED)) else {
            return;
        };
        let topic_id = topic.id;
        let mut settings = self.configs_of(SWITCHED, 2_000);
        let random = self.random.fork();
        self.add_tier_configs(SWITCHED, random, &mut settings);
        let command = Command::AlterTopic { topic_id, settings };
        self.expect_in_tiers(&command);
        self.request(id, &command);
    }

    /// Writes a batch whose timestamps are recent and out of order. Sometimes it also deletes records, mostly within the tier.
    pub(super) fn write_dated_batch(&mut self) {
        if self.is_calm() {
            return;
        }
        self.within(120, TierEvent::Write.into());
        let topic = self.random.pick(&[AGING, BOUNDED, BOUNDED, SWITCHED]);
        let Some((id, group, _)) = self.connect(topic, 0) else {
            return;
        };
        let now_ms = START_MS + self.clock.now().millis().cast_signed();
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_codec(self.random.pick(&[
            Compression::None,
            Compression::None,
            Compression::Lz4,
        ]));
        for _ in 0..self.random.pick(&[1, 2, 5]) {
            let value = vec![b'x'; self.random.pick(&[1, 40, 40, 600])];
            let record = NewRecord {
                timestamp: now_ms - 100 * self.random.below(8).cast_signed(),
                value: Some(&value),
                ..NewRecord::default()
            };
            builder.push(&record).expect("a small record");
        }
        self.running(id).inputs.push(Input::Append(Append {
            group,
            batch: validate(builder.build(), &BatchLimits::default()).expect("a valid batch"),
            ack: Ack::None,
            roll_before_ms: None,
            ids: None,
            reply: None,
        }));
        // The checks of points allow no trims of other topics.
        if topic == AGING && self.random.per_mille(30) {
            let offset = self.known_start(group) + self.random.below(20);
            self.allow_trim(group, offset);
            self.running(id).inputs.push(Input::Trim {
                group,
                to: TrimTo::Offset(Offset(offset)),
                reply: None,
            });
        }
    }
}

/// Whether clients delete records of a topic that only this scenario has.
pub(crate) fn has_trims(topic: &str) -> bool {
    topic == AGING
}
