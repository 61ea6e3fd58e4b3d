//! Compaction of topics with `cleanup.policy=compact`, on a thread of its own.
//!
//! - At each check, all due partitions are compacted one after the other, those with the largest uncompacted share first.
//! - Every replica compacts its own log; leaders and followers do the same.
//! - The shard only hands out segments and puts the new ones in place. It waits neither for the disk nor for this thread.
//! - The memory is a share of `limits.memory`, and the time a share of the budget of the disk (`Pace`).
//! - A segment is rewritten only if there is space for a copy of it that producers do not need.
//!
//! The same thread frees the space of trimmed records in all topics (`reclaim`), which is a rewrite of a segment too.
//!
//! What is retained, and why a crash loses nothing: [`laminarmq_replica::compaction`].

mod health;
mod pace;
mod partition;
mod reclaim;

use crate::NodeContext;
use crate::retention::{Check, Checks};
pub(crate) use health::findings;
use health::lock_failures;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::limits::COMPACTION_RESUMES_MAX;
use laminarmq_metadata::topics::TopicSettings;
use laminarmq_replica::compaction::{Backlog, CompactionPolicy, ResumePoint, Tombstones};
use laminarmq_replica::{GroupId, LogIndex, Offset};
use laminarmq_shard::{CompactableSegments, Input, Scarcity};
use laminarmq_types::ShardError;
use pace::Pace;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The state between two checks.
struct Compactor {
    context: Arc<NodeContext>,
    /// Keeps the directory locked while segments are rewritten.
    dir: Arc<DataDir>,
    /// Partitions with more keys than fit into memory.
    resume: BTreeMap<GroupId, ResumePoint>,
    /// The oldest tombstones that the last pass has left. A partition without an entry is read once to find them.
    tombstones: BTreeMap<GroupId, Option<Tombstones>>,
    /// Partitions whose first segment is not worth a copy, while their start offset and the scarcity of space stay the same.
    reclaimed: BTreeMap<GroupId, (Offset, Scarcity)>,
    /// The partitions whose trim waits for room for a copy, and has been reported.
    waiting_for_room: BTreeSet<GroupId>,
}

/// A partition of this node.
struct Local {
    topic: String,
    partition: usize,
    group: GroupId,
}

/// A partition that is due.
struct Due {
    local: Local,
    backlog: Backlog,
}

/// Compacts due partitions periodically until the broker stops.
#[inline(never)]
pub fn run(context: Arc<NodeContext>, dir: Arc<DataDir>) -> Work {
    Box::pin(async move {
        let mut stopping = context.stopping.clone();
        let mut checks = Checks::new(&context);
        let mut compactor = Compactor {
            context,
            dir,
            resume: BTreeMap::new(),
            tombstones: BTreeMap::new(),
            reclaimed: BTreeMap::new(),
            waiting_for_room: BTreeSet::new(),
        };
        let mut round = Duration::ZERO;
        loop {
            let check = tokio::select! {
                check = checks.next() => check,
                // An error means that the broker has stopped.
                _ = stopping.wait_for(|stop| *stop) => return,
            };
            let mut pace = Pace::new(Arc::clone(&compactor.context), round);
            compactor.reclaim(check, &mut pace).await;
            if check == Check::Urgent {
                continue;
            }
            for due in compactor.find_due().await {
                if !pace.goes_on() {
                    return;
                }
                compactor.compact(&due, &mut pace).await;
            }
            round = pace.elapsed();
        }
    })
}

fn is_compacted_now(settings: &TopicSettings) -> bool {
    settings.cleanup.compacts() && !settings.is_expiry_suspended
}

impl Compactor {
    /// Returns the partitions that are due, those with the largest uncompacted share first.
    async fn find_due(&mut self) -> Vec<Due> {
        let now_ms = self.context.time.now().earliest_ms;
        let mut due = Vec::new();
        let mut uncompacted_bytes = 0;
        let image = self.context.image();
        let mut known = std::mem::take(&mut self.tombstones);
        for topic in image.topics() {
            if !is_compacted_now(&topic.settings) {
                continue;
            }
            let policy = policy(&topic.settings);
            for (partition, group) in topic.topic.partitions.iter().map(|p| p.group).enumerate() {
                // Partitions of other nodes, and those that are being deleted, have no segments here.
                let Ok(compactable) = self.segments(group).await else {
                    continue;
                };
                let infos = compactable.segments.iter().map(|segment| segment.info());
                let backlog = Backlog::of(infos, &policy, now_ms);
                uncompacted_bytes += backlog.uncompacted_bytes;
                if let Some(route) = self.context.router.route(group) {
                    // If the shard has stopped, so does the compaction.
                    let _ = self
                        .context
                        .router
                        .send(route.shard, Input::ReportCompaction { group })
                        .await;
                }
                self.tombstones.extend(known.remove_entry(&group));
                let has_expired =
                    self.may_have_expired(group, now_ms, compactable.compacted_by_all);
                if backlog.is_due(&policy) || (has_expired && backlog.compacted > 0) {
                    let local = Local {
                        topic: topic.topic.name.clone(),
                        partition,
                        group,
                    };
                    due.push(Due { local, backlog });
                }
            }
        }
        let metrics = &self.context.metrics.compaction;
        metrics.set_uncompacted(uncompacted_bytes);
        due.sort_by_key(|due| {
            let Backlog { is_overdue, .. } = due.backlog;
            std::cmp::Reverse((is_overdue, due.backlog.dirty_millionths()))
        });
        let groups: BTreeSet<_> = due.iter().map(|due| due.local.group).collect();
        self.resume.retain(|group, _| groups.contains(group));
        lock_failures(&self.context).retain(|group, _| groups.contains(group));
        due
    }

    /// Whether a pass may find tombstones to remove, as far as the previous one has shown.
    fn may_have_expired(&self, group: GroupId, now_ms: i64, compacted_by_all: LogIndex) -> bool {
        let known = self.tombstones.get(&group);
        known.is_none_or(|oldest| {
            oldest.is_some_and(|tombstones| tombstones.are_expired(now_ms, compacted_by_all))
        })
    }

    /// Returns the segments of a local partition that can be compacted now.
    async fn segments(&self, group: GroupId) -> Result<CompactableSegments<FileEnv>, ShardError> {
        let compactable = self.ask_for_segments(group).await?;
        let Some(ticket) = compactable.unsynced else {
            return Ok(compactable);
        };
        let done = ticket.run();
        let router = &self.context.router;
        let route = router.route(group).ok_or(ShardError::NoPartition)?;
        let synced = Input::SealedSynced { group, done };
        router.send(route.shard, synced).await?;
        self.ask_for_segments(group).await
    }

    async fn ask_for_segments(
        &self,
        group: GroupId,
    ) -> Result<CompactableSegments<FileEnv>, ShardError> {
        let input = |reply| Input::Compactable { group, reply };
        self.context.ask_shard(group, input).await
    }

    /// Compacts a partition, in several passes if its keys do not fit into memory.
    async fn compact(&mut self, due: &Due, pace: &mut Pace) {
        for _ in 0..COMPACTION_RESUMES_MAX {
            let resume = self.resume.remove(&due.local.group);
            match self.pass(due, resume, pace).await {
                Ok(None) => {
                    lock_failures(&self.context).remove(&due.local.group);
                    return;
                }
                Ok(Some(resume)) => {
                    self.resume.insert(due.local.group, resume);
                }
                Err(error) => return self.report(&due.local, &error),
            }
        }
    }
}

fn policy(settings: &TopicSettings) -> CompactionPolicy {
    let settings = &settings.compaction;
    CompactionPolicy {
        min_dirty_millionths: settings.min_dirty_millionths,
        min_lag_ms: settings.min_lag_ms,
        max_lag_ms: settings.max_lag_ms,
    }
}
