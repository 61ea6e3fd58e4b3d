//! Sends the requests of a worker to one node at a time, on connections that stay open. After a failure it uses the next node.
//!
//! A connection has one request in flight, so there are at most as many as the caller has had concurrent requests.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use laminarmq_client::{BrokerAddress, Client, ClientError, FrameConnection, clock};
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::queues::{QueueError, QueueRequest};
use laminarmq_text::failure::Failure;
use serde::de::DeserializeOwned;

use super::limits::{RETRY_PAUSE_MAX, RETRY_PAUSE_MIN};
use crate::brokers::control;

pub(super) struct QueueClient {
    pub(super) cluster: Client,
    /// Never locked across an await.
    routes: Mutex<Routes>,
}

struct Routes {
    /// Never empty. Requests go to the first.
    nodes: VecDeque<BrokerAddress>,
    /// To the first node.
    idle: Vec<FrameConnection>,
}

impl QueueClient {
    /// Fails if the cluster has no queues: its brokers would close the connection without a reason.
    pub(super) async fn new(cluster: Client) -> Result<Self, Failure> {
        control::require(&cluster, "serve declared queues").await?;
        let routes = Routes {
            nodes: VecDeque::from([cluster.any().await?.broker().clone()]),
            idle: Vec::new(),
        };
        let client = Self {
            cluster,
            routes: Mutex::new(routes),
        };
        client.refresh_nodes().await;
        Ok(client)
    }

    /// Learns of new nodes, and forgets removed ones. If no node responds, the known ones stay.
    pub(super) async fn refresh_nodes(&self) {
        let Ok(cluster) = self.cluster.cluster().await else {
            return;
        };
        let advertised = cluster.nodes.iter().map(|node| &node.address);
        let mut routes = self.routes();
        routes.nodes.truncate(1);
        for node in advertised.chain(self.cluster.seeds()) {
            if !routes.nodes.contains(node) {
                routes.nodes.push_back(node.clone());
            }
        }
    }

    /// Sends a request once.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        request: QueueRequest,
        patience: Duration,
    ) -> Result<T, QueueError> {
        let node = self.routes().nodes[0].clone();
        let response = self.exchange(&node, request, patience).await;
        let result =
            response.and_then(|frame| control::decode(&node, &frame).map_err(of_control)?);
        if result.as_ref().is_err_and(QueueError::is_transient) {
            self.leave(&node);
        }
        result
    }

    /// Uses the next node, because this one reaches no leader, or has outdated metadata.
    pub(super) fn change_node(&self) {
        let mut routes = self.routes();
        routes.nodes.rotate_left(1);
        routes.idle.clear();
    }

    /// Concurrent requests that fail at one node cause one change.
    fn leave(&self, node: &BrokerAddress) {
        if self.routes().nodes[0] == *node {
            self.change_node();
        }
    }

    async fn exchange(
        &self,
        node: &BrokerAddress,
        request: QueueRequest,
        patience: Duration,
    ) -> Result<Bytes, QueueError> {
        let idle = self.routes().idle.pop();
        let connection = match idle {
            Some(connection) => connection,
            None => {
                let opened = FrameConnection::open(node, self.cluster.options()).await;
                opened.map_err(|error| of_client(node, error, QueueError::Unavailable))?
            }
        };
        let exchanged = connection
            .exchange(Request::Queue(request).encode(), patience)
            .await;
        let (connection, response) =
            exchanged.map_err(|error| of_client(node, error, QueueError::Unconfirmed))?;
        let mut routes = self.routes();
        if routes.nodes[0] == *connection.broker() {
            routes.idle.push(connection);
        }
        Ok(response)
    }

    fn routes(&self) -> MutexGuard<'_, Routes> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn of_client(
    node: &BrokerAddress,
    error: ClientError,
    transient: fn(String) -> QueueError,
) -> QueueError {
    if error.retriable() {
        transient(error.to_string())
    } else {
        of_control(control::unanswered(node, error))
    }
}

fn of_control(error: ControlError) -> QueueError {
    match error {
        ControlError::Unavailable(reason) => QueueError::Unavailable(reason),
        ControlError::Refused(reason) => QueueError::Invalid(reason),
        ControlError::Denied(reason) => QueueError::Denied(reason),
    }
}

/// A duration in the unit of the requests. The broker refuses those that are too long.
pub(super) fn millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}

/// A series of failed requests.
pub(super) struct Retries {
    since: Instant,
    pause: Duration,
}

impl Retries {
    pub(super) fn begin() -> Self {
        Self {
            since: clock::now(),
            pause: RETRY_PAUSE_MIN,
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        clock::now() - self.since
    }

    pub(super) async fn pause(&mut self) {
        clock::pause(self.pause).await;
        self.pause = (self.pause * 2).min(RETRY_PAUSE_MAX);
    }
}
