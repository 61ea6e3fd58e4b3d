//! Makes the jobs of the schedules whose partitions this node leads. Each queue has a runner, so one that waits delays no other.
//!
//! A runner keeps only an [`Agenda`]. It reads the position of a schedule before each step, and the partition rejects a step from any
//! other position. So nothing depends on whether an earlier step, of any node, has had an effect.

use super::agenda::{AT_ONCE, Agenda};
use super::leader::Home;
use super::reports::RunRequest;
use super::rounds::{clock, commit, plan, run_now};
use super::upkeep::{pause_denied, remove_orphans};
use crate::NodeContext;
use crate::queues::limits::{CHECK_INTERVAL, CHECK_WAIT_MAX, SCHEDULES_PER_REQUEST};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::disk::data_dir::RestoreStep;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::queues::schedules::QueueSchedules;
use laminarmq_metadata::wall_clock::JUMP_MS;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::Term;
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::{Clock, PARTITION};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A node notices within this time that it leads a queue with schedules.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Milliseconds until a step that has failed is tried again.
const RETRY_MS: i64 = 250;
/// Milliseconds until a schedule that may not run is looked at again.
const RECHECK_MS: i64 = 5000;

/// Runs until the broker stops.
pub async fn run_schedules(node: Arc<NodeContext>) {
    let mut images = node.image.clone();
    let mut runners = FuturesUnordered::new();
    let mut running = BTreeSet::new();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        // A restored data directory pauses its schedules first.
        let may_start = !node.reconciliation.is_pending(RestoreStep::FenceProducers);
        for (topic, _) in image.schedules().topics().filter(|_| may_start) {
            if !running.contains(topic)
                && let Some(term) = led_term(&node, &image, *topic)
            {
                running.insert(*topic);
                runners.push(Runner::new(&node, *topic, term).run());
            }
        }
        let has_schedules = image.schedules().topics().next().is_some();
        drop(image);
        tokio::select! {
            Some(topic) = runners.next() => drop(running.take(&topic)),
            Ok(()) = images.changed(), if !has_schedules => {}
            () = pause(LEADER_CHECK_INTERVAL), if has_schedules => {}
            else => return std::future::pending().await,
        }
    }
}

/// The term in which this node leads the partition with the schedules of a topic.
fn led_term(node: &NodeContext, image: &Image, topic: Uuid) -> Option<Term> {
    let queue = image.topic_by_id(topic)?;
    let route = node.router.route(queue.topic.partition(PARTITION)?.group)?;
    let status = route.watch.status();
    (status.leads && queue.settings.restore.is_none()).then_some(status.epoch)
}

/// The schedules of one queue, for one leadership.
struct Runner<'a> {
    node: &'a NodeContext,
    topic: Uuid,
    term: Term,
    /// The metadata that the agenda follows.
    image: Option<Arc<Image>>,
    agenda: Agenda,
    last_clock: Option<Clock>,
    /// The deleted schedules whose positions the partition may have. `None`: they are not known.
    orphans: Option<BTreeSet<Arc<str>>>,
    /// A schedule may run whose author has lost the right to write.
    has_denied: bool,
}

impl<'a> Runner<'a> {
    fn new(node: &'a NodeContext, topic: Uuid, term: Term) -> Self {
        Self {
            node,
            topic,
            term,
            image: None,
            agenda: Agenda::default(),
            last_clock: None,
            orphans: None,
            has_denied: true,
        }
    }

    /// Returns its topic.
    async fn run(mut self) -> Uuid {
        let node = self.node;
        let mut images = node.image.clone();
        let mut runs = node.queues.schedules.add_queue(self.topic);
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let is_led = led_term(node, &image, self.topic) == Some(self.term);
            let Some(queue) = image.topic_by_id(self.topic).filter(|_| is_led) else {
                break;
            };
            let clock = clock(node);
            self.follow(&image, queue, clock);
            let home = Home {
                node,
                image: &image,
                queue,
            };
            if self.agenda.due(clock.now_ms).next().is_some() {
                self.look_at_due(home, clock).await;
                if let Ok(request) = runs.try_recv() {
                    self.serve_run(home, request).await;
                }
                continue;
            }
            // The next pass repeats what fails or takes too long. It must not delay a due time by much.
            let _ = timeout(CHECK_INTERVAL, self.tidy(home)).await;
            if image.schedules().of(self.topic).is_none() && !self.has_orphans() {
                break;
            }
            tokio::select! {
                Some(request) = runs.recv() => self.serve_run(home, request).await,
                Ok(()) = images.changed() => {}
                () = pause(self.idle_time()) => {}
            }
        }
        node.queues.schedules.remove_queue(self.topic);
        self.topic
    }

    async fn serve_run(&mut self, home: Home<'_>, request: RunRequest) {
        let RunRequest {
            name,
            schedule,
            reply,
        } = request;
        let result = timeout(CHECK_WAIT_MAX, run_now(home, &name, &schedule)).await;
        // The request may have ended.
        let _ = reply.send(result.unwrap_or(Err(ShardError::Unconfirmed)));
        if home.image.schedules().get(self.topic, &name).is_some() {
            self.agenda.set(&name, Some(AT_ONCE));
        }
    }

    /// It is short enough to notice a jump of the clock, and the end of the leadership.
    fn idle_time(&self) -> Duration {
        let now_ms = self.node.time.for_queues().wall_ms;
        let left_ms = (self.agenda.first_ms()).map_or(i64::MAX, |ms| ms.saturating_sub(now_ms));
        Duration::from_millis(left_ms.max(0).unsigned_abs()).min(CHECK_INTERVAL)
    }

    /// Puts the schedules on the agenda whose next step may have changed.
    fn follow(&mut self, image: &Arc<Image>, queue: &TopicImage, clock: Clock) {
        let before = self.image.replace(Arc::clone(image));
        let is_set_back = self.last_clock.replace(clock).is_some_and(|last| {
            clock.now_ms < last.now_ms - JUMP_MS || clock.latest_ms < last.latest_ms - JUMP_MS
        });
        let none = QueueSchedules::default();
        let now = image.schedules().of(self.topic).map_or(&none, Arc::as_ref);
        let earlier = before.as_ref().and_then(|it| it.schedules().of(self.topic));
        let reports = &self.node.queues.schedules;
        for name in now.changed_since(earlier.map_or(&none, Arc::as_ref)) {
            let exists = now.get(name).is_some();
            self.agenda.set(name, exists.then_some(AT_ONCE));
            if !exists {
                if let Some(orphans) = &mut self.orphans {
                    orphans.insert(Arc::clone(name));
                }
                reports.remove(self.topic, name);
            }
        }
        let old_queue = before.as_ref().and_then(|it| it.topic_by_id(self.topic));
        let is_reconfigured = old_queue.is_some_and(|old| !std::ptr::eq(&**old, queue));
        let has_other_rights = before.is_some_and(|before| !has_same_rights(&before, image));
        self.has_denied |= is_reconfigured || has_other_rights;
        if is_set_back || is_reconfigured {
            for (name, _) in now.iter() {
                self.agenda.set(name, Some(AT_ONCE));
            }
        }
    }

    /// Takes one step of each of the first schedules on the agenda that has one. Those stay there, so the next look reads the result.
    async fn look_at_due(&mut self, home: Home<'_>, clock: Clock) {
        let due = self.agenda.due(clock.now_ms).take(SCHEDULES_PER_REQUEST);
        let names = Vec::from_iter(due.cloned());
        let planned = timeout(CHECK_WAIT_MAX, plan(home, &names, clock)).await;
        let (round, looks) = match planned.unwrap_or(Err(ShardError::Unconfirmed)) {
            Ok(planned) => planned,
            Err(error) => return self.retry_later(&names, &error.to_string()),
        };
        let mut stepped = Vec::new();
        for look in looks {
            let reports = &self.node.queues.schedules;
            reports.record_position(self.topic, &look.name, look.status.position);
            match look.next_ms {
                Ok(Some(next_ms)) if next_ms <= clock.now_ms => stepped.push(look.name),
                Ok(next_ms) => {
                    reports.record_problem(self.topic, &look.name, None);
                    self.agenda.set(&look.name, next_ms);
                }
                Err(problem) => {
                    self.has_denied = true;
                    self.record_problem(&look.name, problem);
                    self.agenda.set(&look.name, Some(clock.now_ms + RECHECK_MS));
                }
            }
        }
        let committed = timeout(CHECK_WAIT_MAX, commit(home, round)).await;
        match committed.unwrap_or(Err(ShardError::Unconfirmed)) {
            // Schedules that are due wait for no other one with a long outage to count.
            Ok(()) => (stepped.iter()).for_each(|name| self.agenda.set(name, Some(clock.now_ms))),
            Err(error) => self.retry_later(&stepped, &error.to_string()),
        }
    }

    fn retry_later(&mut self, names: &[Arc<str>], problem: &str) {
        let retry_ms = self.node.time.for_queues().wall_ms + RETRY_MS;
        for name in names {
            self.record_problem(name, problem.to_owned());
            self.agenda.set(name, Some(retry_ms));
        }
    }

    fn record_problem(&self, name: &Arc<str>, text: String) {
        let problem = (self.node.env.monotonic(), text);
        (self.node.queues.schedules).record_problem(self.topic, name, Some(problem));
    }

    async fn tidy(&mut self, home: Home<'_>) {
        if self.has_denied {
            self.has_denied = !pause_denied(home).await;
        }
        if self.has_orphans() && remove_orphans(home, self.orphans.as_ref()).await.is_some() {
            self.orphans = Some(BTreeSet::new());
        }
    }

    fn has_orphans(&self) -> bool {
        self.orphans.as_ref().is_none_or(|names| !names.is_empty())
    }
}

fn has_same_rights(one: &Image, other: &Image) -> bool {
    let [one, other] = [one, other].map(Image::security);
    Arc::ptr_eq(&one.acls, &other.acls) && Arc::ptr_eq(&one.users, &other.users)
}
