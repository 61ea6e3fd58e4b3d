//! One quota of a caller whose requests stand alone, as those over HTTP do. Such a client knows no throttle time, so a request is
//! either served after a short wait, or rejected before it has any effect.

use super::is_on;
use crate::security::limits::throttles::{FETCH_QUOTA_TIME, QUOTA_WAIT_MAX};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_metadata::QuotaKey;
use laminarmq_metadata::throttle::Allowance;
use laminarmq_types::access::Principal;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::time::timeout;

static ANONYMOUS: LazyLock<Arc<str>> = LazyLock::new(|| "ANONYMOUS".into());

pub struct Quota<'a> {
    node: &'a NodeContext,
    key: QuotaKey,
    /// `None`: the caller has no such limit.
    allowance: Option<Allowance>,
}

/// A request was rejected, and not charged.
#[derive(Debug, thiserror::Error)]
#[error("the quota {} is exceeded; try again in {seconds} s, or raise it with `laminarmq quota set`", key.name())]
pub struct Exceeded {
    key: QuotaKey,
    /// Until the debt is repaid, rounded up.
    pub seconds: u64,
}

impl<'a> Quota<'a> {
    pub fn of(context: RequestContext<'a>, key: QuotaKey) -> Self {
        let node = context.node;
        let user = user_of(context.caller).filter(|_| is_on(node));
        let allowance = user.and_then(|user| {
            Allowance::find(
                &node.image().security().quotas,
                key,
                user,
                context.client_id,
            )
        });
        Self {
            node,
            key,
            allowance,
        }
    }

    /// Charges the bytes of a request, and waits until the earlier ones are paid for.
    pub async fn admit(&self, bytes: usize) -> Result<(), Exceeded> {
        let Some(allowance) = &self.allowance else {
            return Ok(());
        };
        let throttles = &self.node.security.throttles;
        let debt = {
            // One lock for both steps, so that concurrent requests see each other.
            let mut buckets = throttles.buckets();
            let now = self.node.env.monotonic();
            let debt = buckets.debt(allowance, now);
            if debt <= QUOTA_WAIT_MAX {
                buckets.charge(allowance, bytes as f64, now);
            }
            debt
        };
        if !debt.is_zero() {
            self.node.metrics.security.throttled_responses.inc();
        }
        if debt > QUOTA_WAIT_MAX {
            return Err(Exceeded {
                key: self.key,
                seconds: debt.as_secs() + 1,
            });
        }
        sleep(self.node, debt).await;
        Ok(())
    }

    /// For bytes that are known only after the admission.
    pub fn charge(&self, bytes: usize) {
        self.take(bytes as f64);
    }

    /// The time until all charges are paid for.
    pub fn debt(&self) -> Duration {
        self.take(0.0)
    }

    /// How much one read may take.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate is positive, and the cast saturates"
    )]
    pub fn read_bytes_max(&self) -> usize {
        let bytes = self
            .allowance
            .as_ref()
            .map(|it| it.per_second() * FETCH_QUOTA_TIME.as_secs_f64());
        bytes.map_or(usize::MAX, |it| it.ceil() as usize)
    }

    /// Runs a handler, and charges its time.
    pub async fn timed<F: Future>(&self, handler: Pin<&mut F>) -> F::Output {
        if self.allowance.is_none() {
            return handler.await;
        }
        let (output, spent) = measure(self.node, handler).await;
        self.take(spent.as_secs_f64());
        output
    }

    fn take(&self, amount: f64) -> Duration {
        self.allowance.as_ref().map_or(Duration::ZERO, |allowance| {
            self.node.security.throttles.buckets().charge(
                allowance,
                amount,
                self.node.env.monotonic(),
            )
        })
    }
}

/// `None`: no quota applies to the caller.
pub(super) fn user_of(caller: &Caller) -> Option<&Arc<str>> {
    match &caller.principal {
        Principal::Anonymous => Some(&ANONYMOUS),
        Principal::User(name) => Some(name),
        Principal::Operator(_) | Principal::Candidate | Principal::Node(_) | Principal::Broker => {
            None
        }
    }
}

/// Also returns the time for which the handler has run, without its waits.
pub(super) async fn measure<F: Future>(
    node: &NodeContext,
    mut handler: Pin<&mut F>,
) -> (F::Output, Duration) {
    let mut spent = Duration::ZERO;
    let output = poll_fn(|task| {
        let began = node.env.monotonic();
        let polled = handler.as_mut().poll(task);
        spent += node.env.monotonic().saturating_sub(began);
        polled
    })
    .await;
    (output, spent)
}

/// A shutdown ends the wait.
pub(super) async fn sleep(node: &NodeContext, time: Duration) {
    if !time.is_zero() {
        let mut stopping = node.stopping.clone();
        // Boxed, because the state of each request would otherwise have space for the timer.
        let _ = Box::pin(timeout(time, stopping.wait_for(|stop| *stop))).await;
    }
}
