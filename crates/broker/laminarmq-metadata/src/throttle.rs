//! Measures clients against their quotas, with token buckets. The caller supplies the time.
//!
//! - Each key has its own [`Allowance`], from the first entity with that key in Kafka's order of precedence.
//! - Clients share a bucket if they agree in the parts that this entity has. A default gives each name its own bucket.
//! - A bucket is forgotten only when it is full, that is equal to a new one. So no client can erase a debt.
//! - The number of buckets is bounded. A user with too many client ids gets one bucket for the further ones.

use crate::{QuotaEntity, QuotaKey, QuotaName, Quotas};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A full bucket holds the rate of this time.
const BURST: Duration = Duration::from_secs(1);

/// Maximum number of buckets for client ids that only a default matches, and likewise for such users.
const BUCKETS_MAX: usize = 10_000;

/// Maximum number of buckets that one user opens by client ids that only a default matches.
const USER_BUCKETS_MAX: usize = 2000;

/// Client ids that only a default matches share a bucket if this many bytes are equal.
const CLIENT_ID_BYTES_MAX: usize = 256;

/// Minimum time between two searches for full buckets.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// The longest throttle time of a key. It is below the default request timeout of most clients, 30 seconds; for the time of
/// requests, which the connections to coordinators use too, it is far below a session timeout.
pub fn throttle_max(key: QuotaKey) -> Duration {
    match key {
        QuotaKey::Produce | QuotaKey::Consume => Duration::from_secs(20),
        QuotaKey::Request => Duration::from_secs(1),
    }
}

/// The debt beyond this time is forgiven.
fn debt_max(key: QuotaKey) -> Duration {
    match key {
        QuotaKey::Produce | QuotaKey::Consume => Duration::from_secs(3600),
        QuotaKey::Request => Duration::from_secs(10),
    }
}

/// Whose bucket it is, in one part of an entity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    All,
    Named(Arc<str>),
    /// Those for whom the table had no space.
    Rest,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Account {
    key: QuotaKey,
    user: Holder,
    client_id: Holder,
}

/// What bounds the number of buckets of a kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// There is one per quota.
    Configured,
    /// There is one per user, whose name needs a login.
    PerUser,
    /// There is one per client id, which clients choose freely.
    PerClientId,
}

/// The quota of a client for one key.
#[derive(Debug, Clone, PartialEq)]
pub struct Allowance {
    account: Account,
    kind: Kind,
    user: Arc<str>,
    per_second: f64,
}

impl Allowance {
    /// Returns `None` if the client has no limit.
    pub fn find(quotas: &Quotas, key: QuotaKey, user: &Arc<str>, client_id: &str) -> Option<Self> {
        let names = |name: Arc<str>| [Some(QuotaName::Exact(name)), Some(QuotaName::Default), None];
        let client_ids = names(client_id.into());
        let mut entities = names(Arc::clone(user)).into_iter().flat_map(|user| {
            let entity = move |client_id| QuotaEntity {
                user: user.clone(),
                client_id,
            };
            client_ids.clone().map(entity)
        });
        let (value, entity) = entities.find_map(|it| Some((*quotas.get(&it)?.get(&key)?, it)))?;
        let kind = match (&entity.user, &entity.client_id) {
            (_, Some(QuotaName::Default)) => Kind::PerClientId,
            (Some(QuotaName::Default), _) => Kind::PerUser,
            _ => Kind::Configured,
        };
        let account = Account {
            key,
            user: (entity.user).map_or(Holder::All, |_| Holder::Named(Arc::clone(user))),
            client_id: match entity.client_id {
                None => Holder::All,
                Some(QuotaName::Exact(name)) => Holder::Named(name),
                Some(QuotaName::Default) => Holder::Named(start_of(client_id).into()),
            },
        };
        let per_second = match key {
            QuotaKey::Produce | QuotaKey::Consume => value.get(),
            QuotaKey::Request => (value.get() / 100.0).max(f64::MIN_POSITIVE),
        };
        Some(Self {
            account,
            kind,
            user: Arc::clone(user),
            per_second,
        })
    }

    /// In bytes, or for [`QuotaKey::Request`] in seconds. It is finite and above zero.
    pub fn per_second(&self) -> f64 {
        self.per_second
    }

    pub fn shares_bucket_with(&self, other: &Self) -> bool {
        self.account == other.account
    }
}

fn start_of(client_id: &str) -> &str {
    let mut ends = (0..=client_id.len().min(CLIENT_ID_BYTES_MAX)).rev();
    ends.find_map(|end| client_id.get(..end)).unwrap_or("")
}

#[derive(Debug)]
struct Bucket {
    /// Negative for a debt. It is not kept as a time, so that a higher quota repays it sooner.
    tokens: f64,
    /// When `tokens` was computed.
    at: Duration,
    per_second: f64,
    kind: Kind,
    opened_by: Arc<str>,
}

impl Bucket {
    fn capacity(&self) -> f64 {
        self.per_second * BURST.as_secs_f64()
    }

    fn refill(&mut self, now: Duration) {
        let earned = self.per_second * now.saturating_sub(self.at).as_secs_f64();
        self.tokens = (self.tokens + earned).min(self.capacity());
        self.at = self.at.max(now);
    }
}

/// The buckets of one node.
#[derive(Debug, Default)]
pub struct Buckets {
    buckets: BTreeMap<Account, Bucket>,
    /// Numbers of the buckets of [`Kind::PerUser`] and [`Kind::PerClientId`].
    per_user: usize,
    per_client_id: usize,
    /// The latter by the user who opened them. No count is zero.
    opened: BTreeMap<Arc<str>, usize>,
    swept: Duration,
}

impl Buckets {
    /// Takes `amount`, in the unit of [`Allowance::per_second`], and returns the time until the bucket has no debt.
    pub fn charge(&mut self, allowance: &Allowance, amount: f64, now: Duration) -> Duration {
        debug_assert!(amount.is_finite() && amount >= 0.0);
        self.change(allowance, amount, now)
    }

    /// Returns the `amount` of a request that was dropped. A bucket with a very high debt keeps it: other charges may have been
    /// forgiven because of it, and those would then be free.
    pub fn refund(&mut self, allowance: &Allowance, amount: f64, now: Duration) {
        if self.debt(allowance, now) < debt_max(allowance.account.key) / 2 {
            self.change(allowance, -amount, now);
        }
    }

    /// Adds `amount` to the debt, and returns the time until it is repaid.
    fn change(&mut self, allowance: &Allowance, amount: f64, now: Duration) -> Duration {
        if now >= self.swept + SWEEP_EVERY {
            self.sweep(now);
        }
        let bucket = match self.buckets.get_mut(&allowance.account) {
            Some(bucket) => bucket,
            None => self.open(allowance, now),
        };
        bucket.per_second = allowance.per_second;
        bucket.refill(now);
        let debt_max = debt_max(allowance.account.key).as_secs_f64();
        bucket.tokens =
            (bucket.tokens - amount).clamp(-debt_max * bucket.per_second, bucket.capacity());
        Duration::from_secs_f64(
            (-bucket.tokens / bucket.per_second)
                .clamp(0.0, debt_max)
                .abs(),
        )
    }

    /// Returns the time until the bucket has no debt.
    pub fn debt(&mut self, allowance: &Allowance, now: Duration) -> Duration {
        self.charge(allowance, 0.0, now)
    }

    /// Returns a new bucket, or a shared one if there is no space.
    fn open(&mut self, allowance: &Allowance, now: Duration) -> &mut Bucket {
        let mut account = allowance.account.clone();
        let mut kind = allowance.kind;
        let user = &allowance.user;
        let opened = self.opened.get(user).copied().unwrap_or(0);
        let is_full = opened >= USER_BUCKETS_MAX || self.per_client_id >= BUCKETS_MAX;
        if kind == Kind::PerClientId && is_full {
            (account.user, account.client_id) = (Holder::Named(Arc::clone(user)), Holder::Rest);
            kind = Kind::PerUser;
        }
        let is_full = self.per_user >= BUCKETS_MAX && !self.buckets.contains_key(&account);
        if kind == Kind::PerUser && is_full {
            (account.user, account.client_id) = (Holder::Rest, Holder::Rest);
            kind = Kind::Configured;
        }
        self.buckets.entry(account).or_insert_with(|| {
            match kind {
                Kind::Configured => {}
                Kind::PerUser => self.per_user += 1,
                Kind::PerClientId => {
                    self.per_client_id += 1;
                    self.opened.insert(Arc::clone(user), opened + 1);
                }
            }
            Bucket {
                tokens: allowance.per_second * BURST.as_secs_f64(),
                at: now,
                per_second: allowance.per_second,
                kind,
                opened_by: Arc::clone(user),
            }
        })
    }

    /// Forgets the buckets that are full.
    fn sweep(&mut self, now: Duration) {
        self.swept = now;
        self.buckets.retain(|_, bucket| {
            bucket.refill(now);
            if bucket.tokens < bucket.capacity() {
                return true;
            }
            match bucket.kind {
                Kind::Configured => {}
                Kind::PerUser => self.per_user -= 1,
                Kind::PerClientId => {
                    self.per_client_id -= 1;
                    let opened = self.opened.get_mut(&bucket.opened_by);
                    *opened.expect("each such bucket is counted") -= 1;
                }
            }
            false
        });
        self.opened.retain(|_, opened| *opened > 0);
    }
}

#[cfg(test)]
mod tests;
