//! Proposals of a state machine, and the responses that wait for their commit.
//!
//! - Tokens ascend in the order of the proposals, which is also the order in the log.
//! - At most [`GROUP_PROPOSED_BYTES_MAX`] and [`GROUP_PROPOSED_MAX`] are in flight; further proposals are
//!   queued. Either limit may be exceeded by the commands of a checkpoint.
//! - An interleaved checkpoint is written in rounds: some chunks, then the queued proposals. A proposal waits for at most the
//!   round in flight, however large the state is. An exclusive one lets proposals wait for its end.
//! - Each delayed response is sent exactly once.

use super::checkpoints::Checkpoints;
use super::machine::{CheckpointMode, CheckpointPart, Output, ProposalToken, Random, StateMachine};
use bytes::Bytes;
use laminarmq_replica::LogIndex;
use laminarmq_types::limits::{
    GROUP_CHUNK_BYTES, GROUP_PROPOSED_BYTES_MAX, GROUP_PROPOSED_MAX, GROUP_QUEUED_BYTES_MAX,
    GROUP_QUEUED_MAX,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[expect(clippy::cast_possible_truncation, reason = "some hundred KiB")]
const CHUNK_BYTES: usize = GROUP_CHUNK_BYTES as usize;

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

    /// As leader: submits queued proposals, and the commands of a checkpoint. A checkpoint starts when no proposal is in flight.
    pub fn advance(&mut self, state: &M, random: &mut Random, out: &mut Vec<Output<R, M::Answer>>) {
        let under_way = self.checkpoints.under_way.as_ref();
        match under_way.map(|pass| (M::CHECKPOINT_MODE, pass.is_exhausted)) {
            Some((CheckpointMode::Exclusive, _)) => self.continue_exclusive(state, out),
            Some((CheckpointMode::Interleaved, false)) => self.continue_interleaved(state, out),
            Some((CheckpointMode::Interleaved, true)) => self.end_interleaved(out),
            None if !self.checkpoints.is_due(state) => self.flush(out),
            None if self.is_quiet() => self.begin_checkpoint(random, out),
            None => {}
        }
    }

    fn begin_checkpoint(&mut self, random: &mut Random, out: &mut Vec<Output<R, M::Answer>>) {
        let [bytes @ .., _, _, _, _, _, _, _, _] = random();
        let id = u64::from_le_bytes(bytes);
        let token = self.next();
        self.checkpoints.begin(id);
        self.submit_proposal(token, M::checkpoint_begin(id).into(), out);
        if M::CHECKPOINT_MODE == CheckpointMode::Interleaved {
            self.flush(out);
        }
    }

    fn continue_exclusive(&mut self, state: &M, out: &mut Vec<Output<R, M::Answer>>) {
        while self.has_room(CHUNK_BYTES) && self.submit_chunk(state, out) {}
        self.submit_end(out);
    }

    /// Starts the next round once the last one is committed. Only then is `state` the state at the end of the log, which is where
    /// the chunks go. They have as many bytes as the proposals that follow them, so that the checkpoint keeps pace with the log.
    fn continue_interleaved(&mut self, state: &M, out: &mut Vec<Output<R, M::Answer>>) {
        if !self.is_quiet() {
            return;
        }
        // A short chunk is the last one. That must be seen in this round, because the next one may find new state after it.
        let share = self
            .queued_bytes
            .clamp(CHUNK_BYTES / 2, GROUP_PROPOSED_BYTES_MAX / 2);
        while self.submit_chunk(state, out) && self.uncommitted_bytes < share {}
        if self.is_quiet() {
            self.submit_end(out);
        }
        self.flush(out);
    }

    /// Submits the end only when all chunks are known to be committed. If the leadership was lost and regained before one of them
    /// was appended, that chunk may be out of date; the checkpoint has been given up by then.
    fn end_interleaved(&mut self, out: &mut Vec<Output<R, M::Answer>>) {
        let pass = self.checkpoints.under_way.as_ref();
        let last_chunk = pass.and_then(|pass| pass.last_chunk);
        if last_chunk.is_none_or(|token| self.uncommitted.range(..=token).next().is_none()) {
            self.submit_end(out);
        }
        self.flush(out);
    }

    /// Submits the next chunk of the checkpoint. Returns whether there was one.
    fn submit_chunk(&mut self, state: &M, out: &mut Vec<Output<R, M::Answer>>) -> bool {
        let under_way = self.checkpoints.under_way.as_mut();
        let Some(pass) = under_way.filter(|pass| !pass.is_exhausted) else {
            return false;
        };
        let Some(cursor) = &mut pass.cursor else {
            return false;
        };
        let Some(chunk) = state.checkpoint_chunk(cursor, pass.id, pass.chunks) else {
            pass.is_exhausted = true;
            return false;
        };
        self.last += 1;
        let token = ProposalToken(self.last);
        pass.chunks += 1;
        pass.last_chunk = Some(token);
        self.submit_proposal(token, chunk.into(), out);
        true
    }

    /// Submits the end of the checkpoint, once, after its last chunk.
    fn submit_end(&mut self, out: &mut Vec<Output<R, M::Answer>>) {
        let under_way = self.checkpoints.under_way.as_mut();
        let Some(pass) = under_way.filter(|pass| pass.is_exhausted && pass.end.is_none()) else {
            return;
        };
        self.last += 1;
        let token = *pass.end.insert(ProposalToken(self.last));
        let end = M::checkpoint_end(pass.id, pass.chunks);
        self.submit_proposal(token, end.into(), out);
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

    pub fn assert_invariants(&self) {
        assert_eq!(self.queued.is_empty(), self.queued_bytes == 0);
        assert_eq!(self.uncommitted.is_empty(), self.uncommitted_bytes == 0);
        assert!(
            self.waiting.len() <= self.queued.len() + self.uncommitted.len(),
            "a response waits for no proposal"
        );
    }

    fn next(&mut self) -> ProposalToken {
        self.last += 1;
        ProposalToken(self.last)
    }
}
