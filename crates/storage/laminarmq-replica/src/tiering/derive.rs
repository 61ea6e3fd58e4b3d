//! Derives the tier of a partition from its checkpoints. No other entry changes it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Tier;
use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::{EntryKind, LogIndex};

/// A state of the tier, and a checkpoint that has it. `None`: the partition has never had a tier.
#[derive(Debug, Default)]
struct Version {
    checkpoint: LogIndex,
    tier: Option<Arc<Tier>>,
}

/// The states of a tier from the committed one on.
#[derive(Debug, Default)]
pub(crate) struct Tiers {
    /// After a rebuild it is that of the newest checkpoint, which is committed before a new leader serves reads.
    committed: Version,
    /// Those of later checkpoints, in log order.
    uncommitted: VecDeque<Version>,
    /// That of the checkpoint which is proposed, and not in the log yet.
    proposed: Option<Arc<Tier>>,
}

impl Tiers {
    pub(crate) fn committed(&self) -> Option<&Arc<Tier>> {
        self.committed.tier.as_ref()
    }

    /// A checkpoint that has the committed tier.
    pub(crate) fn committed_checkpoint(&self) -> LogIndex {
        self.committed.checkpoint
    }

    fn in_log(&self) -> Option<&Arc<Tier>> {
        let newest = self.uncommitted.back().unwrap_or(&self.committed);
        newest.tier.as_ref()
    }

    /// With the effects of all proposals.
    #[inline]
    pub(crate) fn latest(&self) -> Option<&Arc<Tier>> {
        self.proposed.as_ref().or_else(|| self.in_log())
    }

    /// Call it once a checkpoint is proposed.
    pub(crate) fn propose(&mut self, tier: Tier) {
        self.proposed = Some(Arc::new(tier));
    }

    /// The leader has appended its own checkpoint, which it does not decode.
    pub(crate) fn wrote_checkpoint(&mut self, index: LogIndex) {
        self.load_checkpoint(index, self.latest().cloned());
    }
}

impl DerivedState for Tiers {
    type Checkpoint = Option<Arc<Tier>>;

    fn depends_on(&self, _: EntryKind, _: u8) -> bool {
        false
    }

    fn apply(&mut self, _: &Entry<'_>) -> Result<(), InvalidEntry> {
        Ok(())
    }

    fn undo(&mut self, from: LogIndex) -> bool {
        self.uncommitted.retain(|version| version.checkpoint < from);
        self.committed.checkpoint < from
    }

    fn settle(&mut self, last: LogIndex) {
        while let Some(version) = self
            .uncommitted
            .pop_front_if(|next| next.checkpoint <= last)
        {
            self.committed = version;
        }
    }

    fn rebuilt(&mut self, last: LogIndex) {
        self.settle(last);
    }

    fn end_ready(&mut self) {
        self.proposed = None;
    }

    fn write_checkpoint(&self, out: &mut Vec<u8>) {
        if let Some(tier) = self.latest() {
            tier.encode(out);
        }
    }

    fn load_checkpoint(&mut self, checkpoint: LogIndex, tier: Option<Arc<Tier>>) {
        if tier.as_ref() != self.in_log() {
            self.uncommitted.push_back(Version { checkpoint, tier });
        }
    }
}
