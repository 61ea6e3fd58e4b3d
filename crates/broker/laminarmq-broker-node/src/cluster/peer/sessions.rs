//! The current connections from other nodes: one per node and lane.
//!
//! - A new connection replaces the previous one of the same process, whose loss may not have been detected.
//! - Only one process can have the id of a node. While it sends frames, another process is rejected. If only one of the two
//!   has the registered data directory of the node, that one is accepted.

use super::NodeId;
use super::handshake::{HandshakeError, Process};
use crate::limits::PEER_LINKS_MAX;
use laminarmq_shard::envelope::Lane;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;

/// Number of handshake errors that are remembered, so that each is logged once.
const COMPLAINTS_KEPT: usize = 32;

/// A node and one of its lanes.
type Place = (NodeId, Lane);

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    open: Mutex<Open>,
    complaints: Mutex<VecDeque<String>>,
}

#[derive(Debug, Default)]
struct Open {
    last: u64,
    by_place: HashMap<Place, Registered>,
}

#[derive(Debug)]
struct Registered {
    number: u64,
    caller: Caller,
    last_frame: LastFrame,
    /// Dropping it closes the connection.
    _keep: oneshot::Sender<()>,
}

/// The process that opened a connection.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    /// `None`: its version does not send it.
    pub(super) process: Option<Process>,
    pub(super) address: SocketAddr,
}

impl Caller {
    fn is_other_process(&self, other: &Self) -> bool {
        let runs = self.process.as_ref().zip(other.process.as_ref());
        runs.is_some_and(|(one, two)| one.run != two.run)
    }
}

/// When the latest frame of a connection arrived, in milliseconds of the monotonic clock.
#[derive(Debug, Clone)]
pub(super) struct LastFrame(Arc<AtomicU64>);

impl LastFrame {
    pub(super) fn set(&self, now: Duration) {
        self.0
            .store(laminarmq_types::time::millis(now), Ordering::Relaxed);
    }

    fn age(&self, now: Duration) -> Duration {
        let at = Duration::from_millis(self.0.load(Ordering::Relaxed));
        now.saturating_sub(at)
    }
}

/// Registration of a connection. Dropping it removes the registration.
pub(super) struct Session {
    pub(super) place: Place,
    number: u64,
    pub(super) last_frame: LastFrame,
    /// Completes when another connection replaces this one.
    pub(super) replaced: oneshot::Receiver<()>,
    sessions: Arc<Sessions>,
}

impl Sessions {
    /// Registers a connection. `timeout`: a process that sends no frame for this time has ended. `is_registered` returns
    /// whether a data directory is the registered one of the node.
    pub(super) fn enter(
        sessions: &Arc<Self>,
        place: Place,
        caller: Caller,
        now: Duration,
        timeout: Duration,
        is_registered: impl Fn(&str) -> bool,
    ) -> Result<Session, HandshakeError> {
        let has_registered = |caller: &Caller| {
            let process = caller.process.as_ref();
            process.is_some_and(|process| is_registered(&process.directory))
        };
        let mut open = sessions.open.lock().expect("no holder panics");
        let is_rival =
            |at: &Place, it: &Registered| at.0 == place.0 && it.caller.is_other_process(&caller);
        let running = open
            .by_place
            .iter()
            .find(|(at, it)| is_rival(at, it) && it.last_frame.age(now) < timeout);
        if let Some((_, it)) = running
            && (has_registered(&it.caller) || !has_registered(&caller))
        {
            return Err(HandshakeError::duplicate(place.0, it.caller.address));
        }
        open.by_place.retain(|at, it| !is_rival(at, it));
        if !open.by_place.contains_key(&place) && open.by_place.len() >= PEER_LINKS_MAX {
            return Err(HandshakeError::busy());
        }
        open.last += 1;
        let number = open.last;
        let (keep, replaced) = oneshot::channel();
        let last_frame = LastFrame(Arc::default());
        last_frame.set(now);
        let registered = Registered {
            number,
            caller,
            last_frame: last_frame.clone(),
            _keep: keep,
        };
        open.by_place.insert(place, registered);
        drop(open);
        Ok(Session {
            place,
            number,
            last_frame,
            replaced,
            sessions: Arc::clone(sessions),
        })
    }

    pub(super) fn is_new_complaint(&self, error: &HandshakeError) -> bool {
        let mut complaints = self.complaints.lock().expect("no holder panics");
        if complaints.contains(&error.text) {
            return false;
        }
        complaints.truncate(COMPLAINTS_KEPT - 1);
        complaints.push_front(error.text.clone());
        true
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let mut open = self.sessions.open.lock().expect("no holder panics");
        let ours = open.by_place.get(&self.place);
        if ours.is_some_and(|it| it.number == self.number) {
            open.by_place.remove(&self.place);
        }
    }
}

#[cfg(test)]
mod tests;
