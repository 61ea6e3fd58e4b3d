//! Deletes the oldest records of a partition on request.

use super::{PartitionService, Pending, TrimError};
use crate::security::access::{Permit, Topic, op};
use laminarmq_replica::{GroupId, Offset, TrimTo};
use laminarmq_shard::Input;
use laminarmq_types::ShardError;

/// What a trim does to a topic that is only compacted, where old records are the only values of their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compacted {
    Reject,
    Trim,
}

impl PartitionService<'_> {
    /// Deletes the records before an offset; `None` is invalid in any log. The result is the new log start offset.
    pub async fn trim(
        self,
        permit: Permit<op::DeleteRecords, Topic<&str>>,
        partition: i32,
        to: Option<TrimTo>,
        compacted: Compacted,
    ) -> Result<Pending<Offset>, TrimError> {
        let topic = permit.name();
        self.guard_internal(topic)?;
        self.guard_restoring(topic)?;
        let group = self.group(topic, partition)?;
        if compacted == Compacted::Reject {
            self.check_policy(topic, group)?;
        }
        let to = to.ok_or(ShardError::NEGATIVE_OFFSET)?;
        self.back_up(topic, group, to).await;
        let input = |group, reply| Input::Trim { group, to, reply };
        Ok(self.send(Ok(group), input).await)
    }

    /// Asks for a restore point, if the last one lacks records that the trim deletes.
    async fn back_up(self, topic: &str, group: GroupId, to: TrimTo) {
        let (Some(backup), Ok(route)) = (&self.context.backup, self.route(group)) else {
            return;
        };
        let status = route.watch.status();
        let end = match to {
            TrimTo::Offset(offset) => offset.min(status.readable_end),
            TrimTo::HighWatermark | TrimTo::Index(_) => status.readable_end,
        };
        let is_backed_up = self
            .image
            .topic(topic)
            .is_some_and(|it| it.settings.is_backed_up);
        if status.leads && is_backed_up && !backup.covers(group, end) {
            Box::pin(backup.precede_deletion(&[topic])).await;
        }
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
