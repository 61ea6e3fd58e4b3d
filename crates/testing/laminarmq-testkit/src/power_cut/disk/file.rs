//! One file: its content on the media, and the changes since.
//!
//! `cached == media + pending`. The state after a power loss:
//! - Data is written in sectors. Each sector has the content that it had after one of the changes, or before
//!   all of them, independently of the other sectors.
//! - Lengths are written in order. The file has the length that it had after one of the changes, or before
//!   all of them. Below that length, missing data reads as zeros.
//! - A truncation is a barrier: no later write survives without it.

use std::collections::HashMap;
use std::ops::Range;

use super::super::crash_state::{Faults, FileCrashState, Kept};

/// The size of an atomic write of the device.
pub(crate) const SECTOR_BYTES: usize = 512;

/// The unit of a direct write.
const BLOCK_BYTES: usize = 4096;

/// A change that one call makes to a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Write { at: usize, data: Vec<u8> },
    SetLength(usize),
}

impl Change {
    /// The length of the file after the change.
    fn length_after(&self, before: usize) -> usize {
        match self {
            Self::Write { data, .. } if data.is_empty() => before,
            Self::Write { at, data } => before.max(at + data.len()),
            Self::SetLength(length) => *length,
        }
    }

    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Write { at, data } => write(content, *at, data),
            Self::SetLength(length) => content.resize(*length, 0),
        }
    }

    /// The sectors that a write touches.
    fn sectors(&self) -> Range<usize> {
        match self {
            Self::Write { at, data } if !data.is_empty() => {
                at / SECTOR_BYTES..(at + data.len()).div_ceil(SECTOR_BYTES)
            }
            _ => 0..0,
        }
    }
}

fn write(content: &mut Vec<u8>, at: usize, data: &[u8]) {
    if data.is_empty() {
        return;
    }
    let end = at + data.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[at..end].copy_from_slice(data);
}

/// A change that may not be on the media yet.
#[derive(Debug, Clone)]
pub(crate) struct Pending<T> {
    /// The call that made it; see [`super::Disk`].
    pub(crate) ticket: u64,
    /// The number of changing calls that had returned when this one returned; `None` while it is in progress.
    pub(crate) exited: Option<u64>,
    pub(crate) what: T,
}

/// The content of a file.
#[derive(Debug, Clone, Default)]
pub(crate) struct File {
    cached: Vec<u8>,
    media: Vec<u8>,
    pending: Vec<Pending<Change>>,
}

impl File {
    /// A file with this content on the media.
    pub(crate) fn on_media(content: Vec<u8>) -> Self {
        Self {
            cached: content.clone(),
            media: content,
            pending: Vec::new(),
        }
    }

    /// The content that programs read.
    pub(crate) fn cached(&self) -> &[u8] {
        &self.cached
    }

    pub(crate) fn begin(&mut self, ticket: u64, what: Change) {
        what.apply(&mut self.cached);
        self.pending.push(Pending {
            ticket,
            exited: None,
            what,
        });
    }

    /// The call has returned, as number `exits`. Changes are kept in the order in which their calls returned.
    pub(crate) fn end(&mut self, ticket: u64, exits: u64) {
        let Some(at) = self.pending.iter().position(|p| p.ticket == ticket) else {
            return;
        };
        let mut ended = self.pending.remove(at);
        ended.exited = Some(exits);
        let running = |p: &Pending<Change>| p.exited.is_none();
        let place = self.pending.iter().position(running);
        self.pending
            .insert(place.unwrap_or(self.pending.len()), ended);
    }

    /// The call never returned. Keeps the part of its change that `real`, the content of the real file, has.
    pub(crate) fn settle(&mut self, ticket: u64, exits: u64, real: Option<&[u8]>) {
        let Some(at) = self.pending.iter().position(|p| p.ticket == ticket) else {
            return;
        };
        let real = real.unwrap_or_default();
        let happened = match &mut self.pending[at].what {
            Change::SetLength(length) => *length == real.len(),
            Change::Write { at, data } => {
                let there = real.get(*at..).unwrap_or_default();
                let same = there.iter().zip(&*data).take_while(|(a, b)| a == b).count();
                data.truncate(same);
                same > 0
            }
        };
        if happened {
            self.end(ticket, exits);
        } else {
            self.pending.remove(at);
        }
        self.cached.clone_from(&self.media);
        for pending in &self.pending {
            pending.what.apply(&mut self.cached);
        }
    }

    /// A sync has succeeded that began after `exits` calls had returned.
    pub(crate) fn synced(&mut self, exits: u64) {
        let media = &mut self.media;
        self.pending.retain(|pending| {
            let covered = pending.exited.is_some_and(|exited| exited <= exits);
            if covered {
                pending.what.apply(media);
            }
            !covered
        });
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = u64> {
        let running = self.pending.iter().filter(|p| p.exited.is_none());
        running.map(|p| p.ticket)
    }

    /// The content of the file after a power loss at this moment.
    pub(crate) fn after_power_loss(
        &self,
        crash: &mut FileCrashState<'_>,
        faults: &mut Faults,
    ) -> Vec<u8> {
        if self.pending.is_empty() {
            return self.media.clone();
        }
        let mut lengths = vec![self.media.len()];
        for pending in &self.pending {
            let before = lengths[lengths.len() - 1];
            lengths.push(pending.what.length_after(before));
        }
        let written: Vec<_> = self
            .pending
            .iter()
            .map(|p| p.what.sectors().len())
            .collect();
        let plan = crash.plan(&written);
        let length = lengths[plan.lengths_kept];
        let truncates = |number: usize| lengths[number + 1] < lengths[number];
        // The changes from here on follow a truncation that did not reach the media.
        let barrier = (plan.lengths_kept..self.pending.len())
            .find(|&number| truncates(number))
            .unwrap_or(self.pending.len());
        faults.undone_truncations += usize::from(barrier < self.pending.len());

        // For each sector: the last surviving change.
        let mut newest: HashMap<usize, usize> = HashMap::new();
        for (number, pending) in self.pending[..barrier].iter().enumerate() {
            for sector in pending.what.sectors() {
                if crash.keeps(plan.changes[number]) {
                    newest.insert(sector, number);
                }
            }
        }
        let has =
            |sector: usize, number: usize| newest.get(&sector).is_some_and(|&last| last >= number);
        self.count(&newest, barrier, length, faults);

        let mut content = self.media.clone();
        for (number, pending) in self.pending[..barrier].iter().enumerate() {
            match &pending.what {
                Change::Write { at, data } => {
                    for sector in pending.what.sectors().filter(|&s| has(s, number)) {
                        let start = (sector * SECTOR_BYTES).max(*at);
                        let end = ((sector + 1) * SECTOR_BYTES).min(at + data.len());
                        write(&mut content, start, &data[start - at..end - at]);
                    }
                }
                Change::SetLength(to) if truncates(number) => content.truncate(*to),
                Change::SetLength(_) => {}
            }
        }
        content.resize(length, 0);
        content
    }

    /// Whether a write of whole blocks begins with data that the media has already.
    fn repeats_last_block(&self, at: usize, data: &[u8]) -> bool {
        let old = self.media.iter().skip(at).take(BLOCK_BYTES);
        at.is_multiple_of(BLOCK_BYTES)
            && data.len().is_multiple_of(BLOCK_BYTES)
            && old.clone().any(|&byte| byte != 0)
            && old.zip(data).all(|(old, new)| *old == 0 || old == new)
    }

    /// Counts the faults.
    fn count(
        &self,
        newest: &HashMap<usize, usize>,
        barrier: usize,
        length: usize,
        faults: &mut Faults,
    ) {
        let mut dropped_before = false;
        for (number, pending) in self.pending.iter().enumerate() {
            let Change::Write { at, data } = &pending.what else {
                continue;
            };
            let sectors = pending.what.sectors();
            let visible = |sector: &usize| {
                number < barrier
                    && sector * SECTOR_BYTES < length
                    && newest.get(sector).is_some_and(|&last| last >= number)
            };
            let kept = sectors.clone().filter(visible).count();
            if kept == 0 {
                dropped_before = true;
                faults.dropped_writes += 1;
                let grew = at + data.len() > self.media.len();
                faults.zeroed_writes += usize::from(grew && at + data.len() <= length);
            } else {
                faults.kept_writes += 1;
                faults.torn_writes += usize::from(kept < sectors.len());
                if self.repeats_last_block(*at, data) {
                    let block = sectors.take(BLOCK_BYTES / SECTOR_BYTES);
                    let is_torn = (1..block.len()).contains(&block.filter(visible).count());
                    faults.torn_last_blocks += usize::from(is_torn);
                }
                faults.reordered_writes += usize::from(dropped_before);
            }
        }
    }
}

/// The surviving parts of each change; see [`FileCrashState::plan`].
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// Number of changes whose length is on the media.
    pub(crate) lengths_kept: usize,
    /// The surviving sectors of each change.
    pub(crate) changes: Vec<Kept>,
}

#[cfg(test)]
#[path = "file_tests.rs"]
mod tests;
