//! Sends requests about many schedules at once, on a few connections that stay open. A connection and a login for each request would
//! take most of the time.
//!
//! Each request must be safe to repeat, and none may depend on another one.

use std::cell::{OnceCell, RefCell};

use futures_util::future::join_all;
use laminarmq_admin::{Admin, queues};
use laminarmq_client::FrameConnection;
use laminarmq_control::limits::CONTROL_WAIT_MAX;
use laminarmq_control::messages::Request;
use laminarmq_control::queues::schedules::ScheduleAction;
use laminarmq_control::queues::{QueueAction, QueueError, QueueRequest};
use serde::de::IgnoredAny;

use crate::brokers::control;

/// Each has one request in flight, and the changes of all can share a sync.
const CONNECTIONS_MAX: usize = 16;

#[derive(Debug, Clone)]
pub(crate) struct ScheduleRequest {
    pub(crate) queue: String,
    pub(crate) name: String,
    pub(crate) action: ScheduleAction,
}

/// Returns a result for each request, in their order. Once a request has used up its retries, all unsent ones get its error.
pub(crate) async fn send(
    admin: &Admin,
    requests: &[ScheduleRequest],
) -> Vec<Result<(), QueueError>> {
    let unsent = RefCell::new(requests.iter().enumerate());
    let outage = OnceCell::<QueueError>::new();
    let lane = async || {
        let mut connection = None;
        let mut results = Vec::new();
        loop {
            let Some((number, request)) = unsent.borrow_mut().next() else {
                return results;
            };
            let result = match outage.get() {
                Some(error) => Err(error.clone()),
                None => send_one(admin, &mut connection, request).await,
            };
            if let Some(error) = result.as_ref().err().filter(|error| error.is_transient()) {
                outage.get_or_init(|| error.clone());
            }
            results.push((number, result));
        }
    };
    let lanes = join_all((0..CONNECTIONS_MAX).map(|_| lane())).await;
    let mut results = Vec::from_iter(lanes.into_iter().flatten());
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}

async fn send_one(
    admin: &Admin,
    connection: &mut Option<FrameConnection>,
    request: &ScheduleRequest,
) -> Result<(), QueueError> {
    assert!(!matches!(request.action, ScheduleAction::Run));
    let action = QueueAction::Schedule(request.name.clone(), request.action.clone());
    let first = QueueRequest::On(request.queue.clone(), action.clone());
    let result = match exchange(admin, connection, first).await {
        Some(result) => result,
        None => queues::ask(admin, &request.queue, action).await,
    };
    match result {
        Err(QueueError::UnknownSchedule) if matches!(request.action, ScheduleAction::Delete) => {
            Ok(())
        }
        result => result.map(drop),
    }
}

/// `None`: the node has given no final result, and the connection is closed. A repetition with retries then succeeds, or has the reason.
async fn exchange(
    admin: &Admin,
    kept: &mut Option<FrameConnection>,
    request: QueueRequest,
) -> Option<Result<IgnoredAny, QueueError>> {
    let connection = if let Some(connection) = kept.take() {
        connection
    } else {
        let node = admin.any().await.ok()?.broker().clone();
        FrameConnection::open(&node, admin.options()).await.ok()?
    };
    let frame = Request::Queue(request).encode();
    let (connection, response) = connection.exchange(frame, CONTROL_WAIT_MAX).await.ok()?;
    let result: Result<_, QueueError> = control::decode(connection.broker(), &response).ok()?;
    if result.as_ref().is_err_and(QueueError::is_transient) {
        return None;
    }
    *kept = Some(connection);
    Some(result)
}
