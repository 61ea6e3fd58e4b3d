//! Proposals of a state machine, and the responses that wait for their commit.
//!
//! - Tokens ascend in the order of the proposals, which is also the order in the log.
//! - At most [`GROUP_PROPOSED_BYTES_MAX`] and [`GROUP_PROPOSED_MAX`] are in flight; further proposals are
//!   queued. While a checkpoint is written, only its own commands are submitted.
//! - Each delayed response is sent exactly once.

use super::checkpoints::Checkpoints;
use super::machine::{CheckpointPart, Output, ProposalToken, Random, StateMachine};
use crate::limits::{
    GROUP_CHUNK_BYTES, GROUP_PROPOSED_BYTES_MAX, GROUP_PROPOSED_MAX, GROUP_QUEUED_BYTES_MAX,
    GROUP_QUEUED_MAX,
};
use bytes::Bytes;
use laminarmq_replica::LogIndex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// See the [module documentation](super). `R` is the reply handle of a request.
pub struct Host<M: StateMachine, R> {
    checkpoints: Checkpoints<M>,
    last: u64,
    /// Not submitted yet, oldest first.
    queued: VecDeque<(ProposalToken, Bytes)>,
    queued_bytes: usize,
    /// Length of each command that is submitted and not yet committed.
    uncommitted: BTreeMap<ProposalToken, usize>,
    uncommitted_bytes: usize,
    /// The responses that wait for queued and submitted proposals.
    waiting: BTreeMap<ProposalToken, Waiting<R, M::Answer>>,
}

struct Waiting<R, A> {
    /// See [`StateMachine::encode`].
    subject: Option<String>,
    answers: Vec<(R, A)>,
}

impl<M: StateMachine, R> Host<M, R> {
    /// Creates a host that writes a checkpoint after at least this many bytes of commands.
    pub fn new(checkpoint_bytes_min: u64) -> Self {
        Self {
            checkpoints: Checkpoints::new(checkpoint_bytes_min),
            last: 0,
            queued: VecDeque::new(),
            queued_bytes: 0,
            uncommitted: BTreeMap::new(),
            uncommitted_bytes: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Queues a change; [`Host::advance`] submits it.
    pub fn propose(&mut self, change: M::Change) -> ProposalToken {
        let (command, subject) = M::encode(change);
        let token = self.next();
        let command = Bytes::from(command);
        self.queued_bytes += command.len();
        self.queued.push_back((token, command));
        let answers = Vec::new();
        self.waiting.insert(token, Waiting { subject, answers });
        token
    }

    /// Delays a response until the proposal is committed.
    pub fn hold(&mut self, token: ProposalToken, reply: R, answer: M::Answer) {
        let waiting = self.waiting.get_mut(&token);
        let waiting = waiting.expect("the proposal is not committed yet");
        waiting.answers.push((reply, answer));
    }

    /// Counts a committed command before `state` applies it. Returns whether it belongs to a checkpoint that this host writes.
    pub fn applied(
        &mut self,
        state: &M,
        index: LogIndex,
        part: Option<CheckpointPart>,
        length: usize,
    ) -> bool {
        self.checkpoints.applied(state, index, part, length as u64)
    }

    /// As leader: submits the next commands of a checkpoint, or queued proposals if none is due. A checkpoint starts when no
    /// proposal is in flight.
    pub fn advance(&mut self, state: &M, random: &mut Random, out: &mut Vec<Output<R, M::Answer>>) {
        if self.checkpoints.under_way.is_some() {
            self.continue_checkpoint(state, out);
        } else if !self.checkpoints.is_due(state) {
            self.flush(out);
        } else if self.is_quiet() {
            let [bytes @ .., _, _, _, _, _, _, _, _] = random();
            let (id, token) = (u64::from_le_bytes(bytes), self.next());
            self.checkpoints.begin(id);
            self.submit_proposal(token, M::checkpoint_begin(id).into(), out);
        }
    }

    fn continue_checkpoint(&mut self, state: &M, out: &mut Vec<Output<R, M::Answer>>) {
        while self.has_room(usize::try_from(GROUP_CHUNK_BYTES).expect("some hundred KiB"))
            && let Some(pass) = self
                .checkpoints
                .under_way
                .as_mut()
                .filter(|pass| pass.end.is_none())
            && let Some(cursor) = &mut pass.cursor
        {
            self.last += 1;
            let token = ProposalToken(self.last);
            let chunk = state.checkpoint_chunk(cursor, pass.id, pass.chunks);
            pass.end = chunk.is_none().then_some(token);
            let command = chunk.unwrap_or_else(|| M::checkpoint_end(pass.id, pass.chunks));
            pass.chunks += 1;
            self.submit_proposal(token, command.into(), out);
        }
    }

    /// Submits queued proposals while the limits allow it.
    fn flush(&mut self, out: &mut Vec<Output<R, M::Answer>>) {
        while let Some((_, command)) = self.queued.front()
            && self.has_room(command.len())
        {
            let (token, command) = self.queued.pop_front().expect("checked above");
            self.queued_bytes -= command.len();
            self.submit_proposal(token, command, out);
        }
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.uncommitted.is_empty()
            || self.uncommitted.len() < GROUP_PROPOSED_MAX
                && self.uncommitted_bytes + bytes <= GROUP_PROPOSED_BYTES_MAX
    }

    fn submit_proposal(
        &mut self,
        token: ProposalToken,
        command: Bytes,
        out: &mut Vec<Output<R, M::Answer>>,
    ) {
        self.uncommitted.insert(token, command.len());
        self.uncommitted_bytes += command.len();
        out.push(Output::Propose { token, command });
    }

    /// Removes a proposal whose result is known from those in flight. Returns whether it was one of them.
    pub fn complete_proposal(&mut self, token: ProposalToken) -> bool {
        let Some(bytes) = self.uncommitted.remove(&token) else {
            return false;
        };
        self.uncommitted_bytes -= bytes;
        true
    }

    /// Sends the responses that waited for a committed proposal. Returns the name of what it changed.
    pub fn committed(
        &mut self,
        token: ProposalToken,
        out: &mut Vec<Output<R, M::Answer>>,
    ) -> Option<String> {
        out.extend(
            self.checkpoints
                .committed(token)
                .map(|first_kept| Output::Trim { first_kept }),
        );
        let waiting = self.waiting.remove(&token)?;
        let answers = waiting.answers.into_iter();
        out.extend(answers.map(|(reply, answer)| Output::Reply { reply, answer }));
        waiting.subject
    }

    /// Drops all queued proposals and the checkpoint, and sends an error to all pending requests. Proposals in flight may
    /// still be committed.
    pub fn refuse_all(
        &mut self,
        refuse: impl Fn(M::Answer) -> M::Answer,
        out: &mut Vec<Output<R, M::Answer>>,
    ) {
        self.checkpoints.is_postponed |= self.checkpoints.under_way.take().is_some();
        self.queued.clear();
        self.queued_bytes = 0;
        for waiting in std::mem::take(&mut self.waiting).into_values() {
            let answers = waiting.answers.into_iter();
            out.extend(answers.map(|(reply, answer)| Output::Reply {
                reply,
                answer: refuse(answer),
            }));
        }
    }

    /// Bytes of the commands that are queued or in flight.
    pub fn bytes(&self) -> u64 {
        (self.queued_bytes + self.uncommitted_bytes) as u64
    }

    /// Whether no proposal is in flight.
    pub fn is_quiet(&self) -> bool {
        self.uncommitted.is_empty()
    }

    /// Whether the queue has reached its limit, so that no requests should be accepted.
    pub fn is_full(&self) -> bool {
        self.queued.len() >= GROUP_QUEUED_MAX || self.queued_bytes >= GROUP_QUEUED_BYTES_MAX
    }

    /// The names of what uncommitted proposals change.
    pub fn subjects(&self) -> BTreeSet<String> {
        let waiting = self.waiting.values();
        waiting
            .filter_map(|waiting| waiting.subject.clone())
            .collect()
    }

    fn next(&mut self) -> ProposalToken {
        self.last += 1;
        ProposalToken(self.last)
    }
}
