//! Notices that a partition has lost records that were read, and has given their offsets to new ones.
//!
//! That happens after a power loss with `flush=os`, and after an unclean election in Kafka. The new records then have a later leader
//! epoch. So a consumer names the epoch in its fetches, which a later leader rejects. It then asks where the former epoch has ended.

use std::collections::BTreeMap;

use laminarmq_admin::Partial;

use crate::{Checkpoint, Client, ClientError, Missing, Topic};

/// The result of a check of the position in one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Checked {
    /// The end of the partition, with the epoch of its leader.
    pub(super) end: Checkpoint,
    /// The offset from which on the partition no longer has the records that were read.
    pub(super) loss: Option<i64>,
    /// That of the position from now on.
    pub(super) leader_epoch: Option<i32>,
}

impl Client {
    /// Checks positions in the partitions of one leader.
    pub(super) async fn check_positions(
        &self,
        leader: i32,
        topic: &Topic,
        positions: &BTreeMap<i32, Checkpoint>,
    ) -> Result<Partial<Checked>, ClientError> {
        let partitions = Vec::from_iter(positions.keys().copied());
        // First, so that a further election cannot pass unnoticed.
        let ends = self.ends_of(leader, &topic.name, &partitions).await?;
        let ended = positions.iter().filter_map(|(partition, position)| {
            let current = ends.found.get(partition)?.leader_epoch?;
            let known = position.leader_epoch.filter(|known| *known < current)?;
            Some((*partition, known))
        });
        let ended = BTreeMap::from_iter(ended);
        let mut losses = self.ends_of_epochs(leader, &topic.name, &ended).await?;
        (losses.found).retain(|it, end| end.is_some_and(|end| end < positions[it].offset));
        let is_earlier = |(it, end): (&i32, &Checkpoint)| {
            positions
                .get(it)
                .is_some_and(|known| end.leader_epoch < known.leader_epoch)
        };
        let is_doubtful = !losses.found.is_empty() || ends.found.iter().any(is_earlier);
        // The epochs of a topic that was created again say nothing about the former one.
        let is_same =
            !is_doubtful || self.topic(&topic.name, Missing::Refuse).await?.id == topic.id;
        let mut checked = Partial {
            found: BTreeMap::new(),
            missing: ends.missing,
        };
        for (partition, end) in ends.found {
            let known = positions.get(&partition).filter(|_| is_same);
            let result = Checked {
                end,
                loss: known.and(losses.found.get(&partition).copied().flatten()),
                // A leader that was replaced can have an earlier epoch.
                leader_epoch: end.leader_epoch.max(known.and_then(|it| it.leader_epoch)),
            };
            let error = losses.missing.remove(&partition);
            checked.answer(partition, error.map_or(Ok(result), Err));
        }
        Ok(checked)
    }
}
