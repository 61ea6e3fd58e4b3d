//! Expected states of a log after it is reopened, derived from the operations on it.
//!
//! ```text
//! versions   the states of the log since all of it was last durable; a power loss leaves one of them or the
//!            start of one, because it may undo truncations that were not synced
//! durable    records below this index are in every version, and in the reopened log
//! ```

use super::Rec;

/// Start index and records of a log.
pub(crate) type Version = (u64, Vec<Rec>);

#[derive(Debug, Clone)]
pub(crate) struct Expect {
    /// Index of the first record.
    pub(crate) start: u64,
    pub(crate) records: Vec<Rec>,
    versions: Vec<Version>,
    /// One past the last durable record.
    durable: u64,
    /// Minimum end of the log if there was no power loss.
    least: u64,
    /// A reset to this index was in progress: the log may then be empty.
    resetting_to: Option<u64>,
    /// The versions have different values of durable records.
    is_rewritten: bool,
}

impl Expect {
    /// Expected state of a log that was just opened or created, and is durable.
    pub(crate) fn new(start: u64, records: Vec<Rec>) -> Self {
        let durable = start + records.len() as u64;
        let versions = vec![(start, records.clone())];
        Self {
            start,
            records,
            versions,
            durable,
            least: durable,
            resetting_to: None,
            is_rewritten: false,
        }
    }

    pub(crate) fn end(&self) -> u64 {
        self.start + self.records.len() as u64
    }

    /// The records from an index on.
    pub(crate) fn from(&self, index: u64) -> &[Rec] {
        &self.records[usize::try_from(index - self.start).unwrap()..]
    }

    /// The log with additional records at its end.
    pub(crate) fn with(&self, more: &[Rec]) -> Version {
        (self.start, [self.records.as_slice(), more].concat())
    }

    /// The log without the records from `end` on.
    pub(crate) fn without_end(&self, end: u64) -> Version {
        let kept = usize::try_from(end - self.start).unwrap();
        (self.start, self.records[..kept].to_vec())
    }

    /// Each version with `start` as the start of the log; versions that end before it are left out.
    pub(crate) fn versions_from(&self, start: u64) -> Vec<Version> {
        let cut = |(from, records): &Version| {
            let gone = usize::try_from(start.checked_sub(*from)?).ok()?;
            Some((start, records.get(gone..)?.to_vec()))
        };
        self.versions.iter().filter_map(cut).collect()
    }

    /// The log has changed to this state.
    pub(crate) fn becomes(&mut self, version: Version) {
        (self.start, self.records) = version.clone();
        self.versions.push(version);
        self.durable = self.durable.min(self.end());
        self.least = self.end();
    }

    /// The log starts at `start`, durably.
    pub(crate) fn starts_at(&mut self, start: u64) {
        self.versions = self.versions_from(start);
        self.records = self.from(start).to_vec();
        self.start = start;
        self.durable = self.durable.max(start);
    }

    /// A change to these states failed, and the log stopped: it may be in any of them or in the old
    /// state.
    pub(crate) fn may_be(&mut self, versions: Vec<Version>) {
        let end = |(start, records): &Version| start + records.len() as u64;
        self.least = versions.iter().map(end).fold(self.least, u64::min);
        self.durable = self.durable.min(self.least);
        self.versions.extend(versions);
    }

    /// A segment with these new values, from index `from` on, was put in place. `surely`: if not, it may have been.
    pub(crate) fn rewritten(&mut self, from: u64, values: &[Vec<u8>], surely: bool) {
        let change = |(start, records): &Version| {
            let mut records = records.clone();
            for (value, index) in values.iter().zip(from..) {
                let place = index
                    .checked_sub(*start)
                    .map(|at| usize::try_from(at).unwrap());
                if let Some(record) = place.and_then(|at| records.get_mut(at)) {
                    record.value.clone_from(value);
                }
            }
            (*start, records)
        };
        let new: Vec<Version> = self.versions.iter().map(change).collect();
        self.versions.extend(new);
        if surely {
            self.records = change(&(self.start, self.records.clone())).1;
        }
        self.is_rewritten = true;
    }

    /// A reset to `start` failed, and the log stopped.
    pub(crate) fn may_be_reset(&mut self, start: u64) {
        self.resetting_to = Some(start);
    }

    /// The log reports this durable index; `all`: nothing is left to sync.
    pub(crate) fn is_durable(&mut self, durable: u64, all: bool) {
        assert!(
            (self.durable..=self.end()).contains(&durable),
            "the durable index only decreases with the end"
        );
        self.durable = durable;
        if all {
            assert_eq!(durable, self.end());
            self.versions = vec![(self.start, self.records.clone())];
            self.is_rewritten = false;
        }
    }

    /// Checks the log after the process was killed: nothing may be missing.
    pub(crate) fn check_killed(&self, start: u64, found: &[Rec]) {
        self.check(start, found);
        let end = start + found.len() as u64;
        assert!(
            end >= self.least || self.is_reset(start, found),
            "it ends at {end}, below {}, without a power loss",
            self.least
        );
    }

    fn is_reset(&self, start: u64, found: &[Rec]) -> bool {
        self.resetting_to == Some(start) && found.is_empty()
    }

    /// Checks the log after a power loss, or after a stopped log was reopened.
    pub(crate) fn check(&self, start: u64, found: &[Rec]) {
        if self.is_reset(start, found) {
            return;
        }
        let end = start + found.len() as u64;
        assert!(
            end >= self.durable,
            "{} had been durable, and the log ends at {end}",
            self.durable
        );
        if start <= self.durable && start >= self.start && !self.is_rewritten {
            let kept = usize::try_from(self.durable - start).unwrap();
            let gone = usize::try_from(start - self.start).unwrap();
            assert_eq!(found[..kept], self.records[gone..gone + kept]);
        }
        let is_version = |(from, records): &Version| {
            let is_same = |(index, (found, record)): (u64, (&Rec, &Rec))| {
                found == record || self.is_rewritten && self.had_value(index, found, record)
            };
            *from == start
                && found.len() <= records.len()
                && (start..).zip(found.iter().zip(records)).all(is_same)
        };
        assert!(
            self.versions.iter().any(is_version),
            "an invented record, or one in a wrong place: {start}.. {:?}; the log was {:?}",
            keys(found),
            self.versions
                .iter()
                .map(|(start, records)| (start, keys(records)))
                .collect::<Vec<_>>()
        );
    }

    /// Whether `found` is `record` with another value that it had. Each rewritten segment may be the old or the new one, whatever
    /// was appended since.
    fn had_value(&self, index: u64, found: &Rec, record: &Rec) -> bool {
        let at = |(start, records): &Version| {
            let place = usize::try_from(index.checked_sub(*start)?).unwrap();
            records.get(place).cloned()
        };
        let changed = Rec {
            value: found.value.clone(),
            ..record.clone()
        };
        changed == *found
            && self
                .versions
                .iter()
                .any(|version| at(version).as_ref() == Some(found))
    }
}

fn keys(records: &[Rec]) -> Vec<u64> {
    records.iter().map(|record| record.key).collect()
}
