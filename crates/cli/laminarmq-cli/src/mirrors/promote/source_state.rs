//! Finds out whether applications still use topics in the source.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_client::{
    AnnotatedOffsets, CLIENT_ID, Client, ClientError, Coordinator, DescribedGroup, ListedGroup,
    Missing, SHARE, TopicOffsets,
};
use laminarmq_control::mirrors::MirrorView;
use laminarmq_kafka::ErrorCode;

use crate::mirrors::context::Mirror;
use crate::mirrors::groups;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::QUERIES_AT_ONCE;

/// What the source has of the topics that are promoted.
#[derive(Default)]
pub(super) struct SourceState {
    /// By topic and partition.
    pub(super) ends: BTreeMap<String, Vec<i64>>,
    /// The groups that have offsets in these topics.
    pub(super) groups: BTreeMap<String, Offsets>,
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

/// Includes open transactions.
pub(super) async fn ends_of(client: &Client, topic: &str) -> Result<Vec<i64>, ClientError> {
    let numbers = client.topic(topic, Missing::Refuse).await?.numbers();
    Ok(client
        .bounds(topic, &numbers)
        .await?
        .into_values()
        .map(|(_, end)| end)
        .collect())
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
            stream::iter(listed.values()).map(|group| Self::of_group(client, group, &topics));
        let of_topics = stream::iter(views).map(|view| Self::of_topic(client, &view.topic));
        let mut parts = of_groups
            .buffered(QUERIES_AT_ONCE)
            .chain(of_topics.buffered(QUERIES_AT_ONCE));
        while let Some(part) = parts.try_next().await? {
            state.ends.extend(part.ends);
            state.groups.extend(part.groups);
            state.obstacles.extend(part.obstacles);
        }
        Ok(state)
    }

    async fn of_topic(client: &Client, topic: &str) -> Result<Self, ClientError> {
        let ends = ends_of(client, topic).await?;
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
            ..Self::default()
        })
    }

    async fn of_group(
        client: &Client,
        group: &ListedGroup,
        topics: &BTreeMap<&String, &MirrorView>,
    ) -> Result<Self, ClientError> {
        let name = &group.name;
        let mut state = Self::default();
        let coordinator = Coordinator::shared(client, name, CLIENT_ID);
        let offsets = if group.protocol_type == SHARE {
            state.share_offsets(client, &coordinator, topics).await?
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
        client: &Client,
        coordinator: &Coordinator,
        topics: &BTreeMap<&String, &MirrorView>,
    ) -> Result<Option<Offsets>, ClientError> {
        let mut offsets = coordinator.share_offsets().await?;
        offsets
            .missing
            .retain(|topic, _| topics.contains_key(topic));
        if let Some(error) = offsets
            .missing
            .into_values()
            .flat_map(BTreeMap::into_values)
            .next()
        {
            return Err(error);
        }
        for (topic, unfinished) in &offsets.unfinished {
            let is_queue =
                topic == coordinator.group() && topics.get(topic).is_some_and(|view| view.is_queue);
            if is_queue && unfinished.values().any(|count| *count > 0) {
                self.obstacles
                    .insert(format!("the queue `{topic}` has unfinished jobs"));
            }
        }
        offsets.start.retain(|topic, _| topics.contains_key(topic));
        // The start that Kafka reports may be before finished records.
        for (topic, starts) in &mut offsets.start {
            for (partition, end) in (0..).zip(ends_of(client, topic).await?) {
                if offsets
                    .unfinished
                    .get(topic)
                    .and_then(|counts| counts.get(&partition))
                    == Some(&0)
                {
                    starts.insert(partition, end);
                }
            }
        }
        Ok((!offsets.start.is_empty()).then_some(Offsets::Share(offsets.start)))
    }

    /// Adds the changes since `before` to the obstacles.
    pub(super) fn compare_with(&mut self, before: &Self) {
        let grown = self
            .ends
            .iter()
            .filter(|(topic, ends)| before.ends.get(*topic) != Some(ends));
        self.obstacles
            .extend(grown.map(|(topic, _)| format!("`{topic}` still gets records")));
        let moved = self
            .groups
            .iter()
            .filter(|(group, offsets)| before.groups.get(*group) != Some(offsets));
        self.obstacles
            .extend(moved.map(|(group, _)| format!("group `{group}` still commits offsets")));
    }
}
