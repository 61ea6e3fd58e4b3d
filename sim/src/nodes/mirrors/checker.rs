//! The source of the mirror, and what its target must have. It uses no code of the mirror.

use std::collections::{BTreeMap, BTreeSet};

use crate::checkers::Broken;
use crate::history::Read;

/// The value of the records of the target's own producer.
pub(super) const OWN: &str = "own";

/// One partition in both clusters.
#[derive(Default)]
pub(super) struct Expected {
    /// The committed batches of the source, by their first offsets.
    pub(super) batches: BTreeMap<u64, Vec<String>>,
    pub(super) source_end: u64,
    /// The highest high watermark of the target so far.
    pub(super) committed_end: u64,
    pub(super) trimmed_to: u64,
    /// The ends at which requests to finish the mirror were sent.
    pub(super) requested_ends: BTreeSet<u64>,
    /// The one of those that is committed.
    pub(super) promoted_end: Option<u64>,
    /// The acknowledged offsets of the target's own producer.
    pub(super) own: Vec<u64>,
}

impl Expected {
    pub(super) fn records(&self) -> impl Iterator<Item = (u64, &String)> {
        let batches = self.batches.iter();
        batches.flat_map(|(first, values)| (*first..).zip(values))
    }

    pub(super) fn promoted(&mut self, end: u64) -> Result<(), Broken> {
        if self.requested_ends.contains(&end) && *self.promoted_end.get_or_insert(end) == end {
            Ok(())
        } else {
            Err(format!(
                "the mirror is finished at {end}, which is not the end of its promotion"
            ))
        }
    }

    pub(super) fn produced(&mut self, offset: u64) -> Result<(), Broken> {
        self.own.push(offset);
        if self
            .requested_ends
            .first()
            .is_some_and(|end| offset >= *end)
        {
            Ok(())
        } else {
            Err(format!(
                "a producer was admitted at offset {offset}, before the end of the mirror"
            ))
        }
    }

    pub(super) fn check_group(&self, offset: u64) -> Result<(), Broken> {
        if offset <= self.committed_end {
            Ok(())
        } else {
            Err(format!(
                "a group at offset {offset} is ahead of its records, which end at {}",
                self.committed_end
            ))
        }
    }

    /// Takes the final log of a replica.
    pub(super) fn check_log(&self, start: u64, records: &[Read]) -> Result<(), Broken> {
        let end = self
            .promoted_end
            .ok_or("no leader has finished the mirror")?;
        let (mirrored, own) =
            records.split_at(records.partition_point(|record| record.offset < end));
        let wanted = self
            .records()
            .filter(|(offset, _)| (start..end).contains(offset));
        let found = mirrored.iter().map(|record| (record.offset, &record.value));
        if start > self.trimmed_to || !wanted.eq(found) {
            return Err(format!(
                "the mirror differs from its source: from {start} on it has {mirrored:?}"
            ));
        }
        let is_stored = |offset: &u64| own.iter().any(|record| record.offset == *offset);
        if own.iter().any(|record| record.value != OWN) || !self.own.iter().all(is_stored) {
            return Err(format!(
                "the promoted partition has {own:?}, and has acknowledged {:?}",
                self.own
            ));
        }
        Ok(())
    }
}
