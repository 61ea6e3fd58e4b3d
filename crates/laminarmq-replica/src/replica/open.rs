//! Opens a replica: recovery from the log and the saved state.

use std::collections::VecDeque;

use laminarmq::{Log, LogEnv, poll_ready};
use laminarmq_kafka::batch::BatchHeader;

use crate::config::Flush;
use crate::consensus::{Consensus, Saved, VoteState};
use crate::payload_queue::PayloadQueue;
use crate::replica::Replica;
use crate::replica::compaction_progress::CompactionProgress;
use crate::replica::doubt::{Askers, Doubt};
use crate::replica::persisting::Persisting;
use crate::replica::producer_state::read_producers;
use crate::replica::quiesce::Quiescence;
use crate::replica::snapshot::is_snapshot;
use crate::replica::trim::drop_prefix;
use crate::state::LogStart;
use crate::tail_cache::TailCache;
use crate::terms::TermRuns;
use crate::{
    EntryKind, GroupState, Leadership, LogIndex, Offset, OpenError, RandomSource, ReplicaConfig,
    Role, Term,
};

impl<E: LogEnv> Replica<E> {
    /// Opens a replica from its log and its saved state.
    ///
    /// With [`Flush::Sync`], entries that may not be durable are synced first. From then on all entries in the log
    /// count as persisted. A sole voter is the leader when this returns; its vote is saved together with its first
    /// entry, by the first persist job.
    ///
    /// If the log of a sole voter lost committed entries, the replica continues without them and logs an error. With
    /// other voters, such a replica [is in doubt](Self::is_in_doubt): it does not vote until it has recovered the
    /// entries. The same applies to a replica that [may be missing acknowledged
    /// entries](ReplicaConfig::possible_data_loss).
    ///
    /// If there is no saved state, the log must be empty and this must be the first start of the replica, or it must be
    /// the only voter of its group. Any other replica may have voted and has no record of it. A new replica saves its
    /// first state before it takes part in the group.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    pub fn open(
        config: ReplicaConfig,
        mut log: Log<E>,
        saved: Option<GroupState>,
        random: Box<dyn RandomSource + Send>,
    ) -> Result<Self, OpenError> {
        config.validate()?;
        let uninitialized = (saved.is_none() || config.discards_log)
            && !config.members.is_sole_voter(config.replica);
        let mut state = known_state(&config, &log, saved)?;
        let saved_commit = if config.discards_log {
            LogIndex(0)
        } else {
            state.commit
        };
        let alone = state.membership.members.is_sole_voter(config.replica);
        if !alone && (config.discards_log || is_behind_trim(&log, &state)) {
            // The offset of the first entry after a trim is known only to other replicas.
            state.start = LogStart::default();
            state.commit = LogIndex(0);
            poll_ready(log.reset(state.start.index.get()))?;
        }
        if log.start_index() < state.start.index.get() {
            finish_start(&mut log, &state)?;
        }
        // The log starts earlier if the disk was too full to truncate it; this is retried.
        let start_waits = log.start_index() < state.start.index.get();
        if log.start_index() > state.start.index.get() {
            return Err(OpenError::Start {
                found: log.start_index(),
                saved: state.start.index.get(),
            });
        }
        if config.flush == Flush::Sync && log.durable_index() < log.end_index() {
            poll_ready(log.sync())?;
        }
        let before = LogIndex(state.start.index.get() - 1);
        let last = LogIndex(log.end_index() - 1);
        if alone {
            // The log may be an older copy. Membership changes up to this index would be skipped.
            state.membership.index = state.membership.index.min(last);
        }
        if saved_commit > last {
            let what = if alone {
                "the log ends before the last committed entry, and there is no other replica: the entries after `last` \
                 are lost"
            } else {
                "the log ends before the last committed entry: copying the missing entries from the other replicas; until \
                 then this replica votes only for candidates that have them"
            };
            tracing::error!(
                group = config.group.get(),
                committed = saved_commit.get(),
                last = last.get(),
                "{what}"
            );
        }
        // A replica that has never seen a term has not acknowledged anything.
        let acknowledged = state.term.get() > 0 && !alone;
        let in_doubt =
            acknowledged && (config.possible_data_loss || state.in_doubt || saved_commit > last);
        let terms = term_runs(&log, state.start)?;
        let end_offset = end_offset(&log, state.start)?;
        let (producers, checkpoint) = read_producers(&log, LogIndex(log.end_index()))?;
        // The log may have a later term than the saved vote state: they are persisted at the same time,
        // but not atomically. The replica did not vote in that term, since a vote is saved before
        // it is sent.
        let vote_state = if terms.last() > state.term {
            VoteState {
                term: terms.last(),
                vote: None,
            }
        } else {
            VoteState {
                term: state.term,
                vote: state.vote,
            }
        };
        let commit = state.commit.clamp(before, last);
        let applied = if config.state_machine { before } else { commit };
        let saved = Saved {
            vote_state,
            commit: implied_commit(&log, commit)?,
            applied,
            members: state.membership.members.clone(),
            start: state.start,
            terms,
        };
        let mut consensus =
            Consensus::open(&config, saved, log, random).map_err(OpenError::Consensus)?;
        let doubt = in_doubt.then(|| Doubt::new(consensus.draw()));
        let first_campaign_ticks = if config.campaigns_first {
            config.election_ticks
        } else {
            0
        };
        let mut persisting = Persisting::of_state(in_doubt);
        if start_waits {
            persisting.keep_saved_start(state.start);
        }
        let mut replica = Self {
            tail_cache: TailCache::new(config.tail_cache_bytes),
            config,
            consensus,
            members: state.membership,
            start: state.start,
            queue: PayloadQueue::default(),
            tracked: VecDeque::new(),
            applying: VecDeque::new(),
            tracked_bytes: 0,
            end_offset,
            applied,
            visible: commit,
            high_watermark: state.start.offset,
            own_noop: None,
            roll_next: false,
            persisting,
            install: None,
            producers,
            checkpoint,
            told: Leadership {
                role: Role::Follower,
                term: Term(0),
                leader: None,
            },
            quiescence: Quiescence::default(),
            doubt,
            askers: Askers::new(),
            compaction: CompactionProgress::default(),
            uninitialized,
            first_campaign_ticks,
            start_waits: false,
            retries: false,
            ended: false,
        };
        replica.high_watermark = replica.offset_after(commit)?;
        Ok(replica)
    }
}

/// Whether the log lost all entries after a start that a trim set. That start offset may be inside an entry, which
/// would have been the first one. (A trim entry comes after the last entry that it deletes, so `commit` is at or after
/// the start. If it is before the start, the start came with a snapshot.)
fn is_behind_trim<E: LogEnv>(log: &Log<E>, state: &GroupState) -> bool {
    let start = state.start.index;
    start > LogIndex(1) && state.commit >= start && log.end_index() <= start.get()
}

/// Completes a change of the log start that a crash interrupted after the new start was saved: deletes the entries
/// before it. Resets the log if the start came with a snapshot, or if the log lost its end and no longer reaches the
/// start.
fn finish_start<E: LogEnv>(log: &mut Log<E>, state: &GroupState) -> Result<(), OpenError> {
    let start = state.start.index.get();
    let inside = start <= log.end_index();
    let term_before = if inside {
        Some(Term(poll_ready(log.entry(start - 1))?.term))
    } else {
        None
    };
    if !inside || is_snapshot(state, term_before) {
        match poll_ready(log.reset(start)) {
            Err(error) if error.is_out_of_room() => {
                // All entries are obsolete. Truncating the last ones frees the disk space for the
                // reset.
                let last = log.segments().last().map(|segment| segment.base_index);
                let first = log.start_index();
                poll_ready(log.truncate_suffix(last.map_or(first, |last| last.max(first))))?;
                poll_ready(log.reset(start))?;
            }
            reset => reset?,
        }
    } else {
        drop_prefix(log, state.start.index)?;
    }
    Ok(())
}

/// Returns the saved state, or the initial state if the replica is new or the only voter.
fn known_state<E: LogEnv>(
    config: &ReplicaConfig,
    log: &Log<E>,
    saved: Option<GroupState>,
) -> Result<GroupState, OpenError> {
    if let Some(state) = saved {
        if (state.group, state.replica) != (config.group, config.replica) {
            return Err(OpenError::Foreign {
                group: state.group,
                replica: state.replica,
            });
        }
        return Ok(state);
    }
    let entries = log.end_index() - log.start_index();
    let is_new = entries == 0 && config.first_start;
    if !is_new && !config.members.is_sole_voter(config.replica) {
        return Err(OpenError::StateLost { entries });
    }
    let mut state = GroupState::first(config.group, config.replica, config.members.clone());
    state.membership.index = config.members_index;
    Ok(state)
}

/// Returns the saved commit index, or the index of the last but one membership change after it: a leader appends a change only
/// once the previous one is committed.
///
/// The log can be ahead of the saved state by several changes. A replica must apply all but the last one before it campaigns,
/// because only the majorities of consecutive configurations intersect.
fn implied_commit<E: LogEnv>(log: &Log<E>, saved: LogIndex) -> Result<LogIndex, OpenError> {
    let mut has_later = false;
    for index in (saved.get() + 1..log.end_index()).rev() {
        let is_change = poll_ready(log.entry(index))?.kind == EntryKind::Membership.as_u8();
        if is_change && has_later {
            return Ok(LogIndex(index));
        }
        has_later |= is_change;
    }
    Ok(saved)
}

/// Reads the terms of all entries. Terms never decrease, so if two entries have the same term, so
/// do all between them. This reads a few index entries per leader change, whatever the length of
/// the log.
fn term_runs<E: LogEnv>(log: &Log<E>, start: LogStart) -> Result<TermRuns, OpenError> {
    let term_at = |index: u64| -> Result<Term, OpenError> {
        let term = Term(poll_ready(log.entry(index))?.term);
        if term > Term::MAX || term.get() == 0 {
            return Err(OpenError::Entry {
                index: LogIndex(index),
                what: "an invalid term",
            });
        }
        Ok(term)
    };
    let mut runs = TermRuns::empty(LogIndex(start.index.get() - 1), start.prev_term);
    let end = log.end_index();
    while runs.end().get() < end {
        let first = runs.end().get();
        let term = term_at(first)?;
        // Find the last entry of this term by binary search.
        let (mut same, mut other) = (first, end);
        while other - same > 1 {
            let middle = same + (other - same) / 2;
            let at = term_at(middle)?;
            if at == term {
                same = middle;
            } else {
                other = middle;
            }
        }
        if !runs.push_many(term, same + 1 - first) {
            let what = "its term is below that of the entry before it";
            return Err(OpenError::Entry {
                index: LogIndex(first),
                what,
            });
        }
    }
    Ok(runs)
}

/// The offset after the last entry.
fn end_offset<E: LogEnv>(log: &Log<E>, start: LogStart) -> Result<Offset, OpenError> {
    let end = log.end_index();
    if end <= start.index.get() {
        return Ok(start.offset);
    }
    let index = end - 1;
    let bad = |what| OpenError::Entry {
        index: LogIndex(index),
        what,
    };
    let last = poll_ready(log.entry(index))?;
    match EntryKind::from_u8(last.kind) {
        None => Err(bad("an unknown kind")),
        Some(EntryKind::Data) => {
            let record = poll_ready(log.read(index))?;
            let header =
                BatchHeader::parse(&record.value).map_err(|_| bad("not a record batch"))?;
            let delta =
                u64::try_from(header.last_offset_delta).map_err(|_| bad("a negative delta"))?;
            Ok(Offset(last.key + delta + 1))
        }
        Some(_) => Ok(Offset(last.key)),
    }
}
