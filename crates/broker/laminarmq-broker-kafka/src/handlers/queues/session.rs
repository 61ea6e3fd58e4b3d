//! A share session: the partitions of this node that a member fetches from, and the order in which it asks them.

use super::error::RequestError;
use super::inbox::{Inbox, Parking};
use super::member::Member;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::{
    SHARE_PARTITION_BYTES, SHARE_ROUND_PARTITIONS_MAX, SHARE_SESSION_BYTES,
};
use laminarmq_broker_node::net::Activity;
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use laminarmq_shard::queues::{Request, Waiter};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) const OPENING_EPOCH: i32 = 0;
pub(super) const CLOSING_EPOCH: i32 = -1;

#[derive(Debug)]
pub(super) struct Session {
    next_epoch: i32,
    partitions: BTreeMap<OffsetKey, Partition>,
    /// Where the next round begins.
    cursor: OffsetKey,
    /// The metadata by which the parked partitions were found and authorized.
    basis: Weak<Image>,
    pub(super) inbox: Arc<Inbox>,
    /// The connection that has opened it. The locks of the member end with that one.
    pub(super) owner: Arc<Activity>,
    memory: OwnedSemaphorePermit,
}

#[derive(Debug, Default)]
struct Partition {
    parking: Parking,
    supply: Supply,
}

/// What the last answer of a partition suggests about its next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Supply {
    #[default]
    Few,
    /// It had as many jobs as it was asked for.
    Backlog,
}

/// How a session ends.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ending {
    /// The member has closed it, and so has returned its jobs.
    Closed,
    /// The member may still work on its jobs.
    Lost,
}

impl Session {
    pub(super) fn new(budget: &Arc<Semaphore>, owner: Arc<Activity>) -> Result<Self, RequestError> {
        Ok(Self {
            next_epoch: OPENING_EPOCH,
            partitions: BTreeMap::new(),
            cursor: OffsetKey {
                topic: Uuid::ZERO,
                partition: 0,
            },
            basis: Weak::new(),
            inbox: Arc::default(),
            owner,
            memory: reserve(budget, SHARE_SESSION_BYTES)?,
        })
    }

    /// Accepts the epoch of a request.
    pub(super) fn advance(&mut self, epoch: i32) -> Result<(), RequestError> {
        if epoch != self.next_epoch && epoch != CLOSING_EPOCH {
            return Err(RequestError::Epoch);
        }
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        Ok(())
    }

    pub(super) fn add(&mut self, key: OffsetKey) -> Result<(), RequestError> {
        if !self.partitions.contains_key(&key) {
            self.memory
                .merge(reserve(self.memory.semaphore(), SHARE_PARTITION_BYTES)?);
            self.partitions.insert(key, Partition::default());
        }
        Ok(())
    }

    /// The member keeps its locks in the partition until it acknowledges them or they expire, as in Kafka.
    pub(super) fn forget(&mut self, key: OffsetKey) {
        if self.partitions.remove(&key).is_some() {
            drop(self.memory.split(SHARE_PARTITION_BYTES as usize));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// After a change of the metadata, all partitions are asked again.
    pub(super) fn follow(&mut self, image: &Arc<Image>) {
        if self.basis.as_ptr() != Arc::as_ptr(image) {
            self.basis = Arc::downgrade(image);
            for partition in self.partitions.values_mut() {
                partition.parking = Parking::default();
            }
        }
    }

    pub(super) fn continue_at(&mut self, key: OffsetKey) {
        self.cursor = key;
    }

    /// Returns the next partitions that are not parked, in rotation. One with a backlog is asked alone, because it fills a response
    /// with whole batches. Others are asked together, so that a fetch waits for one commit only.
    pub(super) fn next_round(
        &mut self,
        records_max: usize,
        is_excluded: impl Fn(&OffsetKey) -> bool,
    ) -> Vec<OffsetKey> {
        let rotated = self
            .partitions
            .range(self.cursor..)
            .chain(self.partitions.range(..self.cursor));
        let due = rotated.filter(|(key, it)| !it.parking.is_parked() && !is_excluded(key));
        let mut round = Vec::new();
        for (key, partition) in due.take(records_max.min(SHARE_ROUND_PARTITIONS_MAX)) {
            if partition.supply == Supply::Few || round.is_empty() {
                round.push(*key);
            }
            if partition.supply == Supply::Backlog {
                break;
            }
        }
        if let Some(last) = round.last() {
            self.cursor = OffsetKey {
                partition: last.partition.saturating_add(1),
                ..*last
            };
        }
        round
    }

    /// Parks a partition before it is asked, because it may wake the waiter before its answer arrives.
    pub(super) fn park(&mut self, key: OffsetKey) -> Arc<dyn Waiter> {
        let (parking, waiter) = self.inbox.register(key);
        *self.partition(key) = Partition {
            parking,
            supply: Supply::Few,
        };
        waiter
    }

    pub(super) fn is_parked(&self, key: OffsetKey) -> bool {
        self.partitions[&key].parking.is_parked()
    }

    pub(super) fn unpark(&mut self, key: OffsetKey, supply: Supply) {
        *self.partition(key) = Partition {
            parking: Parking::default(),
            supply,
        };
    }

    fn partition(&mut self, key: OffsetKey) -> &mut Partition {
        self.partitions
            .get_mut(&key)
            .expect("a round has partitions of its session")
    }

    /// Ends the locks of the member. The broker asks for that, because the user may have lost its rights.
    pub(super) async fn close(self, node: &NodeContext, member: &Member, ending: Ending) {
        let context = RequestContext::internal(node);
        let image = node.image();
        let mut handover = Handover::default();
        for key in self.partitions.into_keys() {
            let request = match ending {
                Ending::Closed => Request::Close(member.holder),
                Ending::Lost => Request::Disconnect(member.holder),
            };
            // After a failure, the locks expire or have ended with their leader.
            drop(member.ask(context, &image, key, request, &mut handover));
        }
        handover.send(&node.router).await;
    }
}

fn reserve(budget: &Arc<Semaphore>, bytes: u32) -> Result<OwnedSemaphorePermit, RequestError> {
    Arc::clone(budget)
        .try_acquire_many_owned(bytes)
        .map_err(|_| RequestError::SessionsFull)
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::base::budget::byte_budget;

    fn key(partition: i32) -> OffsetKey {
        OffsetKey {
            topic: Uuid([1; 16]),
            partition,
        }
    }

    /// A session with four partitions, which has used up its budget.
    fn full_session() -> Session {
        let mut session = Session::new(
            &byte_budget(SHARE_SESSION_BYTES + 4 * SHARE_PARTITION_BYTES),
            Arc::default(),
        )
        .unwrap();
        (0..4).for_each(|partition| session.add(key(partition)).unwrap());
        session
    }

    #[test]
    fn rounds_rotate_and_leave_out_parked_partitions() {
        let mut session = full_session();
        assert_eq!(session.next_round(3, |_| false), [0, 1, 2].map(key));
        let waiter = session.park(key(0));
        session.unpark(key(2), Supply::Backlog);
        assert_eq!(session.next_round(9, |_| false), [3, 1].map(key));
        assert_eq!(session.next_round(9, |_| false), [key(2)]);
        waiter.wake();
        assert_eq!(session.next_round(9, |it| *it == key(3)), [0, 1].map(key));
    }

    #[test]
    fn partitions_take_and_return_memory() {
        let mut session = full_session();
        session.add(key(3)).unwrap();
        assert!(matches!(
            session.add(key(4)),
            Err(RequestError::SessionsFull)
        ));
        session.forget(key(0));
        session.add(key(4)).unwrap();
    }
}
