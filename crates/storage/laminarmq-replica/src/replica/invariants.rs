//! Asserts the invariants of a replica and its log after each step, in debug builds.
//!
//! No check reads a file, or takes longer with a longer log. The log itself checks its segments when they change.

use laminarmq::LogEnv;

use crate::replica::Replica;
use crate::{Effects, LogIndex, Offset};

/// What never decreases while a replica is open.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    applied: LogIndex,
    visible: LogIndex,
    high_watermark: Offset,
    start: LogIndex,
}

#[track_caller]
fn assert_ordered<T: PartialOrd + std::fmt::Debug>(values: &[T], what: &str) {
    assert!(values.is_sorted(), "violated: {what}: {values:?}");
}

impl<E: LogEnv> Replica<E> {
    pub(super) fn own_progress(&self) -> Progress {
        Progress {
            applied: self.applied,
            visible: self.visible,
            high_watermark: self.high_watermark,
            start: self.start.index,
        }
    }

    pub(super) fn assert_invariants(&self, before: Progress, effects: &Effects<E>) {
        assert_ordered(
            &[before.applied, self.applied],
            "applied entries stay applied",
        );
        assert_ordered(
            &[before.visible, self.visible],
            "visible entries stay visible",
        );
        assert_ordered(
            &[before.start, self.start.index],
            "trimmed entries do not return",
        );
        assert_ordered(
            &[before.high_watermark, self.high_watermark],
            "the high watermark never decreases",
        );
        // A halt can interrupt a step anywhere, and a full disk the reset for a snapshot.
        if self.halt.is_some() || self.install.is_some() {
            return;
        }
        self.assert_indexes();
        self.assert_offsets();
        self.assert_acknowledgements(effects);
        self.persisting.assert_invariants();
        self.derived
            .assert_invariants(self.visible, self.last_index());
    }

    fn assert_indexes(&self) {
        let log = self.log();
        assert_ordered(
            &[log.start_index(), log.durable_index(), log.end_index()],
            "start <= durable <= end",
        );
        assert_ordered(
            &[
                log.start_index(),
                self.start.index.get(),
                self.applied.get() + 1,
            ],
            "only applied entries are deleted",
        );
        assert_ordered(
            &[
                self.applied,
                self.visible,
                self.last_written(),
                self.last_index(),
            ],
            "applied <= visible <= written <= last",
        );
        assert_ordered(
            &[self.visible, self.consensus.commit()],
            "visible entries are committed",
        );
        if self.consensus.store().unwritten().is_none() {
            assert_eq!(
                log.end_index(),
                self.last_index().get() + 1,
                "every entry has a term"
            );
        }
    }

    fn assert_offsets(&self) {
        let stable = self.last_stable_offset();
        assert_ordered(
            &[
                self.start.offset,
                stable,
                self.high_watermark,
                self.end_offset,
            ],
            "start <= last stable <= high watermark <= end",
        );
        if let Some(oldest) = self.open_transactions().next() {
            assert_ordered(
                &[stable, oldest.first_offset.max(self.start.offset)],
                "no record of an open transaction is stable",
            );
        }
        if let Some((first, last)) = self.tracked.front().zip(self.tracked.back()) {
            assert!(first.index > self.visible, "visible entries were reported");
            assert_eq!(
                (last.index, last.next_offset),
                (self.last_index(), self.end_offset)
            );
            assert_eq!(
                last.index.get() - first.index.get() + 1,
                self.tracked.len() as u64
            );
        } else {
            assert_eq!(self.tracked_bytes, 0);
        }
    }

    fn assert_acknowledgements(&self, effects: &Effects<E>) {
        for done in &effects.committed {
            assert_ordered(
                &[done.index, self.visible],
                "acknowledged entries are visible",
            );
            assert_ordered(
                &[done.base_offset, done.next_offset, self.high_watermark],
                "acknowledged records can be read",
            );
        }
        if let Some((last, _)) = effects.commands.last() {
            assert_ordered(&[*last, self.applied], "returned commands are applied");
        }
    }
}
