//! One node: a disk, and a replica while the node is running.

use bytes::Bytes;
use laminarmq::{RewrittenSegment, poll_ready};
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_metadata::{LocalReplicas, StoredReplica};
use laminarmq_replica::{
    DirectoryOrigin, Effects, EntryKind, Flush, GroupId, Jobs, MembershipAt, PersistDone,
    PersistJob, RaftStateFile, Replica, ReplicaConfig, ReplicaId,
};
use laminarmq_types::ids::NodeId;

use crate::checkers::Plain;
use crate::compaction::Compacting;
use crate::corruption::Marks;
use crate::directories::{Epochs, Reports};
use crate::disk::Disk;
use crate::liveness::Liveness;
use crate::random::Random;
use crate::scenario::Plan;
use crate::trace::Hash;

const GROUP: GroupId = GroupId(1);

pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) disk: Disk,
    pub(crate) up: Option<Up>,
    /// Number of starts.
    pub(crate) lifetime: u64,
    /// Microseconds between two ticks; clocks differ.
    pub(crate) tick: u64,
    /// Whether a state was saved: from then on, a missing state means that the disk was lost.
    pub(crate) born: bool,
    pub(crate) marks: Marks,
    /// Whether it has a log, and has lost the state for it.
    pub(crate) state_was_lost: bool,
    /// Whether it has lost power since it was last running.
    pub(crate) lost_power: bool,
    /// Whether it may be missing acknowledged entries.
    pub(crate) in_doubt: bool,
    /// A part of its data directory, like `disk`.
    pub(crate) epochs: Epochs,
    pub(crate) origin: DirectoryOrigin,
    /// Whether its data directory is an older copy.
    pub(crate) is_restored: bool,
    /// Whether its process runs, and checks the data directory.
    pub(crate) is_waiting: bool,
    config: ReplicaConfig,
    /// Whether the logs are compacted.
    compacts: bool,
}

/// An entry of a log.
pub(crate) struct Stored {
    pub(crate) plain: Plain,
    /// The batch of a data entry.
    pub(crate) batch: Option<Bytes>,
}

pub(crate) struct Up {
    pub(crate) replica: Replica<Disk>,
    pub(crate) state: RaftStateFile<Disk>,
    pub(crate) job: Option<Job>,
    pub(crate) liveness: Liveness,
    pub(crate) reports: Reports,
    /// Whether the replica was quiesced at the last check.
    pub(crate) was_quiesced: bool,
    /// The last committed entry that was compared with those of the other nodes.
    pub(crate) compared: u64,
    /// The last entry at the last check, to detect truncations.
    pub(crate) last: (u64, u32),
    /// A compacted segment that is not installed yet.
    pub(crate) compacted: Option<RewrittenSegment>,
    /// The compaction that is in progress.
    pub(crate) pass: Option<Compacting>,
    pub(crate) compacts: bool,
}

/// A persist job in progress.
pub(crate) enum Job {
    /// Runs when its time is over, so it also syncs what was written meanwhile.
    Late(Box<PersistJob<Disk>>),
    /// Has run immediately; only its completion is delayed.
    Early(PersistDone),
}

impl Node {
    /// `known` is the membership as another node knew it; a node that is not in it joins the group.
    pub(crate) fn new(
        id: u64,
        known: &MembershipAt,
        plan: &Plan,
        disk: Disk,
        random: &mut Random,
    ) -> Self {
        let mut config = ReplicaConfig::new(GROUP, ReplicaId(id), known.members.clone());
        config.members_index = known.index;
        config.flush = plan.flush;
        config.jobs = Jobs::Background;
        config.segment_bytes = random.pick(&[2_000, 8_000, 40_000]);
        config.tail_cache_bytes = random.pick(&[0, 3_000, 1 << 20]);
        config.inflight_bytes_max = random.pick(&[500, 5_000, 1 << 20]);
        config.catch_up_bytes = random.pick(&[300, 2_000, 1 << 20]);
        config.joined_append_bytes = random.pick(&[300, 2_000, config.joined_append_bytes]);
        config.quiesce_ticks = plan.quiesce_ticks;
        config.uncommitted_bytes_max = random.pick(&[3_000, 1 << 20]);
        Self {
            id,
            disk,
            up: None,
            lifetime: 0,
            tick: 10_000,
            born: false,
            marks: Marks::default(),
            state_was_lost: false,
            lost_power: false,
            in_doubt: false,
            epochs: Epochs::default(),
            origin: DirectoryOrigin::default(),
            is_restored: false,
            is_waiting: false,
            config,
            compacts: plan.compact_every_millis.is_some(),
        }
    }

    /// Starts the node. `is_reported` says whether the replica is informed of a possible data loss. An error is a
    /// startup error of the product, or a power loss during the start.
    pub(crate) fn start(&mut self, random: &mut Random, is_reported: bool) -> Result<(), String> {
        self.lifetime += 1;
        self.disk.start();
        self.config.first_start = !self.born;
        self.tick = random.between(9_000, 11_500);
        let state = RaftStateFile::open(self.disk.clone()).map_err(|error| error.to_string())?;
        let mut config = self.config.clone();
        config.state_was_lost = self.state_was_lost;
        let node = NodeId::of(config.replica).expect("a valid id");
        let stored = StoredReplica {
            state: state.get(GROUP).cloned(),
            has_directory: true,
            is_compacted: self.compacts,
        };
        let saved = LocalReplicas::new(node, 0).saved_state(None, &mut config, stored);
        let saved = saved.expect("it has its directory");
        let log = LocalReplicas::open_log(self.disk.clone(), &config, saved.as_ref())
            .map_err(|error| error.to_string())?;
        let recovery = log.recovery();
        let was_cut = recovery.bytes_cut > 0 && self.config.flush == Flush::Os;
        let crashed = self.in_doubt && self.config.flush == Flush::Os;
        let was_damaged = (recovery.segments_dropped > 0 && !self.lost_power)
            || (recovery.lacks_last_segment && self.born);
        let may_have_lost = crashed || was_cut || was_damaged;
        config.possible_data_loss = may_have_lost && is_reported;
        let replica = Replica::open(config, log, saved, Box::new(random.fork()))
            .map_err(|error| error.to_string())?;
        self.in_doubt = replica.is_in_doubt() || (may_have_lost && !is_reported);
        let mut up = Up {
            replica,
            state,
            job: None,
            liveness: Liveness::default(),
            reports: Reports::default(),
            was_quiesced: false,
            compared: 0,
            last: (0, 0),
            compacted: None,
            pass: None,
            compacts: self.compacts,
        };
        up.last = up.last_entry();
        self.up = Some(up);
        self.lost_power = false;
        // The files were written since.
        self.origin = DirectoryOrigin::default();
        Ok(())
    }
}

impl Up {
    /// Begins a job; it ends with [`Up::finish_job`].
    pub(crate) fn begin_job(&mut self, job: PersistJob<Disk>, early: bool) {
        assert!(self.job.is_none(), "one job is in progress at a time");
        self.job = Some(if early {
            Job::Early(job.run(&mut self.state))
        } else {
            Job::Late(Box::new(job))
        });
    }

    /// The time of the job is over. An error ends the replica.
    pub(crate) fn finish_job(&mut self) -> Result<(), String> {
        let done = match self.job.take() {
            None => return Ok(()),
            Some(Job::Late(job)) => job.run(&mut self.state),
            Some(Job::Early(done)) => done,
        };
        self.replica
            .on_persisted(done)
            .map_err(|error| error.to_string())
    }

    pub(crate) fn advance(&mut self) -> Result<Effects<Disk>, String> {
        self.replica.advance().map_err(|error| error.to_string())
    }

    fn last_index(&self) -> u64 {
        self.replica.log().end_index() - 1
    }

    fn last_entry(&self) -> (u64, u32) {
        let last = self.last_index();
        (last, self.term(last))
    }

    fn term(&self, index: u64) -> u32 {
        poll_ready(self.replica.log().entry(index)).map_or(0, |entry| entry.term)
    }

    /// Whether the end of the log was truncated since the last check.
    pub(crate) fn was_truncated(&mut self) -> bool {
        let now = self.last_entry();
        let (index, term) = std::mem::replace(&mut self.last, now);
        index > 0 && (index, term) != now && (index > self.last_index() || self.term(index) != term)
    }

    /// The first index of the log.
    pub(crate) fn start_index(&self) -> u64 {
        self.replica.log().start_index()
    }

    /// Resets the checks: the log was replaced by a snapshot.
    pub(crate) fn reset(&mut self) {
        self.last = self.last_entry();
        self.compared = self.last.0;
    }

    /// Entries of the log from `from` to `to`, both inclusive.
    pub(crate) fn entries(&self, from: u64, to: u64) -> Result<Vec<Stored>, String> {
        let records = poll_ready(self.replica.log().read_range(from..to + 1, u64::MAX));
        let records = records.map_err(|error| format!("its log cannot be read: {error}"))?;
        let plain = |record: laminarmq::Record| {
            let head = [record.kind, record.flags];
            let data = EntryKind::stored_has_offsets(record.kind);
            let value = if self.compacts && data {
                unchanged_fields(&record.value).into()
            } else {
                record.value.clone()
            };
            // A checkpoint between fillers has their key.
            let has_key = !self.compacts || record.kind != EntryKind::Producers.as_u8();
            let hash = Hash::of(&[
                &head,
                &(record.key * u64::from(has_key)).to_le_bytes(),
                &value,
            ]);
            let plain = Plain {
                term: record.term,
                hash,
            };
            Stored {
                plain,
                batch: data.then_some(record.value),
            }
        };
        let mut entries = Vec::with_capacity(records.len());
        for record in records {
            if record.kind == EntryKind::Filler.as_u8() {
                let plain = Plain {
                    term: record.term,
                    hash: Plain::REMOVED,
                };
                let count = usize::try_from(record.index + 1 - from).expect("a small log");
                entries.resize_with(count, || Stored { plain, batch: None });
            } else {
                entries.push(plain(record));
            }
        }
        Ok(entries)
    }

    /// The complete log in plain values.
    pub(crate) fn whole_log(&self) -> Result<Vec<Plain>, String> {
        let (first, last) = (self.start_index(), self.last_index());
        if first > last {
            return Ok(Vec::new());
        }
        let entries = self.entries(first, last)?;
        Ok(entries.into_iter().map(|entry| entry.plain).collect())
    }

    /// The base indexes of all segments.
    pub(crate) fn segments(&self) -> Vec<u64> {
        self.replica
            .log()
            .segments()
            .map(|segment| segment.base_index)
            .collect()
    }
}

/// The fields of a batch header that compaction does not change.
fn unchanged_fields(batch: &[u8]) -> Vec<u8> {
    let header = BatchHeader::parse(batch).map(|header| {
        (
            (header.base_offset, header.last_offset_delta),
            (header.partition_leader_epoch, header.max_timestamp),
            (
                header.producer_id,
                header.producer_epoch,
                header.base_sequence,
            ),
        )
    });
    format!("{header:?}").into_bytes()
}
