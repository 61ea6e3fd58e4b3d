//! How a connection takes memory, and says what it waits for.

use super::ALLOWANCE_BYTES;
use super::budget::{Budget, signed};
use super::holdings::{Client, Holdings};
use super::queue::Demand;
use crate::base::budget::waits::while_pending;
use crate::limits::{FRAME_AT_ONCE_BYTES, PERMIT_STEP_BYTES};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

/// The part of one client in one budget. Clones share it.
#[derive(Debug, Clone)]
pub struct Account(Arc<Shared>);

/// One count of references for both, so that the reservations of different connections write to no common one.
#[derive(Debug)]
struct Shared {
    budget: Arc<Budget>,
    holdings: Arc<Holdings>,
}

/// The accounts of a connection.
#[derive(Debug, Clone)]
pub struct Accounts {
    pub requests: Account,
    pub responses: Account,
}

/// Bytes of an account. They are released on drop.
#[derive(Debug)]
pub struct Reservation {
    account: Account,
    /// Of the allowance.
    own: usize,
    /// Of the budget.
    shared: usize,
}

/// While it exists, the memory of an account waits for something that only its client needs.
#[derive(Debug)]
pub struct Stall(Account, Cause);

#[derive(Debug, Clone, Copy)]
enum Cause {
    Client,
    /// Records, a group, a leader or replicas. The node's own disk may be a part of that time, so the account has longer.
    Dependency,
}

impl Stall {
    fn new(account: &Account, cause: Cause) -> Self {
        let stall = Self(account.clone(), cause);
        stall.count().fetch_add(1, Relaxed);
        stall
    }

    fn count(&self) -> &AtomicU32 {
        match self.1 {
            Cause::Client => &self.0.holdings().stalls,
            Cause::Dependency => &self.0.holdings().dependencies,
        }
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.count().fetch_sub(1, Relaxed);
    }
}

impl Accounts {
    /// Marks a wait for the client.
    pub fn stall(&self) -> [Stall; 2] {
        [&self.requests, &self.responses].map(|account| Stall::new(account, Cause::Client))
    }

    /// As [`Account::dependency`], for both accounts.
    pub fn dependency(&self) -> [Stall; 2] {
        [self.requests.dependency(), self.responses.dependency()]
    }

    /// As [`Account::stalled_by`], for both accounts.
    pub async fn stalled_by<F: Future>(&self, future: F) -> F::Output {
        while_pending(future, || self.stall()).await
    }

    /// Records bytes that the client has accepted.
    pub fn record_sent(&self, bytes: u64) {
        self.requests.record_progress(bytes);
        self.responses.record_progress(bytes);
    }
}

impl Account {
    /// Without a client, it is one of the node itself, which is never evicted.
    pub fn open(budget: &Arc<Budget>, client: Option<Arc<dyn Client>>) -> Self {
        Self(Arc::new(Shared {
            budget: Arc::clone(budget),
            holdings: Arc::new(Holdings {
                client,
                ..Holdings::default()
            }),
        }))
    }

    fn budget(&self) -> &Budget {
        &self.0.budget
    }

    fn holdings(&self) -> &Arc<Holdings> {
        &self.0.holdings
    }

    fn held(&self) -> usize {
        self.holdings().shared.load(Relaxed) + self.holdings().own.load(Relaxed)
    }

    /// A reservation without bytes.
    pub fn empty(&self) -> Reservation {
        Reservation {
            account: self.clone(),
            own: 0,
            shared: 0,
        }
    }

    /// Counts memory that is in use already. It may overdraw the budget.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = self.empty();
        reservation.resize(bytes);
        reservation
    }

    /// The size for a response that can be shorter. It falls with the square of the free bytes, so that many slow clients leave some.
    pub fn offer(&self) -> usize {
        let budget = self.budget();
        let nothing = self.response(0);
        let free = budget.free.load(Relaxed) - budget.required(self.holdings(), nothing);
        let fair = if budget.has_waiters_before(self.holdings()) {
            0
        } else {
            free.max(0) / 4 * free / budget.capacity
        };
        let fair = usize::try_from(fair).unwrap_or(usize::MAX);
        fair.max(ALLOWANCE_BYTES).max(self.held())
    }

    /// What the account holds counts as prepaid: it was taken for the work that needs the response, and waiting for both could block
    /// all holders. A response that is larger than half of the budget overdraws it, because it might otherwise never fit.
    fn response(&self, bytes: usize) -> Demand {
        let room = signed(bytes).min(self.budget().capacity / 2) - signed(self.held());
        Demand {
            bytes,
            room: room.max(0),
            is_continuation: false,
            is_prepaid: self.holdings().shared.load(Relaxed) > 0,
        }
    }

    /// Takes the memory of a response, if that needs no wait.
    pub fn try_take(&self, bytes: usize) -> Option<Reservation> {
        let demand = self.response(bytes);
        if demand.room == 0 {
            return Some(self.charge(bytes));
        }
        let mut reservation = self.empty();
        (reservation.try_add_own(bytes) || reservation.try_add(demand)).then_some(reservation)
    }

    /// Takes the memory of a response.
    pub async fn take(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_take(bytes) {
            return reservation;
        }
        let mut reservation = self.empty();
        reservation.wait_and_add(self.response(bytes)).await;
        reservation
    }

    /// Takes memory that the caller can do without, if half of the budget stays free.
    pub fn try_take_spare(&self, bytes: usize) -> Option<Reservation> {
        let mut reservation = self.empty();
        let demand = Demand {
            bytes,
            room: signed(bytes) + self.budget().capacity / 2,
            is_continuation: false,
            is_prepaid: false,
        };
        reservation.try_add(demand).then_some(reservation)
    }

    fn is_at_limit(&self) -> bool {
        signed(self.holdings().shared.load(SeqCst)) >= self.budget().headroom().max(1)
    }

    /// Waits while the account holds as much as one connection may.
    pub async fn wait_below_limit(&self) {
        loop {
            let released = self.holdings().below_limit.notified();
            if !self.is_at_limit() {
                return;
            }
            released.await;
        }
    }

    /// Marks a wait for records, a group, a leader or replicas.
    pub fn dependency(&self) -> Stall {
        Stall::new(self, Cause::Dependency)
    }

    /// Waits for records, a group, a leader or replicas.
    pub async fn depending_on<F: Future>(&self, future: F) -> F::Output {
        while_pending(future, || self.dependency()).await
    }

    /// Waits for the client.
    pub async fn stalled_by<F: Future>(&self, future: F) -> F::Output {
        while_pending(future, || Stall::new(self, Cause::Client)).await
    }

    /// Takes memory for a read whose response has a reservation in another account, perhaps of another node. It waits only while the
    /// budget is overdrawn, because such reservations may fill it.
    pub async fn take_for_reserved_response(&self, bytes: usize) -> Reservation {
        let mut reservation = self.empty();
        let demand = Demand {
            bytes,
            room: 0,
            is_continuation: true,
            is_prepaid: true,
        };
        if !reservation.try_add(demand) {
            reservation.wait_and_add(demand).await;
        }
        reservation
    }

    /// Records bytes that were received from the client, or sent to it.
    pub fn record_progress(&self, bytes: u64) {
        self.holdings().progress.fetch_add(bytes, Relaxed);
    }
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.own + self.shared
    }

    /// Whether it holds a part of a budget that is more than half full.
    pub fn is_scarce(&self) -> bool {
        let budget = self.account.budget();
        self.shared > 0 && budget.free.load(Relaxed) < budget.capacity / 2
    }

    /// Whether other accounts wait, or hold more than half of the budget, so that they are offered little.
    pub fn is_needed_by_others(&self) -> bool {
        let budget = self.account.budget();
        budget.has_prompt_waiters.load(Relaxed)
            || budget.has_slow_waiters.load(Relaxed)
            || budget.free.load(Relaxed) + signed(self.shared) < budget.capacity / 2
    }

    /// Adds memory for the next part of a request, of which `rest` bytes have none yet. Returns false instead of waiting.
    pub fn try_grow(&mut self, rest: usize) -> bool {
        if self.try_add_own(rest) {
            return true;
        }
        if self.shared == 0 && self.account.is_at_limit() {
            return false;
        }
        let mut demand = self.next_part(rest);
        let budget = self.account.budget();
        let is_short = budget.free.load(Relaxed) - signed(demand.bytes) < budget.capacity / 2;
        // A client that may turn out slow doubles its memory as its bytes arrive. One that is known to be slow gets whole parts, so
        // that some finish instead of all being stuck halfway.
        if is_short && !self.account.holdings().is_slow.load(Relaxed) {
            let step = self.bytes().max(PERMIT_STEP_BYTES as usize);
            demand.bytes = demand.bytes.min(step);
        }
        self.try_add(demand)
    }

    /// As [`Self::try_grow`], and waits. A caller that asks for more than its first `rest` may have to wait for an overdraft.
    pub async fn grow(&mut self, rest: usize) {
        if self.try_grow(rest) {
            return;
        }
        if self.shared == 0 {
            self.account.wait_below_limit().await;
        }
        self.wait_and_add(self.next_part(rest)).await;
    }

    fn next_part(&self, rest: usize) -> Demand {
        Demand {
            bytes: rest.min(FRAME_AT_ONCE_BYTES as usize),
            room: self.room_for(rest),
            is_continuation: self.shared > 0,
            is_prepaid: false,
        }
    }

    /// What is larger than the budget needs all of it.
    fn room_for(&self, more: usize) -> i64 {
        signed(more).min(self.account.budget().capacity - signed(self.shared))
    }

    /// Sets the size to that of memory that is in use already. It may overdraw the budget.
    pub fn resize(&mut self, bytes: usize) {
        self.resize_if(i64::MIN, bytes);
    }

    /// Sets the size if the further bytes are free, also ahead of accounts that wait.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        self.resize_if(self.room_for(bytes.saturating_sub(self.bytes())), bytes)
    }

    fn resize_if(&mut self, required: i64, bytes: usize) -> bool {
        let Some(more) = bytes.checked_sub(self.bytes()).filter(|more| *more > 0) else {
            self.release(self.bytes() - bytes);
            return true;
        };
        self.try_add_own(more) || self.add_if(required, more)
    }

    /// Moves up to `bytes` into a reservation of their own.
    pub fn split(&mut self, bytes: usize) -> Self {
        let (own, shared) = self.remove(bytes);
        Self {
            account: self.account.clone(),
            own,
            shared,
        }
    }

    /// Records that its batch cannot be written yet, because the replicas are slow. Returns whether others need the memory.
    pub fn record_backlog(&self) -> bool {
        self.account.holdings().has_backlog.store(true, Relaxed);
        self.shared > 0 && self.account.budget().is_starved.load(Relaxed)
    }

    fn try_add_own(&mut self, bytes: usize) -> bool {
        let add = |own: usize| Some(own + bytes).filter(|sum| *sum <= ALLOWANCE_BYTES);
        let own = &self.account.holdings().own;
        let is_added = own.try_update(Relaxed, Relaxed, add).is_ok();
        if is_added {
            self.own += bytes;
        }
        is_added
    }

    fn try_add(&mut self, demand: Demand) -> bool {
        let budget = self.account.budget();
        let holdings = self.account.holdings();
        let has_turn = demand.is_continuation || !budget.has_waiters_before(holdings);
        has_turn && self.add_if(budget.required(holdings, demand), demand.bytes)
    }

    fn add_if(&mut self, required: i64, bytes: usize) -> bool {
        let account = &self.account;
        let is_added = account
            .budget()
            .take_if(required, account.holdings(), bytes);
        if is_added {
            self.shared += bytes;
        }
        is_added
    }

    async fn wait_and_add(&mut self, demand: Demand) {
        let account = &self.account;
        // Boxed, so that the futures of all requests that do not wait stay small.
        let granted = Box::pin(account.budget().wait_for(account.holdings(), demand)).await;
        self.shared += granted;
    }

    /// Returns the bytes of the allowance and of the budget that it has removed, the latter first.
    fn remove(&mut self, bytes: usize) -> (usize, usize) {
        let shared = bytes.min(self.shared);
        let own = (bytes - shared).min(self.own);
        self.shared -= shared;
        self.own -= own;
        (own, shared)
    }

    fn release(&mut self, bytes: usize) {
        let (own, shared) = self.remove(bytes);
        let holdings = self.account.holdings();
        if own > 0 {
            holdings.own.fetch_sub(own, Relaxed);
        }
        if shared > 0 {
            self.account.budget().release(holdings, shared);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.shared > 0 {
            self.account.holdings().has_finished.store(true, Relaxed);
        }
        self.release(self.bytes());
    }
}
