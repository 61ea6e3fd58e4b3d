//! Finds out whether applications still use topics in the source.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_admin::{DescribedGroup, ListedGroup, ShareOffsets};
use laminarmq_client::{
    AnnotatedOffsets, CLIENT_ID, Client, ClientError, Coordinator, SHARE, TopicOffsets,
};
use laminarmq_control::mirrors::MirrorView;
use laminarmq_kafka::ErrorCode;

use super::bounds::bounds_of;
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::QUERIES_AT_ONCE;
use crate::mirrors::{groups, shares};

/// What the source has of the topics that are promoted.
#[derive(Default)]
pub(super) struct SourceState {
    /// By topic and partition.
    pub(super) ends: BTreeMap<String, Vec<i64>>,
    /// The first offsets, by topic and partition.
    pub(super) starts: TopicOffsets,
    /// The groups that have offsets in these topics. Those of consumers are not before the first one.
    pub(super) groups: BTreeMap<String, Offsets>,
    /// By share group and topic, if jobs are copied.
    work: BTreeMap<(String, String), shares::Work>,
    /// The queues whose schedules still run.
    scheduled: BTreeSet<String>,
    pub(super) warnings: BTreeSet<String>,
    pub(super) obstacles: BTreeSet<String>,
}

#[derive(PartialEq)]
pub(super) enum Offsets {
    Consumer(AnnotatedOffsets),
    /// The first unfinished jobs.
    Share(TopicOffsets),
}

impl Offsets {
    pub(super) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        match self {
            Self::Consumer(offsets) => Some(offsets.get(topic)?.get(&partition)?.0),
            Self::Share(starts) => starts.get(topic)?.get(&partition).copied(),
        }
    }
}

pub(super) fn start_in(starts: &TopicOffsets, topic: &str, partition: i32) -> i64 {
    starts
        .get(topic)
        .and_then(|it| it.get(&partition))
        .copied()
        .unwrap_or(0)
}

/// Includes open transactions.
pub(super) async fn ends_of(client: &Client, topic: &str) -> Result<Vec<i64>, ClientError> {
    Ok(bounds_of(client, topic)
        .await?
        .into_values()
        .map(|(_, end)| end)
        .collect())
}

/// A start offset does not say which later records are finished, and Kafka stores it only from time to time.
async fn warning_of_repeats(
    source: &Client,
    group: &str,
    offsets: &ShareOffsets,
) -> Result<Option<String>, ClientError> {
    let mut count = 0;
    for (topic, starts) in &offsets.start {
        for (number, (first, end)) in bounds_of(source, topic).await? {
            let unfinished = offsets.unfinished.get(topic).and_then(|it| it.get(&number));
            let start = starts.get(&number).map_or(end, |start| first.max(*start));
            count += (end - start - unfinished.unwrap_or(&0)).max(0);
        }
    }
    Ok((count > 0).then(|| {
        format!(
            "share group `{group}` may get up to {count} finished records again, because only its start offsets are copied; to \
             prevent that, let it finish all records in the source first"
        )
    }))
}

impl SourceState {
    pub(super) async fn read(mirror: &Mirror, views: &[MirrorView]) -> Result<Self, Hold> {
        let client = &mirror.source.client;
        let mut state = Self::default();
        let topics = BTreeMap::from_iter(views.iter().map(|view| (&view.topic, view)));
        let mut listed = groups::list(client).await?;
        listed.retain(|name, _| mirror.groups.has(name));
        // The group of a queue is listed only while it has members.
        for name in views
            .iter()
            .filter(|view| view.is_queue)
            .map(|view| &view.topic)
        {
            listed
                .entry(name.clone())
                .or_insert_with(|| ListedGroup::empty_share_group(name));
        }
        let of_groups =
            stream::iter(listed.values()).map(|group| Self::of_group(mirror, group, &topics));
        let of_topics = stream::iter(views).map(|view| Self::of_topic(client, &view.topic));
        let mut parts = of_groups
            .buffered(QUERIES_AT_ONCE)
            .chain(of_topics.buffered(QUERIES_AT_ONCE));
        while let Some(part) = parts.try_next().await? {
            state.ends.extend(part.ends);
            state.starts.extend(part.starts);
            state.groups.extend(part.groups);
            state.obstacles.extend(part.obstacles);
            state.warnings.extend(part.warnings);
        }
        state.skip_deleted_records();
        if mirror.copies_jobs() {
            for view in views {
                state.add_work(mirror, view).await?;
            }
        }
        Ok(state)
    }

    /// The target may still have the records that the source has deleted.
    fn skip_deleted_records(&mut self) {
        for offsets in self.groups.values_mut() {
            let Offsets::Consumer(offsets) = offsets else {
                continue;
            };
            for (topic, offsets) in offsets {
                for (number, (offset, _)) in offsets {
                    *offset = (*offset).max(start_in(&self.starts, topic, *number));
                }
            }
        }
    }

    async fn add_work(&mut self, mirror: &Mirror, view: &MirrorView) -> Result<(), Hold> {
        let topic = &view.topic;
        let has_topic = |offsets: &Offsets| matches!(offsets, Offsets::Share(starts) if starts.contains_key(topic));
        if !view.is_queue && !self.groups.values().any(has_topic) {
            return Ok(());
        }
        for (group, work) in shares::work_in(mirror, view).await? {
            if work.has_workers {
                self.obstacles
                    .insert(format!("workers of `{group}` hold jobs, or wait for some"));
            }
            self.work.insert((group, topic.clone()), work);
        }
        Ok(())
    }

    async fn of_topic(client: &Client, topic: &str) -> Result<Self, ClientError> {
        let bounds = bounds_of(client, topic).await?;
        let starts = bounds.iter().map(|(number, (start, _))| (*number, *start));
        let ends = Vec::from_iter(bounds.values().map(|(_, end)| *end));
        let open = client
            .unstable_offsets(topic, &Vec::from_iter((0..).take(ends.len())))
            .await?;
        let obstacles = open
            .keys()
            .take(1)
            .map(|number| format!("{topic}/{number} has an open transaction"));
        Ok(Self {
            obstacles: obstacles.collect(),
            ends: [(topic.to_owned(), ends)].into(),
            starts: [(topic.to_owned(), starts.collect())].into(),
            ..Self::default()
        })
    }

    async fn of_group(
        mirror: &Mirror,
        group: &ListedGroup,
        topics: &BTreeMap<&String, &MirrorView>,
    ) -> Result<Self, ClientError> {
        let name = &group.name;
        let mut state = Self::default();
        let coordinator = Coordinator::shared(&mirror.source.client, name, CLIENT_ID);
        let offsets = if group.protocol_type == SHARE {
            state.share_offsets(mirror, name, topics).await?
        } else {
            state.consumer_offsets(&coordinator, topics).await?
        };

        let reads_topics = match coordinator.describe().await {
            Ok(DescribedGroup { members, .. }) => {
                let assigned =
                    BTreeSet::from_iter(members.iter().flat_map(|member| member.assignment.keys()));
                // During a rebalance, only the offsets show what a group reads.
                assigned.iter().any(|topic| topics.contains_key(topic))
                    || (!members.is_empty() && assigned.is_empty() && offsets.is_some())
            }
            // A kind of group that cannot be described may read any topic.
            Err(ClientError::NoSuchGroup(_)) => group.has_members() == Some(true),
            Err(error) => return Err(error),
        };
        if reads_topics {
            state
                .obstacles
                .insert(format!("group `{name}` has members"));
        }
        state
            .groups
            .extend(offsets.map(|offsets| (name.clone(), offsets)));
        Ok(state)
    }

    async fn consumer_offsets(
        &mut self,
        coordinator: &Coordinator,
        topics: &BTreeMap<&String, &MirrorView>,
    ) -> Result<Option<Offsets>, ClientError> {
        let mut offsets = coordinator.committed_with_metadata(None).await?;
        // The transactions of a group that reads other topics do not matter.
        if offsets.keys().any(|topic| topics.contains_key(topic)) {
            match coordinator.stable_offsets().await {
                Err(error) if error.code() == Some(ErrorCode::UNSTABLE_OFFSET_COMMIT) => {
                    self.obstacles.insert(format!(
                        "group `{}` has offsets in an open transaction",
                        coordinator.group()
                    ));
                }
                stable => offsets = stable?,
            }
        }
        offsets.retain(|topic, _| topics.contains_key(topic));
        Ok((!offsets.is_empty()).then_some(Offsets::Consumer(offsets)))
    }

    async fn share_offsets(
        &mut self,
        mirror: &Mirror,
        group: &str,
        topics: &BTreeMap<&String, &MirrorView>,
    ) -> Result<Option<Offsets>, ClientError> {
        let is_promoted = |topic: &str| topics.contains_key(&topic.to_owned());
        let offsets = shares::starts_of(&mirror.source.client, group, is_promoted).await?;
        if !mirror.copies_jobs() {
            self.warnings
                .extend(warning_of_repeats(&mirror.source.client, group, &offsets).await?);
        }
        Ok((!offsets.start.is_empty()).then_some(Offsets::Share(offsets.start)))
    }

    /// Lets a later state have more records in the partition that gets the jobs of this queue's schedules.
    pub(super) fn expect_scheduled_jobs(&mut self, queue: &str) {
        self.scheduled.insert(queue.to_owned());
    }

    /// Adds the changes since `before` to the obstacles.
    pub(super) fn compare_with(&mut self, before: &Self) {
        let grown = self.ends.iter().filter(|(topic, ends)| {
            // Schedules write to the first partition.
            let compared = usize::from(before.scheduled.contains(*topic))..;
            let earlier = before.ends.get(*topic);
            earlier.is_none_or(|earlier| earlier.get(compared.clone()) != ends.get(compared))
        });
        self.obstacles
            .extend(grown.map(|(topic, _)| format!("`{topic}` still gets records")));
        let moved = self
            .groups
            .iter()
            .filter(|(group, offsets)| before.groups.get(*group) != Some(offsets));
        self.obstacles
            .extend(moved.map(|(group, _)| format!("group `{group}` still commits offsets")));
        let has_changed = |(key, work): &(_, &shares::Work)| {
            before.work.get(*key).copied().unwrap_or_default() != **work
        };
        let worked = self.work.iter().filter(has_changed);
        self.obstacles
            .extend(worked.map(|((group, _), _)| format!("the jobs of `{group}` still change")));
    }
}
