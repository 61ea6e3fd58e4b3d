//! Seats for connections that have not finished their TLS handshake or their login, or that wait at the limit of connections. They have a limit of their own, so they
//! never replace or delay a connection that has.
//!
//! If all seats are taken, a new connection replaces one of the addresses with the most seats: the one whose time to make its
//! next step has been over longest. If all are still within their time, it waits. So a crowd of good clients is queued instead
//! of replacing itself, and a good client gets through a flood from its own address.

use crate::limits::PLACE_GRACE;
use crate::limits::security::logins::{
    LOGIN_STEPS_MAX, SILENT_GRACE, STEP_GRACE, VERIFICATION_WAIT_MAX,
};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// Interval at which a connection that waits for a seat looks for one to replace.
const LOOK_EVERY: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub struct Lobby {
    seats: Arc<Semaphore>,
    guests: Mutex<Guests>,
}

#[derive(Debug, Default)]
struct Guests {
    last: u64,
    /// Oldest first, without those that were asked to leave.
    by_number: BTreeMap<u64, Guest>,
    per_address: HashMap<IpAddr, usize>,
}

#[derive(Debug)]
struct Guest {
    address: IpAddr,
    safe_until: Instant,
    steps: u32,
    leave: Arc<Notify>,
}

/// What a connection in the lobby waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    ForClient,
    ForBroker,
    /// The node has reached its limit of connections.
    ForPlace,
    /// Its login has failed.
    ToClose,
}

/// Dropping it frees the seat.
#[derive(Debug)]
pub struct Seat {
    number: u64,
    leave: Arc<Notify>,
    lobby: Arc<Lobby>,
    _permit: OwnedSemaphorePermit,
}

impl Lobby {
    pub(super) fn new(seats: usize) -> Arc<Self> {
        Arc::new(Self {
            seats: Arc::new(Semaphore::new(seats)),
            guests: Mutex::default(),
        })
    }

    pub async fn enter(self: &Arc<Self>, address: IpAddr) -> Seat {
        let permit = self.free_seat().await;
        let leave = Arc::new(Notify::new());
        let number = self.guests().add(Guest {
            address: address.to_canonical(),
            safe_until: Instant::now() + SILENT_GRACE,
            steps: 0,
            leave: Arc::clone(&leave),
        });
        Seat {
            number,
            leave,
            lobby: Arc::clone(self),
            _permit: permit,
        }
    }

    async fn free_seat(&self) -> OwnedSemaphorePermit {
        loop {
            if let Ok(permit) = Arc::clone(&self.seats).try_acquire_owned() {
                return permit;
            }
            let is_leaving = self.guests().evict(Instant::now());
            let acquiring = Arc::clone(&self.seats).acquire_owned();
            let acquired = if is_leaving {
                Ok(acquiring.await)
            } else {
                timeout(LOOK_EVERY, acquiring).await
            };
            if let Ok(permit) = acquired {
                return permit.expect("the semaphore is never closed");
            }
        }
    }

    fn guests(&self) -> MutexGuard<'_, Guests> {
        self.guests.lock().expect("no holder panics")
    }
}

impl Guests {
    fn add(&mut self, guest: Guest) -> u64 {
        self.last += 1;
        *self.per_address.entry(guest.address).or_default() += 1;
        self.by_number.insert(self.last, guest);
        self.last
    }

    fn remove(&mut self, number: u64) -> Option<Guest> {
        let guest = self.by_number.remove(&number)?;
        let count = (self.per_address.get_mut(&guest.address)).expect("each guest is counted");
        *count -= 1;
        if *count == 0 {
            self.per_address.remove(&guest.address);
        }
        Some(guest)
    }

    /// Returns whether a connection was asked to leave.
    fn evict(&mut self, now: Instant) -> bool {
        let most = self.per_address.values().copied().max().unwrap_or(0);
        // Half of the most is enough, so that two good connections do not shield many addresses with one each.
        let may_go =
            |guest: &Guest| guest.safe_until <= now && 2 * self.per_address[&guest.address] >= most;
        let candidates = self.by_number.iter().filter(|(_, guest)| may_go(guest));
        let chosen = candidates.min_by_key(|(_, guest)| guest.safe_until);
        let number = chosen.map(|(number, _)| *number);
        let guest = number.and_then(|number| self.remove(number));
        guest.map(|it| it.leave.notify_one()).is_some()
    }
}

impl Seat {
    /// Waits until this connection must close. It must then drop its seat at once.
    pub async fn must_leave(&self) {
        self.leave.notified().await;
    }

    /// Records a step of the connection.
    pub fn waits(&self, waiting: Waiting) {
        let mut guests = self.lobby.guests();
        let Some(guest) = guests.by_number.get_mut(&self.number) else {
            return;
        };
        let grace = match waiting {
            Waiting::ForBroker => VERIFICATION_WAIT_MAX,
            Waiting::ForPlace => PLACE_GRACE,
            Waiting::ForClient if guest.steps < LOGIN_STEPS_MAX => {
                guest.steps += 1;
                STEP_GRACE
            }
            Waiting::ForClient | Waiting::ToClose => Duration::ZERO,
        };
        guest.safe_until = Instant::now() + grace;
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.lobby.guests().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    async fn full(addresses: &[u8]) -> (Arc<Lobby>, Vec<Seat>) {
        let (lobby, mut seats) = (Lobby::new(addresses.len()), Vec::new());
        for last in addresses {
            seats.push(lobby.enter([127, 0, 0, *last].into()).await);
        }
        (lobby, seats)
    }

    /// The position of the seat that is asked to leave now.
    fn evicted(lobby: &Lobby, seats: &[Seat]) -> Option<usize> {
        let mut guests = lobby.guests();
        let is_seated = |guests: &Guests, seat: &Seat| guests.by_number.contains_key(&seat.number);
        let before: Vec<_> = seats.iter().map(|it| is_seated(&guests, it)).collect();
        guests.evict(Instant::now());
        (seats.iter().zip(before)).position(|(seat, was)| was && !is_seated(&guests, seat))
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_of_the_address_with_the_most_goes() {
        let (lobby, seats) = full(&[1, 2, 2, 2, 2]).await;
        assert_eq!(evicted(&lobby, &seats), None);
        advance(SILENT_GRACE).await;
        assert_eq!(evicted(&lobby, &seats), Some(1));
        assert_eq!(evicted(&lobby, &seats), Some(2));
        drop(seats);
        assert!(lobby.guests().per_address.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_makes_progress_stays_but_not_for_ever() {
        let (lobby, seats) = full(&[1, 1, 1]).await;
        seats[0].waits(Waiting::ForBroker);
        seats[1].waits(Waiting::ForClient);
        seats[2].waits(Waiting::ToClose);
        assert_eq!(evicted(&lobby, &seats), Some(2));
        for _ in 0..LOGIN_STEPS_MAX {
            advance(STEP_GRACE / 2).await;
            assert_eq!(evicted(&lobby, &seats), None);
            seats[1].waits(Waiting::ForClient);
        }
        assert_eq!(evicted(&lobby, &seats), Some(1));
    }
}
