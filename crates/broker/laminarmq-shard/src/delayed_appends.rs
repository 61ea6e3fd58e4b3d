//! Delayed appends: batches in the log that wait until more replicas than a quorum have persisted them, and
//! duplicates that wait for the commit of the original.

use super::{Output, ShardTypeConfig};
use laminarmq::LogEnv;
use laminarmq_replica::queues::DuplicateIds;
use laminarmq_replica::{LogIndex, Offset, Replica, Term};
use laminarmq_types::ShardError;

/// A delayed append.
pub(super) struct DelayedAppend<O: ShardTypeConfig> {
    pub(super) index: LogIndex,
    /// The leader's term. In a later term the log index may hold another entry.
    pub(super) term: Term,
    /// Number of replicas that must have persisted it.
    pub(super) min_in_sync: u32,
    pub(super) base_offset: Offset,
    /// Set if the batch is a duplicate: the max timestamp of the original, in milliseconds.
    pub(super) repeated: Option<i64>,
    pub(super) duplicates: DuplicateIds,
    pub(super) reply: O::AppendReply,
}

impl<O: ShardTypeConfig> DelayedAppend<O> {
    /// Whether enough replicas have persisted it.
    pub(super) fn is_over(&self, replica: &Replica<O::Env>) -> bool {
        self.index <= last_on(replica, self.min_in_sync)
    }

    pub(super) fn refuse(self, error: ShardError, out: &mut Vec<Output<O>>) {
        out.push(Output::Appended {
            reply: self.reply,
            result: Err(error),
        });
    }
}

/// The last committed entry that this number of replicas has persisted.
fn last_on<E: LogEnv>(replica: &Replica<E>, replicas: u32) -> LogIndex {
    replica.visible_on(replicas as usize)
}

/// The delayed appends of a partition, in the order of their arrival.
pub(super) struct DelayedAppends<O: ShardTypeConfig>(Vec<DelayedAppend<O>>);

impl<O: ShardTypeConfig> DelayedAppends<O> {
    pub(super) const NONE: Self = Self(Vec::new());

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, delayed: DelayedAppend<O>) {
        self.0.push(delayed);
    }

    /// Removes and returns the appends for which `is_over` returns true.
    pub(super) fn take(
        &mut self,
        mut is_over: impl FnMut(&DelayedAppend<O>) -> bool,
    ) -> Vec<DelayedAppend<O>> {
        self.0.extract_if(.., |delayed| is_over(delayed)).collect()
    }

    /// Removes and returns the appends that enough replicas have persisted.
    pub(super) fn take_over(&mut self, replica: &Replica<O::Env>) -> Vec<DelayedAppend<O>> {
        // Nearly always all of them need the same number of replicas.
        let mut known = None;
        self.take(|delayed| {
            let last = match known {
                Some((replicas, last)) if replicas == delayed.min_in_sync => last,
                _ => last_on(replica, delayed.min_in_sync),
            };
            known = Some((delayed.min_in_sync, last));
            delayed.index <= last
        })
    }
}
