//! Sends stored entries to followers without waiting for the disk.
//!
//! The raft crate gets an entry for a follower only if it is in memory. Otherwise a job reads as many entries as flow control
//! permits for each follower. They are sent when the job is done, and dropped at once, so that no memory is held between jobs.

use std::cell::Cell;

use laminarmq::{LogEnv, poll_ready};
use raft::{ProgressState, StateRole};

use super::Consensus;
use crate::config::PEER_READ_BYTES;
use crate::jobs::StoredRead;
use crate::{PeerEntry, ReplicaId, StoredEntry};

#[derive(Default)]
pub(crate) struct ReadAhead {
    /// The entries from this index on are in the tail cache.
    pub(crate) cached_from: u64,
    /// The results of the last job: consecutive entries each.
    windows: Vec<Vec<StoredEntry>>,
    /// Whether the crate has asked for an entry that is not in memory.
    pub(super) is_wanted: Cell<bool>,
    job: Job,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Job {
    #[default]
    None,
    Out,
    /// The files were replaced meanwhile.
    Outdated,
}

impl ReadAhead {
    pub(super) fn from(cached_from: u64) -> Self {
        Self {
            cached_from,
            ..Self::default()
        }
    }

    pub(crate) fn get(&self, index: u64) -> Option<&PeerEntry> {
        self.windows.iter().find_map(|window| {
            let at = index.checked_sub(window.first()?.entry.index.get())?;
            Some(&window.get(usize::try_from(at).ok()?)?.entry)
        })
    }

    /// Whether no follower waits for stored entries.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_wanted.get() && self.windows.is_empty()
    }

    /// Takes the results of the job.
    pub(crate) fn fill(&mut self, windows: Vec<Vec<StoredEntry>>) {
        match std::mem::take(&mut self.job) {
            Job::Outdated => self.is_wanted.set(true),
            _ => self.windows = windows,
        }
    }

    /// Drops what was read, also by the job in flight.
    pub(crate) fn invalidate(&mut self) {
        self.windows.clear();
        if self.job == Job::Out {
            self.job = Job::Outdated;
        }
    }
}

impl<E: LogEnv> Consensus<E> {
    /// Creates the appends for the entries that were read.
    pub(super) fn send_read(&mut self) {
        if self.store().read_ahead.windows.is_empty() {
            return;
        }
        for (peer, _) in self.waiting_peers() {
            let next_of = |consensus: &Self| {
                consensus
                    .raw
                    .raft
                    .prs()
                    .get(peer)
                    .map(|progress| progress.next_idx)
            };
            let mut sent = None;
            while let next @ Some(index) = next_of(self)
                && next != sent
                && index <= self.last_index().get()
            {
                sent = next;
                self.raw.raft.send_append(peer);
            }
        }
    }

    /// Drops the entries that were read, and plans the next reads, if any are needed.
    pub(crate) fn plan_reads(&mut self) -> Vec<StoredRead<E>> {
        let read_ahead = &mut self.store_mut().read_ahead;
        read_ahead.windows.clear();
        if read_ahead.job != Job::None || !read_ahead.is_wanted.take() {
            return Vec::new();
        }
        let store = self.store();
        let in_memory = store.read_ahead.cached_from.min(store.written_end().get());
        let plan = |(first, count): (u64, u64)| {
            let lost = store
                .losses
                .run_from(first)
                .map_or(u64::MAX, |run| run.records.start);
            let entries = first..(first + count).min(in_memory).min(lost);
            if entries.is_empty() || first < store.log().start_index() {
                return None;
            }
            let plan = poll_ready(
                store
                    .log()
                    .plan(entries, PEER_READ_BYTES.min(self.flow.bytes_max())),
            );
            let plan = plan.inspect_err(|error| store.suspect(error)).ok()?;
            Some(StoredRead { first, plan })
        };
        let reads: Vec<_> = self
            .waiting_peers()
            .into_iter()
            .map(|(_, it)| it)
            .filter_map(plan)
            .collect();
        if !reads.is_empty() {
            self.store_mut().read_ahead.job = Job::Out;
        }
        reads
    }

    /// The followers that may get appends, each with its next index and the number of entries.
    fn waiting_peers(&self) -> Vec<(u64, (u64, u64))> {
        let raft = &self.raw.raft;
        let all = raft
            .prs()
            .iter()
            .filter(|_| raft.state == StateRole::Leader);
        let waiting = all.filter(|(id, it)| **id != raft.id && !it.is_paused());
        let count = |id, state| match state {
            ProgressState::Replicate => self.flow.free_appends(ReplicaId(id)),
            _ => 1,
        };
        let mut peers: Vec<_> = waiting
            .map(|(id, it)| (*id, (it.next_idx, count(*id, it.state))))
            .collect();
        peers.sort_unstable();
        peers
    }
}
