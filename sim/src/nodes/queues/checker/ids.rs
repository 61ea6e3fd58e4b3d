//! Checks what a queue says about the ids of its jobs. The value of each job is its id, and no id expires.
//!
//! A job that was reported as stored is covered by the promise, like any other. So is the original of a duplicate.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{Checker, Content, Exchange, Job};
use crate::checkers::Broken;
use crate::clock::Time;

#[derive(Default)]
pub(super) struct Ids {
    /// By id, the offsets of the jobs that clients have seen.
    jobs: BTreeMap<String, BTreeSet<u64>>,
    /// The offsets that were reported as duplicates.
    gaps: BTreeSet<u64>,
    /// The jobs whose ids a request may have freed.
    maybe_free: BTreeSet<u64>,
    /// Those for which that was acknowledged, with its time.
    free: BTreeMap<u64, Time>,
}

/// The job that a queue names for a duplicate.
#[derive(Debug, Clone, Copy)]
pub(in crate::nodes::queues) struct Original {
    pub(in crate::nodes::queues) offset: u64,
    /// Whether it is said to be cancelled or purged.
    pub(in crate::nodes::queues) is_removed: bool,
}

impl Ids {
    pub(super) fn stored(&mut self, offset: u64, id: &str) -> Result<(), Broken> {
        if self.gaps.contains(&offset) {
            return Err(format!("job {offset} was reported as a duplicate"));
        }
        let jobs = self.jobs.entry(id.to_owned()).or_default();
        jobs.insert(offset);
        let mut newest_first = jobs.iter().rev();
        let newest = newest_first.next().expect("it has this job");
        match newest_first.find(|earlier| !self.maybe_free.contains(earlier)) {
            Some(earlier) => Err(format!("the jobs {earlier} and {newest} have the same id")),
            None => Ok(()),
        }
    }
}

impl Job {
    fn may_have_run(&self) -> bool {
        self.accepted.is_some() || self.has_dead_letter || !self.possible_accepts.is_empty()
    }
}

impl Checker {
    /// A batch that was sent at this time had a duplicate at this offset.
    pub(in crate::nodes::queues) fn duplicate(
        &mut self,
        offset: u64,
        content: &Content,
        original: Option<Original>,
        sent: Time,
    ) -> Result<(), Broken> {
        if self.jobs.contains_key(&offset) {
            return Err(format!("job {offset} was reported as a duplicate"));
        }
        let ids = self
            .ids
            .as_mut()
            .ok_or("a job without an id is a duplicate")?;
        ids.gaps.insert(offset);
        let Some(original) = original else {
            // Only a later job can have replaced it.
            let may_be_replaced = ids.maybe_free.range(..offset).next().is_some();
            return may_be_replaced
                .then_some(())
                .ok_or_else(|| format!("duplicate {offset} has no original"));
        };
        if ids
            .free
            .get(&original.offset)
            .is_some_and(|freed| *freed < sent)
        {
            return Err(format!(
                "{offset} is a duplicate of job {}, whose id was freed",
                original.offset
            ));
        }
        self.stored(original.offset, content)?;
        self.check_original(original, sent)
    }

    fn check_original(
        &self,
        Original { offset, is_removed }: Original,
        sent: Time,
    ) -> Result<(), Broken> {
        let job = &self.jobs[&offset];
        let was_cancelled = job
            .cancelled
            .is_some_and(|cancelled| cancelled.answered < sent);
        if was_cancelled && !is_removed {
            return Err(format!(
                "a duplicate does not say that job {offset} was cancelled"
            ));
        }
        if is_removed && !self.may_be_removed(offset) {
            return Err(format!("a duplicate says that job {offset} was removed"));
        }
        Ok(())
    }

    /// Whether an operator has asked for that while the job may have been unfinished.
    fn may_be_removed(&self, offset: u64) -> bool {
        let job = self.jobs.get(&offset);
        job.is_some_and(|job| job.was_to_be_removed)
            || (job.is_none_or(|job| job.seen_after_purge) && offset < self.removable_before)
    }

    /// An operator has asked to remove the jobs at these offsets, and to free their ids.
    pub(in crate::nodes::queues) fn freeing_requested(&mut self, offsets: Range<u64>) {
        let removable = Vec::from_iter(offsets.filter(|offset| self.may_be_removed(*offset)));
        if let Some(ids) = &mut self.ids {
            ids.maybe_free.extend(removable);
        }
    }

    /// That request was acknowledged.
    pub(in crate::nodes::queues) fn freed(&mut self, offsets: Range<u64>, by: Exchange) {
        let Some(ids) = &mut self.ids else {
            return;
        };
        for (offset, job) in self.jobs.range(offsets) {
            if job.cancelled.is_some() || !job.may_have_run() {
                ids.free.entry(*offset).or_insert(by.answered);
            }
        }
    }
}
