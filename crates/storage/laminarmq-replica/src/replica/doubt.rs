//! A replica that may be missing acknowledged entries is in doubt: it does not vote until it has recovered them.
//!
//! An acknowledgement must be permanent, since commits depend on it. A replica may still lose acknowledged entries:
//! with [`Flush::Os`](crate::Flush::Os) in a host crash ([`ReplicaConfig::possible_data_loss`]), otherwise if the disk
//! lost synced data, which is detected if committed entries are missing. The replica's vote could then elect a leader
//! without these entries. With other voters, the following rules apply:
//!
//! - A replica in doubt follows the leader and acknowledges new entries as usual, since these acknowledgements are
//!   valid. It does not campaign, not even if the leader transfers the leadership to it, and votes only for candidates
//!   that have everything it may have lost.
//! - It asks the other voters for the last entry of their logs ([`PeerBody::LogStatusRequest`],
//!   [`PeerBody::LogStatusReply`]). The log of the leader of the current term contains everything that was committed.
//!   Without a leader, the most up-to-date log of *all* other voters contains everything that still exists. A majority
//!   of them is not enough, since an entry may have been committed only with the acknowledgement of this replica.
//! - The replica votes for candidates whose log is at least that up to date. Once its own log is too, and is persisted,
//!   the replica is no longer in doubt.
//! - If all replicas lost the end of their logs, the most up-to-date log wins, since all replicas reply. Entries that
//!   no replica has are lost.
//! - A reply counts only if it belongs to a request from the current run of the replica. A reply to a request from
//!   before a second crash may be older than a later acknowledgement.
//! - The saved state records the doubt, so that a restart does not end it. It is the first state that is saved. If the
//!   replica stops before that, the caller must set [`ReplicaConfig::possible_data_loss`] again.
//!
//! A leader that has counted the lost entries as replicated would not send them again in its term: the raft crate
//! treats a lower acknowledged index as a delayed message. The log status request corrects the leader's view.
//!
//! [`ReplicaConfig::possible_data_loss`]: crate::ReplicaConfig::possible_data_loss

use std::collections::{BTreeMap, BTreeSet};

use laminarmq::{Log, LogEnv};

use crate::config::Flush;
use crate::replica::Replica;
use crate::replica::persisting::EndOfDoubt;
use crate::{Effects, LogIndex, LogPoint, PeerBody, PeerMessage, ReplicaConfig, ReplicaId, Term};

/// What is known when a doubt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoubtOutcome {
    /// The log has all committed entries, or [`Flush::Os`] permits their loss.
    Complete,
    /// A majority was in doubt, and no leader has outlasted that. An entry that only those replicas had is lost.
    Unproven,
}

/// The state of a replica in doubt.
#[derive(Debug)]
pub(super) struct Doubt {
    /// Identifies the current run of the replica in requests and replies.
    nonce: u64,
    /// Ticks since the last request.
    since: u32,
    /// Whether the next [`Replica::advance`] sends requests.
    asks: bool,
    /// The last entries of the other voters, from their latest replies.
    heard: BTreeMap<ReplicaId, LogPoint>,
    /// The last entry of the leader, and its term.
    led: Option<(Term, LogPoint)>,
    /// The term in which the doubt began, from the first [`Replica::advance`] on.
    first_term: Option<Term>,
    /// The other replicas that were in doubt meanwhile. Of two of them, at least one receives a request of the other.
    others: BTreeSet<ReplicaId>,
}

impl Doubt {
    /// The state after opening a log that may be missing entries.
    pub(super) fn new(nonce: u64) -> Self {
        Self {
            nonce,
            since: 0,
            asks: true,
            heard: BTreeMap::new(),
            led: None,
            first_term: None,
            others: BTreeSet::new(),
        }
    }
}

/// Pending log status requests: the members that sent them and the nonce for the reply. At most one per member.
pub(super) type Askers = BTreeMap<ReplicaId, u64>;

/// Whether a log is at least as up to date as another, by Raft's rule: the later last term wins,
/// then the longer log.
fn is_as_far(log: LogPoint, as_that: LogPoint) -> bool {
    (log.term, log.index) >= (as_that.term, as_that.index)
}

/// Whether the log has lost more than a power loss can take. It is also true for a new log, which is not in doubt.
pub(super) fn has_lost_files<E: LogEnv>(log: &Log<E>) -> bool {
    log.recovery().lacks_last_segment
}

/// Whether a replica in doubt may have lost a checkpoint with a tier. With [`Flush::Os`], each power loss causes a doubt, but the entries
/// up to such a checkpoint are synced.
pub(super) fn may_lack_synced_entries(config: &ReplicaConfig, has_lost_files: bool) -> bool {
    config.flush == Flush::Sync || has_lost_files
}

impl<E: LogEnv> Replica<E> {
    /// Whether the replica may be missing acknowledged entries that it has not recovered yet. It
    /// does not vote until it has.
    pub fn is_in_doubt(&self) -> bool {
        self.doubt.is_some()
    }

    /// Whether the log may have lost entries before it was opened. Unlike a doubt, this also holds for the only replica.
    pub fn was_opened_after_loss(&self) -> bool {
        self.config.possible_data_loss || self.is_in_doubt()
    }

    /// How the last doubt has ended.
    pub fn doubt_outcome(&self) -> DoubtOutcome {
        self.doubt_outcome
    }

    fn outcome_of(&self, doubt: &Doubt) -> DoubtOutcome {
        let was_in_doubt = |id| id == self.config.replica || doubt.others.contains(&id);
        let is_same_leader = doubt.led.map(|(term, _)| term) == doubt.first_term;
        let is_majority = self.members.members.has_quorum(was_in_doubt);
        if is_majority && !is_same_leader && self.config.flush == Flush::Sync {
            DoubtOutcome::Unproven
        } else {
            DoubtOutcome::Complete
        }
    }

    /// The leader counts on entries that the log does not have: its end was lost without a trace.
    pub(super) fn begin_doubt(&mut self) {
        if self.doubt.is_none() && !self.members.members.is_sole_voter(self.config.replica) {
            self.doubt = Some(Doubt::new(self.consensus.draw()));
            self.persisting.state = true;
            self.persisting.doubt = EndOfDoubt::No;
        }
    }

    /// Processes a tick of a replica in doubt. Returns whether there is anything to do; `None` if
    /// the replica is not in doubt.
    pub(super) fn tick_doubt(&mut self) -> Option<bool> {
        let every = self.config.heartbeat_ticks;
        let doubt = self.doubt.as_mut()?;
        // Time must pass so that the leader's lease expires: while it is valid, votes are rejected.
        self.consensus.pass_time();
        doubt.since += 1;
        doubt.asks |= doubt.since >= every;
        Some(doubt.asks)
    }

    /// Processes log status messages, and drops messages that a replica in doubt must ignore. Returns true if the
    /// message needs no further processing.
    pub(super) fn step_doubt(&mut self, from: ReplicaId, message: &PeerMessage) -> bool {
        match message.body {
            PeerBody::LogStatusRequest {
                nonce,
                last,
                has_lost_files,
            } => {
                if self.members.members.contains(from) {
                    self.askers.insert(from, nonce);
                    self.consensus.lost(from, last.index);
                    if !self.is_leader() && may_lack_synced_entries(&self.config, has_lost_files) {
                        self.lossy_members.insert(from);
                    }
                    if let Some(doubt) = &mut self.doubt {
                        // The reply allows that replica to vote, so the request of this one must reach the candidate first.
                        doubt.asks |= doubt.others.insert(from);
                    }
                }
                return true;
            }
            PeerBody::LogStatusReply { nonce, last, leads } => {
                let term = self.leader_epoch();
                let leader = self.leader();
                if let Some(doubt) = self.doubt.as_mut().filter(|it| it.nonce == nonce) {
                    doubt.heard.insert(from, last);
                    if leads && message.term == term && leader == Some(from) {
                        doubt.led = Some((term, last));
                    }
                }
                return true;
            }
            PeerBody::Heartbeat { .. } | PeerBody::Quiesce { .. }
                if !self.lossy_members.is_empty() =>
            {
                self.lossy_members.clear();
            }
            _ => {}
        }
        if self.doubt.is_none() {
            return false;
        }
        match message.body {
            PeerBody::PreVote { last, .. } | PeerBody::Vote { last, .. } => {
                !self.needed().is_some_and(|needed| is_as_far(last, needed))
            }
            PeerBody::TimeoutNow => true,
            // The leader assumes that this replica has the lost entries. The log status request
            // corrects that.
            PeerBody::Heartbeat { commit } | PeerBody::Quiesce { commit } => {
                commit > self.consensus.last_index()
            }
            _ => false,
        }
    }

    /// The other voters, which may have the lost entries.
    fn other_voters(&self) -> BTreeSet<ReplicaId> {
        let members = &self.members.members;
        let voters = members.voters.iter().chain(&members.outgoing).copied();
        voters.filter(|id| *id != self.config.replica).collect()
    }

    /// The last entry of a log that contains everything that still exists; `None` if it is not
    /// known yet.
    fn needed(&self) -> Option<LogPoint> {
        let doubt = self.doubt.as_ref()?;
        if let Some((term, point)) = doubt.led
            && term == self.leader_epoch()
        {
            return Some(point);
        }
        let heard = |id: &ReplicaId| doubt.heard.get(id).copied();
        let all: Option<Vec<_>> = self.other_voters().iter().map(heard).collect();
        all?.into_iter()
            .max_by_key(|point| (point.term, point.index))
    }

    /// The last entry that is persisted. With [`Flush::Os`] this is the last entry in the log; after a host crash, the
    /// replica is in doubt again.
    fn saved_end(&self) -> LogPoint {
        let last = self.last_written();
        self.point_at(match self.config.flush {
            Flush::Sync => last.min(LogIndex(self.log().durable_index().saturating_sub(1))),
            Flush::Os => last,
        })
    }

    pub(crate) fn point_at(&self, index: LogIndex) -> LogPoint {
        let terms = self.consensus.store().terms();
        let term = terms.get(index).unwrap_or(self.start.prev_term);
        LogPoint { index, term }
    }

    /// Ends the doubt if the log is complete, and sends pending log status requests and replies.
    pub(super) fn settle_doubt(&mut self, effects: &mut Effects<E>) {
        if self.doubt.is_none() && self.askers.is_empty() {
            return;
        }
        let term = self.leader_epoch();
        if let Some(doubt) = &mut self.doubt {
            doubt.first_term.get_or_insert(term);
        }
        let saved = self.saved_end();
        let is_complete = self.needed().is_some_and(|needed| is_as_far(saved, needed));
        if let Some(doubt) = self.doubt.take_if(|_| is_complete) {
            self.doubt_outcome = self.outcome_of(&doubt);
            self.persisting.state = true;
            self.persisting.doubt = EndOfDoubt::Unsaved;
            tracing::info!(
                group = self.config.group.get(),
                last = saved.index.get(),
                "recovered all entries that may have been lost; this replica takes part in elections again"
            );
        }
        let last = self.point_at(self.last_written());
        let leads = self.is_leader();
        // A member that does not know a term yet has an empty log; the term of a message must not
        // be 0.
        let term = term.max(Term(1));
        for (to, nonce) in std::mem::take(&mut self.askers) {
            let body = PeerBody::LogStatusReply { nonce, last, leads };
            effects.messages.push((to, PeerMessage { term, body }));
        }
        let others = self.other_voters();
        let has_lost_files = self.is_tiered() && has_lost_files(self.log());
        if let Some(doubt) = self.doubt.as_mut().filter(|it| it.asks) {
            doubt.asks = false;
            doubt.since = 0;
            let body = PeerBody::LogStatusRequest {
                nonce: doubt.nonce,
                last,
                has_lost_files,
            };
            let ask = |to| {
                (
                    to,
                    PeerMessage {
                        term,
                        body: body.clone(),
                    },
                )
            };
            effects.messages.extend(others.into_iter().map(ask));
        }
    }
}
