//! Opens a replica: recovery from the log and the saved state.

use std::collections::VecDeque;

use laminarmq::{Append, Log, LogEnv, poll_ready};
use laminarmq_kafka::batch::NO_TIMESTAMP;

use crate::config::Flush;
use crate::consensus::{Consensus, Saved, VoteState};
use crate::losses::Losses;
use crate::payload_queue::PayloadQueue;
use crate::replica::Replica;
use crate::replica::compaction_progress::CompactionProgress;
use crate::replica::damage::DamageState;
use crate::replica::doubt::{Askers, Doubt, DoubtOutcome, has_lost_files, may_lack_synced_entries};
use crate::replica::inspection::inspect_now;
use crate::replica::log_facts::LogFacts;
use crate::replica::persisting::Persisting;
use crate::replica::quiesce::Quiescence;
use crate::replica::reopen::Resumed;
use crate::replica::snapshot::is_snapshot;
use crate::replica::trim::{drop_prefix, drop_segments_before};
use crate::state::LogStart;
use crate::tail_cache::TailCache;
use crate::tiering::losses::checkpoint_of_loss;
use crate::{
    FinalEntry, GroupId, GroupState, Leadership, LogIndex, Offset, OpenError, RandomSource,
    Removal, ReplicaConfig, Role, Term, TierUse,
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
    ///
    /// The log may have [damaged segments](Log::damaged_segments), which the replica then repairs.
    #[expect(clippy::needless_pass_by_value, reason = "each attempt takes a copy")]
    pub fn open(
        config: ReplicaConfig,
        mut log: Log<E>,
        saved: Option<GroupState>,
        random: Box<dyn RandomSource + Send>,
    ) -> Result<Self, OpenError> {
        config.validate()?;
        let uninitialized = (saved.is_none() || config.discards_log)
            && !config.members.is_sole_voter(config.replica);
        let recovered = recover(&config, &mut log, saved.as_ref(), None)?;
        let mut replica = Self::of_recovered(config, log, recovered, random)?;
        replica.uninitialized = uninitialized;
        replica.begin_with_damage();
        Ok(replica)
    }

    /// The state with which a sole voter would continue that has no saved one, with the last term of its log.
    pub fn state_of_log(config: &ReplicaConfig, log: &mut Log<E>) -> Result<GroupState, OpenError> {
        let (Start { state, .. }, facts) = recover(config, log, None, None)?;
        let term = facts.terms.last();
        Ok(GroupState { term, ..state })
    }

    /// Prepares the log of a sole voter that may have lost its end, so that no offset is used twice: `next` gets the end offset of what
    /// is left, and returns the offset of the next record. Returns the state for [`Self::open`].
    pub fn skip_lost_offsets(
        config: &ReplicaConfig,
        log: &mut Log<E>,
        saved: &GroupState,
        next: impl FnOnce(Offset) -> Offset,
    ) -> Result<GroupState, OpenError> {
        let (Start { state, .. }, facts) = recover(config, log, Some(saved), None)?;
        let term = state.term.max(facts.terms.last());
        let end = next(facts.end_offset);
        let mut entries = FinalEntry::gap(facts.end_offset..end, term);
        if config.tier_use != TierUse::Off {
            entries.extend(checkpoint_of_loss(facts, end));
        }
        for entry in entries {
            let record = Append {
                term: term.get(),
                kind: entry.kind.as_u8(),
                flags: 0,
                key: entry.offset.get(),
                timestamp: NO_TIMESTAMP,
                value: &[&entry.value],
            };
            poll_ready(log.append(record)).map_err(OpenError::Skip)?;
        }
        poll_ready(log.sync())?;
        Ok(GroupState {
            // If a leader committed the gap, rates would count it as new records.
            commit: LogIndex(log.end_index() - 1),
            ..state
        })
    }

    /// Call [`Self::begin_with_damage`] before the replica is used.
    pub(super) fn of_recovered(
        config: ReplicaConfig,
        log: Log<E>,
        (start, facts): (Start, LogFacts),
        random: Box<dyn RandomSource + Send>,
    ) -> Result<Self, OpenError> {
        let mut replica = Self::assemble(config, log, start, facts, random)?;
        replica.derived.settle(replica.visible);
        // After a snapshot, the start may be inside a batch that is not known to be committed.
        let committed = replica.offset_after(replica.visible)?;
        replica.high_watermark = committed.max(replica.start.offset);
        Ok(replica)
    }

    fn assemble(
        config: ReplicaConfig,
        log: Log<E>,
        start: Start,
        facts: LogFacts,
        random: Box<dyn RandomSource + Send>,
    ) -> Result<Self, OpenError> {
        let Start {
            state,
            commit,
            applied,
            in_doubt,
        } = start;
        // The log starts earlier if the disk was too full to truncate it; this is retried.
        let later_start = Some(state.start).filter(|start| log.start_index() < start.index.get());
        let persisting = Persisting::of_state(in_doubt, later_start);
        let saved = Saved {
            vote_state: vote_state(&state, facts.terms.last()),
            commit: facts.implied_commit,
            applied,
            members: state.membership.members.clone(),
            start: state.start,
            terms: facts.terms,
            holds_back: !facts.losses.is_empty(),
            losses: facts.losses,
        };
        let is_lossy = in_doubt && may_lack_synced_entries(&config, has_lost_files(&log));
        let mut consensus =
            Consensus::open(&config, saved, log, random).map_err(OpenError::Consensus)?;
        Ok(Self {
            last_unusual: consensus.last_index(),
            last_special: consensus.last_index(),
            awaits_skip: is_lossy && config.tier_use != TierUse::Off,
            lossy_members: is_lossy.then_some(config.replica).into_iter().collect(),
            tail_cache: TailCache::new(config.tail_cache_bytes),
            first_campaign_ticks: config.election_ticks * u32::from(config.campaigns_first),
            doubt: in_doubt.then(|| Doubt::new(consensus.draw())),
            doubt_outcome: DoubtOutcome::Complete,
            damage: DamageState::new(consensus.draw(), facts.markers),
            config,
            consensus,
            members: state.membership,
            start: state.start,
            queue: PayloadQueue::default(),
            tracked: VecDeque::new(),
            applying: VecDeque::new(),
            tracked_bytes: 0,
            end_offset: facts.end_offset,
            applied,
            saved_commit: state.commit.min(commit),
            delivered: LogIndex(0),
            moved_start: None,
            visible: commit,
            high_watermark: state.start.offset,
            own_noop: None,
            roll_next: false,
            persisting,
            install: None,
            derived: facts.derived,
            told: Leadership {
                role: Role::Follower,
                term: Term(0),
                leader: None,
            },
            quiescence: Quiescence::default(),
            askers: Askers::new(),
            compaction: CompactionProgress::default(),
            halt: None,
            is_reluctant: false,
            uninitialized: false,
            committed_start: Offset(0),
            proposed_trim: LogIndex(0),
            start_recipients: Vec::new(),
            start_waits: false,
            uncommitted_bytes_allowed: 0,
            retries: None,
            ended: false,
        })
    }
}

/// Brings the log in line with the saved state, and reads it. Segments that turn out to be corrupt are inspected on the way.
pub(super) fn recover<E: LogEnv>(
    config: &ReplicaConfig,
    log: &mut Log<E>,
    saved: Option<&GroupState>,
    resumed: Option<&Resumed>,
) -> Result<(Start, LogFacts), OpenError> {
    loop {
        let read = Start::prepare(config, log, saved.cloned(), resumed).and_then(|mut start| {
            let end_offset = resumed.and_then(|resumed| resumed.end_offset_of(log));
            let facts = LogFacts::read(log, &mut start.state.start, start.commit, end_offset)?;
            Ok((start, facts))
        });
        match read.as_ref().err().and_then(OpenError::corruption) {
            Some(found) if inspect_now(log, found)? => {}
            _ => return read,
        }
    }
}

/// The state with which a replica starts.
pub(super) struct Start {
    state: GroupState,
    /// Within the log.
    commit: LogIndex,
    applied: LogIndex,
    in_doubt: bool,
}

impl Start {
    /// Brings the log in line with the saved state.
    fn prepare<E: LogEnv>(
        config: &ReplicaConfig,
        log: &mut Log<E>,
        saved: Option<GroupState>,
        resumed: Option<&Resumed>,
    ) -> Result<Self, OpenError> {
        let mut state = known_state(config, log, saved)?;
        let saved_commit = if config.discards_log {
            LogIndex(0)
        } else {
            state.commit
        };
        let alone = state.membership.members.is_sole_voter(config.replica);
        let is_void =
            log.start_index() == log.end_index() && log.start_index() > state.start.index.get();
        if !alone && (config.discards_log || is_void || is_behind_trim(log, &state)) {
            // The offset of the first entry after a trim is known only to other replicas.
            state.start = LogStart::default();
            state.commit = LogIndex(0);
            poll_ready(log.reset(state.start.index.get()))?;
        }
        if log.start_index() < state.start.index.get() {
            finish_start(log, &state, config.removal)?;
        }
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
        let has_lost_end = saved_commit > last
            || (log.recovery().lacks_last_segment && resumed.is_none() && state.term.get() > 0);
        if has_lost_end
            && alone
            && config.state_machine
            && !state.membership.members.learners.is_empty()
        {
            return Err(OpenError::EndLost);
        }
        if saved_commit > last {
            report_lost_end(config.group, alone, saved_commit, last);
        }
        // A replica that has never seen a term has not acknowledged anything.
        let acknowledged = state.term.get() > 0 && !alone;
        let may_lack =
            config.possible_data_loss || state.in_doubt || is_void || saved_commit > last;
        let commit = state
            .commit
            .max(resumed.map_or(before, |it| it.visible))
            .clamp(before, last);
        let applied = match resumed {
            Some(resumed) => resumed.applied.clamp(before, commit),
            None if config.state_machine => before,
            None => commit,
        };
        Ok(Self {
            state,
            commit,
            applied,
            in_doubt: acknowledged && may_lack,
        })
    }
}

fn report_lost_end(group: GroupId, alone: bool, committed: LogIndex, last: LogIndex) {
    let what = if alone {
        "the log ends before the last committed entry, and there is no other replica: the entries after `last` are lost"
    } else {
        "the log ends before the last committed entry: copying the missing entries from the other replicas; until then this \
         replica votes only for candidates that have them"
    };
    tracing::error!(
        group = group.get(),
        committed = committed.get(),
        last = last.get(),
        "{what}"
    );
}

/// The log may have a later term than the saved state: they are persisted at the same time, but not atomically. The replica did not
/// vote in that term, since a vote is saved before it is sent.
fn vote_state(state: &GroupState, last: Term) -> VoteState {
    VoteState {
        term: state.term.max(last),
        vote: state.vote.filter(|_| last <= state.term),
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
fn finish_start<E: LogEnv>(
    log: &mut Log<E>,
    state: &GroupState,
    removal: Removal,
) -> Result<(), OpenError> {
    let start = state.start.index.get();
    let inside = start <= log.end_index();
    let term_before = if inside && Losses::of(log).is_unknown(LogIndex(start - 1)) {
        Some(state.start.prev_term)
    } else if inside {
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
        drop_segments_before(log, state.start.index)?;
        // The start files of many logs could use up the reserve of a full disk, so the removal in the background decides on them.
        if removal == Removal::Inline || log.detach_prefix(start).is_none() {
            drop_prefix(log, state.start.index)?;
        }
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
    let alone = config.members.is_sole_voter(config.replica);
    if !is_new && !alone && !config.state_was_lost {
        return Err(OpenError::StateLost { entries });
    }
    let mut state = GroupState::first(config.group, config.replica, config.members.clone());
    state.membership.index = config.members_index;
    if config.state_was_lost && !is_new {
        // It may have acknowledged entries.
        state.term = Term(1);
    }
    if alone && entries > 0 && log.start_index() > 1 {
        // Trims are applied again, and set the exact offset. No other replica depends on the term.
        let first = poll_ready(log.entry(log.start_index()))?;
        state.start = LogStart {
            index: LogIndex(first.index),
            prev_term: Term(first.term.max(1)),
            offset: Offset(first.key),
        };
    }
    Ok(state)
}
