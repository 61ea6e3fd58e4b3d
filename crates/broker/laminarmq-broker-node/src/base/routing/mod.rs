//! Maps each Raft group to the shard that owns it. Shard numbers are never written to disk.

mod blocking;
mod coordinator_kind;
mod empty_runs;
mod handover;
mod inputs;
mod proposals;
mod watch;

pub use coordinator_kind::CoordinatorKind;
pub use handover::Handover;
pub(crate) use inputs::Mailbox;
pub use inputs::{
    AppendReply, BrokerTypeConfig, CommandReply, ShardInput, append_input, host_input,
};
use laminarmq::ReadError;
use laminarmq_replica::{Corruption, GroupId};
use laminarmq_shard::{Input, PartitionStatus};
pub use proposals::{ProposeAnswer, confirmed, propose_here};
use tokio::sync::Notify;
pub(crate) use watch::PartitionWatch;
pub use watch::Waiter;

use super::budget::Waits;
use super::disk_watch::DiskWatch;
use blocking::Blocking;
use empty_runs::EmptyRuns;
use laminarmq_types::ShardError;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, RwLock};
use tokio::sync::mpsc::{self, error::TrySendError};

/// A map for the path of each batch. Clients do not choose the ids of groups, so the hash need not be a strong one.
pub(crate) type GroupMap<T> = HashMap<GroupId, T, foldhash::fast::RandomState>;

/// A local partition, as seen from outside its shard.
#[derive(Debug)]
pub struct Route {
    /// Index of its shard in `Router::mailboxes`.
    pub shard: usize,
    /// Status that the shard publishes.
    pub watch: PartitionWatch,
    pub empty_runs: EmptyRuns,
}

/// Runs a shard on the calling thread.
pub trait Stepper: Send + Sync {
    /// Takes as much of the input as needs no wait for the disk, for the shard or for its earlier inputs. Returns the rest.
    fn step_in_memory(&self, input: ShardInput) -> Option<ShardInput>;
}

impl std::fmt::Debug for dyn Stepper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Stepper")
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Router {
    mailboxes: Vec<Mailbox>,
    /// By shard.
    steppers: Vec<OnceLock<Arc<dyn Stepper>>>,
    table: RwLock<Table>,
    /// By shard.
    blocking: Vec<Blocking>,
    /// The number of times that a shard has become blocked.
    blockings: tokio::sync::watch::Sender<u64>,
    /// What the shards and the threads that work for them do on the disk.
    pub disk: DiskWatch,
    /// The inputs that wait for a full mailbox.
    pub waits: Waits,
    /// Notified when a status has [`PartitionStatus::awaits_groups`].
    pub awaiting_groups: Notify,
}

/// Why an input was not accepted by a mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MailboxError {
    /// The mailbox is full.
    Full,
    /// The shard has stopped.
    Gone,
}

/// Load of a shard.
#[derive(Debug, Clone, Copy)]
pub struct ShardLoad {
    /// Inputs queued in its mailbox.
    pub waiting: usize,
    /// Capacity of the mailbox.
    pub waiting_max: usize,
    /// Number of partitions that the shard owns.
    pub partitions: usize,
}

#[derive(Debug, Default)]
struct Table {
    routes: GroupMap<Arc<Route>>,
    /// Number of partitions per shard.
    load: Vec<usize>,
    /// The partitions with a coordinator that this process has had. They stay, because their events may come late.
    coordinators: GroupMap<CoordinatorKind>,
}

impl Router {
    pub fn new(mailboxes: Vec<Mailbox>) -> Self {
        let load = vec![0; mailboxes.len()];
        Self {
            blocking: mailboxes.iter().map(|_| Blocking::default()).collect(),
            steppers: mailboxes.iter().map(|_| OnceLock::new()).collect(),
            blockings: Default::default(),
            disk: DiskWatch::default(),
            waits: Waits::default(),
            awaiting_groups: Notify::new(),
            mailboxes,
            table: RwLock::new(Table {
                routes: GroupMap::default(),
                load,
                coordinators: GroupMap::default(),
            }),
        }
    }

    /// Returns the route to a local group.
    pub fn route(&self, group: GroupId) -> Option<Arc<Route>> {
        self.table
            .read()
            .expect("no holder panics")
            .routes
            .get(&group)
            .cloned()
    }

    /// Returns the shard of a local group. Unlike [`Router::route`], it does not write to the route, which all cores read.
    pub fn shard_of(&self, group: GroupId) -> Option<usize> {
        let table = self.table.read().expect("no holder panics");
        table.routes.get(&group).map(|route| route.shard)
    }

    /// Assigns a group to the shard with the fewest partitions.
    pub fn add(&self, group: GroupId) -> Arc<Route> {
        let mut table = self.table.write().expect("no holder panics");
        let shard = (0..table.load.len())
            .min_by_key(|shard| table.load[*shard])
            .expect("there is at least one shard");
        table.load[shard] += 1;
        let route = Arc::new(Route {
            shard,
            watch: PartitionWatch::default(),
            empty_runs: EmptyRuns::default(),
        });
        let before = table.routes.insert(group, Arc::clone(&route));
        assert!(before.is_none(), "group {group} was given to a shard twice");
        route
    }

    /// Records who gets the events of a group. Call it before the group is assigned to a shard.
    pub fn set_coordinator(&self, group: GroupId, kind: CoordinatorKind) {
        let mut table = self.table.write().expect("no holder panics");
        table.coordinators.insert(group, kind);
    }

    pub fn coordinator_of(&self, group: GroupId) -> Option<CoordinatorKind> {
        let table = self.table.read().expect("no holder panics");
        table.coordinators.get(&group).copied()
    }

    /// Returns the load of each shard, ordered by shard number.
    pub fn shards(&self) -> Vec<ShardLoad> {
        let partitions = self.table.read().expect("no holder panics").load.clone();
        let load = |(mailbox, partitions): (&Mailbox, usize)| ShardLoad {
            waiting: mailbox.max_capacity() - mailbox.capacity(),
            waiting_max: mailbox.max_capacity(),
            partitions,
        };
        self.mailboxes.iter().zip(partitions).map(load).collect()
    }

    /// Removes a group that its shard has closed, and wakes all waiters.
    pub fn remove(&self, group: GroupId) {
        let mut table = self.table.write().expect("no holder panics");
        let Some(route) = table.routes.remove(&group) else {
            return;
        };
        table.load[route.shard] -= 1;
        drop(table);
        route.watch.close();
    }

    pub fn set_stepper(&self, shard: usize, stepper: Arc<dyn Stepper>) {
        let is_first = self.steppers[shard].set(stepper).is_ok();
        assert!(is_first, "shard {shard} was started twice");
    }

    /// Runs the shard on this thread if that needs no wait. Returns what the caller must send to its mailbox.
    pub fn step_here(&self, shard: usize, input: ShardInput) -> Option<ShardInput> {
        match self.steppers[shard].get() {
            Some(stepper) => stepper.step_in_memory(input),
            None => Some(input),
        }
    }

    /// Gives an input to a shard, on this thread if possible. Waits while its mailbox is full.
    pub async fn send(&self, shard: usize, input: ShardInput) -> Result<(), ShardError> {
        if let Some(rest) = self.step_here(shard, input) {
            self.reserve(shard).await?.send(rest);
        }
        Ok(())
    }

    /// Reserves capacity in the mailbox of a shard. Waits while it is full.
    pub async fn reserve(&self, shard: usize) -> Result<mpsc::Permit<'_, ShardInput>, ShardError> {
        let place = self.waits.during(self.mailboxes[shard].reserve()).await;
        place.map_err(|_| ShardError::Closing)
    }

    /// Reserves capacity in the mailbox of a shard without waiting.
    pub fn try_reserve(&self, shard: usize) -> Result<mpsc::Permit<'_, ShardInput>, MailboxError> {
        self.mailboxes[shard].try_reserve().map_err(|no| match no {
            TrySendError::Full(()) => MailboxError::Full,
            TrySendError::Closed(()) => MailboxError::Gone,
        })
    }

    /// Reports the corruption that a read of a group's log has found, if any, so that it is repaired. If the shard is busy, the next
    /// read reports it again.
    pub fn report_unreadable(&self, group: GroupId, error: &ReadError) {
        if let Some(found) = Corruption::of(error) {
            self.report_corruption(group, found);
        }
    }

    /// Has a replica verify a segment, unless the mailbox of its shard is full.
    pub fn report_corruption(&self, group: GroupId, found: Corruption) {
        if let Some(shard) = self.shard_of(group)
            && let Ok(place) = self.try_reserve(shard)
        {
            place.send(Input::Corrupt(group, found));
        }
    }

    /// Returns the number of shards.
    pub fn shard_count(&self) -> usize {
        self.mailboxes.len()
    }

    /// Returns the local groups with the latest status that their shards published.
    pub fn status(&self) -> Vec<(GroupId, PartitionStatus)> {
        let table = self.table.read().expect("no holder panics");
        let status = |(group, route): (&GroupId, &Arc<Route>)| (*group, route.watch.status());
        table.routes.iter().map(status).collect()
    }

    /// Whether the shard waits for a hung disk, so that other nodes take over its partitions. Never true on a single node.
    pub fn is_blocked(&self, shard: usize) -> bool {
        self.blocking[shard].is_blocked()
    }

    pub fn set_blocked(&self, shard: usize, is_blocked: bool) {
        if self.blocking[shard].set(is_blocked) {
            self.blockings.send_modify(|count| *count += 1);
        }
    }

    /// The number of times that a shard has become blocked.
    pub fn blocking_count(&self) -> u64 {
        *self.blockings.borrow()
    }

    /// Changes each time that a shard becomes blocked.
    pub fn blockings(&self) -> tokio::sync::watch::Receiver<u64> {
        self.blockings.subscribe()
    }

    /// Delivers the result of a job without waiting. A closed shard does not wait for results.
    pub fn send_result(&self, shard: usize, result: ShardInput) {
        self.blocking[shard].send_result(&self.mailboxes[shard], result);
    }

    /// Adds the results that did not fit into the mailbox. The shard calls this after each receive.
    pub fn take_results(&self, shard: usize, inputs: &mut Vec<ShardInput>) {
        self.blocking[shard].take_results(inputs);
    }

    /// Like [`Router::send`], for threads that may block.
    pub fn send_blocking(&self, shard: usize, input: ShardInput) -> Result<(), ShardError> {
        self.mailboxes[shard]
            .blocking_send(input)
            .map_err(|_| ShardError::Closing)
    }
}
