//! Runs the blocking steps of a start.

use super::StartError;
use laminarmq_broker_node::base::failure::BrokerFailure;
use laminarmq_broker_node::base::supervisor;

/// Runs disk I/O, or the hashing of a password, outside of the async tasks.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    supervisor::blocking(work)
        .await
        .unwrap_or_else(|| Err(BrokerFailure::new("the runtime ended").into()))
}
