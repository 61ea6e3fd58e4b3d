//! The quotas of one connection.
//!
//! - A request is served and charged to its bucket. The connection's next *turn* is when the debt of that moment is repaid.
//! - A response has the time that is left until then, up to a limit. The broker waits until the same moment,
//!   so a client that waits itself is not delayed twice, and one that does not gains nothing.
//! - A produce request waits for its turn unread, so it holds no memory. It is dropped once its client must have aborted it.
//! - The *patience* of a produce request is the wait that its client tolerates. After that, it is served up to [`TURN_ADVANCE_MAX`]
//!   before its turn.
//! - A new connection has no turn: it waits for the debt of its bucket. It is served after its patience, unless the debt exceeds
//!   [`NEW_CONNECTION_ADVANCE_MAX`]. An advance stays in the debt, so a client gains it only once.
//! - A produce request that is dropped costs nothing, because its client sends it again.
//! - Only the time in which a handler runs counts as the time of a request, not the time in which it waits.

use super::is_on;
use super::quota::{measure, sleep, user_of};
use crate::security::limits::throttles::{
    FETCH_QUOTA_TIME, NEW_CONNECTION_ADVANCE_MAX, PRODUCE_THROTTLE_MAX, PRODUCER_PATIENCE_MAX,
    PRODUCER_PATIENCE_MIN, QUOTA_RECHECK_INTERVAL, TURN_ADVANCE_MAX, UNREAD_WAIT_MAX,
};
use crate::{NodeContext, Origin, RequestContext};

use laminarmq_kafka::ApiKey;
use laminarmq_metadata::throttle::{Allowance, throttle_max};
use laminarmq_metadata::{QuotaKey, Quotas};

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Shared by the reader and the writer of a connection. It is empty until the cluster has a quota.
#[derive(Debug, Default)]
pub struct Meter(Mutex<Option<Box<Client>>>);

/// How many bytes of records a fetch may return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchBytes {
    Any,
    /// Or one batch, if that is larger.
    AtMost(i32),
    /// The response has only a throttle time.
    None,
}

/// The bytes that a produce request was charged. They are refunded unless [`Self::keep`] is called.
#[must_use]
pub struct Charge<'a> {
    node: &'a NodeContext,
    /// `None` if there is nothing to refund.
    allowance: Option<Allowance>,
    bytes: f64,
}

impl Charge<'_> {
    /// Call this once the request is certain to be served.
    pub fn keep(mut self) {
        self.allowance = None;
    }
}

impl Drop for Charge<'_> {
    fn drop(&mut self) {
        if let Some(allowance) = &self.allowance {
            let mut buckets = self.node.security.throttles.buckets();
            buckets.refund(allowance, self.bytes, self.node.env.monotonic());
        }
    }
}

/// The result of an attempt to charge a produce request.
enum Attempt {
    /// It was not charged, and cannot be before this time has passed.
    Early(Duration),
    /// It was charged, and is read after `wait`.
    Charged {
        allowance: Allowance,
        wait: Duration,
    },
}

#[derive(Debug, Default)]
struct Client {
    /// What the allowances were found for.
    quotas: Weak<Quotas>,
    user: Arc<str>,
    client_id: String,
    /// In the order of [`QuotaKey::ALL`].
    lanes: [Lane; 3],
}

/// The state for one key. Times are by the monotonic clock.
#[derive(Debug, Default)]
struct Lane {
    allowance: Option<Allowance>,
    /// `None` if the connection has not used this bucket.
    turn: Option<Duration>,
    /// The end of the throttle time.
    until: Duration,
}

/// A lane with a quota, at one moment.
struct Account<'a> {
    node: &'a NodeContext,
    key: QuotaKey,
    allowance: &'a Allowance,
    turn: &'a mut Option<Duration>,
    until: &'a mut Duration,
    now: Duration,
}

impl Account<'_> {
    fn charge(&self, amount: f64) -> Duration {
        let mut buckets = self.node.security.throttles.buckets();
        buckets.charge(self.allowance, amount, self.now)
    }

    /// The time until the connection's turn, which comes earlier if the quota was raised.
    fn wait(&self) -> Duration {
        match self.turn.map(|turn| turn.saturating_sub(self.now)) {
            Some(Duration::ZERO) => Duration::ZERO,
            left => self.charge(0.0).min(left.unwrap_or(Duration::MAX)),
        }
    }

    /// Charges a produce request if it is due. `patience` is what is left of it. A new connection is charged before its wait, so that
    /// new connections see each other.
    fn try_charge(&mut self, bytes: f64, patience: Duration) -> Attempt {
        let wait = self.wait();
        let tolerated = wait.min(patience);
        let (before_charge, after_charge) = match self.turn {
            Some(_) => (
                tolerated.max(wait.saturating_sub(TURN_ADVANCE_MAX)),
                Duration::ZERO,
            ),
            None => (wait.saturating_sub(NEW_CONNECTION_ADVANCE_MAX), tolerated),
        };
        if !before_charge.is_zero() {
            return Attempt::Early(before_charge);
        }
        self.throttle(self.charge(bytes));
        Attempt::Charged {
            allowance: self.allowance.clone(),
            wait: after_charge,
        }
    }

    /// Sets the next turn. A producer receives a longer time, because a request that it sent earlier would wait unread, and time out.
    fn throttle(&mut self, debt: Duration) {
        *self.turn = Some(self.now + debt);
        *self.until = self.now
            + match self.key {
                QuotaKey::Produce => debt.min(PRODUCE_THROTTLE_MAX),
                QuotaKey::Consume | QuotaKey::Request => debt.min(throttle_max(self.key)),
            };
    }
}

impl Client {
    fn lane(&mut self, key: QuotaKey) -> &mut Lane {
        &mut self.lanes[key as usize - 1]
    }

    /// Finds the allowances again, if the quotas or the names have changed.
    fn update(&mut self, context: RequestContext<'_>, user: &Arc<str>) {
        let quotas = {
            let image = context.node.image.borrow();
            let quotas = &image.security().quotas;
            let is_same = self.user == *user && self.client_id == context.client_id;
            if is_same && self.quotas.as_ptr() == Arc::as_ptr(quotas) {
                return;
            }
            Arc::clone(quotas)
        };
        for key in QuotaKey::ALL {
            let found = Allowance::find(&quotas, key, user, context.client_id);
            let lane = self.lane(key);
            let both = lane.allowance.as_ref().zip(found.as_ref());
            if !both.is_some_and(|(old, new)| old.shares_bucket_with(new)) {
                *lane = Lane::default();
            }
            lane.allowance = found;
        }
        self.quotas = Arc::downgrade(&quotas);
        self.user = Arc::clone(user);
        context.client_id.clone_into(&mut self.client_id);
    }
}

/// A delay of these would end sessions and logins.
fn is_exempt(api: ApiKey) -> bool {
    use ApiKey::{ApiVersions, Heartbeat, SaslAuthenticate, SaslHandshake};
    matches!(
        api,
        ApiVersions | Heartbeat | SaslHandshake | SaslAuthenticate
    )
}

impl Meter {
    /// Runs before a request other than a produce request is read, and waits for its turn.
    pub async fn admit(&self, context: RequestContext<'_>, api: ApiKey) {
        if !is_exempt(api) {
            self.admit_request(context).await;
        }
    }

    /// Runs before a produce request of `length` bytes is read, and waits for its turn. `stated_timeout` is the one in the request.
    /// Returns `None` if the request must be dropped. The charge borrows only `node`, so that it can outlive the context.
    pub async fn admit_produce<'a>(
        &self,
        node: &'a NodeContext,
        context: RequestContext<'_>,
        length: usize,
        stated_timeout: Duration,
    ) -> Option<Charge<'a>> {
        // The other half is left for the replicas, and for the requests that the client has sent after this one.
        let patience = (stated_timeout / 2).clamp(PRODUCER_PATIENCE_MIN, PRODUCER_PATIENCE_MAX);
        let began = Instant::now();
        self.admit_request(context).await;
        let mut charge = Charge {
            node,
            allowance: None,
            bytes: length as f64,
        };
        while began.elapsed() < UNREAD_WAIT_MAX {
            let patience = patience.saturating_sub(began.elapsed());
            let attempt = self.with(context, QuotaKey::Produce, |mut quota| {
                quota.try_charge(charge.bytes, patience)
            });
            match attempt {
                Some(Attempt::Early(wait)) if !*context.node.stopping.borrow() => {
                    // The quota may be raised, or another request may be refunded.
                    sleep(context.node, wait.min(QUOTA_RECHECK_INTERVAL)).await;
                }
                Some(Attempt::Charged { allowance, wait }) => {
                    charge.allowance = Some(allowance);
                    sleep(context.node, wait).await;
                    return Some(charge);
                }
                Some(Attempt::Early(_)) | None => return Some(charge),
            }
        }
        None
    }

    /// Waits for the quota on the time of requests.
    pub async fn admit_request(&self, context: RequestContext<'_>) {
        let key = QuotaKey::Request;
        if is_on(context.node)
            && let Some(wait) = self.with(context, key, |it| it.wait())
        {
            sleep(context.node, wait.min(throttle_max(key))).await;
            self.with(context, key, |mut quota| {
                quota.throttle(quota.charge(0.0).min(throttle_max(key)));
            });
        }
    }

    /// Runs before a fetch, which may have been read before the previous one was charged. Waits for the throttle time of that
    /// one, or for `interrupted`.
    pub async fn admit_fetch(
        &self,
        context: RequestContext<'_>,
        interrupted: impl Future<Output = ()>,
    ) -> FetchBytes {
        if !is_on(context.node) {
            return FetchBytes::Any;
        }
        let key = QuotaKey::Consume;
        let left = self.with(context, key, |quota| {
            quota.wait().min(quota.until.saturating_sub(quota.now))
        });
        if let Some(left) = left.filter(|it| !it.is_zero()) {
            let _ = timeout(left, interrupted).await;
        }
        let bytes = self.with(context, key, |mut quota| match quota.wait() {
            Duration::ZERO => {
                let bytes = quota.allowance.per_second() * FETCH_QUOTA_TIME.as_secs_f64();
                #[expect(clippy::cast_possible_truncation, reason = "it saturates")]
                let bytes = bytes as i32;
                FetchBytes::AtMost(bytes.max(1))
            }
            wait => {
                quota.throttle(wait);
                FetchBytes::None
            }
        });
        bytes.unwrap_or(FetchBytes::Any)
    }

    /// Charges the records of a fetch.
    pub fn fetched(&self, context: RequestContext<'_>, bytes: impl FnOnce() -> u64) {
        if is_on(context.node) {
            self.with(context, QuotaKey::Consume, |mut quota| {
                quota.throttle(quota.charge(bytes() as f64));
            });
        }
    }

    /// Runs a handler, and charges its time. The following request is throttled for it.
    #[inline]
    pub async fn timed<F: Future>(
        &self,
        context: RequestContext<'_>,
        api: ApiKey,
        handler: Pin<&mut F>,
    ) -> F::Output {
        let key = QuotaKey::Request;
        if !is_on(context.node) || is_exempt(api) || self.with(context, key, |_| ()).is_none() {
            return handler.await;
        }
        let (output, spent) = measure(context.node, handler).await;
        self.with(context, key, |it| it.charge(spent.as_secs_f64()));
        output
    }

    /// Returns the throttle time for a response that is about to be sent, and counts it.
    #[inline]
    pub fn throttle_time_ms(&self, node: &NodeContext, api: ApiKey) -> i32 {
        if !is_on(node) || is_exempt(api) {
            return 0;
        }
        let keys: &[QuotaKey] = match api {
            ApiKey::Produce => &[QuotaKey::Request, QuotaKey::Produce],
            ApiKey::Fetch | ApiKey::ShareFetch => &[QuotaKey::Request, QuotaKey::Consume],
            _ => &[QuotaKey::Request],
        };
        let left = self.left(node, keys);
        if !left.is_zero() {
            node.metrics.security.throttled_responses.inc();
        }
        i32::try_from(left.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX)
    }

    /// The longest remaining throttle time of these keys.
    fn left(&self, node: &NodeContext, keys: &[QuotaKey]) -> Duration {
        let mut client = self.client();
        let until = (client.as_mut())
            .and_then(|client| keys.iter().map(|key| client.lane(*key).until).max());
        match until {
            None | Some(Duration::ZERO) => Duration::ZERO,
            Some(until) => until.saturating_sub(node.env.monotonic()),
        }
    }

    /// Returns `None` if the caller has no such quota.
    fn with<T>(
        &self,
        context: RequestContext<'_>,
        key: QuotaKey,
        action: impl FnOnce(Account<'_>) -> T,
    ) -> Option<T> {
        let user = user_of(context.caller)?;
        // The node that has received the HTTP request charges its bytes.
        if key != QuotaKey::Request
            && matches!(
                context.caller.origin,
                Origin::Http { .. } | Origin::Relayed { .. }
            )
        {
            return None;
        }
        let mut client = self.client();
        let client = client.get_or_insert_default();
        client.update(context, user);
        let lane = client.lane(key);
        Some(action(Account {
            node: context.node,
            key,
            allowance: lane.allowance.as_ref()?,
            turn: &mut lane.turn,
            until: &mut lane.until,
            now: context.node.env.monotonic(),
        }))
    }

    fn client(&self) -> MutexGuard<'_, Option<Box<Client>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
