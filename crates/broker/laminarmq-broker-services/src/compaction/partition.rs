//! One pass over a partition: reads the keys, then rewrites the segments one by one.

use super::health::lock_failures;
use super::{Compactor, Due, Local, Pace, policy};
use laminarmq::{RewriteError, RewrittenSegment, sync_directory};
use laminarmq_broker_node::disk::data_dir::{PartitionName, segment_paths};
use laminarmq_broker_node::limits::{
    BATCH_BYTES_MAX, LARGE_FILE_BYTES, LOOKUP_INFLATION_BYTES_MAX, MERGED_SEGMENT_BYTES_MAX,
};
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_metadata::topics::TopicSettings;
use laminarmq_replica::compaction::{
    Backlog, Pass, PassError, PassRules, ResumePoint, merge_small,
};
use laminarmq_replica::{FetchError, LogIndex};
use laminarmq_shard::Input;
use laminarmq_shard::space::CopyRoom;
use laminarmq_types::ShardError;
use laminarmq_types::time::millis;
use std::fs::File;
use std::io;
use std::path::PathBuf;

/// Why a partition was not compacted, or only in part. The next check continues.
#[derive(Debug, thiserror::Error)]
pub(super) enum CompactError {
    #[error(transparent)]
    Pass(#[from] PassError),
    #[error("not enough free disk space for a copy of a segment of {0} bytes")]
    NoRoom(u64),
    /// The segment was deleted, or the disk had no space for its names.
    #[error("a segment could not be replaced")]
    NotInstalled,
    #[error("cannot sync the directory {}: {}", .0.display(), .1)]
    Sync(PathBuf, #[source] io::Error),
    /// The partition was deleted, or the broker stops.
    #[error(transparent)]
    Shard(#[from] ShardError),
}

/// The size up to which segments are merged; 0 if they are not.
fn merged_bytes_max(settings: &TopicSettings) -> u64 {
    // A segment expires with its newest record, so one that keeps absorbing others would never expire.
    let expires = settings.retention_in_effect().age_ms.is_some();
    if expires {
        return 0;
    }
    settings.segment_bytes.min(MERGED_SEGMENT_BYTES_MAX)
}

impl Compactor {
    /// Compacts the partition once. Returns where to continue, if there were too many keys.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    pub(super) async fn pass(
        &mut self,
        due: &Due,
        resume: Option<ResumePoint>,
        pace: &mut Pace,
    ) -> Result<Option<ResumePoint>, CompactError> {
        let context = &self.context;
        let image = context.image();
        // The topic may have been deleted or changed since the check.
        let topic = image
            .topic(&due.local.topic)
            .ok_or(ShardError::NoPartition)?;
        let settings = &topic.settings;
        let times = context.time.now();
        let now_ms = times.earliest_ms;
        let began = context.env.monotonic();
        let compactable = self.segments(due.local.group).await?;
        let segments = compactable.segments;
        let infos = segments.iter().map(|segment| segment.info());
        let backlog = Backlog::of(infos, &policy(settings), now_ms);
        if !super::is_compacted_now(settings) || backlog.compacted + backlog.uncompacted == 0 {
            return Ok(None);
        }
        // Removing tombstones takes another read of the compacted segments.
        let compacted_by_all = Some(compactable.compacted_by_all)
            .filter(|by_all| self.may_have_expired(due.local.group, now_ms, *by_all));
        let rules = PassRules {
            now_ms,
            // The horizon is stored. From a time that is too early, tombstones would be removed as soon as the time is known.
            delete_retention_ms: (settings.compaction.delete_retention_ms)
                .saturating_add(times.stamp_ms.abs_diff(now_ms)),
            compacted_by_all: compacted_by_all.unwrap_or(LogIndex(0)),
            checkpoint: compactable.checkpoint,
            limits: BatchLimits {
                batch_bytes_max: BATCH_BYTES_MAX as usize,
                decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
            },
            memory: context.memory.compaction_bytes,
            secret: [context.env.next_u64(), context.env.next_u64()],
        };
        let mut pass = Pass::begin(
            &segments,
            compactable.aborts,
            &backlog,
            resume,
            rules,
            &mut |bytes| pace.step(bytes),
        )?;
        let mut before = 0;
        let mut after = 0;
        let mut removed = 0;
        let segments = segments.into_iter().take(pass.segments());
        for segment in merge_small(segments, merged_bytes_max(settings)) {
            let base = segment.info().base_index;
            let old_bytes = segment.info().store_bytes;
            before += old_bytes;
            let _room = self.room_for_copy(old_bytes)?;
            let _old_store = segment.hold_old_store();
            let Some(rewritten) = pass.rewrite(segment, &mut |bytes| pace.step(bytes))? else {
                after += old_bytes;
                continue;
            };
            let new_bytes = rewritten.segment.store_bytes();
            // Before the next segment is rewritten, so that they become durable in this order.
            self.install(&due.local, base, rewritten.segment, pace)
                .await?;
            after += new_bytes;
            removed += rewritten.removed;
            let freed = old_bytes.saturating_sub(new_bytes);
            context.metrics.compaction.rewrote(freed, rewritten.removed);
        }
        let took = context.env.monotonic().saturating_sub(began);
        tracing::info!(
            topic = due.local.topic,
            partition = due.local.partition,
            keys = pass.keys(),
            removed,
            before_bytes = before,
            after_bytes = after,
            took_ms = millis(took),
            "compacted the full segments of a partition"
        );
        if let Some(offset) = pass.undecodable() {
            tracing::warn!(
                topic = due.local.topic,
                partition = due.local.partition,
                offset = offset.get(),
                "cannot decode the batch at this offset: it stays as it is, and so do all tombstones; check the partition with \
                 `laminarmq log verify`"
            );
        }
        self.tombstones.insert(due.local.group, pass.tombstones());
        Ok(pass.resume_point())
    }

    /// On a full disk, the copy takes the space that batches have left for one: nothing else frees a compacted topic without a loss.
    fn room_for_copy(&self, bytes: u64) -> Result<Option<CopyRoom<'_>>, CompactError> {
        let space = self.dir.space();
        if space.has_room_for_copy(bytes) {
            return Ok(None);
        }
        space
            .take_room_for_copy(bytes)
            .map(Some)
            .ok_or(CompactError::NoRoom(bytes))
    }

    /// Puts a rewritten segment in place, and has the old files freed.
    pub(super) async fn install(
        &self,
        local: &Local,
        base: u64,
        segment: RewrittenSegment,
        pace: &mut Pace,
    ) -> Result<(), CompactError> {
        let group = local.group;
        let removals = self.dir.removals();
        let number = u32::try_from(local.partition).expect("the number of partitions is limited");
        let folder = self
            .dir
            .partition_path(&PartitionName::new(&local.topic, number));
        let old_files = removals.retire(&segment_paths(&folder, base), LARGE_FILE_BYTES);
        // The path may be that of another topic afterwards.
        let directory = (!old_files.is_empty()).then(|| File::open(&folder));
        let input = |reply| Input::InstallCompacted {
            group,
            segment: Box::new(segment),
            reply,
        };
        if !self.context.ask_shard(group, input).await? {
            return Err(CompactError::NotInstalled);
        }
        if let Some(Ok(directory)) = directory {
            sync_directory(&directory).map_err(|error| CompactError::Sync(folder, error))?;
            pace.wait_until(|| removals.has_room());
            removals.free(old_files);
        }
        Ok(())
    }

    /// Reports an error. After a failed sync, the broker stops.
    pub(super) fn report(&self, local: &Local, error: &CompactError) {
        let topic = &local.topic;
        let partition = local.partition;
        let is_gone = self.context.router.route(local.group).is_none();
        if let CompactError::Pass(
            PassError::Read(error)
            | PassError::Aborts(FetchError::Read(error))
            | PassError::Rewrite(RewriteError::Read(error)),
        ) = error
        {
            self.context.router.report_unreadable(local.group, error);
        }
        match error {
            CompactError::Pass(PassError::Rewrite(cause @ RewriteError::Sync { .. })) => {
                self.context.failure.set(cause);
            }
            CompactError::Sync(..) => self.context.failure.set(error),
            _ if is_gone => {}
            CompactError::Pass(
                PassError::Stopped | PassError::Rewrite(RewriteError::Outdated { .. }),
            )
            | CompactError::NotInstalled
            | CompactError::Shard(_) => {
                tracing::debug!(topic, partition, %error, "the compaction ended early, continuing at the next check");
            }
            _ => {
                self.context.metrics.compaction.failed();
                let copy_bytes = match error {
                    CompactError::NoRoom(bytes) => Some(*bytes),
                    _ => None,
                };
                let before = lock_failures(&self.context).insert(local.group, copy_bytes);
                if before.is_none() {
                    tracing::warn!(topic, partition, %error, "cannot compact the partition, retrying at each check; until then its log grows");
                }
            }
        }
    }
}
