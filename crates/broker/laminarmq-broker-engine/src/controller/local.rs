//! This node's partitions: opens them, assigns them to shards, and removes them.

use super::error::ControllerError;
use super::opener::{OpenError, Opened, Opener};
use crate::flusher::Flusher;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::parallel::in_parallel;
use laminarmq_broker_node::base::routing::{CoordinatorKind, Router};
use laminarmq_broker_node::cluster::LeaderCache;
use laminarmq_broker_node::disk::data_dir::PartitionName;
use laminarmq_broker_node::limits::LEADERS_WAIT_MAX;
use laminarmq_metadata::{LostReplica, OnLoss, OpenReplicas, Reassignment, Topic, TopicImage};
use laminarmq_replica::{GroupId, Replica};
use laminarmq_shard::{AssignedPartition, Input, Readiness};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::Target;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Resolves once a shard has accepted a partition and it is ready, or has failed.
type Ready = oneshot::Receiver<Result<(), ShardError>>;

/// A partition to open: the index of its topic in a list, and its number.
type Job = (usize, u32);

/// The partitions of a topic that are to be opened, as far as they are on this node.
pub(super) struct ToOpen {
    pub(super) image: Arc<TopicImage>,
    pub(super) numbers: BTreeSet<u32>,
    pub(super) on_loss: OnLoss,
}

impl ToOpen {
    pub(super) fn all(image: &Arc<TopicImage>) -> Self {
        Self::starting_at(0, image)
    }

    pub(super) fn starting_at(first: usize, image: &Arc<TopicImage>) -> Self {
        Self {
            image: Arc::clone(image),
            numbers: (0..)
                .take(image.topic.partitions.len())
                .skip(first)
                .collect(),
            on_loss: OnLoss::Continue,
        }
    }

    fn names(&self, node: NodeId) -> impl Iterator<Item = (PartitionName, GroupId)> {
        names(&self.image.topic, node).filter(|(name, _)| self.numbers.contains(&name.partition))
    }
}

/// Returns the partitions of a topic that have a replica on `node`.
fn names(topic: &Topic, node: NodeId) -> impl Iterator<Item = (PartitionName, GroupId)> {
    let held = (0..)
        .zip(&topic.partitions)
        .filter(move |(_, partition)| partition.is_on(node));
    held.map(|(number, partition)| (PartitionName::new(&topic.name, number), partition.group))
}

/// See the module's documentation.
pub struct LocalPartitions {
    pub opener: Opener,
    pub router: Arc<Router>,
    pub flusher: Flusher,
    pub replicas: Mutex<OpenReplicas>,
    /// This node.
    pub node: NodeId,
    pub leaders: Arc<LeaderCache>,
}

impl LocalPartitions {
    /// Assigns a replica to a shard.
    pub(super) async fn assign(
        &self,
        group: GroupId,
        replica: Replica<FileEnv>,
        answer: Readiness,
        on_loss: OnLoss,
    ) -> Result<Ready, ShardError> {
        let (reply, ready) = oneshot::channel();
        let shard = self.router.add(group).shard;
        let doubt = Some(self.on_recovered(group, &replica, on_loss));
        let assigned = Box::new(AssignedPartition {
            replica,
            group,
            doubt,
            answer,
            reply,
        });
        self.router.send(shard, Input::Assign(assigned)).await?;
        Ok(ready)
    }

    /// Opens those of these partitions that have a replica on this node, several at a time. Waits until
    /// partitions without another replica have elected this one as leader. Returns one result per topic; if a
    /// topic failed, some of its partitions may be open.
    pub(super) async fn open(&self, topics: &[ToOpen]) -> Vec<Result<(), ControllerError>> {
        let partitions = topics.iter().map(|it| it.numbers.len());
        self.opener.dir().space().make_room(partitions.sum());
        let mut results: Vec<_> = topics.iter().map(|_| Ok(())).collect();
        let mut waiting = Vec::new();
        let mut elsewhere = BTreeSet::new();
        let mut lost = Vec::new();
        for ((topic, partition), replica) in self.open_replicas(topics) {
            let placed = &topics[topic].image.topic.partitions[partition as usize];
            let group = &placed.group;
            let answer = if placed.is_alone() {
                Readiness::Leads
            } else {
                Readiness::Taken
            };
            if let (Ok(_), Some(assignment)) = (&replica, placed.assignment(self.node)) {
                self.replicas().insert(*group, assignment.first);
            }
            if let Some(kind) = CoordinatorKind::of_topic(&topics[topic].image.topic.name) {
                self.router.set_coordinator(*group, kind);
            }
            let assigned = match replica {
                Ok(Opened::Elsewhere(replica)) => {
                    lost.extend(replica);
                    elsewhere.insert(*group);
                    continue;
                }
                Ok(Opened::Lost(replica)) => {
                    lost.push(replica);
                    continue;
                }
                Ok(Opened::Replica(replica)) => self
                    .assign(*group, *replica, answer, topics[topic].on_loss)
                    .await
                    .map_err(ControllerError::from),
                Err(error) => Err(error.into()),
            };
            match assigned {
                Ok(ready) => waiting.push((topic, ready)),
                Err(error) => results[topic] = Err(error),
            }
        }
        self.record_losses(&lost).await;
        self.add_offline(elsewhere, lost);
        for (topic, ready) in waiting {
            if let Err(error) = ready.await.unwrap_or(Err(ShardError::Closing)) {
                results[topic] = Err(error.into());
            }
        }
        results
    }

    /// Records the partitions of this node whose data is in another data directory, and those that are lost.
    fn add_offline(&self, elsewhere: BTreeSet<GroupId>, lost: Vec<LostReplica>) {
        if !elsewhere.is_empty() {
            tracing::error!(
                partitions = elsewhere.len(),
                "partitions are offline: their data is in another data directory of this node, and no other node can replace it; \
                 restart the node with that directory, or use `laminarmq cluster recover` if it is lost; \
                 `laminarmq cluster health` lists them"
            );
        }
        self.leaders.offline.add_own(elsewhere, lost);
    }

    fn open_replicas(&self, topics: &[ToOpen]) -> Vec<(Job, Result<Opened, OpenError>)> {
        let jobs: Vec<Job> = topics
            .iter()
            .enumerate()
            .flat_map(|(topic, to_open)| {
                to_open
                    .names(self.node)
                    .map(move |(name, _)| (topic, name.partition))
            })
            .collect();
        let open = |&(topic, partition): &Job| {
            let ToOpen { image, on_loss, .. } = &topics[topic];
            let TopicImage { topic, settings } = &**image;
            let disk = &self.router.disk;
            let root = self.opener.dir().root();
            let _watched = disk.once_started("opening a partition in", root);
            self.opener
                .open_partition(topic, partition, settings, *on_loss)
        };
        let opened = in_parallel(&jobs, open);
        jobs.into_iter().zip(opened).collect()
    }

    /// Applies the current configs of these topics to their partitions.
    pub(super) async fn tune(&self, topics: &[Arc<TopicImage>]) -> Result<(), ShardError> {
        let mut waiting = Vec::new();
        for image in topics {
            let tuning = self.opener.tuning(&image.settings);
            for partition in &image.topic.partitions {
                let group = partition.group;
                // A partition that could not be opened gets them when it is opened.
                let Some(route) = self.router.route(group) else {
                    continue;
                };
                let (reply, tuned) = oneshot::channel();
                let input = Input::Tune {
                    group,
                    tuning,
                    reply,
                };
                self.router.send(route.shard, input).await?;
                waiting.push(tuned);
            }
        }
        for tuned in waiting {
            tuned.await.unwrap_or(Err(ShardError::Closing))?;
        }
        Ok(())
    }

    /// Closes the partitions of deleted topics and removes their files.
    pub(super) async fn remove_topics(&self, topics: &[Arc<Topic>]) {
        // A replica is still open if its partition moved away just before.
        let all = topics.iter().flat_map(|topic| {
            (0..)
                .zip(&topic.partitions)
                .map(move |partition| (topic, partition))
        });
        let held =
            all.filter(|(_, (_, it))| it.is_on(self.node) || self.router.route(it.group).is_some());
        let held: Vec<_> = held
            .map(|(topic, (number, it))| (PartitionName::new(&topic.name, number), it.group))
            .collect();
        self.remove_partitions(held).await;
        let all = topics.iter().flat_map(|topic| &topic.partitions);
        all.for_each(|partition| self.leaders.forget(partition.group));
    }

    /// Closes those of these partitions that were opened, and removes their files.
    pub(super) async fn roll_back(&self, opened: &ToOpen) {
        self.remove_partitions(opened.names(self.node).collect())
            .await;
    }

    async fn remove_partitions(&self, partitions: Vec<(PartitionName, GroupId)>) {
        let mut waiting = Vec::new();
        for (_, group) in &partitions {
            let Some(route) = self.router.route(*group) else {
                continue;
            };
            let (reply, removed) = oneshot::channel();
            let input = Input::Remove {
                group: *group,
                reply,
            };
            if self.router.send(route.shard, input).await.is_ok() {
                waiting.push(removed);
            }
        }
        for removed in waiting {
            // A shard that has stopped owns no partitions.
            let _ = removed.await;
        }
        for (_, group) in &partitions {
            // Not earlier: this wakes the requests that wait for a partition, and they query its shard once
            // more.
            self.router.remove(*group);
            self.replicas().remove(*group);
            self.leaders.offline.forget(*group);
        }
        self.flusher
            .forget(partitions.iter().map(|(_, group)| *group).collect())
            .await;
        if let Err(error) = self.opener.dir().remove_partitions(&partitions) {
            // The partitions are deleted from the metadata, so the next start removes the directories or
            // renames them.
            tracing::error!(%error, "cannot remove the files of deleted partitions");
        }
    }

    fn replicas(&self) -> MutexGuard<'_, OpenReplicas> {
        self.replicas.lock().expect("no holder panics")
    }

    /// Deletes and opens replicas until they match the latest assignments of a topic, and updates their targets.
    pub(super) async fn reassign(&self, image: &Arc<TopicImage>) -> Result<(), ControllerError> {
        let topic = &image.topic;
        let Reassignment { delete, open } = self.replicas().reassignment(topic, self.node);
        if !delete.is_empty() {
            tracing::info!(topic = topic.name, partitions = ?delete, "deleting replicas that have moved to other nodes");
            let named = |number: u32| {
                (
                    PartitionName::new(&topic.name, number),
                    topic.partitions[number as usize].group,
                )
            };
            self.remove_partitions(delete.into_iter().map(named).collect())
                .await;
        }
        let mut result = Ok(());
        if !open.is_empty() {
            tracing::info!(topic = topic.name, partitions = ?open, "copying partitions that move to this node");
            let to_open = ToOpen {
                numbers: open.into_iter().collect(),
                ..ToOpen::all(image)
            };
            result = self.open(&[to_open]).await.remove(0);
        }
        let targets = self.replicas().new_targets(topic);
        for (group, target) in targets {
            self.set_target(group, target).await;
        }
        result
    }

    pub(super) async fn set_target(&self, group: GroupId, target: Target) {
        if let Some(route) = self.router.route(group) {
            // A shard that has stopped leads no partitions.
            let _ = self
                .router
                .send(route.shard, Input::Target(group, Box::new(target)))
                .await;
        }
    }

    /// Removes or renames all partition directories that belong to none of these topics.
    pub(super) fn clear_leftovers(&self, topics: &[Arc<TopicImage>]) -> Result<(), OpenError> {
        let mut names = BTreeSet::from([PartitionName::metadata().to_string()]);
        for image in topics {
            self.opener.repair_metas(&image.topic)?;
            names.extend(self::names(&image.topic, self.node).map(|(name, _)| name.to_string()));
        }
        Ok(self.opener.dir().clear_leftovers(&names)?)
    }

    /// Waits until each of these groups has a known leader, for at most [`LEADERS_WAIT_MAX`]: a group without
    /// a quorum does not elect one.
    pub(super) async fn wait_for_leaders(&self, groups: impl Iterator<Item = GroupId>) {
        let leaders = &self.leaders;
        let mut changes = leaders.changes();
        let waiting = async {
            for group in groups {
                while leaders.node(group).is_none() {
                    if changes.changed().await.is_err() {
                        return;
                    }
                }
            }
        };
        // After a timeout, requests to these partitions get a retriable error.
        let _ = timeout(LEADERS_WAIT_MAX, waiting).await;
    }

    /// Deletes the persisted Raft state of partitions that no longer exist.
    pub(super) async fn forget_unclaimed(&self) {
        let unclaimed = self.opener.unclaimed();
        if !unclaimed.is_empty() {
            self.flusher.forget(unclaimed).await;
        }
    }
}
