//! Writes the responses of one connection, in request order.
//!
//! - Responses that are ready are written together. All of them are written before the connection waits for anything but the
//!   results of batches that arrived together with them.
//! - A fetch that waits for records (long poll) ends early when another request, other than a fetch, is queued after
//!   it. So a request that a client sends over the same connection as its fetches does not wait for their
//!   `max_wait_ms`.

use super::large_batches;
use super::login::session::SessionEnd;
use super::outgoing::{Outgoing, Received, WriteError};
use crate::handlers::produce_single::{self, Unusual};
use crate::handlers::{self, Answer, Peer, Started, Unanswerable};
use laminarmq_broker_node::base::movable::in_runtime;
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::Ending;
use std::future::{Future, poll_fn, ready};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::AsyncWrite;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

/// A request whose response is pending.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) work: Work,
    pub(super) request: Received,
}

/// A request that was started, so its position in the order of execution is fixed.
#[derive(Debug)]
pub(super) enum Work {
    /// Those of one read, with a place for each among the pending requests.
    SingleProduces(Vec<produce_single::Started>, OwnedSemaphorePermit),
    Other(Box<Started>),
    /// A request with a short response that starts once this is confirmed; see [`Outgoing::probe`].
    Probe(oneshot::Sender<()>),
    /// No request. It gets the time at which the earlier ones have their responses; see [`super::pacing`].
    Mark(oneshot::Sender<Duration>),
}

impl Queued {
    /// Waits while the queue is full. Returns false if the writer has ended.
    pub(super) async fn send_to(self, queue: &mpsc::Sender<Self>) -> bool {
        let place = match queue.try_reserve() {
            Ok(place) => Ok(place),
            Err(_) => queue.reserve().await,
        };
        place.map(|place| place.send(self)).is_ok()
    }
}

impl Work {
    /// Whether this is a fetch that may wait for records.
    fn waits_for_records(&self) -> bool {
        matches!(self, Self::Other(started) if started.waits_for_records())
    }

    /// Whether its response is in memory already, and counts for the connection.
    pub(super) fn holds_response(&self) -> bool {
        matches!(self, Self::Other(started) if started.holds_response())
    }
}

/// Writes responses until there are no more requests. Dropping `queue` makes the reader stop. `request_pending`
/// notifies the fetches of this client that another request is queued.
pub(super) async fn run<W: AsyncWrite + Unpin>(
    socket: W,
    mut queue: mpsc::Receiver<Queued>,
    context: Arc<NodeContext>,
    peer: Peer,
    request_pending: watch::Sender<bool>,
    mut session: Option<SessionEnd>,
) -> Result<(), WriteError> {
    let mut out = Outgoing::new(
        socket,
        Arc::clone(&context.metrics),
        Arc::clone(&peer.activity),
        peer.accounts.clone(),
    );
    let mut timer = Timer::default();
    let mut next = None;
    loop {
        let queued = match next.take().or_else(|| queue.try_recv().ok()) {
            Some(queued) => queued,
            None => match wait(&mut out, queue.recv()).await? {
                Some(queued) => queued,
                None => break,
            },
        };
        let Queued { work, request } = queued;
        let may_wait = work.waits_for_records();
        let added = match work {
            Work::Probe(confirm) => {
                // Boxed, so that other connections do not hold its state.
                Box::pin(out.probe()).await?;
                let _ = confirm.send(());
                continue;
            }
            Work::Mark(confirm) => {
                let _ = confirm.send(context.env.monotonic());
                continue;
            }
            Work::SingleProduces(mut run, _places) => {
                finish_run((&mut run, request), &mut out, &context, &peer, &mut timer).await?;
                continue;
            }
            Work::Other(started) => {
                if matches!(*started, Started::Deferred(..)) {
                    // A thread that has written the previous response does not begin further work.
                    wait(&mut out, in_runtime(ready(()))).await?;
                }
                let finishing = pin!(handlers::finish(&context, &peer, *started, &mut timer));
                let answer = if may_wait {
                    let finishing = within(session.as_mut(), &request_pending, finishing);
                    out.flush().await?;
                    let (answer, found) =
                        watch_next_request(&mut queue, &request_pending, finishing).await;
                    next = found;
                    answer?
                } else {
                    wait(&mut out, finishing).await?
                };
                match answer {
                    Ok(Some(answer)) => send(answer, &mut out, &context, &peer).await.map(Ok)?,
                    Ok(None) => Ok(()),
                    Err(reason) => Err(reason),
                }
            }
        };
        if let Err(reason) = added {
            return Err(refuse(reason, &mut out).await);
        }
        if out.answered(request) {
            out.flush().await?;
        }
        peer.activity.end();
    }
    out.close().await
}

/// Writes the earlier responses, and returns the error that closes the connection.
async fn refuse<W: AsyncWrite + Unpin>(reason: Unanswerable, out: &mut Outgoing<W>) -> WriteError {
    let flushed = out.flush().await;
    flushed.err().unwrap_or(WriteError::Refused(reason))
}

/// Releases the memory of the response once it is written or copied.
async fn send<W: AsyncWrite + Unpin>(
    answer: Answer,
    out: &mut Outgoing<W>,
    context: &NodeContext,
    peer: &Peer,
) -> Result<(), WriteError> {
    if answer.origins.is_empty() {
        return out.push(answer.frame).await;
    }
    // Boxed, so that other connections do not hold its state.
    Box::pin(large_batches::send(
        out,
        answer,
        context,
        &peer.accounts.responses,
    ))
    .await
}

/// Adds the responses to produce requests with one batch each. They wait a little for each other, to share a write.
async fn finish_run<W: AsyncWrite + Unpin>(
    (run, received): (&mut [produce_single::Started], Received),
    out: &mut Outgoing<W>,
    context: &NodeContext,
    peer: &Peer,
    timer: &mut Timer,
) -> Result<(), WriteError> {
    for (number, started) in run.iter_mut().enumerate() {
        let result = match started.try_result() {
            Some(result) => result,
            // The earlier requests came with another read, so their sync was an earlier one.
            None if number == 0 => {
                out.flush().await?;
                started.result(timer).await
            }
            None => out.hold_during(pin!(started.result(timer))).await?,
        };
        if let Some(unusual) = started.finish(result, context, peer, out.joined()) {
            // Boxed, so that other connections do not hold its state.
            Box::pin(finish_unusual(started, unusual, out, context, peer)).await?;
        }
        if out.answered(received) {
            out.flush().await?;
        }
        peer.activity.end();
    }
    Ok(())
}

async fn finish_unusual<W: AsyncWrite + Unpin>(
    started: &produce_single::Started,
    unusual: Unusual,
    out: &mut Outgoing<W>,
    context: &NodeContext,
    peer: &Peer,
) -> Result<(), WriteError> {
    let added = match unusual {
        Unusual::Response(mut response) => {
            wait(out, started.add_leader_hint(&mut response, context, peer)).await?;
            started.put(&response, context, out.joined())
        }
        Unusual::FailedSilently(error) => Err(Unanswerable::FailedSilently(error)),
    };
    match added {
        Ok(()) => Ok(()),
        Err(reason) => Err(refuse(reason, out).await),
    }
}

/// Waits for a future. If it is not ready, the buffered responses are written first.
async fn wait<T, W: AsyncWrite + Unpin>(
    out: &mut Outgoing<W>,
    future: impl Future<Output = T>,
) -> Result<T, WriteError> {
    let mut future = pin!(future);
    let polled = poll_fn(|task| Poll::Ready(future.as_mut().poll(task))).await;
    if let Poll::Ready(done) = polled {
        return Ok(done);
    }
    out.flush().await?;
    Ok(future.await)
}

/// Finishes a fetch that may wait for records, and ends its wait when the session ends. It does not begin after that.
async fn within<F: Future>(
    session: Option<&mut SessionEnd>,
    request_pending: &watch::Sender<bool>,
    mut finishing: Pin<&mut F>,
) -> Result<F::Output, WriteError> {
    if let Some(session) = session {
        if session.has_passed() {
            return Err(WriteError::Login(Ending::Expired.into()));
        }
        tokio::select! {
            biased;
            answer = &mut finishing => return Ok(answer),
            () = session.passed() => request_pending.send_replace(true),
        };
    }
    Ok(finishing.await)
}

/// Finishes a fetch that may wait for records, and notifies it when a request other than a fetch arrives. Also returns
/// the next request, if one arrived.
async fn watch_next_request<T>(
    queue: &mut mpsc::Receiver<Queued>,
    request_pending: &watch::Sender<bool>,
    finishing: impl Future<Output = T>,
) -> (T, Option<Queued>) {
    request_pending.send_replace(false);
    let mut finishing = pin!(finishing);
    let next = tokio::select! {
        biased;
        answer = &mut finishing => return (answer, None),
        next = queue.recv() => next,
    };
    if next
        .as_ref()
        .is_some_and(|next| !next.work.waits_for_records())
    {
        request_pending.send_replace(true);
    }
    (finishing.await, next)
}
