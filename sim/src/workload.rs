//! Clients: producers with `acks=all` and several requests in flight on one connection, and consumers. They
//! know only addresses and responses. Most producers are idempotent.

use std::collections::BTreeMap;

use laminarmq_replica::{DropReason, LogIndex, Replica, Token};

use crate::clock::Time;
use crate::consumer::{Fetched, ends_in_gap, fetch};
use crate::disk::Disk;
use crate::history::{Answer, History, Seen};
use crate::producer::{Cleanup, Leadership, Producer};
use crate::random::Random;
use crate::report::Counts;
use crate::scenario::Plan;
use crate::sending::May;

pub(crate) struct Workload {
    pub(crate) random: Random,
    pub(crate) nodes: Vec<u64>,
    pub(crate) producers: Vec<Producer>,
    consumers: Vec<u64>,
    /// One past the last acknowledged offset, by connection.
    acknowledged: BTreeMap<(u64, u64), u64>,
    /// The last term in which a node was leader, by connection.
    led: BTreeMap<(u64, u64), u32>,
    /// Requests in flight, by token.
    pub(crate) waiting: BTreeMap<u64, InFlight>,
    /// Those of them that the leader already has in its log, but that are not committed.
    pub(crate) repeated: Vec<Repeated>,
    pub(crate) next_token: u64,
    pub(crate) defects: Defects,
    pub(crate) cleanup: Cleanup,
    pub(crate) history: History,
}

/// A request in flight.
pub(crate) struct InFlight {
    pub(crate) request: u64,
    pub(crate) to: Leadership,
}

/// A request that waits until its existing entry is committed.
pub(crate) struct Repeated {
    pub(crate) token: u64,
    pub(crate) by: Leadership,
    pub(crate) index: LogIndex,
    pub(crate) base_offset: u64,
}

/// Defects of the brokers that clients would notice, for canaries.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Defects {
    /// A leader knows only the batches that it has accepted itself.
    pub(crate) forgets_producers: bool,
    /// A duplicate is acknowledged when its index is committed, under any leader.
    pub(crate) answers_late: bool,
    /// A former leader responds to reads as if it were still the leader.
    pub(crate) reads_on: bool,
    /// A new leader returns its high watermark before it knows it.
    pub(crate) tells_early: bool,
}

impl Workload {
    pub(crate) fn new(mut random: Random, nodes: &[u64], plan: &Plan) -> Self {
        let mut producer = |number: usize| {
            let leader = random.pick(nodes);
            match i64::try_from(number).expect("a few") {
                0 => Producer::plain(leader),
                1 => Producer::idempotent(leader, 1, 0),
                // The sequence numbers wrap to 0 after a few batches.
                id => {
                    let left = i32::try_from(random.below(100)).expect("small");
                    Producer::idempotent(leader, id, i32::MAX - left)
                }
            }
        };
        Self {
            producers: (0..plan.producers).map(&mut producer).collect(),
            consumers: vec![0; plan.consumers],
            random,
            nodes: nodes.to_vec(),
            acknowledged: BTreeMap::new(),
            led: BTreeMap::new(),
            waiting: BTreeMap::new(),
            repeated: Vec::new(),
            next_token: 0,
            defects: plan.defects,
            cleanup: plan
                .compact_every_millis
                .map_or(Cleanup::Delete, |_| Cleanup::Compact),
            history: History::default(),
        }
    }

    /// Sets the current nodes.
    pub(crate) fn set_nodes(&mut self, nodes: Vec<u64>) {
        self.nodes = nodes;
    }

    pub(crate) fn producers(&self) -> usize {
        self.producers.len()
    }

    pub(crate) fn consumers(&self) -> usize {
        self.consumers.len()
    }

    /// Whether no request is in flight, and none must be resent.
    pub(crate) fn is_idle(&self) -> bool {
        let has_old = |producer: &Producer| producer.wants_to_send(false);
        self.waiting.is_empty() && !self.producers.iter().any(has_old)
    }

    /// The node to which a producer sends next, if it has a batch to send.
    pub(crate) fn target(&self, producer: usize, may: May) -> Option<u64> {
        let producer = &self.producers[producer];
        producer
            .wants_to_send(may == May::SendNew)
            .then_some(producer.leader)
    }

    /// Whether a producer may send more requests before it has all responses.
    pub(crate) fn may_pipeline(&self, producer: usize) -> bool {
        let producer = &self.producers[producer];
        producer.sequences.is_some() && producer.wants_to_send(true)
    }

    /// The node does not respond.
    pub(crate) fn no_response(&mut self, producer: usize) {
        self.producers[producer].leader = self.random.pick(&self.nodes);
    }

    /// A request ended without an acknowledgement. Returns the producer if it was its last request in flight.
    fn ended(&mut self, token: u64) -> Option<usize> {
        let InFlight { request, .. } = self.waiting.remove(&token)?;
        let client = self.history.request(request).client;
        let producer = &mut self.producers[client];
        if let Some(sequences) = &mut producer.sequences {
            sequences.failed = true;
        }
        producer.in_flight -= 1;
        (producer.in_flight == 0).then_some(client)
    }

    /// Records the acknowledgement of a request.
    pub(crate) fn take_acknowledgement(
        &mut self,
        request: u64,
        by: Leadership,
        base_offset: u64,
        at: Time,
        counts: &mut Counts,
    ) {
        counts.acknowledged += 1;
        let known = self.history.request_mut(request);
        known.answer = Answer::Acknowledged {
            base_offset,
            at,
            by,
        };
        let end = base_offset + known.values.len() as u64;
        let newest = self.acknowledged.entry((by.0, by.1)).or_default();
        *newest = end.max(*newest);
        if let Some(sequences) = &mut self.producers[known.client].sequences {
            sequences.acknowledged(request, by.2);
        }
    }

    /// Handles an acknowledgement. If the producer has already timed out, it is ignored.
    pub(crate) fn acknowledged(
        &mut self,
        token: Token,
        base_offset: u64,
        at: Time,
        counts: &mut Counts,
    ) -> Option<usize> {
        let InFlight { request, to } = self.waiting.remove(&token.get())?;
        self.take_acknowledgement(request, to, base_offset, at, counts);
        let client = self.history.request(request).client;
        let producer = &mut self.producers[client];
        producer.in_flight -= 1;
        (producer.in_flight == 0).then_some(client)
    }

    pub(crate) fn dropped(
        &mut self,
        token: Token,
        reason: DropReason,
        counts: &mut Counts,
    ) -> Option<usize> {
        let InFlight { request, .. } = *self.waiting.get(&token.get())?;
        let known = self.history.request_mut(request);
        match reason {
            // An earlier attempt may be in the log all the same.
            DropReason::NeverAppended if known.stamp.is_none() => {
                known.answer = Answer::Refused;
                counts.failed += 1;
            }
            DropReason::NeverAppended | DropReason::Overwritten => counts.unknown += 1,
        }
        self.ended(token.get())
    }

    /// After a node has advanced: responds to the duplicates whose entry is now committed.
    pub(crate) fn respond_to_duplicates(
        &mut self,
        node: u64,
        replica: &Replica<Disk>,
        at: Time,
        counts: &mut Counts,
    ) -> Vec<usize> {
        let mut free = Vec::new();
        for repeated in std::mem::take(&mut self.repeated) {
            if repeated.by.0 != node {
                self.repeated.push(repeated);
                continue;
            }
            // After a change of leader, another entry may have this index.
            let is_leader = replica.is_leader() && replica.leader_epoch().get() == repeated.by.2;
            if !is_leader && !self.defects.answers_late {
                counts.unknown += u64::from(self.waiting.contains_key(&repeated.token));
                free.extend(self.ended(repeated.token));
            } else if replica.is_visible(repeated.index) {
                let token = Token(repeated.token);
                free.extend(self.acknowledged(token, repeated.base_offset, at, counts));
            } else {
                self.repeated.push(repeated);
            }
        }
        free
    }

    /// A producer times out for its requests up to this token. An idempotent one closes the connection, which
    /// also ends its other requests.
    pub(crate) fn timeout(&mut self, producer: usize, last: u64, counts: &mut Counts) -> bool {
        let is_own = |(token, it): (&u64, &InFlight)| {
            (self.history.request(it.request).client == producer).then_some(*token)
        };
        let own: Vec<_> = self.waiting.iter().filter_map(is_own).collect();
        let all = self.producers[producer].sequences.is_some();
        let late = own.iter().filter(|token| **token <= last).count();
        if late == 0 {
            return false;
        }
        let failed = own.into_iter().filter(|token| all || *token <= last);
        let freed = self.without_response(failed.collect(), counts);
        if !freed.is_empty() {
            self.no_response(producer);
        }
        !freed.is_empty()
    }

    /// A node has gone down, which ends all requests to it.
    pub(crate) fn disconnected(&mut self, node: u64, counts: &mut Counts) -> Vec<usize> {
        self.repeated.retain(|repeated| repeated.by.0 != node);
        let failed = self.waiting.iter().filter(|(_, it)| it.to.0 == node);
        let failed = failed.map(|(token, _)| *token).collect();
        self.without_response(failed, counts)
    }

    fn without_response(&mut self, tokens: Vec<u64>, counts: &mut Counts) -> Vec<usize> {
        counts.unknown += tokens.len() as u64;
        tokens
            .into_iter()
            .filter_map(|token| self.ended(token))
            .collect()
    }

    fn saw(&mut self, at: Time, by: Leadership, leads: bool, (start, end): (u64, u64)) {
        self.history.seen.push(Seen {
            at,
            by,
            leads,
            start,
            end,
        });
    }

    /// The term with which a node responds, and whether it responds as a leader.
    fn answers_as(
        &mut self,
        (node, lifetime): (u64, u64),
        replica: &Replica<Disk>,
    ) -> (Leadership, bool) {
        let term = replica.leader_epoch().get();
        if replica.is_leader() {
            self.led.insert((node, lifetime), term);
        } else if let Some(&led) = self.led.get(&(node, lifetime))
            && self.defects.reads_on
        {
            return ((node, lifetime, led), true);
        }
        ((node, lifetime, term), replica.is_leader())
    }

    /// A consumer continues to read, or reads an earlier part again, from any node.
    pub(crate) fn consume(
        &mut self,
        consumer: usize,
        (node, lifetime): (u64, u64),
        at: Time,
        replica: &Replica<Disk>,
        counts: &mut Counts,
    ) -> Result<(), String> {
        let from = self.consumers[consumer];
        let from = if self.random.per_mille(100) {
            self.random.below(from + 1)
        } else {
            from
        };
        let max_bytes = self.random.between(1, 4000);
        let start = replica.start_offset().get();
        if self.consumers[consumer] < start {
            // The records at its position were deleted.
            self.consumers[consumer] = start;
            return Ok(());
        }
        // A node that has acknowledged a record must return it from then on.
        let promised = self.acknowledged.get(&(node, lifetime)).copied();
        let visible = replica.high_watermark().get();
        if promised.is_some_and(|promised| promised > visible) {
            return Err(format!(
                "node {node} acknowledged records up to {promised:?}, but its high watermark is {visible}"
            ));
        }
        let Some(fetched) = fetch(node, replica, from, max_bytes)? else {
            if self.defects.tells_early && replica.is_leader() {
                let by = (node, lifetime, replica.leader_epoch().get());
                self.saw(at, by, true, (start, visible));
            }
            return Ok(());
        };
        let Fetched {
            records,
            next,
            start,
            end,
        } = fetched;
        if next <= from && from < end && !ends_in_gap(replica) {
            return Err(format!(
                "node {node} has nothing at {from}, below its high watermark {end}"
            ));
        }
        let (by, leads) = self.answers_as((node, lifetime), replica);
        self.saw(at, by, leads, (start, end));
        counts.reads += records.len() as u64;
        if next > from {
            self.consumers[consumer] = next;
        }
        self.history
            .reads
            .extend(records.into_iter().filter(|record| record.offset >= from));
        Ok(())
    }
}
