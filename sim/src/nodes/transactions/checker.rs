//! Checks what consumers get against what producers did. It knows nothing of coordinators, markers or logs.

use std::collections::{BTreeMap, BTreeSet};

use super::{OUTPUT_PARTITIONS, OUTPUTS};
use crate::checkers::Broken;
use crate::nodes::backup::Contents;

/// One transaction, as its producer and the consumers see it.
#[derive(Default)]
pub(super) struct Attempt {
    /// The partition and the offset of each acknowledged record, by its value.
    pub(super) records: BTreeMap<String, (usize, u64)>,
    /// Set once its offset is acknowledged: the term of the group's coordinator.
    pub(super) offset_term: Option<u32>,
    /// It is sent only after all records and the offset were acknowledged.
    pub(super) is_commit_sent: bool,
    /// Another producer got the transactional id before the commit was sent.
    pub(super) is_fenced: bool,
    /// Why it counts as committed.
    committed: Option<&'static str>,
    /// Why it counts as aborted.
    aborted: Option<&'static str>,
    /// Its producer has written in a later transaction, so all partitions know its outcome.
    pub(super) is_complete: bool,
    /// It was complete when the last backup began.
    is_in_backup: bool,
    /// A restore may have lost any part of it.
    may_be_torn: bool,
}

/// The producer ids and epochs that were issued, also in the times that restores have undone.
#[derive(Default)]
pub(in crate::nodes) struct Identities {
    ids: BTreeSet<i64>,
    epochs: BTreeSet<(i64, i16)>,
    repeated: Option<(i64, i16)>,
}

impl Identities {
    pub(in crate::nodes) fn issue_id(&mut self, id: i64) -> Result<(), Broken> {
        if self.ids.insert(id) {
            Ok(())
        } else {
            Err(format!("producer id {id} is issued twice"))
        }
    }

    pub(super) fn issue_epoch(&mut self, id: i64, epoch: i16) {
        if !self.epochs.insert((id, epoch)) {
            self.repeated = Some((id, epoch));
        }
    }

    pub(super) fn check(&self) -> Result<(), Broken> {
        self.repeated.map_or(Ok(()), |(id, epoch)| {
            Err(format!("epoch {epoch} of producer id {id} is issued twice"))
        })
    }
}

/// What a consumer with `read_committed` makes of a record.
pub(super) struct Fetched {
    pub(super) offset: u64,
    pub(super) value: String,
    pub(super) is_aborted: bool,
}

impl Fetched {
    fn attempt(&self) -> Option<usize> {
        attempt_of(&self.value)
    }
}

fn attempt_of(value: &str) -> Option<usize> {
    value.split('.').next()?.parse().ok()
}

pub(super) fn value(attempt: usize, place: usize) -> String {
    format!("{attempt}.{place}")
}

impl Attempt {
    pub(super) fn is_committed(&self) -> bool {
        self.committed.is_some()
    }

    pub(super) fn backup_begins(&mut self) {
        self.is_in_backup = self.is_complete;
    }

    /// What its producer has aborted stays so. But the backup may have a commit that only a former leader had written, of a transaction
    /// that timed out later.
    pub(super) fn restore(&mut self) {
        self.may_be_torn |= !self.is_in_backup;
        if self.may_be_torn && self.is_commit_sent {
            self.aborted = None;
        }
    }

    /// A snapshot that is taken for a crash also undoes timeouts and fences, so a producer that has not noticed them can still commit.
    pub(super) fn restore_unnoticed(&mut self) {
        self.restore();
        if !self.is_in_backup {
            (self.aborted, self.is_fenced) = (None, false);
        }
    }

    pub(super) fn commit_acknowledged(&mut self) {
        self.committed.get_or_insert("its commit was acknowledged");
    }

    pub(super) fn abort_acknowledged(&mut self) {
        self.aborted.get_or_insert("its abort was acknowledged");
    }

    /// A consumer has got a stable result for its offset, after that was acknowledged.
    pub(super) fn offset_read(&mut self, is_there: bool) {
        if is_there {
            self.committed.get_or_insert("its offset is committed");
        } else if !self.may_be_torn {
            self.aborted.get_or_insert("its offset is not committed");
        }
    }

    pub(super) fn check(&self, number: usize) -> Result<(), Broken> {
        let Some(committed) = self.committed else {
            return Ok(());
        };
        match self.aborted {
            _ if self.is_fenced => Err(format!(
                "transaction {number} is of a fenced producer, but {committed}"
            )),
            _ if !self.is_commit_sent => Err(format!(
                "transaction {number} was never committed, but {committed}"
            )),
            Some(aborted) => Err(format!(
                "transaction {number} is torn: {committed}, but {aborted}"
            )),
            None => Ok(()),
        }
    }
}

/// Checks the records of a fetch.
pub(super) fn fetched(attempts: &mut [Attempt], records: &[Fetched]) -> Result<(), Broken> {
    for record in records {
        let found = record
            .attempt()
            .and_then(|it| Some((it, attempts.get_mut(it)?)));
        let (number, attempt) =
            found.ok_or_else(|| format!("nobody has written {:?}", record.value))?;
        if !record.is_aborted {
            attempt
                .committed
                .get_or_insert("one of its records is read as committed")
        } else if attempt.may_be_torn {
            continue;
        } else {
            attempt
                .aborted
                .get_or_insert("one of its records is read as aborted")
        };
        attempt.check(number)?;
    }
    Ok(())
}

/// Checks that a whole partition, from offset `start` on, has each record of each committed transaction once.
pub(super) fn complete(
    attempts: &[Attempt],
    partition: usize,
    start: u64,
    records: &[Fetched],
) -> Result<(), Broken> {
    let committed = attempts
        .iter()
        .filter(|it| it.is_committed() && !it.may_be_torn)
        .flat_map(|it| &it.records);
    let here = committed.filter(|(_, (at, offset))| *at == partition && *offset >= start);
    let want: BTreeMap<u64, &str> = here
        .map(|(value, (_, offset))| (*offset, &**value))
        .collect();
    let is_whole = |it: &Fetched| {
        it.attempt()
            .is_some_and(|number| !attempts[number].may_be_torn)
    };
    let found: BTreeMap<u64, &str> = records
        .iter()
        .filter(|it| !it.is_aborted && is_whole(it))
        .map(|it| (it.offset, &*it.value))
        .collect();
    let differs = |one: &BTreeMap<u64, &str>, other: &BTreeMap<u64, &str>| {
        let mut all = one.iter();
        all.find(|(offset, value)| other.get(offset) != Some(value))
            .map(|(offset, value)| format!("{value} at offset {offset}"))
    };
    match (differs(&want, &found), differs(&found, &want)) {
        (Some(record), _) => Err(format!(
            "partition {partition} lacks the committed record {record}"
        )),
        (_, Some(record)) => Err(format!(
            "partition {partition} has the record {record}, which was not acknowledged there"
        )),
        (None, None) => Ok(()),
    }
}

/// Checks that a restored cluster has each transaction entirely or not at all. Returns the number of those that it has.
pub(super) fn restored(attempts: &[Attempt], contents: &Contents) -> Result<u64, Broken> {
    let outputs = |partition| contents.partition(OUTPUTS, partition);
    let values = (0..OUTPUT_PARTITIONS).flat_map(|it| outputs(it).values.values());
    let mut visible = contents.transactions_with_offsets.clone();
    visible.extend(values.filter_map(|it| attempt_of(it)));
    for &number in &visible {
        let attempt = &attempts[number];
        if !attempt.is_commit_sent || attempt.is_fenced {
            return Err(format!(
                "transaction {number} is visible, but was never committed"
            ));
        }
        for (value, &(partition, offset)) in &attempt.records {
            if outputs(partition).lacks(offset, value) {
                return Err(format!(
                    "transaction {number} is torn: partition {partition} lacks {value} at offset {offset}"
                ));
            }
        }
        if attempt.offset_term.is_some() && !contents.transactions_with_offsets.contains(&number) {
            return Err(format!(
                "transaction {number} is torn: its offset is missing"
            ));
        }
    }
    Ok(visible.len() as u64)
}
