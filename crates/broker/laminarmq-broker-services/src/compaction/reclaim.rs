//! Frees the space of trimmed records that share their segment with others, by copying those (`docs/adr/0016-full-disks.md`).

use super::partition::CompactError;
use super::{Compactor, Local, Pace};
use crate::retention::Check;
use laminarmq::RewriteError;
use laminarmq_replica::compaction::PassError;
use laminarmq_replica::{EntryKind, Offset};
use laminarmq_shard::Scarcity;
use laminarmq_types::topic_names::is_internal;

impl Compactor {
    /// Keeps room for a copy, and makes those that are due.
    pub(super) async fn reclaim(&mut self, check: Check, pace: &mut Pace) {
        let scarcity = Scarcity::of(&*self.context.disk.space);
        if check == Check::Urgent && scarcity == Scarcity::Plenty {
            return;
        }
        let trimmed = self.trimmed_partitions();
        let router = &self.context.router;
        self.waiting_for_room
            .retain(|group| router.route(*group).is_some());
        let mut before = std::mem::take(&mut self.reclaimed);
        for (local, start) in trimmed {
            let is_done = match before.remove(&local.group) {
                Some(known) if known == (start, scarcity) => true,
                _ if !pace.goes_on() => return,
                _ => match self.reclaim_first_segment(&local, scarcity, pace).await {
                    Ok(is_done) => is_done,
                    Err(error) => self.is_final(&local, &error),
                },
            };
            if is_done {
                self.waiting_for_room.remove(&local.group);
                self.reclaimed.insert(local.group, (start, scarcity));
            }
        }
    }

    /// The partitions of this node whose logs no longer start at offset 0, with their local start. Also keeps room for the largest segment.
    fn trimmed_partitions(&self) -> Vec<(Local, Offset)> {
        let image = self.context.image();
        let mut trimmed = Vec::new();
        let mut largest = 0;
        for topic in image.topics().map(|image| &image.topic) {
            for (partition, group) in topic.partitions.iter().map(|it| it.group).enumerate() {
                let Some(route) = self.context.router.route(group) else {
                    continue;
                };
                let status = route.watch.status();
                largest = largest.max(status.log_bytes);
                // The short logs of coordinators roll at their checkpoints.
                if status.local_start_offset > Offset(0) && !is_internal(&topic.name) {
                    let topic = topic.name.clone();
                    let local = Local {
                        topic,
                        partition,
                        group,
                    };
                    trimmed.push((local, status.local_start_offset));
                }
            }
        }
        self.context.disk.space.keep_room_for_copy(largest);
        trimmed
    }

    /// Returns false if the next check must look again: the first segment is not sealed yet, or its trim is not saved yet.
    async fn reclaim_first_segment(
        &self,
        local: &Local,
        scarcity: Scarcity,
        pace: &mut Pace,
    ) -> Result<bool, CompactError> {
        let compactable = self.segments(local.group).await?;
        let start = compactable.start.get();
        let is_final = compactable.is_start_final;
        let Some(segment) = compactable.segments.into_iter().next() else {
            return Ok(false);
        };
        let info = *segment.info();
        let image = self.context.image();
        let rules = image
            .topic(&local.topic)
            .map(|topic| topic.settings.retention_in_effect());
        let scarcity = scarcity.for_segment(&info, &rules.unwrap_or_default());
        let Some(bytes) = (scarcity.room_for_copy(&segment, start)).map_err(PassError::Read)?
        else {
            return Ok(is_final);
        };
        let room = self.dir.space().take_room_for_copy(bytes);
        let _room = room.ok_or(CompactError::NoRoom(bytes))?;
        let _old_store = segment.hold_old_store();
        let copied = segment.run_from(start, EntryKind::Filler.as_u8(), |bytes| pace.step(bytes));
        let copied = copied.map_err(PassError::Rewrite)?;
        let freed_bytes = info.store_bytes.saturating_sub(copied.store_bytes());
        self.install(local, info.base_index, copied, pace).await?;
        // This syncs the new names. Some file systems free the old blocks only then.
        self.segments(local.group).await?;
        let topic = &local.topic;
        let partition = local.partition;
        tracing::info!(
            topic,
            partition,
            freed_bytes,
            "freed the space of deleted records"
        );
        Ok(is_final)
    }

    /// Reports an error, and returns whether another attempt would be in vain.
    fn is_final(&mut self, local: &Local, error: &CompactError) -> bool {
        let topic = &local.topic;
        let partition = local.partition;
        match error {
            CompactError::Pass(
                PassError::Rewrite(RewriteError::Sync { .. } | RewriteError::Read(_))
                | PassError::Read(_),
            )
            | CompactError::Sync(..) => {
                self.report(local, error);
                true
            }
            CompactError::NoRoom(_) if self.waiting_for_room.insert(local.group) => {
                tracing::warn!(topic, partition, %error, "cannot free the space of deleted records; trim more of the partition, or free other space");
                false
            }
            _ => {
                tracing::debug!(topic, partition, %error, "cannot free the space of deleted records, retrying at the next check");
                false
            }
        }
    }
}
