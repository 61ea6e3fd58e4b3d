//! Proposals of a coordinator, and the responses that wait for their commit.
//!
//! - Tokens ascend in the order of the proposals, which is also the order in the log.
//! - At most [`GROUP_PROPOSED_BYTES_MAX`] and [`GROUP_PROPOSED_MAX`] are in flight; further proposals are
//!   queued. While a checkpoint is written, only its own commands are submitted.
//! - Each delayed response is sent exactly once.

use super::command::{Change, Command};
use super::request::{Answer, GroupError};
use super::{Output, Outputs};
use crate::limits::{
    GROUP_PROPOSED_BYTES_MAX, GROUP_PROPOSED_MAX, GROUP_QUEUED_BYTES_MAX, GROUP_QUEUED_MAX,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Identifies a proposal of one coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalToken(pub u64);

#[derive(Debug)]
pub(super) struct Proposals<R> {
    last: u64,
    /// Not submitted yet, oldest first.
    queued: VecDeque<(ProposalToken, Bytes)>,
    queued_bytes: usize,
    /// Length of each command that is submitted and not yet committed.
    uncommitted: BTreeMap<ProposalToken, usize>,
    uncommitted_bytes: usize,
    /// The responses that wait for queued and submitted proposals.
    waiting: BTreeMap<ProposalToken, Waiting<R>>,
}

#[derive(Debug)]
struct Waiting<R> {
    /// The group that the proposal changes; `None`: all groups.
    group: Option<String>,
    answers: Vec<(R, Answer)>,
}

impl<R> Proposals<R> {
    pub(super) fn new() -> Self {
        Self {
            last: 0,
            queued: VecDeque::new(),
            queued_bytes: 0,
            uncommitted: BTreeMap::new(),
            uncommitted_bytes: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Queues a change; [`Proposals::flush`] submits it.
    pub(super) fn propose(&mut self, change: Change) -> ProposalToken {
        let group = change.group().map(str::to_owned);
        let token = self.next();
        let command = encode(&change.into());
        self.queued_bytes += command.len();
        self.queued.push_back((token, command));
        let answers = Vec::new();
        self.waiting.insert(token, Waiting { group, answers });
        token
    }

    /// Submits a command of a checkpoint immediately, before all queued proposals.
    pub(super) fn propose_now(&mut self, command: &Command, out: &mut Outputs<R>) -> ProposalToken {
        let token = self.next();
        self.submit_proposal(token, encode(command), out);
        token
    }

    /// Delays a response until the proposal is committed.
    pub(super) fn hold(&mut self, token: ProposalToken, reply: R, answer: Answer) {
        let waiting = self.waiting.get_mut(&token);
        let waiting = waiting.expect("the proposal is not committed yet");
        waiting.answers.push((reply, answer));
    }

    /// Submits queued proposals while the limits allow it.
    pub(super) fn flush(&mut self, out: &mut Outputs<R>) {
        while let Some((_, command)) = self.queued.front()
            && self.has_room(command.len())
        {
            let (token, command) = self.queued.pop_front().expect("checked above");
            self.queued_bytes -= command.len();
            self.submit_proposal(token, command, out);
        }
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.uncommitted.is_empty()
            || self.uncommitted.len() < GROUP_PROPOSED_MAX
                && self.uncommitted_bytes + bytes <= GROUP_PROPOSED_BYTES_MAX
    }

    fn submit_proposal(&mut self, token: ProposalToken, command: Bytes, out: &mut Outputs<R>) {
        self.uncommitted.insert(token, command.len());
        self.uncommitted_bytes += command.len();
        out.push(Output::Propose { token, command });
    }

    /// Removes a proposal whose result is known from those in flight. Returns whether it was one of them.
    pub(super) fn complete_proposal(&mut self, token: ProposalToken) -> bool {
        let Some(bytes) = self.uncommitted.remove(&token) else {
            return false;
        };
        self.uncommitted_bytes -= bytes;
        true
    }

    /// Sends the responses that waited for a committed proposal. Returns the group that it changed.
    pub(super) fn send_replies(
        &mut self,
        token: ProposalToken,
        out: &mut Outputs<R>,
    ) -> Option<String> {
        let waiting = self.waiting.remove(&token)?;
        let answers = waiting.answers.into_iter();
        out.extend(answers.map(|(reply, answer)| Output::Reply { reply, answer }));
        waiting.group
    }

    /// Drops all queued proposals and sends an error to all pending requests. Proposals in flight may
    /// still be committed.
    pub(super) fn refuse_all(&mut self, error: &GroupError, out: &mut Outputs<R>) {
        self.queued.clear();
        self.queued_bytes = 0;
        for waiting in std::mem::take(&mut self.waiting).into_values() {
            let answers = waiting.answers.into_iter();
            out.extend(answers.map(|(reply, answer)| Output::Reply {
                reply,
                answer: answer.into_refusal(error.clone()),
            }));
        }
    }

    /// Bytes of the commands that are queued or in flight.
    pub(super) fn bytes(&self) -> u64 {
        (self.queued_bytes + self.uncommitted_bytes) as u64
    }

    /// Whether no proposal is in flight.
    pub(super) fn is_quiet(&self) -> bool {
        self.uncommitted.is_empty()
    }

    /// Whether the queue has reached its limit, so that no requests should be accepted.
    pub(super) fn is_full(&self) -> bool {
        self.queued.len() >= GROUP_QUEUED_MAX || self.queued_bytes >= GROUP_QUEUED_BYTES_MAX
    }

    /// The groups that uncommitted proposals change.
    pub(super) fn groups(&self) -> BTreeSet<String> {
        let waiting = self.waiting.values();
        waiting
            .filter_map(|waiting| waiting.group.clone())
            .collect()
    }

    fn next(&mut self) -> ProposalToken {
        self.last += 1;
        ProposalToken(self.last)
    }
}

fn encode(command: &Command) -> Bytes {
    command.encode().into()
}
