//! The partitions that `consume -g` reads in one generation of its group, and the position in each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use laminarmq_client::{Checkpoint, ClientError, Consumer, Delivery, Member, clock};

use super::group_output::Output;

pub(super) struct Turn {
    /// `None`: no partitions, and no end to wait for.
    pub(super) consumer: Option<Consumer>,
    /// The offsets to commit: the output has delivered all records before them.
    pub(super) positions: BTreeMap<i32, Checkpoint>,
    pub(super) committed: BTreeMap<i32, Checkpoint>,
    pub(super) last_commit: Instant,
    /// Records were delivered since the last commit.
    pub(super) wrote: bool,
    /// All partitions that are assigned to this member.
    pub(super) assigned: Vec<i32>,
    /// The partitions that are read after records which an earlier turn has left in the pipe.
    pub(super) continued: BTreeSet<i32>,
    /// When to retry partitions without a leader; `None`: all partitions are being read.
    pub(super) complete_at: Option<Instant>,
}

impl Turn {
    pub(super) async fn next(&mut self) -> Option<Result<Delivery, ClientError>> {
        match &mut self.consumer {
            Some(consumer) => consumer.next().await,
            None => std::future::pending().await,
        }
    }

    /// Moves the positions past the records that `output` has delivered.
    pub(super) fn advance(&mut self, output: &mut Output) {
        for (partition, position) in output.take_delivered() {
            self.positions.insert(partition, position);
            self.wrote = true;
        }
    }

    /// Offsets to commit. The start position of a partition is committed too, so that the group continues there
    /// even if no record arrived.
    pub(super) fn uncommitted(&self) -> BTreeMap<i32, Checkpoint> {
        let mut changed = self.positions.clone();
        changed.retain(|partition, position| self.committed.get(partition) != Some(position));
        changed
    }

    pub(super) async fn commit(
        &mut self,
        member: &Member,
        output: &mut Output,
    ) -> Result<(), ClientError> {
        self.advance(output);
        let offsets = self.uncommitted();
        if !offsets.is_empty() {
            member.commit(&offsets).await?;
            self.committed.extend(offsets);
            self.wrote = false;
        }
        self.last_commit = clock::now();
        Ok(())
    }
}
