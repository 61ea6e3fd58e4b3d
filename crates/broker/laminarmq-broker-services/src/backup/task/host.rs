//! Connects the backup to the shards, the metadata and the peers of this node.

use crate::backup::limits::{HOLD_FREE_BYTES_MIN, HOLD_FREE_PART_MIN};
use crate::{NodeContext, backup};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use laminarmq::Record;
use laminarmq_backup::{AttachedFiles, AttachmentError, FreeSpace, Host, Layout, StableBatches};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::Rpc;
use laminarmq_broker_node::disk::attachments::Attachments;
use laminarmq_broker_node::disk::budget::Urgency;
use laminarmq_broker_node::disk::data_dir::BackupHold;
use laminarmq_broker_node::limits::RPC_WAIT_MAX;
use laminarmq_coordinator::transactions::Decisions;
use laminarmq_metadata::Command;
use laminarmq_replica::{FetchError, FetchQuery, GroupId, Isolation, Offset};
use laminarmq_shard::backup::BackupInput;
use laminarmq_shard::{Input, Read, ReadFrom};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{
    BackupClaims, BackupCommand, Export, Exported, ShardAnswer, ShardRequest,
};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::time::Now;
use laminarmq_types::transactions::SavedDecisions;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The resolution of timers. The budget remembers a shorter pause.
const PAUSE_MIN: Duration = Duration::from_millis(1);

pub(super) struct NodeHost {
    pub(super) node: Arc<NodeContext>,
    pub(super) knows_http_api: bool,
}

impl NodeHost {
    async fn ask_shard(&self, shard: usize, request: Arc<ShardRequest>) -> Option<ShardAnswer> {
        let (reply, answer) = oneshot::channel();
        let input = BackupInput::Ask(request, Box::new(|it| drop(reply.send(it))));
        self.node
            .router
            .send(shard, Input::Backup(input))
            .await
            .ok()?;
        answer.await.ok()
    }

    async fn read(&self, export: Export) -> Result<Exported<Vec<Record>>, ShardError> {
        let group = export.group;
        let planning = self.node.ask_shard(group, |reply| {
            Input::Backup(BackupInput::Export(export, reply))
        });
        let planned = timeout(RPC_WAIT_MAX, planning)
            .await
            .map_err(|_| ShardError::NotAvailable)??;
        let reading = self.within_budget(group, Urgency::Normal, || Ok(planned.entries.read()?));
        let entries = reading.await?;
        Ok(Exported {
            entries,
            prev_term: planned.prev_term,
            rewrites: planned.rewrites,
        })
    }

    async fn fetch(&self, read: Read) -> Result<StableBatches, ShardError> {
        let router = &self.node.router;
        let shard = router.shard_of(read.group).ok_or(ShardError::NoPartition)?;
        let planning = async {
            let (reply, plans) = oneshot::channel();
            router
                .send(
                    shard,
                    Input::Read {
                        reads: vec![read],
                        reply,
                    },
                )
                .await?;
            plans
                .await
                .unwrap_or_default()
                .pop()
                .ok_or(ShardError::Closing)?
        };
        let plan = timeout(RPC_WAIT_MAX, planning)
            .await
            .map_err(|_| ShardError::NotAvailable)??;
        // Producers will wait for these records to leave the disk.
        let urgency = if self.is_short_of_space() {
            Urgency::Behind
        } else {
            Urgency::Normal
        };
        self.within_budget(read.group, urgency, || StableBatches::read(plan))
            .await
    }

    /// Runs a planned read, and then pauses as long as the budget of the disk demands.
    async fn within_budget<T>(
        &self,
        group: GroupId,
        urgency: Urgency,
        read: impl FnOnce() -> Result<T, FetchError>,
    ) -> Result<T, ShardError> {
        let budget = &self.node.disk.budget;
        let began = budget.now();
        let result = read().map_err(|error| match error {
            FetchError::Read(error) => {
                self.node.router.report_unreadable(group, &error);
                ShardError::Unreadable(error.to_string())
            }
            other => other.into(),
        })?;
        let due = budget.charge(began, urgency);
        if due >= PAUSE_MIN {
            pause(due).await;
        }
        Ok(result)
    }
}

impl Host for NodeHost {
    fn id(&self) -> NodeId {
        self.node.cluster.me
    }

    fn now(&self) -> Now {
        Now {
            mono: self.node.env.monotonic(),
            wall_ms: self.node.time.for_queues().wall_ms,
            expiry_ms: self.node.time.now().earliest_ms,
        }
    }

    fn random(&self) -> u64 {
        self.node.env.next_u64()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        pause(time).boxed()
    }

    fn metadata_leader(&self) -> Option<NodeId> {
        self.node.cluster.leaders.node(METADATA_GROUP)
    }

    fn peers(&self) -> Vec<NodeId> {
        let unreachable = self.node.cluster.liveness.unreachable_nodes();
        self.node
            .cluster
            .others()
            .filter(|it| !unreachable.contains(it))
            .collect()
    }

    fn call(&self, node: NodeId, request: Bytes) -> BoxFuture<'_, Option<Bytes>> {
        self.node
            .cluster
            .call(node, Rpc::Backup, request)
            .map(Result::ok)
            .boxed()
    }

    fn commit(&self, command: BackupCommand) -> BoxFuture<'_, Result<(), ShardError>> {
        backup::commit(&self.node, Command::Backup(command)).boxed()
    }

    fn layout(&self) -> Layout {
        let mut layout = Layout::default();
        let image = self.node.image();
        for topic in image.topics() {
            if let Some(source) = &topic.settings.restore
                && source.history == image.backup().history
            {
                layout.points_in_use.insert(source.point);
            }
            layout.add(topic.topic.layout(&topic.settings));
        }
        layout
    }

    fn claims(&self) -> BackupClaims {
        self.node.image().backup().clone()
    }

    fn attachments(&self) -> BoxFuture<'_, Result<AttachedFiles, AttachmentError>> {
        Box::pin(async {
            let config = &self.node.config;
            let attachments = Attachments::read(
                &config.data_dir,
                self.node.image().security(),
                self.knows_http_api,
            )
            .map_err(AttachmentError::Unreadable)?;
            if attachments.has_secrets && config.backup.key_file.is_none() {
                return Err(AttachmentError::NeedsKey);
            }
            Ok(attachments.by_name)
        })
    }

    fn ask_shards(&self, request: Arc<ShardRequest>) -> BoxFuture<'_, Vec<ShardAnswer>> {
        let router = &self.node.router;
        let shards = (0..router.shard_count()).filter(|it| !router.is_blocked(*it));
        let answers = join_all(
            shards.map(|shard| timeout(RPC_WAIT_MAX, self.ask_shard(shard, Arc::clone(&request)))),
        );
        answers
            .map(|all| all.into_iter().flatten().flatten().collect())
            .boxed()
    }

    fn export(&self, export: Export) -> BoxFuture<'_, Result<Exported<Vec<Record>>, ShardError>> {
        self.read(export).boxed()
    }

    fn read_stable(
        &self,
        group: GroupId,
        offset: Offset,
        max_bytes: u64,
    ) -> BoxFuture<'_, Result<StableBatches, ShardError>> {
        let query = FetchQuery {
            offset,
            max_bytes,
            at_least_one: true,
            isolation: Isolation::ReadCommitted,
        };
        self.fetch(Read {
            group,
            query,
            from: ReadFrom::LeaderLog,
            epoch: None,
        })
        .boxed()
    }

    fn new_decisions(&self) -> Box<dyn SavedDecisions> {
        Box::new(Decisions::default())
    }

    fn free_space(&self) -> FreeSpace {
        let space = &self.node.disk.space;
        let numbers = space.numbers();
        let disk = numbers.measure;
        let free = disk.free.saturating_sub(space.room_for_deletions());
        FreeSpace {
            // A quota can stop the writes while the file system reports free space.
            free: if numbers.is_open { free } else { 0 },
            total: disk.total,
            evictions_max: space.evictions_max(),
        }
    }

    fn has_tiered_topics(&self) -> bool {
        self.node
            .image()
            .topics()
            .any(|topic| topic.settings.tiering.is_enabled)
    }

    fn is_short_of_space(&self) -> bool {
        let disk = self.node.disk.space.numbers().measure;
        disk.free < HOLD_FREE_BYTES_MIN.min(disk.total / HOLD_FREE_PART_MIN)
            || self.node.disk.space.is_filling()
            || self.node.is_disk_kept_for_jobs()
    }

    fn saved_hold_start(&self) -> Option<i64> {
        Some(BackupHold::read(&self.node.config.data_dir)?.start_ms)
    }

    fn save_hold_start(&self, time_ms: i64) -> BoxFuture<'_, ()> {
        let root = self.node.config.data_dir.clone();
        let save = move || {
            if let Err(error) = BackupHold::new(time_ms).write(&root) {
                tracing::warn!(%error, "cannot save the time of the last restore point, so retention may wait longer for the next one after a restart");
            }
        };
        blocking(save).map(drop).boxed()
    }
}
