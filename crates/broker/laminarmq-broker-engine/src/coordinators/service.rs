//! Runs all coordinators on a separate thread.
//!
//! - The shards send committed commands and the results of proposals through one queue, in log order. The
//!   service drains this queue first, even while it waits for room in the mailbox of a shard. So a shard
//!   and this thread never wait for each other.
//! - Requests are accepted only while there is room for the commands that they propose.
//! - A coordinator serves requests while this node leads its partition, once the partition is in the
//!   metadata.

use super::groups::GroupCoordinators;
use super::handle::{GroupsHandle, ServiceRequest};
use super::interface::{CoordinatorWiring, Coordinators, Outbox};
use super::transactions::TransactionCoordinators;
use laminarmq_broker_node::base::routing::{CommandReply, CoordinatorKind};
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_broker_node::limits::{GROUP_OUTBOX_LEN, GROUP_REQUESTS_LEN, SHARD_BATCH_LEN};
use laminarmq_metadata::host::LogEvent;
use laminarmq_replica::GroupId;
use laminarmq_shard::Input;
use laminarmq_types::time::Now;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

struct Kinds {
    groups: GroupCoordinators,
    transactions: TransactionCoordinators,
}

impl Kinds {
    fn get(&mut self, kind: CoordinatorKind) -> &mut dyn Coordinators {
        match kind {
            CoordinatorKind::Groups => &mut self.groups,
            CoordinatorKind::Transactions => &mut self.transactions,
        }
    }

    fn all(&mut self) -> impl Iterator<Item = &mut (dyn Coordinators + 'static)> {
        let Self {
            groups,
            transactions,
        } = self;
        [groups as &mut dyn Coordinators, transactions].into_iter()
    }
}

/// See the module's documentation.
pub struct CoordinatorService {
    wiring: CoordinatorWiring,
    requests: mpsc::Receiver<ServiceRequest>,
    kinds: Kinds,
    outbox: Outbox,
    started: Instant,
}

impl CoordinatorService {
    /// Creates a handle, and the receiver for [`CoordinatorService::new`].
    pub fn channel() -> (GroupsHandle, mpsc::Receiver<ServiceRequest>) {
        let (sender, receiver) = mpsc::channel(GROUP_REQUESTS_LEN);
        (GroupsHandle(sender), receiver)
    }

    pub fn new(wiring: CoordinatorWiring, requests: mpsc::Receiver<ServiceRequest>) -> Self {
        Self {
            kinds: Kinds {
                groups: GroupCoordinators::new(&wiring),
                transactions: TransactionCoordinators::new(&wiring),
            },
            wiring,
            requests,
            outbox: Outbox::new(),
            started: Instant::now(),
        }
    }

    /// Runs until the service is stopped.
    #[inline(never)]
    pub fn run(mut self) -> Work {
        Box::pin(async move {
            let router = Arc::clone(&self.wiring.router);
            loop {
                if self.wiring.failure.is_set() {
                    // The failure may be that a log could not be read: the state of its groups is then
                    // incomplete.
                    break;
                }
                let deadline = self.next_deadline();
                if deadline <= Instant::now() {
                    // A constant stream of requests must not delay session timeouts.
                    self.tick();
                }
                let has_room = self.outbox.len() < GROUP_OUTBOX_LEN && !self.kinds.groups.is_busy();
                let target = self.outbox.front().map(|(group, _)| *group);
                let shard = target
                    .and_then(|group| router.route(group))
                    .map(|route| route.shard);
                if target.is_some() && shard.is_none() {
                    self.return_first();
                    continue;
                }
                tokio::select! {
                    biased;
                    event = self.wiring.events.recv() => match event {
                        Some(event) => self.take_events(event),
                        // The shards have stopped.
                        None => break,
                    },
                    permit = router.reserve(shard.unwrap_or_default()), if shard.is_some() => match permit {
                        Ok(permit) => {
                            let (_, input) = self.outbox.pop_front().expect("it has a target");
                            permit.send(input);
                        }
                        Err(_) => self.return_first(),
                    },
                    changed = self.wiring.image.changed() => match changed {
                        Ok(()) => self.refresh_image(),
                        // The controller has stopped: the broker is shutting down.
                        Err(_) => break,
                    },
                    request = self.requests.recv(), if has_room => match request {
                        Some(ServiceRequest::Stop) | None => break,
                        Some(request) => self.take_request(request),
                    },
                    () = sleep_until(deadline) => self.tick(),
                }
            }
            self.kinds.groups.close(&mut self.outbox);
        })
    }

    fn now(&self) -> Now {
        let times = self.wiring.time.now();
        Now {
            mono: self.started.elapsed(),
            wall_ms: times.stamp_ms,
            expiry_ms: times.earliest_ms,
        }
    }

    fn next_deadline(&mut self) -> Instant {
        let deadlines = self.kinds.all().filter_map(|it| it.next_deadline());
        // Without a deadline, the loop wakes up after `IDLE`.
        self.started + deadlines.min().unwrap_or(self.started.elapsed() + IDLE)
    }

    fn take_events(&mut self, first: LogEvent) {
        self.take_event(first);
        for _ in 1..SHARD_BATCH_LEN {
            let Ok(event) = self.wiring.events.try_recv() else {
                break;
            };
            self.take_event(event);
        }
    }

    fn take_event(&mut self, event: LogEvent) {
        let group = event.group();
        let now = self.now();
        let Some(kind) = self.kind_of(group) else {
            return;
        };
        if let Err(reason) = self.kinds.get(kind).on_event(event, now, &mut self.outbox) {
            self.wiring.failure.set_other(&format!(
                "cannot apply a command of the {kind} in partition group {group}: {reason}"
            ));
        }
    }

    fn kind_of(&self, group: GroupId) -> Option<CoordinatorKind> {
        self.wiring.router.coordinator_of(group)
    }

    /// Drops the first input of the outbox, because no shard has its partition any longer.
    fn return_first(&mut self) {
        let Some((group, input)) = self.outbox.pop_front() else {
            return;
        };
        if let Input::Command {
            reply: CommandReply::Host { token, .. },
            ..
        } = input
            && let Some(kind) = self.kind_of(group)
        {
            let now = self.now();
            self.kinds
                .get(kind)
                .on_not_proposed(group, token, now, &mut self.outbox);
        }
    }

    fn refresh_image(&mut self) {
        let image = Arc::clone(&self.wiring.image.borrow_and_update());
        if self.kinds.groups.begin_with(&image) {
            // If no other node can lead the partitions, their leadership events were sent before the topic
            // became visible.
            while let Ok(event) = self.wiring.events.try_recv() {
                self.take_event(event);
            }
        }
        for coordinators in self.kinds.all() {
            coordinators.on_image(&image, &mut self.outbox);
        }
    }

    fn take_request(&mut self, request: ServiceRequest) {
        // The sender of the request has seen the latest image.
        if self.wiring.image.has_changed().unwrap_or(false) {
            self.refresh_image();
        }
        let now = self.now();
        let router = &self.wiring.router;
        let outbox = &mut self.outbox;
        let groups = &mut self.kinds.groups;
        match request {
            ServiceRequest::Group {
                group,
                request,
                reply,
            } => groups.handle(&group, request, reply, now, outbox),
            ServiceRequest::List { reply } => {
                let _ = reply.send(groups.of_all(|group, coordinator| {
                    if router
                        .route(group)
                        .is_some_and(|route| route.watch.status().leads)
                    {
                        coordinator.list_as_leader()
                    } else {
                        coordinator.list()
                    }
                }));
            }
            ServiceRequest::Overview { reply } => {
                let _ = reply.send(groups.of_all(|_, coordinator| coordinator.overview()));
            }
            ServiceRequest::ServedGroups(reply) => drop(reply.send(groups.served())),
            ServiceRequest::LogStarts(starts, reply) => {
                groups.set_log_starts(&starts);
                let _ = reply.send(());
            }
            ServiceRequest::Mark(group, ending, reply) => {
                groups.coordinate(group, outbox, |it, out| it.mark(&ending, reply, out));
            }
            ServiceRequest::Verdict(group, ticket, verdict) => {
                groups.coordinate(group, outbox, |coordinator, out| {
                    coordinator.on_verdict(ticket, verdict, now, out);
                });
            }
            ServiceRequest::Lower(group, ends, reply) => {
                groups.coordinate(group, outbox, |it, out| it.lower_offsets(&ends, reply, out));
            }
            ServiceRequest::Transaction(request) => {
                self.kinds
                    .transactions
                    .take_request(request, router, now, outbox);
            }
            ServiceRequest::FullShares(reply) => {
                let full = self.kinds.all().filter_map(|it| it.full_share(now));
                let _ = reply.send(full.collect());
            }
            ServiceRequest::Stop => unreachable!("the loop ends with it"),
        }
    }

    fn tick(&mut self) {
        let now = self.now();
        for coordinators in self.kinds.all() {
            coordinators.tick(now, &mut self.outbox);
        }
    }
}

/// How long the service sleeps when there is no deadline.
const IDLE: Duration = Duration::from_secs(60);
