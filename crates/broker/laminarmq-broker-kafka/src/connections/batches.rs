//! Starts the produce requests with one batch that one read has brought, and passes them on together: as one input to each shard, and as
//! one piece of work to the writer.

use super::frame::ArrivedBytes;
use super::outgoing::Received;
use super::writer::{Queued, Work};
use crate::handlers::produce_single::{Run, Started};
use crate::handlers::{FrameMemory, Peer};
use bytes::Bytes;
use futures_util::future::{join, poll_immediate};
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::metrics::Moment;
use laminarmq_broker_services::partitions::Sent;
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::ApiKey;
use laminarmq_kafka::frame::LEN_BYTES;
use laminarmq_kafka::single_produce::SingleProduce;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The first capacity of a run: more than the requests that a producer has in flight by default.
const RUN_LEN: usize = 8;

/// See the module documentation.
pub(super) struct Batches<'a> {
    node: &'a NodeContext,
    pub(super) run: Run,
    pub(super) pending: Pending<'a>,
}

impl<'a> Batches<'a> {
    pub(super) fn new(node: &'a NodeContext, queue: &'a mpsc::Sender<Queued>) -> Self {
        let places = Arc::new(Semaphore::new(node.config.limits.requests_in_flight));
        Self {
            node,
            run: Run::default(),
            pending: Pending { queue, places },
        }
    }

    /// Call it for the first request of a read.
    pub(super) fn begin(&mut self, is_alone: bool) {
        self.run.is_pipelined = !is_alone;
    }

    /// Counts a request, and returns what [`Run::add`] needs. The batch gets all the memory of the frame.
    #[inline]
    pub(super) fn receive<'r>(
        &mut self,
        peer: &'r Peer,
        (frame, memory): (&ArrivedBytes<'_>, Reservation),
        request: &SingleProduce<'r>,
    ) -> (RequestContext<'r>, Sent)
    where
        'a: 'r,
    {
        if self.run.requests.is_empty() {
            let expected = if self.run.is_pipelined { RUN_LEN } else { 1 };
            self.run.requests.reserve_exact(expected);
        }
        let client = &peer.activity.client;
        client.record_received((LEN_BYTES + frame.len()) as u64);
        client.record_id(request.client_id);
        self.node.metrics.requests.received(ApiKey::Produce);
        let batch = match frame {
            ArrivedBytes::Lent(_) => Sent {
                records: Bytes::copy_from_slice(request.records),
                memory: Some(memory),
                schedules: None,
            },
            ArrivedBytes::Own(frame) => {
                FrameMemory::reserved(memory).into_batch(frame.slice_ref(request.records))
            }
        };
        let context = RequestContext::new(self.node, &peer.caller).with_client(client);
        (context.with_client_id(request.client_id), batch)
    }

    /// Whether a further request would exceed the limit of pending ones, so that [`Self::pass_on`] must precede it.
    pub(super) fn is_full(&self) -> bool {
        self.run.requests.len() >= self.pending.places.available_permits()
    }

    /// It must precede any other request, and each wait. It waits while too many requests are pending. Returns false if the writer has ended.
    pub(super) async fn pass_on(&mut self, arrived: Moment) -> bool {
        if self.run.requests.is_empty() {
            return true;
        }
        self.run.send(&self.node.router).await;
        self.pending.take(&mut self.run.requests, arrived).await
    }
}

/// The requests whose responses the writer has not written yet.
pub(super) struct Pending<'a> {
    queue: &'a mpsc::Sender<Queued>,
    /// One for each further request that may be pending.
    places: Arc<Semaphore>,
}

impl Pending<'_> {
    /// Awaits the work that [`Run::add`] has returned. The responses to earlier requests do not wait for it.
    pub(super) async fn complete(
        &self,
        (completing, earlier): (impl Future<Output = Started>, &mut Vec<Started>),
        arrived: Moment,
    ) {
        let mut completing = pin!(completing);
        let started = match poll_immediate(&mut completing).await {
            Some(started) => started,
            // It has sent their batches, or is waiting to do so. The next call notices if the writer has ended.
            None => {
                Box::pin(join(completing, self.take(earlier, arrived)))
                    .await
                    .0
            }
        };
        earlier.push(started);
    }

    /// Moves requests to the writer. It waits while too many are pending. Returns false if the writer has ended.
    async fn take(&self, requests: &mut Vec<Started>, arrived: Moment) -> bool {
        let Ok(count @ 1..) = u32::try_from(requests.len()) else {
            return true;
        };
        let Some(places) = self.reserve(count).await else {
            return false;
        };
        let api = ApiKey::Produce;
        let queued = Queued {
            work: Work::SingleProduces(std::mem::take(requests), places),
            request: Received { api, arrived },
        };
        queued.send_to(self.queue).await
    }

    /// Waits until this many further requests may be pending. `None`: the writer has ended, and may never return its places.
    async fn reserve(&self, count: u32) -> Option<OwnedSemaphorePermit> {
        if let Ok(places) = Arc::clone(&self.places).try_acquire_many_owned(count) {
            return Some(places);
        }
        tokio::select! {
            biased;
            () = self.queue.closed() => None,
            places = Arc::clone(&self.places).acquire_many_owned(count) => places.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wait_for_places_ends_with_the_writer() {
        let (queue, writer) = mpsc::channel(1);
        let pending = Pending {
            queue: &queue,
            places: Arc::new(Semaphore::new(2)),
        };
        let _taken = pending.reserve(2).await.unwrap();
        let mut waiting = pin!(pending.reserve(1));
        assert!(poll_immediate(&mut waiting).await.is_none());
        drop(writer);
        assert!(matches!(poll_immediate(&mut waiting).await, Some(None)));
    }
}
