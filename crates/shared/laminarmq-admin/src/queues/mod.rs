//! Declared queues. Any node serves their requests, so after a failure the next node gets them.

mod removal;
pub mod schedules;

use std::time::Duration;

use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::queues::{
    QueueAction, QueueDescription, QueueError, QueuePage, QueueRequest,
};
use serde::de::DeserializeOwned;

use crate::{Admin, Attempts, ClientError, Purpose};

pub use removal::{DeletionBounds, DeletionPlan, PurgePlan, plan_deletion, plan_purge, purge};

/// Without the queues `dlq.NAME` of the listed ones.
pub async fn list(admin: &Admin) -> Result<Vec<QueueDescription>, QueueError> {
    let mut queues = Vec::new();
    let mut after = None;
    loop {
        let request = QueueRequest::List {
            after: after.clone(),
        };
        let page: QueuePage = send(admin, request, QueueError::is_transient).await?;
        queues.extend(page.queues);
        if page.next <= after {
            return Ok(queues);
        }
        after = page.next;
    }
}

pub async fn describe(admin: &Admin, name: &str) -> Result<QueueDescription, QueueError> {
    ask(admin, name, QueueAction::Describe).await
}

/// Sends a request that does no harm if it takes effect twice.
pub async fn ask<T: DeserializeOwned>(
    admin: &Admin,
    name: &str,
    action: QueueAction,
) -> Result<T, QueueError> {
    let request = QueueRequest::On(name.to_owned(), action);
    send(admin, request, QueueError::is_transient).await
}

/// Sends a request, and does not repeat it once it may have taken effect.
pub async fn change<T: DeserializeOwned>(
    admin: &Admin,
    name: &str,
    action: QueueAction,
) -> Result<T, QueueError> {
    let request = QueueRequest::On(name.to_owned(), action);
    let is_retriable = |error: &QueueError| matches!(error, QueueError::Unavailable(_));
    send(admin, request, is_retriable).await
}

async fn send<T: DeserializeOwned>(
    admin: &Admin,
    request: QueueRequest,
    is_retriable: fn(&QueueError) -> bool,
) -> Result<T, QueueError> {
    let request = Request::Queue(request);
    // A node has waited for the leaders already, and its client decides about a retry.
    let mut attempts = Attempts::quietly_within(if admin.transport().is_in_node() {
        Duration::ZERO
    } else {
        admin.options().delivery_timeout
    });
    let mut failures = 0;
    loop {
        let error = match attempt(admin, &request, failures).await {
            Err(error) if is_retriable(&error) => error,
            result => return result,
        };
        let cause = ControlError::Unavailable(error.to_string());
        attempts.again(cause.into()).await.map_err(|_| error)?;
        failures += 1;
    }
}

/// Connects first, so that a node which is down does not count as one that may have served the request.
async fn attempt<T: DeserializeOwned>(
    admin: &Admin,
    request: &Request,
    failures: usize,
) -> Result<T, QueueError> {
    let unsent = |error| queue_error(error, QueueError::Unavailable);
    let nodes = match failures {
        0 => Vec::new(),
        _ => admin.cluster().await.map_err(unsent)?.nodes,
    };
    let node = failures.checked_rem(nodes.len()).map(|turn| &nodes[turn]);
    let response: Result<Result<T, QueueError>, ClientError> = if let Some(node) = node {
        admin.to(node, Purpose::Queries).await.map_err(unsent)?;
        admin.control_at(node, request).await
    } else {
        admin.any().await.map_err(unsent)?;
        admin.control_any(request).await
    };
    response.map_err(|error| queue_error(error, QueueError::Unconfirmed))?
}

/// `transient` makes the error if a retry may help.
fn queue_error(error: ClientError, transient: fn(String) -> QueueError) -> QueueError {
    match error {
        ClientError::Control(ControlError::Denied(reason)) => QueueError::Denied(reason),
        error if error.retriable() => transient(error.to_string()),
        error => QueueError::Invalid(error.to_string()),
    }
}
