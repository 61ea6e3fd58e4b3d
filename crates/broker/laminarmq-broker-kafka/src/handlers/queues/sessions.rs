//! The share sessions of a node.
//!
//! - A session ends with the connection that has opened it, but its requests may come over any connection.
//! - One request of a member runs at a time, and a further one ends its wait for records. Closing takes its turn too, so the
//!   end of a session never releases what its successor has acquired.

use super::error::RequestError;
use super::member::Member;
use super::session::{Ending, Session};
use futures_util::future::join_all;
use laminarmq_broker_node::net::Activity;
use laminarmq_broker_services::NodeContext;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::sync::{self, Notify};

#[derive(Debug, Default)]
pub(crate) struct ShareSessions {
    /// The members that have a session or a claim.
    members: Mutex<BTreeMap<Member, Entry>>,
    connection_ended: Notify,
}

#[derive(Debug, Default)]
struct Entry {
    slot: Arc<Slot>,
    claims: usize,
    /// The connection that has opened the session, if there is a session.
    owner: Option<Weak<ShareConnection>>,
}

impl Entry {
    fn is_abandoned(&self) -> bool {
        self.owner.as_ref().is_some_and(|it| it.strong_count() == 0)
    }
}

#[derive(Debug, Default)]
struct Slot {
    session: sync::Mutex<Option<Session>>,
    contended: Notify,
}

impl ShareSessions {
    pub(crate) fn connect(self: &Arc<Self>) -> Arc<ShareConnection> {
        Arc::new(ShareConnection {
            sessions: Arc::clone(self),
            is_owner: AtomicBool::new(false),
        })
    }

    /// Closes the sessions of connections that have ended. They cannot do that themselves, because they may be cancelled.
    pub(crate) async fn close_abandoned(&self, node: &NodeContext) -> Infallible {
        loop {
            self.connection_ended.notified().await;
            let members = self.abandoned();
            join_all(members.iter().map(|it| self.close_if_abandoned(node, it))).await;
        }
    }

    fn abandoned(&self) -> Vec<Member> {
        let members = self.members();
        let abandoned = members.iter().filter(|(_, entry)| entry.is_abandoned());
        abandoned.map(|(member, _)| member.clone()).collect()
    }

    async fn close_if_abandoned(&self, node: &NodeContext, member: &Member) {
        let claim = self.claim(member);
        let mut turn = claim.turn().await;
        if claim.with_entry(|it| it.is_abandoned()) {
            turn.close(node, Ending::Lost).await;
        }
    }

    fn claim<'a>(&'a self, member: &'a Member) -> Claim<'a> {
        let mut members = self.members();
        let entry = members.entry(member.clone()).or_default();
        entry.claims += 1;
        Claim {
            sessions: self,
            member,
            slot: Arc::clone(&entry.slot),
        }
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Member, Entry>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection's access to the sessions.
#[derive(Debug)]
pub(crate) struct ShareConnection {
    sessions: Arc<ShareSessions>,
    /// Whether it has ever opened one.
    is_owner: AtomicBool,
}

impl ShareConnection {
    pub(super) fn claim<'a>(&'a self, member: &'a Member) -> Claim<'a> {
        self.sessions.claim(member)
    }
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        if *self.is_owner.get_mut() {
            self.sessions.connection_ended.notify_one();
        }
    }
}

/// Keeps the entry of a member while one of its requests waits or runs.
pub(super) struct Claim<'a> {
    sessions: &'a ShareSessions,
    member: &'a Member,
    slot: Arc<Slot>,
}

impl Claim<'_> {
    pub(super) async fn turn(&self) -> Turn<'_> {
        if let Ok(session) = self.slot.session.try_lock() {
            return Turn {
                claim: self,
                session,
            };
        }
        self.slot.contended.notify_one();
        Turn {
            claim: self,
            session: self.slot.session.lock().await,
        }
    }

    /// Completes when another request waits for its turn.
    pub(super) async fn contended(&self) {
        loop {
            self.slot.contended.notified().await;
            // The notification may have been meant for an earlier request.
            if self.with_entry(|it| it.claims > 1) {
                return;
            }
        }
    }

    fn with_entry<T>(&self, action: impl FnOnce(&mut Entry) -> T) -> T {
        action(
            self.sessions
                .members()
                .get_mut(self.member)
                .expect("a claim keeps its entry"),
        )
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut members = self.sessions.members();
        let entry = members
            .get_mut(self.member)
            .expect("a claim keeps its entry");
        entry.claims -= 1;
        if entry.claims == 0 && entry.owner.is_none() {
            members.remove(self.member);
        }
    }
}

/// Exclusive access to the session of a member.
pub(super) struct Turn<'a> {
    claim: &'a Claim<'a>,
    session: sync::MutexGuard<'a, Option<Session>>,
}

impl Turn<'_> {
    /// Closes the member's session, if it has one, and opens another.
    pub(super) async fn open(
        &mut self,
        node: &NodeContext,
        owner: &Arc<ShareConnection>,
        activity: &Arc<Activity>,
    ) -> Result<(), RequestError> {
        self.close(node, Ending::Lost).await;
        *self.session = Some(Session::new(
            &node.budgets.session_bytes,
            Arc::clone(activity),
        )?);
        owner.is_owner.store(true, Ordering::Relaxed);
        self.claim
            .with_entry(|it| it.owner = Some(Arc::downgrade(owner)));
        Ok(())
    }

    /// Returns the session for a request with this epoch.
    pub(super) fn resume(&mut self, epoch: i32) -> Result<&mut Session, RequestError> {
        let session = self.session.as_mut().ok_or(RequestError::NoSession)?;
        session.advance(epoch)?;
        Ok(session)
    }

    pub(super) async fn close(&mut self, node: &NodeContext, ending: Ending) {
        if let Some(session) = self.session.take() {
            self.claim.with_entry(|it| it.owner = None);
            session.close(node, self.claim.member, ending).await;
        }
    }
}
