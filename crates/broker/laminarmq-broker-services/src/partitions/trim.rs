//! Deletes the oldest records of a partition on request.

use super::{PartitionService, Pending, TrimError};
use crate::backup::Backup;
use crate::queues::limits::TRIM_PREPARATION_MAX;
use crate::security::access::{Permit, Topic, op};
use futures_util::future::join_all;
use laminarmq_replica::{GroupId, Offset, TrimTo};
use laminarmq_shard::Input;
use laminarmq_shard::queues::Request;
use laminarmq_shard::space::{DiskSpace, Level};
use laminarmq_types::ShardError;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::timeout;

/// What a trim does to a topic that is only compacted, where old records are the only values of their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compacted {
    Reject,
    Trim,
}

/// A trim that is allowed.
pub struct Trim<'a> {
    permit: Permit<op::DeleteRecords, Topic<&'a str>>,
    partition: i32,
    group: GroupId,
    to: TrimTo,
}

impl PartitionService<'_> {
    /// Checks the deletion of the records before an offset; `None` is invalid in any log.
    pub fn check_trim<'a>(
        self,
        permit: Permit<op::DeleteRecords, Topic<&'a str>>,
        partition: i32,
        to: Option<TrimTo>,
        compacted: Compacted,
    ) -> Result<Trim<'a>, TrimError> {
        let topic = permit.name();
        self.guard_internal(topic)?;
        self.guard_restoring(topic)?;
        let group = self.group(topic, partition)?;
        if compacted == Compacted::Reject {
            self.check_policy(topic, group)?;
        }
        let to = to.ok_or(ShardError::NEGATIVE_OFFSET)?;
        Ok(Trim {
            permit,
            partition,
            group,
            to,
        })
    }

    /// Does what needs the records that these trims delete.
    pub async fn prepare_trims(self, trims: &[&Trim<'_>]) {
        self.back_up(trims).await;
        Box::pin(self.purge_jobs(trims)).await;
    }

    /// Lets queues note which ids are those of unfinished jobs. A trim does not depend on that, so failures are ignored.
    async fn purge_jobs(self, trims: &[&Trim<'_>]) {
        // The entries of a purge must not take the space that the trim needs.
        let space = &self.context.disk.space;
        if space.level() != Level::Open || space.has_full_nodes() {
            return;
        }
        let mut purges = Vec::new();
        for trim in trims {
            if self.image.queue(trim.permit.name()).is_some() {
                let queue = Arc::from(trim.permit.name());
                let request = Request::PrepareTrim(trim.to);
                let pending = self.share(&trim.permit, trim.partition, &queue, request);
                purges.push(pending.await.result());
            }
        }
        let _ = timeout(TRIM_PREPARATION_MAX, join_all(purges)).await;
    }

    /// Waits for one restore point, if the last one lacks records that these trims delete.
    async fn back_up(self, trims: &[&Trim<'_>]) {
        let Some(backup) = &self.context.backup else {
            return;
        };
        let unsaved = trims.iter().filter(|trim| self.needs_point(backup, trim));
        let topics = BTreeSet::from_iter(unsaved.map(|trim| trim.permit.name()));
        Box::pin(backup.precede_deletion(&Vec::from_iter(topics))).await;
    }

    /// Call [`Self::prepare_trims`] first. The result is the new log start offset.
    pub async fn trim(self, Trim { group, to, .. }: Trim<'_>) -> Pending<Offset> {
        let input = |group, reply| Input::Trim { group, to, reply };
        self.send(Ok(group), input).await
    }

    fn needs_point(
        self,
        backup: &Backup,
        &Trim {
            permit, group, to, ..
        }: &Trim<'_>,
    ) -> bool {
        let Ok(route) = self.route(group) else {
            return false;
        };
        let status = route.watch.status();
        let end = match to {
            TrimTo::Offset(offset) => offset.min(status.readable_end),
            TrimTo::HighWatermark | TrimTo::Index(_) => status.readable_end,
        };
        let is_backed_up = self
            .image
            .topic(permit.name())
            .is_some_and(|it| it.settings.is_backed_up);
        status.leads && is_backed_up && !backup.covers(group, end)
    }

    /// As in Kafka, only the leader rejects a trim, and an empty policy allows it.
    fn check_policy(self, topic: &str, group: GroupId) -> Result<(), TrimError> {
        let topic = self.image.topic(topic).ok_or(ShardError::NoPartition)?;
        let policy = topic.settings.cleanup;
        if policy.deletes() || !policy.compacts() {
            Ok(())
        } else if self.route(group)?.watch.status().leads {
            Err(TrimError::OnlyCompacted)
        } else {
            Err(ShardError::NotLeader.into())
        }
    }
}
