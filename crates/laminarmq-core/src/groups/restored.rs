//! Lowers the offsets that are ahead of a restored partition. Their groups would skip the next records that are written there.

use super::command::{Change, Command};
use super::record::{CommittedOffset, OffsetKey};
use super::state::State;
use std::collections::BTreeMap;

/// The end offsets of the restored partitions.
pub type EndOffsets = BTreeMap<OffsetKey, i64>;

/// A committed offset that is lowered, for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoweredOffset {
    pub group: String,
    pub key: OffsetKey,
    pub from: i64,
    pub to: i64,
}

#[derive(Default)]
pub(super) struct Lowering {
    pub(super) changes: Vec<Change>,
    pub(super) lowered: Vec<LoweredOffset>,
}

impl Lowering {
    pub(super) fn of(state: &State, ends: &EndOffsets) -> Self {
        let mut all = Self::default();
        for (group, stored) in state.groups() {
            for (&key, old) in &stored.offsets {
                let Some(new) = lower(old, ends.get(&key)) else {
                    continue;
                };
                all.lowered.push(LoweredOffset {
                    group: group.to_owned(),
                    key,
                    from: old.offset,
                    to: new.offset,
                });
                all.changes.push(Change::Offsets {
                    group: group.to_owned(),
                    offsets: vec![(key, new)],
                });
            }
        }
        // The coordinator of their transaction may have committed it.
        for ((transaction, group, key), old) in state.pending.after(None) {
            let Some(new) = lower(old, ends.get(key)) else {
                continue;
            };
            all.changes.push(Change::PendingOffsets {
                transaction: *transaction,
                group: group.to_string(),
                offsets: vec![(*key, new)],
            });
        }
        all
    }
}

/// The partition may not have reached the leader epoch either.
fn lower(old: &CommittedOffset, end: Option<&i64>) -> Option<CommittedOffset> {
    let offset = *end.filter(|end| **end < old.offset)?;
    Some(CommittedOffset {
        offset,
        leader_epoch: -1,
        ..old.clone()
    })
}

/// The groups in a log of `__consumer_offsets` of a stopped cluster.
#[derive(Debug, Default)]
pub struct RecoveredGroups(State);

impl RecoveredGroups {
    /// Applies the next command of the log. An error is human-readable.
    pub fn apply(&mut self, command: &[u8]) -> Result<(), String> {
        self.0.apply(
            Command::decode(command).map_err(|error| error.to_string())?,
            false,
        );
        Ok(())
    }

    /// Returns the commands to append, and what they do.
    pub fn lower(&self, ends: &EndOffsets) -> (Vec<Vec<u8>>, Vec<LoweredOffset>) {
        let Lowering { changes, lowered } = Lowering::of(&self.0, ends);
        (
            changes
                .into_iter()
                .map(|it| Command::from(it).encode())
                .collect(),
            lowered,
        )
    }
}
