//! Follows queues and share groups: all of their jobs between laminarmq clusters, and otherwise their start offsets.

mod configs;
mod ledgers;
mod starts;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_client::{Client, SHARE, TopicOffsets};
use laminarmq_control::mirrors::Remark;

use super::context::Mirror;
use super::groups;
use super::hold::Hold;
use super::limits::QUERIES_AT_ONCE;
use super::selection::Selection;
pub(super) use configs::follow_configs;
pub(super) use ledgers::describe;
pub(super) use starts::starts_of;
pub(super) use work::{Work, work_in};

/// The start offsets of share groups, by name.
pub(super) type Starts = BTreeMap<String, TopicOffsets>;

/// The topics and groups whose jobs follow.
pub(super) struct Scope<'a> {
    pub(super) groups: &'a Selection,
    pub(super) topics: BTreeSet<String>,
    /// Those of `topics` that are queues. Each has a group of its name, which belongs to it.
    pub(super) queues: BTreeSet<String>,
}

impl<'a> Scope<'a> {
    fn of(mirror: &'a Mirror) -> Self {
        let topics = mirror.live_topics();
        let queues = topics.iter().filter(|topic| topic.is_queue);
        Self {
            groups: &mirror.groups,
            queues: queues.map(|topic| topic.name.clone()).collect(),
            topics: topics.iter().map(|topic| topic.name.clone()).collect(),
        }
    }

    /// Whether the source decides about the ledger of a group. `starts` are those of the source.
    pub(super) fn follows(
        &self,
        starts: &Starts,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> bool {
        self.is_own(group, topic)
            || starts
                .get(group)
                .and_then(|it| it.get(topic))
                .is_some_and(|it| it.contains_key(&partition))
    }

    fn is_own(&self, group: &str, topic: &str) -> bool {
        group == topic && self.queues.contains(topic)
    }

    /// The groups of a cluster that have offsets in the topics. A queue is listed only while it has members, so it may be missing.
    pub(super) async fn listed_starts(&self, client: &Client) -> Result<Starts, Hold> {
        let mut listed = groups::list(client).await?;
        listed.retain(|name, group| group.protocol_type == SHARE && self.groups.has(name));
        self.starts(client, listed.into_keys().collect()).await
    }

    /// Also has the queues.
    pub(super) async fn all_starts(&self, client: &Client) -> Result<Starts, Hold> {
        let mut starts = self.starts(client, self.queues.clone()).await?;
        starts.extend(self.listed_starts(client).await?);
        Ok(starts)
    }

    async fn starts(&self, client: &Client, names: BTreeSet<String>) -> Result<Starts, Hold> {
        let reads = stream::iter(names).map(|name| async move {
            let is_wanted = |topic: &str| {
                self.topics.contains(topic) && (self.groups.has(&name) || self.is_own(&name, topic))
            };
            let starts = starts_of(client, &name, is_wanted).await?.start;
            Ok::<_, Hold>((name, starts))
        });
        let mut all: Starts = reads.buffered(QUERIES_AT_ONCE).try_collect().await?;
        all.retain(|_, starts| !starts.is_empty());
        Ok(all)
    }

    /// The topics in which these groups or the queues have jobs.
    pub(super) fn topics_of<'s>(
        &'s self,
        starts: impl IntoIterator<Item = &'s TopicOffsets>,
    ) -> BTreeSet<&'s String> {
        starts
            .into_iter()
            .flat_map(BTreeMap::keys)
            .chain(&self.queues)
            .collect()
    }
}

/// What this process knows from its last pass.
#[derive(Default)]
pub(super) struct Known {
    /// Those of the source.
    starts: Starts,
    ledgers: ledgers::Known,
}

pub(super) async fn follow(mirror: &Mirror, known: &mut Known) -> Result<Vec<Remark>, Hold> {
    let (topics, began_ms) = (mirror.live_topics(), mirror.now_ms());
    let remarks = follow_scope(mirror, &Scope::of(mirror), known).await?;
    for topic in topics {
        topic.jobs_complete_ms.set(began_ms);
    }
    Ok(remarks)
}

async fn follow_scope(
    mirror: &Mirror,
    scope: &Scope<'_>,
    known: &mut Known,
) -> Result<Vec<Remark>, Hold> {
    if scope.topics.is_empty() {
        return Ok(Vec::new());
    }
    let source = &mirror.source.client;
    let target = &mirror.target.client;
    if !mirror.copies_jobs() {
        let (present, wanted) = (
            scope.all_starts(target).await?,
            scope.all_starts(source).await?,
        );
        let mut remarks = starts::follow(mirror, &wanted, &present).await?;
        remarks.extend(starts::forget(mirror, scope, &mut known.starts, &wanted, &present).await?);
        return Ok(remarks);
    }
    let (present, wanted) = (
        scope.listed_starts(target).await?,
        scope.listed_starts(source).await?,
    );
    starts::register(mirror, scope, &wanted, &present).await?;
    let remark = starts::forget(mirror, scope, &mut known.starts, &wanted, &present).await?;
    ledgers::follow(mirror, scope, &wanted, &mut known.ledgers).await?;
    Ok(Vec::from_iter(remark))
}
