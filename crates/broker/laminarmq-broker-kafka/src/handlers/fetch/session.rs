//! Fetch sessions (KIP-227): the node remembers the partitions of a client between its fetches.
//!
//! A connection has at most one session, which ends with it. So no session is evicted, and no other client can use it. Sessions
//! share a part of the memory; without space, a client gets the session id 0 and keeps sending full requests.

use super::wanted::WantedPartitions;
use laminarmq_broker_node::limits::SHARE_SESSIONS_RESERVE;
use laminarmq_broker_services::{NodeContext, TopicRef};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::fetch::{FetchRequest, FetchTopic};
use std::collections::hash_map::{Entry, HashMap};
use std::fmt;
use std::mem::take;
use std::sync::{Arc, Mutex};
use tokio::sync::OwnedSemaphorePermit;

/// The epoch of a full request that asks for a new session.
const NEW: i32 = 0;
/// The epoch of a full request without a session.
const NONE: i32 = -1;
/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 13;

/// The partitions of a session, or of a single fetch.
pub(super) struct Session {
    pub(super) partitions: WantedPartitions,
    lease: Option<Lease>,
}

/// What a session has beyond a single fetch.
struct Lease {
    id: i32,
    next_epoch: i32,
    has_topic_ids: bool,
    slots: HashMap<(Arc<TopicRef>, i32), usize>,
    memory: OwnedSemaphorePermit,
}

impl Session {
    /// Moves the partitions of the request into the session that it continues or starts. After an error there is no session.
    pub(super) fn resume(
        node: &NodeContext,
        before: Option<Self>,
        request: &mut FetchRequest,
        version: i16,
    ) -> Result<Self, ErrorCode> {
        let has_topic_ids = version >= TOPIC_IDS_FROM;
        if let epoch @ (NEW | NONE) = request.session_epoch {
            drop(before);
            let lease = (epoch == NEW)
                .then(|| Lease::new(node, has_topic_ids))
                .flatten();
            let mut session = Self {
                partitions: WantedPartitions::new(),
                lease,
            };
            session.add(take(&mut request.topics));
            session.charge(node);
            return Ok(session);
        }
        let mut session = before
            .filter(|it| it.id() == request.session_id)
            .ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let lease = session
            .lease
            .as_mut()
            .expect("only sessions with a lease are kept");
        if request.session_epoch != lease.next_epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if has_topic_ids != lease.has_topic_ids {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        lease.next_epoch = lease.next_epoch.checked_add(1).unwrap_or(1);
        for forgotten in take(&mut request.forgotten_topics_data) {
            let topic = Arc::new(TopicRef::new(forgotten.topic, forgotten.topic_id));
            let slots = forgotten
                .partitions
                .iter()
                .filter_map(|it| lease.slots.remove(&(Arc::clone(&topic), *it)));
            slots.for_each(|slot| session.partitions.remove(slot));
        }
        session.add(take(&mut request.topics));
        session.charge(node);
        if session.lease.is_some() {
            Ok(session)
        } else {
            Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        }
    }

    /// 0 for a single fetch.
    pub(super) fn id(&self) -> i32 {
        self.lease.as_ref().map_or(0, |it| it.id)
    }

    fn add(&mut self, topics: Vec<FetchTopic>) {
        for FetchTopic {
            topic,
            topic_id,
            partitions,
        } in topics
        {
            let topic = Arc::new(TopicRef::new(topic, topic_id));
            for wanted in partitions {
                match self
                    .lease
                    .as_mut()
                    .map(|it| it.slots.entry((Arc::clone(&topic), wanted.partition)))
                {
                    Some(Entry::Occupied(slot)) => self.partitions.update(*slot.get(), wanted),
                    Some(Entry::Vacant(slot)) => {
                        _ = slot.insert(self.partitions.add(&topic, wanted));
                    }
                    None => _ = self.partitions.add(&topic, wanted),
                }
            }
        }
    }

    /// Takes memory for new partitions, or ends the lease.
    fn charge(&mut self, node: &NodeContext) {
        let Some(lease) = &mut self.lease else { return };
        let missing = self
            .partitions
            .bytes()
            .saturating_sub(lease.memory.num_permits());
        if missing > 0 {
            match reserve(node, missing) {
                Some(more) => lease.memory.merge(more),
                None => self.lease = None,
            }
        }
    }
}

fn reserve(node: &NodeContext, bytes: usize) -> Option<OwnedSemaphorePermit> {
    let for_share_sessions = (node.memory.session_bytes / SHARE_SESSIONS_RESERVE) as usize;
    if bytes
        > node
            .budgets
            .session_bytes
            .available_permits()
            .saturating_sub(for_share_sessions)
    {
        return None;
    }
    Arc::clone(&node.budgets.session_bytes)
        .try_acquire_many_owned(u32::try_from(bytes).ok()?)
        .ok()
}

impl Lease {
    fn new(node: &NodeContext, has_topic_ids: bool) -> Option<Self> {
        let [a, b, c, d, ..] = node.env.next_bytes16();
        let id = (i32::from_le_bytes([a, b, c, d]) & i32::MAX).max(1);
        Some(Self {
            id,
            next_epoch: 1,
            has_topic_ids,
            slots: HashMap::new(),
            memory: reserve(node, 0)?,
        })
    }
}

/// The session of a connection between its fetches, which run one at a time.
#[derive(Default)]
pub(crate) struct SessionSlot(Mutex<Option<Box<Session>>>);

impl SessionSlot {
    pub(super) fn take(&self) -> Option<Session> {
        self.0
            .lock()
            .expect("no holder panics")
            .take()
            .map(|it| *it)
    }

    pub(super) fn keep(&self, session: Session) {
        if session.lease.is_some() {
            *self.0.lock().expect("no holder panics") = Some(Box::new(session));
        }
    }
}

impl fmt::Debug for SessionSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionSlot").finish_non_exhaustive()
    }
}
