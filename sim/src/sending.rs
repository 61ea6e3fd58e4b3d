//! Sends the batches of the producers, and processes the responses.

use laminarmq_kafka::batch::Compression;
use laminarmq_replica::{ProposeError, Proposed, Replica, Token};

use crate::clock::Time;
use crate::disk::Disk;
use crate::history::{Answer, Request, Stamp};
use crate::producer::{Batch, Leadership, build};
use crate::report::Counts;
use crate::workload::{Defects, InFlight, Repeated, Workload};

/// Maximum number of requests that a producer sends at once.
const BURST_MAX: u64 = 4;
/// Probability, in per mille, that a producer aborts its batches instead of resending them.
const ABORT_PER_MILLE: u64 = 5;
/// Probability, in per mille, that a batch is sent twice at once, as by a client that considers a connection
/// broken.
const DUPLICATE_PER_MILLE: u64 = 20;
/// Probability, in per mille, that an idle producer resends an acknowledged batch.
const LATE_DUPLICATE_PER_MILLE: u64 = 50;

/// Whether a producer may send new batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum May {
    /// New batches, after those without a response.
    SendNew,
    /// Only those without a response.
    FinishOld,
}

/// The next action of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Wait for the responses up to this token.
    Wait(u64),
    /// Retry later.
    Retry,
    /// Continue: no request is in flight, and none was rejected.
    Continue,
    /// Wait until earlier requests have ended.
    Busy,
}

/// The result of sending a request.
enum Sent {
    Taken(u64),
    Acknowledged,
    Refused,
}

/// The receiver and the time.
#[derive(Clone, Copy)]
struct Now {
    to: Leadership,
    at: Time,
}

impl Workload {
    /// Sends a few requests to the leader that the producer knows. An error is a response that no client may
    /// receive.
    pub(crate) fn produce(
        &mut self,
        producer: usize,
        may: May,
        lifetime: u64,
        at: Time,
        replica: &mut Replica<Disk>,
        counts: &mut Counts,
    ) -> Result<Next, String> {
        let leader = self.producers[producer].leader;
        let now = Now {
            to: (leader, lifetime, replica.leader_epoch().get()),
            at,
        };
        self.ask_about_done(producer, now, replica, counts)?;
        let again = self.batches_to_repeat(producer, counts);
        // Like some clients, it may send the first failed batch alone.
        let alone = again.len() > 1 && self.random.per_mille(400);
        let again = again.into_iter().take(if alone { 1 } else { usize::MAX });
        let mut new = match may {
            May::SendNew if !alone => self.random.between(1, BURST_MAX),
            _ => 0,
        };
        let mut again = again.peekable();
        let mut next = Next::Continue;
        let mut refused = false;
        while !refused {
            let (request, codec) = match again.next() {
                Some(batch) => batch,
                None if new > 0 && self.has_room(producer) => {
                    new -= 1;
                    counts.invoked += 1;
                    self.new_request(producer, at)
                }
                None => break,
            };
            match self.send(request, codec, now, replica, counts)? {
                Sent::Taken(token) => next = Next::Wait(token),
                Sent::Acknowledged => {}
                Sent::Refused => refused = true,
            }
        }
        let producer = &mut self.producers[producer];
        if let Some(sequences) = &mut producer.sequences {
            sequences.failed |= refused || alone;
        }
        Ok(match next {
            Next::Wait(token) => Next::Wait(token),
            _ if producer.in_flight > 0 => Next::Busy,
            _ if refused => Next::Retry,
            _ => Next::Continue,
        })
    }

    fn has_room(&self, producer: usize) -> bool {
        let sequences = self.producers[producer].sequences.as_ref();
        sequences.is_none_or(|it| it.has_room())
    }

    /// The batches that an idempotent producer must resend, unless it aborts them.
    fn batches_to_repeat(
        &mut self,
        producer: usize,
        counts: &mut Counts,
    ) -> Vec<(u64, Compression)> {
        let producer = &mut self.producers[producer];
        let Some(sequences) = producer.sequences.as_mut() else {
            return Vec::new();
        };
        if producer.in_flight > 0 {
            return Vec::new();
        }
        sequences.failed = false;
        let line: Vec<_> = sequences.line().collect();
        if line.is_empty() || !self.random.per_mille(ABORT_PER_MILLE) {
            return line;
        }
        for batch in sequences.give_up() {
            counts.given_up += 1;
            if batch.taken_by.is_none() {
                self.history.request_mut(batch.request).answer = Answer::Refused;
            }
        }
        Vec::new()
    }

    fn new_request(&mut self, producer: usize, now: Time) -> (u64, Compression) {
        let number = self.history.requests.len() as u64;
        let codec = match self.random.below(20) {
            0 => Compression::Lz4,
            1 => Compression::Snappy,
            _ => Compression::None,
        };
        let mut values = Vec::new();
        for place in 0..self.random.between(1, 4) {
            let padding = if self.random.per_mille(100) { 1500 } else { 40 };
            let padding = usize::try_from(self.random.below(padding)).expect("small");
            values.push(format!("{number}.{place} {}", "~".repeat(padding)));
        }
        let sequences = self.producers[producer].sequences.as_mut();
        let stamp = sequences.map(|it| it.enqueue(number, values.len(), codec));
        self.history.requests.push(Request {
            client: producer,
            connection: (0, 0),
            values,
            sent: now,
            answer: Answer::None,
            stamp,
        });
        (number, codec)
    }

    fn send(
        &mut self,
        request: u64,
        codec: Compression,
        now: Now,
        replica: &mut Replica<Disk>,
        counts: &mut Counts,
    ) -> Result<Sent, String> {
        let token = self.next_token();
        let defects = self.defects;
        let known = self.history.request_mut(request);
        known.connection = (now.to.0, now.to.1);
        let client = known.client;
        let stamp = known.stamp.map(|it| defects.seen(it, now.to));
        let batch = build(&known.values, codec, stamp, self.cleanup);
        let proposed = replica.propose_batch(batch.clone(), Token(token));
        let producer = &mut self.producers[client];
        let sequences = producer.sequences.as_mut();
        let before = sequences.and_then(|it| it.send(request, now.to, proposed.is_ok()));
        if let Some(Batch { times_sent, .. }) = before {
            counts.sent_again += u64::from(times_sent > 0);
        }
        match proposed {
            Ok(Proposed::Queued) => {
                producer.in_flight += 1;
                let to = now.to;
                self.waiting.insert(token, InFlight { request, to });
                if stamp.is_some() && self.random.per_mille(DUPLICATE_PER_MILLE) {
                    let second = Token(self.next_token());
                    let second = replica.propose_batch(batch, second);
                    if second == Ok(Proposed::Queued) {
                        return Err(format!(
                            "node {} accepted {stamp:?} twice in one step",
                            now.to.0
                        ));
                    }
                    counts.unsettled += u64::from(second == Err(ProposeError::Unsettled));
                }
                Ok(Sent::Taken(token))
            }
            Ok(Proposed::Duplicate {
                index, base_offset, ..
            }) => {
                let first = before.and_then(|batch| batch.taken_by);
                counts.duplicates += 1;
                counts.duplicates_elsewhere += u64::from(first.is_some_and(|it| it != now.to));
                let base_offset = base_offset.get();
                if first.is_none() {
                    return Err(format!(
                        "node {} knows {stamp:?} at {base_offset}, but no node has accepted it before",
                        now.to.0
                    ));
                }
                if replica.is_visible(index) {
                    self.take_acknowledgement(request, now.to, base_offset, now.at, counts);
                    return Ok(Sent::Acknowledged);
                }
                counts.duplicates_awaited += 1;
                self.producers[client].in_flight += 1;
                let to = now.to;
                self.waiting.insert(token, InFlight { request, to });
                self.repeated.push(Repeated {
                    token,
                    by: now.to,
                    index,
                    base_offset,
                });
                Ok(Sent::Taken(token))
            }
            Err(error) => {
                counts.failed += 1;
                self.refused(request, now, &error)?;
                Ok(Sent::Refused)
            }
        }
    }

    /// Handles a rejected request.
    fn refused(&mut self, request: u64, now: Now, error: &ProposeError) -> Result<(), String> {
        let known = self.history.request_mut(request);
        let producer = &mut self.producers[known.client];
        match error {
            ProposeError::NotLeader { leader } => {
                let other = self.random.pick(&self.nodes);
                producer.leader = leader.map_or(other, |id| id.get());
            }
            // The producer sends only batches that follow acknowledged ones, or ones that this leader has
            // accepted. But a replaced leader may not know its successor, nor the batches that the successor
            // has acknowledged.
            ProposeError::SequenceGap { .. }
                if producer
                    .sequences
                    .as_ref()
                    .is_some_and(|it| it.newest_term > now.to.2) =>
            {
                producer.leader = self.random.pick(&self.nodes);
            }
            ProposeError::SequenceGap { .. } | ProposeError::OldProducerEpoch { .. } => {
                return Err(format!(
                    "node {} of term {} rejected {:?}, which is next in sequence: {error}",
                    now.to.0, now.to.2, known.stamp
                ));
            }
            _ => {}
        }
        if known.stamp.is_none() {
            known.answer = Answer::Refused;
        }
        Ok(())
    }

    /// An idle idempotent producer sometimes resends an acknowledged batch. A leader with the complete
    /// partition must recognise the duplicate.
    fn ask_about_done(
        &mut self,
        producer: usize,
        now: Now,
        replica: &mut Replica<Disk>,
        counts: &mut Counts,
    ) -> Result<(), String> {
        let it = &self.producers[producer];
        let Some(sequences) = it.sequences.as_ref().filter(|_| it.in_flight == 0) else {
            return Ok(());
        };
        let is_done = sequences.line().next().is_none();
        if !is_done || sequences.done.is_empty() || !self.random.per_mille(LATE_DUPLICATE_PER_MILLE)
        {
            return Ok(());
        }
        let done: Vec<_> = sequences.done.iter().copied().collect();
        let newest_term = sequences.newest_term;
        let batch = self.random.pick(&done);
        let token = self.next_token();
        let known = self.history.request(batch.request);
        let Answer::Acknowledged { base_offset, .. } = known.answer else {
            return Ok(());
        };
        let stamp = known.stamp.map(|it| self.defects.seen(it, now.to));
        let bytes = build(&known.values, batch.codec, stamp, self.cleanup);
        let broken = match replica.propose_batch(bytes, Token(token)) {
            Ok(Proposed::Duplicate {
                base_offset: at, ..
            }) => {
                counts.sent_again += 1;
                counts.duplicates += 1;
                counts.duplicates_elsewhere += u64::from(batch.taken_by != Some(now.to));
                at.get() != base_offset
            }
            // From a replaced leader that does not know its successor; the batch will not be committed.
            Ok(Proposed::Queued) => newest_term <= now.to.2,
            Err(ProposeError::OldProducerEpoch { .. }) => true,
            Err(_) => false,
        };
        if broken {
            return Err(format!(
                "node {} no longer knows {stamp:?}, acknowledged at {base_offset}",
                now.to.0
            ));
        }
        Ok(())
    }

    fn next_token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token - 1
    }
}

impl Defects {
    /// The stamp as the leader sees it: with the defect, every leadership has different producer ids.
    fn seen(self, stamp: Stamp, (node, lifetime, term): Leadership) -> Stamp {
        if !self.forgets_producers {
            return stamp;
        }
        let names = [node, lifetime, term.into()];
        let id = names.iter().fold(0, |id, name| id * 10_000 + name);
        let id = i64::try_from(id).expect("small numbers");
        Stamp {
            id: id * 10 + stamp.id,
            ..stamp
        }
    }
}
