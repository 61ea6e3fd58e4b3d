//! What a request needs to read the registry: a current copy, a right, and a thread.

use super::log;
use crate::security::access::{Topic, op};
use crate::topics::internal;
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::RETRY_PAUSE;
use laminarmq_kafka::ErrorCode;
use laminarmq_schema::limits::STACK_BYTES;
use laminarmq_schema::registry::{Catalog, Deleted, Registry};
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Each failure to create the topic is logged.
const CREATE_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    #[error(
        "the log of the schema registry is not available ({0}); see `laminarmq cluster health`, and try again"
    )]
    Log(ErrorCode),
    #[error("the node cannot process the schema; see its log")]
    Job,
}

/// Waits until this node has all changes that were acknowledged before the call.
pub async fn catch_up(node: &NodeContext, wait: Duration) -> Result<(), Unavailable> {
    let mut cause = ErrorCode::REQUEST_TIMED_OUT;
    let waiting = async {
        let end = loop {
            // Also for a read: only the leader of the metadata knows whether another node has just created it.
            if internal::create(node, SCHEMAS_TOPIC, 1).await.is_err() {
                pause(CREATE_PAUSE).await;
            }
            match log::confirmed_end(node).await {
                Ok(end) => break end,
                Err(code) => cause = code,
            }
            pause(RETRY_PAUSE).await;
        };
        let _ = node
            .schemas
            .position
            .subscribe()
            .wait_for(|it| *it >= end)
            .await;
    };
    timeout(wait, Box::pin(waiting))
        .await
        .map_err(|_| Unavailable::Log(cause))
}

/// Runs work that parses schemas. It gets a thread with a large stack, and a panic in a parser ends only that.
pub async fn job<T: Send + 'static>(
    node: &NodeContext,
    work: impl FnOnce(&Catalog) -> T + Send + 'static,
) -> Result<T, Unavailable> {
    let permit = Arc::clone(&node.schemas.jobs).acquire_owned().await;
    let turn = if node.memory.has_single_job {
        Some(node.budgets.batch_jobs.take().await)
    } else {
        None
    };
    let catalog = Arc::clone(&node.schemas.catalog);
    let (reply, result) = oneshot::channel();
    let started = std::thread::Builder::new()
        .name("schemas".to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || {
            // The thread holds the permits, because it goes on if the client disconnects.
            let _permits = (permit, turn);
            let _ = reply.send(work(&catalog));
        });
    if let Err(error) = started {
        tracing::warn!(%error, "cannot start a thread for a schema; check the limits of threads and memory");
    }
    result.await.map_err(|_| Unavailable::Job)
}

/// The topic whose ACLs apply to a subject. Other subjects than those of keys and values count as topics with their names.
pub fn resource(subject: &str) -> Topic<&str> {
    Topic(
        subject
            .strip_suffix("-value")
            .or_else(|| subject.strip_suffix("-key"))
            .unwrap_or(subject),
    )
}

/// Whether the caller may read one of the subjects that have this id.
pub fn may_read(context: RequestContext<'_>, registry: &Registry, id: u32) -> bool {
    registry
        .uses(id, Deleted::Include)
        .any(|(subject, _)| context.may(op::Describe, resource(subject)).is_some())
}
