//! Lowers the offsets that are ahead of a restored partition. Their groups would skip the next records that are written there.

use super::command::{Change, Command};
use super::record::{CommittedOffset, OffsetKey};
use super::state::State;
use std::collections::BTreeMap;
use std::ops::Range;

/// With 4 KiB of metadata each, they stay below 1 MiB.
const OFFSETS_PER_CHANGE: usize = 128;

/// For each partition that skips offsets: those between its last restored record and its next one.
pub type Gaps = BTreeMap<OffsetKey, Range<i64>>;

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
        Self::replacing(state, ends, |key, old| {
            let end = ends.get(key).filter(|end| **end < old.offset)?;
            Some(moved(old, *end))
        })
    }

    /// Replaces the offsets for which `replace` returns one, and reports those that were after their end.
    fn replacing(
        state: &State,
        ends: &EndOffsets,
        replace: impl Fn(&OffsetKey, &CommittedOffset) -> Option<CommittedOffset>,
    ) -> Self {
        let mut all = Self::default();
        for (group, stored) in state.groups() {
            let mut offsets = Vec::new();
            for (&key, old) in &stored.offsets {
                offsets.extend(replace(&key, old).map(|new| (key, new)));
                if let Some(&to) = ends.get(&key).filter(|end| **end < old.offset) {
                    all.lowered.push(LoweredOffset {
                        group: group.to_owned(),
                        key,
                        from: old.offset,
                        to,
                    });
                }
            }
            all.changes.extend(offset_changes(group, &offsets));
        }
        // The coordinator of their transaction may have committed it.
        for ((transaction, group, key), old) in state.pending.after(None) {
            let Some(new) = replace(key, old) else {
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

    fn encode(self) -> (Vec<Vec<u8>>, Vec<LoweredOffset>) {
        let commands = self
            .changes
            .into_iter()
            .map(|it| Command::from(it).encode());
        (commands.collect(), self.lowered)
    }
}

/// The changes that store any number of offsets.
pub(super) fn offset_changes(
    group: &str,
    offsets: &[(OffsetKey, CommittedOffset)],
) -> impl Iterator<Item = Change> {
    offsets
        .chunks(OFFSETS_PER_CHANGE)
        .map(|some| Change::Offsets {
            group: group.to_owned(),
            offsets: some.to_vec(),
        })
}

/// With the old leader epoch, a consumer would take the new offset for a truncation.
fn moved(old: &CommittedOffset, offset: i64) -> CommittedOffset {
    CommittedOffset {
        offset,
        leader_epoch: -1,
        ..old.clone()
    }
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
        Lowering::of(&self.0, ends).encode()
    }

    /// As [`Self::lower`], for a point of a backup. Groups at the end move across the gap, and the retention of all offsets begins again.
    pub fn restore(
        &self,
        ends: &EndOffsets,
        gaps: &Gaps,
        now_ms: i64,
    ) -> (Vec<Vec<u8>>, Vec<LoweredOffset>) {
        let replace = |key: &OffsetKey, old: &CommittedOffset| {
            let new = match (gaps.get(key), ends.get(key)) {
                (Some(gap), _) if gap.start <= old.offset => moved(old, gap.end),
                (_, Some(&end)) if end < old.offset => moved(old, end),
                _ => old.clone(),
            };
            Some(CommittedOffset {
                committed_ms: now_ms,
                ..new
            })
        };
        Lowering::replacing(&self.0, ends, replace).encode()
    }
}
