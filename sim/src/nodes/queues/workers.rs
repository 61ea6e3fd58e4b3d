//! Workers with locks and leases. During the faults they accept, release, reject, extend, stall and vanish; afterwards they accept
//! every job, and wait without a timeout, so that a lost wake-up leaves jobs unfinished.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use laminarmq_replica::Offset;
use laminarmq_shard::queues::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, Holder, Jobs, Request,
    Stale, Waiter,
};
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::{Kind, OnFailure, Order, Outcome, Policy};
use laminarmq_types::time::millis;

use super::QueueEvent;
use super::checker::endings::{PLAIN_REASON, REJECTED, detail_of};
use super::checker::{Delivery, Exchange, Grant, Verdict};
use super::host::{Caller, Target};
use super::records::{content_of, numbers};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::transactions::OUTPUTS;
use crate::nodes::world::{Event, World};

const RESPONSE_TIMEOUT_MILLIS: u64 = 2_000;
/// During the faults, the jobs at multiples of this offset always fail.
const POISON_EVERY: u64 = 13;

pub(super) struct Worker {
    share: usize,
    session: Option<Session>,
    /// The offsets of the jobs that it believes to hold.
    held: Vec<u64>,
    /// The term of the leader that has delivered them.
    delivery_term: u32,
    /// Counts its requests.
    requests: u64,
    /// It sends nothing until it has a response, or until then.
    busy_until: Time,
    poll: Option<Poll>,
}

#[derive(Clone, Copy)]
struct Session {
    holder: Holder,
    hold: Hold,
}

/// A wait for jobs at one process.
struct Poll {
    alarm: Arc<Alarm>,
    node: NodeId,
    lifetime: u64,
    until: Time,
}

#[derive(Default)]
struct Alarm {
    is_cancelled: AtomicBool,
    has_rung: AtomicBool,
}

/// A request of a worker.
pub(super) struct WorkerCall {
    worker: usize,
    number: u64,
    session: Session,
    acknowledgements: Vec<Acknowledgement>,
}

impl Waiter for Alarm {
    fn is_waiting(&self) -> bool {
        !self.is_cancelled.load(Ordering::Relaxed)
    }

    fn wake(&self) {
        let had_rung = self.has_rung.swap(true, Ordering::Relaxed);
        assert!(!had_rung, "a waiter is woken once for each registration");
    }
}

impl Drop for Poll {
    fn drop(&mut self) {
        self.alarm.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl Worker {
    pub(super) fn new(share: usize) -> Self {
        Self {
            share,
            session: None,
            held: Vec::new(),
            delivery_term: 0,
            requests: 0,
            busy_until: Time::default(),
            poll: None,
        }
    }
}

impl World {
    pub(super) fn work(&mut self, worker: usize) {
        if !self.is_calm() && self.random.per_mille(5) {
            let stall = self.random.below(6_000);
            self.queues.workers[worker].busy_until = self.clock.now().after_millis(stall);
        }
        // A worker that is woken asks only at its next turn, and a rate makes up for at most one interval of that delay.
        let pause = if self.queues.is_rate_trial { 30 } else { 120 };
        self.within(pause, Event::Queue(QueueEvent::Work(worker)));
        self.send_as_worker(worker);
        if self.random.per_mille(200) {
            // Both requests reach the shard in one step, and share an entry.
            self.send_as_worker((worker + 1) % self.queues.workers.len());
        }
    }

    /// Sends the next request of a worker, unless it waits.
    fn send_as_worker(&mut self, worker: usize) {
        if self.clock.now() < self.queues.workers[worker].busy_until || self.polls(worker) {
            return;
        }
        let Some(target) = self.connect_to_share(self.queues.workers[worker].share) else {
            return;
        };
        let session = self.session_of(worker);
        let mut acknowledgements = Vec::new();
        let request = if self.queues.workers[worker].held.is_empty() {
            self.request_for_jobs(worker, session, target.node)
        } else if !self.is_calm() && self.random.per_mille(40) {
            return self.vanish(worker, session, target);
        } else {
            acknowledgements = self.choose_outcomes(worker, session.holder);
            let atomicity = self.random.pick(&[Atomicity::AllOrNone, Atomicity::Each]);
            Request::Acknowledge(acknowledgements.clone(), atomicity)
        };
        let sender = &mut self.queues.workers[worker];
        sender.requests += 1;
        sender.busy_until = self.clock.now().after_millis(RESPONSE_TIMEOUT_MILLIS);
        let call = WorkerCall {
            worker,
            number: sender.requests,
            session,
            acknowledgements,
        };
        self.ask_share(target, request, Caller::Worker(call));
    }

    /// Whether the worker goes on waiting for jobs.
    fn polls(&mut self, worker: usize) -> bool {
        let Some(poll) = &self.queues.workers[worker].poll else {
            return false;
        };
        let is_woken = poll.alarm.has_rung.load(Ordering::Relaxed);
        let gives_up = !self.is_calm() && poll.until <= self.clock.now();
        if !is_woken && !gives_up && self.is_running(poll.node, poll.lifetime) {
            return true;
        }
        self.counts.woken_workers += u64::from(is_woken);
        self.queues.workers[worker].poll = None;
        false
    }

    fn session_of(&mut self, worker: usize) -> Session {
        *self.queues.workers[worker].session.get_or_insert_with(|| {
            self.queues.sessions += 1;
            let lease = Duration::from_millis(self.random.pick(&[1_000, 6_000]));
            Session {
                holder: Holder(self.queues.sessions),
                hold: self.random.pick(&[Hold::Lock, Hold::Lease(lease)]),
            }
        })
    }

    /// The worker ends with its jobs, and a new one takes its place. The broker may notice the end of a session with locks.
    fn vanish(&mut self, worker: usize, session: Session, target: Target) {
        self.counts.vanished_workers += 1;
        let gone = &mut self.queues.workers[worker];
        gone.requests += 1;
        gone.session = None;
        gone.held.clear();
        if session.hold == Hold::Lock && self.random.per_mille(500) {
            self.ask_share(target, Request::Disconnect(session.holder), Caller::Nobody);
        } else if session.hold == Hold::Lock && self.random.per_mille(500) {
            self.queues.shares[target.share]
                .checker
                .closed(session.holder.0, self.clock.now());
            self.ask_share(target, Request::Close(session.holder), Caller::Nobody);
        }
    }

    fn request_for_jobs(&mut self, worker: usize, session: Session, node: NodeId) -> Request {
        let alarm = Arc::new(Alarm::default());
        self.queues.workers[worker].poll = Some(Poll {
            alarm: Arc::clone(&alarm),
            node,
            lifetime: self.nodes[&node].lifetime,
            until: self.clock.now().after_millis(self.random.below(4_000)),
        });
        if self.random.per_mille(100) {
            return Request::Wait(alarm);
        }
        Request::Acquire(Acquire {
            holder: session.holder,
            hold: session.hold,
            amount: Amount {
                records_max: self.random.pick(&[1, 3, 20]),
                bytes_max: self.random.pick(&[1, 400, 1 << 20]),
            },
            mode: self
                .random
                .pick(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]),
            waiter: Some(alarm),
        })
    }

    /// Chooses an outcome for each job of a worker, and tells the checker.
    fn choose_outcomes(&mut self, worker: usize, holder: Holder) -> Vec<Acknowledgement> {
        let mut chosen: Vec<Acknowledgement> = Vec::new();
        for offset in self.queues.workers[worker].held.clone() {
            let outcome = self.choose_outcome(offset);
            let share = &mut self.queues.shares[self.queues.workers[worker].share];
            let verdict = verdict_of(outcome, &share.policy);
            share
                .checker
                .requested(offset, holder.0, verdict, self.clock.now());
            match chosen.last_mut() {
                Some(last) if last.outcome == outcome && last.offsets.end.get() == offset => {
                    last.offsets.end = Offset(offset + 1);
                }
                _ => {
                    let reason = self.choose_reason(outcome);
                    chosen.push(Acknowledgement {
                        holder,
                        offsets: Offset(offset)..Offset(offset + 1),
                        outcome,
                        detail: reason.as_deref().and_then(detail_of).map(Arc::from),
                        reason: reason.map(Arc::from),
                    });
                }
            }
        }
        self.note(format_args!("worker {worker} sends {chosen:?}"));
        chosen
    }

    fn choose_reason(&mut self, outcome: Outcome) -> Option<String> {
        let now = self.clock.now().0;
        match (self.random.below(3), outcome) {
            (0, _) => None,
            (1, Outcome::Reject) => Some(format!("{REJECTED} at {now}")),
            (1, Outcome::Release { .. }) => Some(format!("released at {now}")),
            _ => Some(PLAIN_REASON.to_owned()),
        }
    }

    fn choose_outcome(&mut self, offset: u64) -> Outcome {
        let millis = Some(self.random.between(1, 5_000));
        match self.random.below(100) {
            _ if self.is_calm() => Outcome::Accept,
            _ if offset.is_multiple_of(POISON_EVERY) => Outcome::Release { delay_ms: None },
            0..8 => Outcome::Release { delay_ms: None },
            8..13 => Outcome::Release { delay_ms: millis },
            13..19 => Outcome::Reject,
            19..29 => Outcome::Extend { lease_ms: millis },
            29..32 => Outcome::Undelivered,
            32..35 => Outcome::Postpone { delay_ms: millis },
            _ => Outcome::Accept,
        }
    }

    /// `None` is an error, after which the worker tries again.
    pub(super) fn on_worker_response(
        &mut self,
        target: Target,
        call: &WorkerCall,
        exchange: Exchange,
        answer: Option<Answer<Disk>>,
    ) -> Result<(), Broken> {
        if let Some(Answer::Jobs(jobs)) = &answer {
            self.check_rate(target, jobs)?;
        }
        let worker = &mut self.queues.workers[call.worker];
        if worker.requests != call.number {
            return Ok(());
        }
        worker.busy_until = Time::default();
        match answer {
            None => worker.poll = None,
            Some(Answer::Jobs(jobs)) if !jobs.runs.is_empty() => {
                worker.poll = None;
                self.receive_jobs(target, call, exchange, jobs)?;
            }
            Some(Answer::Acknowledged(results)) => {
                assert_eq!(results.len(), call.acknowledgements.len());
                worker.held.clear();
                self.note(format_args!("worker {} gets {results:?}", call.worker));
                for (sent, result) in call.acknowledgements.iter().zip(results) {
                    self.on_outcome(call, sent, result, exchange);
                }
            }
            Some(_) => {}
        }
        Ok(())
    }

    fn receive_jobs(
        &mut self,
        target: Target,
        call: &WorkerCall,
        exchange: Exchange,
        jobs: Jobs<Disk>,
    ) -> Result<(), Broken> {
        let share = &self.queues.shares[target.share];
        let grant = grant_of(call.session.hold, &share.policy);
        let (group, topic) = (share.group, share.topic);
        self.note(format_args!(
            "worker {} of {group} gets from {} {:?}: {grant:?}, {exchange:?}",
            call.worker, target.node, jobs.runs
        ));
        for (run, record) in self.read_jobs(target, jobs)? {
            let (offset, content) = (record.offset.unsigned_abs(), content_of(&record));
            self.counts.deliveries += 1;
            self.counts.redeliveries += u64::from(run.deliveries > 1);
            self.counts.delayed_deliveries += u64::from(content.due.is_some());
            if topic == OUTPUTS {
                self.counts.transactional_deliveries += 1;
                self.transactions
                    .read_as_committed(offset, &content.value)?;
            }
            let share = &mut self.queues.shares[target.share];
            self.counts.ordered_deliveries += u64::from(share.policy.order == Order::Key);
            let delivery = Delivery {
                exchange,
                worker: call.session.holder.0,
                grant,
                is_first: share.policy.kind == Kind::Queue && run.deliveries == 1,
            };
            share.check(|it| it.delivered(offset, &content, delivery))?;
            self.queues.workers[call.worker].held.push(offset);
        }
        self.queues.workers[call.worker].delivery_term = exchange.term;
        Ok(())
    }

    fn on_outcome(
        &mut self,
        call: &WorkerCall,
        sent: &Acknowledgement,
        result: Result<(), Stale>,
        exchange: Exchange,
    ) {
        let worker = &mut self.queues.workers[call.worker];
        let share = &mut self.queues.shares[worker.share];
        let verdict = verdict_of(sent.outcome, &share.policy);
        let is_lease = matches!(grant_of(call.session.hold, &share.policy), Grant::Lease(_));
        let extends = matches!(sent.outcome, Outcome::Extend { .. });
        for offset in numbers(&sent.offsets) {
            if result.is_err() {
                self.counts.stale_outcomes += 1;
                share.checker.refused(offset, verdict, exchange.asked);
                continue;
            }
            // These succeed without saying that the worker still had the job.
            if sent.outcome == Outcome::Undelivered || offset < share.log_start {
                continue;
            }
            self.counts.accepts += u64::from(sent.outcome == Outcome::Accept);
            self.counts.inherited_leases += u64::from(worker.delivery_term < exchange.term);
            worker.held.extend(extends.then_some(offset));
            // An extended lock still ends with its leader.
            if is_lease || !extends {
                share
                    .checker
                    .confirmed(offset, sent.holder.0, verdict, exchange);
            }
        }
    }
}

fn grant_of(hold: Hold, policy: &Policy) -> Grant {
    match (hold, policy.order, policy.kind) {
        (Hold::Lease(duration), ..) => Grant::Lease(millis(duration)),
        (Hold::Lock, Order::Key, _) => Grant::Lease(millis(policy.lock_duration)),
        (Hold::Lock, Order::None, Kind::Queue) => Grant::CommittedLock,
        (Hold::Lock, Order::None, Kind::Plain) => Grant::LocalLock,
    }
}

fn verdict_of(outcome: Outcome, policy: &Policy) -> Verdict {
    match outcome {
        Outcome::Accept | Outcome::Gap => Verdict::Finish,
        Outcome::Reject if policy.on_failure == OnFailure::Drop => Verdict::Finish,
        Outcome::Release { delay_ms: millis }
        | Outcome::Postpone { delay_ms: millis }
        | Outcome::Extend { lease_ms: millis } => Verdict::Reserve(millis.unwrap_or(0)),
        Outcome::Reject | Outcome::Undelivered => Verdict::Reserve(0),
    }
}
