//! Counts the records that a change of configs would delete from the partitions that this node leads. It changes nothing.
//!
//! Only a limit that the change tightens counts. A partition that cannot be counted is reported as such, and never as empty.

use crate::RequestContext;
use crate::monitoring::usage::{led_partitions, share, sizes_of};
use crate::partitions::PartitionService;
use crate::queues::leaders::SharePartition;
use crate::security::access::{Topic, op};
use laminarmq::retention::{self, Policy};
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::losses::{ConfigChange, ConfigLoss, ConfigLosses, ConfigTarget, LossCause};
use laminarmq_control::messages::ControlError;
use laminarmq_metadata::topics::{
    DynamicConfigs, Edit, Operation, Resource, SettingError, TopicSettings, edit_dynamic,
    edit_pairs,
};
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::{Isolation, Offset, OffsetQuery};
use laminarmq_shard::{Input, PartitionStatus, Scarcity};
use laminarmq_types::retention::Retention;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The partitions that are left after this time stay uncounted, so that the response arrives while the caller still waits.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(COUNTING_TIME_MAX.as_secs() < NODE_WAIT_MAX.as_secs());

/// A topic whose limits the change tightens.
struct Affected<'a> {
    topic: &'a TopicImage,
    causes: Vec<LossCause>,
    /// The limits after the change.
    retention: Retention,
    /// Retention deletes only the finished jobs of a queue.
    stays_queue: bool,
}

pub(crate) async fn preview(
    context: RequestContext<'_>,
    change: ConfigChange,
) -> Result<ConfigLosses, ControlError> {
    let node = context.node;
    let image = node.image();
    let affected = affected(context, &image, &change).map_err(ControlError::refused)?;
    let deadline = node.env.monotonic() + COUNTING_TIME_MAX;
    let mut losses = ConfigLosses::new();
    for affected in affected {
        let topic = &affected.topic.topic;
        let led = Vec::from_iter(led_partitions(node, affected.topic));
        let mut loss = ConfigLoss {
            partitions: match change.target {
                ConfigTarget::Defaults(Some(_)) => led.len(),
                ConfigTarget::Defaults(None) | ConfigTarget::Topic(_) => topic.partitions.len(),
            },
            ..ConfigLoss::default()
        };
        for (number, status) in led {
            let Some(wait) = deadline.checked_sub(node.env.monotonic()) else {
                break;
            };
            let counting = affected.count(context, &image, number, &status);
            if let Ok(Some(counts)) = timeout(wait, counting).await {
                add_partition(&mut loss, counts);
            }
        }
        losses.insert(topic.name.clone(), loss);
    }
    Ok(losses)
}

/// Each cause takes the oldest records, or counts all, so the largest count includes the others.
fn add_partition(loss: &mut ConfigLoss, mut counts: Vec<(LossCause, u64)>) {
    counts.retain(|(_, records)| *records > 0);
    let records = counts.iter().map(|(_, records)| *records).max();
    loss.records = loss.records.saturating_add(records.unwrap_or(0));
    loss.causes.extend(counts.iter().map(|(cause, _)| *cause));
    loss.counted_partitions += 1;
}

fn affected<'a>(
    context: RequestContext<'_>,
    image: &'a Image,
    change: &ConfigChange,
) -> Result<Vec<Affected<'a>>, SettingError> {
    let defaults = context.node.config.topic_defaults();
    let edits = Vec::from_iter(change.values.iter().map(|(name, value)| Edit {
        name: name.clone(),
        operation: value.as_ref().map_or(Operation::Reset, |_| Operation::Set),
        value: value.clone(),
    }));
    let may_describe = |topic: &&Arc<TopicImage>| {
        let permit = context.may_in(image, op::DescribeConfigs, Topic(&topic.topic.name));
        permit.is_some()
    };
    match &change.target {
        ConfigTarget::Topic(name) => {
            let Some(topic) = image.topic(name).filter(may_describe) else {
                return Ok(Vec::new());
            };
            let dynamic = image.dynamic_configs().for_topic(name);
            let before = &topic.topic.settings;
            let mut pairs = edit_pairs(before, edits)?;
            dynamic.over(defaults).fix_again(before, &mut pairs);
            let after = dynamic.resolve(&pairs, defaults)?;
            Ok(Vec::from_iter(Affected::of(topic, &after)))
        }
        ConfigTarget::Defaults(Some(node)) if node.cast_signed() != context.node.node_id => {
            Ok(Vec::new())
        }
        ConfigTarget::Defaults(node) => {
            let dynamic = edited_defaults(image, *node, edits)?;
            let topics = image.topics().filter(may_describe).filter_map(|topic| {
                let inherited = dynamic.for_topic(&topic.topic.name);
                let after = inherited.resolve(&topic.topic.settings, defaults).ok()?;
                Affected::of(topic, &after)
            });
            Ok(topics.collect())
        }
    }
}

fn edited_defaults(
    image: &Image,
    node: Option<u32>,
    edits: Vec<Edit>,
) -> Result<DynamicConfigs, SettingError> {
    let resource = Resource::Broker(node);
    let mut dynamic = image.dynamic_configs().clone();
    let pairs = match node {
        Some(_) => &mut dynamic.of_node,
        None => &mut dynamic.of_all,
    };
    *pairs = Arc::new(edit_dynamic(&resource, pairs, edits)?);
    resource.check(pairs)?;
    Ok(dynamic)
}

/// The limits that are tighter with `after` than with `before`.
fn causes(before: &TopicSettings, after: &TopicSettings) -> Vec<LossCause> {
    // The limits of a queue have spared its unfinished jobs, so they count as new when it ends.
    let ends_queue = before.queue.is_declared && !after.queue.is_declared;
    let limits = |settings: &TopicSettings| {
        Some(settings.retention_in_effect()).filter(|retention| !retention.is_suspended)
    };
    let old = limits(before).filter(|_| !ends_queue).unwrap_or_default();
    let new = limits(after).unwrap_or_default();
    let tighter =
        |old: Option<u64>, new: Option<u64>| new.filter(|new| old.is_none_or(|old| *new < old));
    let compacts =
        |settings: &TopicSettings| settings.cleanup.compacts() && !settings.is_expiry_suspended;
    let ends_tier = before.tiering.is_enabled && !after.tiering.is_enabled;
    let causes = [
        tighter(old.age_ms, new.age_ms).map(LossCause::Age),
        tighter(old.bytes, new.bytes).map(LossCause::Size),
        (compacts(after) && !compacts(before)).then_some(LossCause::Compaction),
        ends_tier.then_some(LossCause::EndOfTier),
    ];
    causes.into_iter().flatten().collect()
}

impl<'a> Affected<'a> {
    fn of(topic: &'a TopicImage, after: &TopicSettings) -> Option<Self> {
        let causes = causes(&topic.settings, after);
        (!causes.is_empty()).then_some(Self {
            topic,
            causes,
            retention: after.retention_in_effect(),
            stays_queue: topic.settings.queue.is_declared && after.queue.is_declared,
        })
    }

    /// The records that each cause deletes from a partition. `None`: they are unknown, or the caller may not know them.
    async fn count(
        &self,
        context: RequestContext<'_>,
        image: &Image,
        partition: i32,
        status: &PartitionStatus,
    ) -> Option<Vec<(LossCause, u64)>> {
        let name = self.topic.topic.name.as_str();
        let permit = context.may_in(image, op::Describe, Topic(name))?;
        let service = PartitionService::new(context, image);
        let gaps = service.gaps(permit, partition).await.ok()?;
        let records_before = |end: u64| gaps.records_in(status.start_offset.get()..end);
        let records = records_before(status.readable_end.get());
        let deletable = if self.stays_queue {
            records_before(self.oldest_job(context, partition).await?)
        } else {
            records
        };
        let mut counts = Vec::new();
        for &cause in &self.causes {
            let count = match cause {
                LossCause::Age(age_ms) => {
                    let oldest_ms = context.node.env.now_ms().saturating_sub_unsigned(age_ms);
                    let query = OffsetQuery::AtOrAfter(oldest_ms.max(0));
                    let lookup = service.look_up(permit, partition, query, -1).await;
                    let kept = service.found(lookup, Isolation::ReadUncommitted);
                    let kept = kept.await.ok()?;
                    kept.map_or(records, |kept| records_before(kept.offset.get()))
                }
                LossCause::Size(limit) => {
                    let bytes = sizes_of(status).total_bytes();
                    let deleted = if status.start_offset < status.local_start_offset {
                        bytes.saturating_sub(limit)
                    } else {
                        self.bytes_beyond(limit, context, partition).await?
                    };
                    // Rounded to the nearest number of records.
                    share(records.saturating_mul(2), deleted, bytes).div_ceil(2)
                }
                LossCause::Compaction => records,
                LossCause::EndOfTier => records_before(status.first_local_read.get()),
            };
            counts.push((cause, count.min(deletable)));
        }
        Some(counts)
    }

    /// The bytes that this limit deletes from a local log: whole segments, and a part of the next one where retention cuts that.
    async fn bytes_beyond(
        &self,
        limit: u64,
        context: RequestContext<'_>,
        partition: i32,
    ) -> Option<u64> {
        let node = context.node;
        let group = self.topic.topic.partition(partition)?.group;
        let asking = node.ask_shard(group, |reply| Input::PreviewTrim {
            group,
            before: Offset(u64::MAX),
            reply,
        });
        let segments = Vec::from_iter(asking.await.ok()?.iter().map(|segment| segment.info));
        let policy = Policy {
            max_age_ms: None,
            max_bytes: Some(limit),
        };
        let whole = retention::plan(&segments, 0, &policy);
        let rest = &segments[whole.segments..];
        let rest_bytes: u64 = rest.iter().map(|segment| segment.store_bytes).sum();
        let excess = rest_bytes.saturating_sub(limit);
        let is_cut = rest.first().is_some_and(|next| {
            let scarcity = Scarcity::of(&*node.disk.space).for_segment(next, &self.retention);
            scarcity == Scarcity::Short && scarcity.is_worth_a_copy(excess, next)
        });
        Some(whole.bytes + if is_cut { excess } else { 0 })
    }

    /// The offset of the oldest unfinished job, or the end.
    async fn oldest_job(&self, context: RequestContext<'_>, partition: i32) -> Option<u64> {
        let topic = &self.topic.topic;
        let partition = SharePartition {
            node: context.node,
            topic: topic.id,
            partition,
            wait: COUNTING_TIME_MAX,
        };
        let progress = partition.describe(&topic.name).await.ok()??;
        u64::try_from(progress.start_offset).ok()
    }
}
