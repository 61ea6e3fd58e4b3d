//! Carries requests to the leader of a partition, and their responses. The network delays, loses and repeats both.

use bytes::Bytes;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_shard::Input;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};

use super::engine::Requester;
use super::transactions::Message;
use super::world::{Event, World, number};
use crate::checkers::Broken;

/// A request or a response in flight from one node to another.
#[derive(Clone)]
pub(super) struct Forwarded {
    from: NodeId,
    to: NodeId,
    /// The lifetime of the receiving process. Its connections end with it.
    lifetime: u64,
    body: Body,
}

#[derive(Clone)]
pub(super) enum Body {
    /// Proposes a command to the metadata group.
    Propose(Bytes, Requester),
    /// The command was committed.
    Committed(Requester, LogIndex),
    Transaction(Message),
}

impl World {
    /// Sends a metadata command to the leader.
    pub(super) fn propose(&mut self, from: NodeId, command: &Bytes, reply: Requester) {
        self.ask_leader(from, METADATA_GROUP, &Body::Propose(command.clone(), reply));
    }

    /// Sends a request to each node that claims to lead the group, which may be wrong, or no longer true when it arrives.
    pub(super) fn ask_leader(&mut self, from: NodeId, group: GroupId, body: &Body) {
        for to in self.others(from).into_iter().chain([from]) {
            let replica = self.engine(to).and_then(|it| it.shard.replica(group));
            if replica.is_some_and(|it| it.is_leader()) {
                self.forward(from, to, body);
            }
        }
    }

    pub(super) fn forward(&mut self, from: NodeId, to: NodeId, body: &Body) {
        let forwarded = Forwarded {
            from,
            to,
            lifetime: self.nodes[&to].lifetime,
            body: body.clone(),
        };
        if from == to {
            // It passes the queues of the process, but not the network.
            return self.within(1, Event::Forwarded(Box::new(forwarded)));
        }
        let (now, late) = (self.clock.now(), self.counts.late);
        let arrivals = self
            .network
            .send(number(from), number(to), now, &mut self.counts);
        self.counts.forwards_lost += u64::from(arrivals.is_empty());
        self.counts.forwards_repeated += u64::from(arrivals.len() > 1);
        self.counts.forwards_late += self.counts.late - late;
        for arrival in arrivals {
            self.clock
                .at(arrival, Event::Forwarded(Box::new(forwarded.clone())));
        }
    }

    pub(super) fn on_forwarded(
        &mut self,
        Forwarded {
            from,
            to,
            lifetime,
            body,
        }: Forwarded,
    ) -> Result<(), Broken> {
        if !self.is_running(to, lifetime) || self.network.is_blocked(number(from), number(to)) {
            return Ok(());
        }
        match body {
            Body::Propose(command, reply) => {
                if let Some(engine) = &mut self.node(to).engine {
                    let group = METADATA_GROUP;
                    engine.inputs.push(Input::Command {
                        group,
                        command,
                        reply,
                    });
                }
            }
            Body::Committed(Requester::Controller(_, asked), index) if asked == lifetime => {
                self.running(to).registered_at.get_or_insert(index);
            }
            Body::Committed(Requester::Bootstrap(_, asked, incarnation), _)
                if asked == lifetime =>
            {
                let bootstrap = self.node(to).bootstrap.iter_mut();
                bootstrap.for_each(|it| it.registered(incarnation));
            }
            Body::Committed(Requester::ProducerIds(_, asked), index) if asked == lifetime => {
                let own = &mut self.running(to).producer_ids.own;
                *own = (*own).max(Some(index));
            }
            Body::Committed(Requester::Backup(_, asked, command), index) if asked == lifetime => {
                self.process(to).on_committed(command, index);
            }
            Body::Committed(..) => {}
            Body::Transaction(message) => self.on_message(from, to, message)?,
        }
        Ok(())
    }
}
