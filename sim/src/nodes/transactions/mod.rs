//! Transactions: their coordinators, the requests between these and the partitions, their producers, and the checks.

mod checker;
mod consumer;
mod producers;

use laminarmq_coordinator::groups;
use laminarmq_coordinator::transactions::{self, Coordinator, MarkerOrder, Response};
use laminarmq_replica::GroupId;
use laminarmq_shard::{Appended, Input, TransactionInput};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::time::Now;
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use laminarmq_types::transactions::{Inquiry, Question, Ticket, TransactionError, Verdict};

pub(super) use self::consumer::committed_values;
pub(super) use self::producers::{GROUP, Late, TransactionClients};
use super::engine::{AppendCall, GroupReply};
use super::forwarding::Body;
use super::restores::RestoreCall;
use super::world::World;
use crate::checkers::Broken;
use crate::scenario::Canary;

/// The topic that transactions write to.
pub(super) const OUTPUTS: &str = "outputs";
pub(super) const OUTPUT_PARTITIONS: usize = 2;

/// Who waits for a response about a transaction.
#[derive(Clone)]
pub(super) enum Caller {
    /// A producer, for one of its steps. A group's coordinator has the term.
    Producer {
        instance: usize,
        step: u64,
        term: u32,
    },
    /// A consumer that reads the offset of an attempt, from a coordinator in this term.
    Consumer { attempt: usize, term: u32 },
    /// A partition that has asked a coordinator.
    Participant(Asker),
    /// A coordinator that has sent a marker.
    Coordinator(NodeId, Box<MarkerOrder>),
    /// What reconciles a restored cluster, and the group that it may have to lower.
    Restore(RestoreCall),
}

#[derive(Clone, Copy)]
pub(super) struct Asker {
    node: NodeId,
    lifetime: u64,
    group: GroupId,
    ticket: Ticket,
}

/// A request between a coordinator and a partition, or its response.
#[derive(Clone)]
pub(super) enum Message {
    Ask(Asker, Question),
    Verdict(Asker, Result<Verdict, TransactionError>),
    Mark(GroupId, Box<MarkerOrder>),
    Marked(Box<MarkerOrder>),
}

impl World {
    /// Calls the transaction coordinator of a node if it has one, and performs its outputs. The topic has one partition.
    pub(super) fn coordinate_transactions<T>(
        &mut self,
        id: NodeId,
        work: impl FnOnce(&mut Coordinator<Caller>, Now, &mut Vec<transactions::Output<Caller>>) -> T,
    ) -> Option<T> {
        self.engine(id)?.transactions.as_ref()?;
        let (now, mut outputs) = (self.now(id, Canary::ExpiredOffsets), Vec::new());
        let engine = self.running(id);
        let (group, coordinator) = engine.transactions.as_mut()?;
        if let Some(first) = engine.producer_ids.first {
            coordinator.set_first_producer_id(first);
        }
        let result = work(coordinator, now, &mut outputs);
        let (group, markers) = (*group, coordinator.take_markers());
        for (caller, answer) in engine.submit(group, outputs) {
            self.on_response(id, caller, answer);
        }
        markers
            .into_iter()
            .for_each(|order| self.send_marker(id, order));
        Some(result)
    }

    fn on_response(&mut self, id: NodeId, caller: Caller, answer: transactions::Answer) {
        match (caller, answer) {
            (Caller::Producer { instance, step, .. }, answer) => {
                self.on_coordinator_response(instance, step, answer);
            }
            (Caller::Restore(call), Ok(_)) => self.on_reconciled(call),
            // The broker asks the next leader.
            (_, Err(TransactionError::NotCoordinator | TransactionError::Loading)) => {}
            (Caller::Participant(asker), Ok(Response::Verdict(verdict))) => {
                self.reply(id, asker.node, Message::Verdict(asker, Ok(verdict)));
            }
            (Caller::Participant(asker), Err(error)) => {
                self.reply(id, asker.node, Message::Verdict(asker, Err(error)));
            }
            _ => unreachable!("the response does not match the request"),
        }
    }

    fn reply(&mut self, from: NodeId, to: NodeId, message: Message) {
        self.forward(from, to, &Body::Transaction(message));
    }

    /// Sends the question of a partition to the coordinator.
    pub(super) fn inquire(
        &mut self,
        node: NodeId,
        group: GroupId,
        Inquiry { ticket, question }: Inquiry,
    ) {
        self.note(format_args!("{node} asks for g{group}: {question:?}"));
        self.counts.resolutions += u64::from(ticket == Ticket::Resolve);
        let asker = Asker {
            node,
            lifetime: self.nodes[&node].lifetime,
            group,
            ticket,
        };
        if let Some(coordinator) = self.group_of(TRANSACTIONS_TOPIC, 0) {
            self.ask_leader(
                node,
                coordinator,
                &Body::Transaction(Message::Ask(asker, question)),
            );
        }
    }

    fn send_marker(&mut self, id: NodeId, order: MarkerOrder) {
        let states = self.ids.iter().filter_map(|id| self.state_of(*id));
        let topic = states
            .flat_map(|it| it.topics())
            .find(|it| it.id == order.participant.topic);
        if let Some(group) =
            topic.and_then(|it| Some(it.partition(order.participant.partition)?.group))
        {
            self.note(format_args!("{id} sends g{group} {:?}", order.ending));
            self.ask_leader(
                id,
                group,
                &Body::Transaction(Message::Mark(group, Box::new(order))),
            );
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: Message,
    ) -> Result<(), Broken> {
        let Some(engine) = self.engine(to) else {
            return Ok(());
        };
        let has_groups = |group| engine.coordinators.contains_key(&group);
        match message {
            Message::Ask(asker, question) => {
                self.coordinate_transactions(to, |it, now, out| {
                    it.ask(question, Caller::Participant(asker), now, out);
                });
            }
            Message::Verdict(asker, _) if !self.is_running(to, asker.lifetime) => {}
            Message::Verdict(Asker { group, ticket, .. }, verdict) if has_groups(group) => {
                self.coordinate(to, group, |it, now, out| {
                    it.on_verdict(ticket, verdict, now, out);
                })?;
            }
            Message::Verdict(Asker { group, ticket, .. }, verdict) => {
                self.take_part(to, group, TransactionInput::Verdict(ticket, verdict));
            }
            Message::Mark(group, order) if has_groups(group) => {
                let (ending, reply) = (
                    order.ending,
                    GroupReply::Transaction(Caller::Coordinator(from, order)),
                );
                self.coordinate(to, group, |it, _, out| it.mark(&ending, reply, out))?;
            }
            // A node that has no replica of the groups any longer does not respond.
            Message::Mark(group, _) if Some(group) == self.group_of(GROUPS_TOPIC, 0) => {}
            Message::Mark(group, order) => {
                let (ending, reply) = (
                    order.ending,
                    AppendCall::Transaction(Caller::Coordinator(from, order)),
                );
                self.take_part(to, group, TransactionInput::Mark(ending, Some(reply)));
            }
            Message::Marked(order) => {
                self.coordinate_transactions(to, |it, now, out| it.on_marked(&order, now, out));
            }
        }
        Ok(())
    }

    fn take_part(
        &mut self,
        id: NodeId,
        group: GroupId,
        input: TransactionInput<super::engine::Simulated>,
    ) {
        self.running(id)
            .inputs
            .push(Input::Transaction(group, Box::new(input)));
    }

    /// The response of a partition of the outputs.
    pub(super) fn on_appended(
        &mut self,
        id: NodeId,
        caller: Caller,
        result: Result<Appended, ShardError>,
    ) {
        match (caller, result) {
            (Caller::Producer { instance, step, .. }, result) => {
                self.on_write_response(instance, step, result);
            }
            (Caller::Coordinator(node, order), Ok(_)) => {
                self.reply(id, node, Message::Marked(order));
            }
            _ => {}
        }
    }

    /// The response of the coordinator of the groups.
    pub(super) fn on_offsets(
        &mut self,
        id: NodeId,
        caller: Caller,
        answer: groups::Answer,
    ) -> Result<(), Broken> {
        match (caller, answer) {
            (
                Caller::Producer {
                    instance,
                    step,
                    term,
                },
                groups::Answer::Commit(result),
            ) => self.on_offsets_response(instance, step, term, result),
            (Caller::Restore(call), answer) => return self.on_reader_response(call, answer),
            (Caller::Consumer { attempt, term }, answer) => {
                return self.check_offset(attempt, term, &answer);
            }
            (Caller::Coordinator(node, order), groups::Answer::Commit(Ok(()))) => {
                self.reply(id, node, Message::Marked(order));
            }
            _ => {}
        }
        Ok(())
    }
}
