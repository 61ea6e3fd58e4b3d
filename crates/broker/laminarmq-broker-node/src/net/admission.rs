//! Connection limit: never more clients than there are file descriptors for.
//!
//! At the limit, the connection that has been idle longest is closed; those that never sent a request are closed first.
//! A connection that has a request in progress, holds jobs, or was used within the last two seconds, is not closed: the new client
//! waits, in a seat of the lobby. Commands on the node's own machine have a few further places, so that an operator can look for the cause.

mod lobby;
mod per_address;

pub use lobby::{Seat, Waiting};
pub use per_address::{Counted, PerAddress};

use super::ClientInfo;
use crate::base::budget::Client;
use crate::base::env::pause;
use crate::limits::{
    ADMISSION_ROUND, COMMAND_PLACE_ROUNDS, IDLE_ROUNDS_MIN, WAITING_REPORT_ROUNDS,
};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Request activity of a connection, from which its idle time is derived. Updated by the connection's own tasks.
#[derive(Debug, Default)]
pub struct Activity {
    pub client: ClientInfo,
    /// Requests of which at least the first byte was received.
    begun: AtomicU64,
    /// Requests that are complete: their response was written, or they have none.
    ended: AtomicU64,
    /// `begun` at the last check.
    seen: AtomicU64,
    idle_rounds: AtomicU32,
    /// Whether the connection has been asked to close.
    leaving: AtomicBool,
    leave: Notify,
    eviction: Notify,
}

impl Client for Activity {
    fn describe(&self) -> String {
        self.client.to_string()
    }

    fn evict(&self) {
        self.eviction.notify_one();
    }
}

impl Activity {
    pub fn of_http(remote: SocketAddr) -> Self {
        Self {
            client: ClientInfo::of_http(remote),
            ..Self::default()
        }
    }

    /// Records the start of a request.
    pub fn begin(&self) {
        self.begun.fetch_add(1, Ordering::Relaxed);
    }

    /// Records the end of a request.
    pub fn end(&self) {
        self.ended.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits until this connection must close to make room for another.
    pub async fn must_leave(&self) {
        self.leave.notified().await;
    }

    /// Waits until this connection must close at once, because it is slow and others need its memory.
    pub async fn evicted(&self) {
        self.eviction.notified().await;
    }

    fn ask_to_leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
        self.leave.notify_one();
    }

    /// The number of requests that have begun.
    pub fn requests(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    /// The time since the last request ended, in whole rounds; zero while one is in progress, or the client holds jobs.
    pub fn idle_time(&self) -> Duration {
        if self.was_used() {
            return Duration::ZERO;
        }
        ADMISSION_ROUND * self.idle_rounds.load(Ordering::Relaxed)
    }

    /// Whether a request has begun since the last check, or the client is still busy.
    fn was_used(&self) -> bool {
        self.requests() != self.seen.load(Ordering::Relaxed) || self.is_busy()
    }

    fn is_busy(&self) -> bool {
        self.begun.load(Ordering::Relaxed) != self.ended.load(Ordering::Relaxed)
            || self.client.held_jobs.any()
    }

    fn look(&self) {
        let begun = self.begun.load(Ordering::Relaxed);
        let seen = self.seen.swap(begun, Ordering::Relaxed);
        if begun != seen || self.is_busy() {
            self.idle_rounds.store(0, Ordering::Relaxed);
        } else {
            self.idle_rounds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sort key for closing idle connections: the highest is closed first. `None` if the connection must not be closed.
    fn idleness(&self) -> Option<(bool, u32)> {
        let rounds = self.idle_rounds.load(Ordering::Relaxed);
        let stays =
            self.was_used() || rounds < IDLE_ROUNDS_MIN || self.leaving.load(Ordering::Relaxed);
        (!stays).then_some((self.requests() == 0, rounds))
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Admission {
    pub lobby: Arc<lobby::Lobby>,
    places: Arc<Semaphore>,
    command_places: Arc<Semaphore>,
    served: Mutex<Served>,
}

#[derive(Debug, Default)]
struct Served {
    last: u64,
    /// Ordered by age, oldest first.
    connections: BTreeMap<u64, Arc<Activity>>,
    /// The number of checks for idle connections so far.
    round: u64,
    /// The connections in the places for commands, with the round in which they began.
    commands: BTreeMap<u64, u64>,
    /// The last round in which a client had waited for longer than a connection needs to become idle.
    waited_in: Option<u64>,
}

/// A connection's share of the limit. Dropping it frees the slot for another connection.
#[derive(Debug)]
pub struct Place {
    pub activity: Arc<Activity>,
    number: u64,
    admission: Arc<Admission>,
    _permit: OwnedSemaphorePermit,
}

impl Admission {
    pub fn new(connections: usize, lobby_seats: usize, command_places: usize) -> Arc<Self> {
        Arc::new(Self {
            lobby: lobby::Lobby::new(lobby_seats),
            places: Arc::new(Semaphore::new(connections)),
            command_places: Arc::new(Semaphore::new(command_places)),
            served: Mutex::default(),
        })
    }

    /// Looks for idle connections periodically.
    pub async fn watch(self: Arc<Self>) {
        loop {
            pause(ADMISSION_ROUND).await;
            self.look();
        }
    }

    fn look(&self) {
        let mut served = self.served();
        served.round += 1;
        for activity in served.connections.values() {
            activity.look();
        }
    }

    /// Returns a place if the limit admits another connection now.
    pub fn try_enter(self: &Arc<Self>, activity: &Arc<Activity>) -> Option<Place> {
        let permit = Arc::clone(&self.places).try_acquire_owned().ok()?;
        Some(self.place(permit, Arc::clone(activity)))
    }

    /// Waits until the limit admits another connection.
    pub async fn enter(self: &Arc<Self>, activity: Arc<Activity>) -> Place {
        let began = self.served().round;
        loop {
            if let Some(place) = self.try_enter(&activity) {
                return place;
            }
            if !self.make_room() {
                self.record_wait(began);
            }
            // If no connection has been idle long enough, check again after a round.
            let acquiring = Arc::clone(&self.places).acquire_owned();
            if let Ok(permit) = timeout(ADMISSION_ROUND, acquiring).await {
                return self.place(permit.expect("the semaphore is never closed"), activity);
            }
        }
    }

    /// As [`Self::enter`], for a command on this machine. At the limit, it takes one of the places for commands.
    pub async fn enter_as_command(self: &Arc<Self>, activity: Arc<Activity>) -> Place {
        loop {
            if let Some(place) = self.try_enter(&activity) {
                return place;
            }
            let acquiring = Arc::clone(&self.command_places).acquire_owned();
            if let Ok(permit) = timeout(ADMISSION_ROUND, acquiring).await {
                let place = self.place(permit.expect("the semaphore is never closed"), activity);
                let mut served = self.served();
                let round = served.round;
                served.commands.insert(place.number, round);
                drop(served);
                return place;
            }
            if !self.make_room() {
                self.end_oldest_command();
            }
        }
    }

    /// A command that runs for long, such as a consumer, must not keep the others out.
    fn end_oldest_command(&self) {
        let served = self.served();
        if let Some((number, began)) = served.commands.first_key_value()
            && served.round - began >= COMMAND_PLACE_ROUNDS
        {
            served.connections[number].ask_to_leave();
        }
    }

    fn record_wait(&self, began: u64) {
        let mut served = self.served();
        if served.round - began > u64::from(IDLE_ROUNDS_MIN) {
            served.waited_in = Some(served.round);
        }
    }

    /// Whether a client has recently waited because all connections were in use.
    pub fn keeps_clients_waiting(&self) -> bool {
        let served = self.served();
        served
            .waited_in
            .is_some_and(|round| served.round - round <= WAITING_REPORT_ROUNDS)
    }

    fn place(self: &Arc<Self>, permit: OwnedSemaphorePermit, activity: Arc<Activity>) -> Place {
        let mut served = self.served();
        served.last += 1;
        let number = served.last;
        served.connections.insert(number, Arc::clone(&activity));
        drop(served);
        Place {
            activity,
            number,
            admission: Arc::clone(self),
            _permit: permit,
        }
    }

    /// Closes the connection that has been idle longest. Returns whether there was one.
    pub fn make_room(&self) -> bool {
        let served = self.served();
        let idle = served.connections.values();
        // If several are equally idle, the oldest is closed.
        let idle = idle.rev().filter_map(|it| Some((it.idleness()?, it)));
        let Some((_, idle)) = idle.max_by_key(|(idleness, _)| *idleness) else {
            return false;
        };
        idle.ask_to_leave();
        true
    }

    /// The number of connections that have a place.
    pub fn count(&self) -> usize {
        self.served().connections.len()
    }

    /// Returns at most `count` connections whose numbers are below `before`, with their numbers, newest first.
    pub fn newest(&self, before: u64, count: usize) -> Vec<(u64, Arc<Activity>)> {
        let served = self.served();
        let page = served.connections.range(..before).rev().take(count);
        page.map(|(number, it)| (*number, Arc::clone(it))).collect()
    }

    fn served(&self) -> MutexGuard<'_, Served> {
        self.served.lock().expect("no holder panics")
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut served = self.admission.served();
        served.connections.remove(&self.number);
        served.commands.remove(&self.number);
    }
}

#[cfg(test)]
mod tests;
