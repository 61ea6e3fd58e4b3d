//! Starts what watches clients: the writer of the audit log, and the measuring for quotas.

use crate::startup::StartError;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::{audit, throttles};
use std::sync::Arc;

pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    audit::start(node).await.map_err(StartError::Security)?;
    throttles::refresh(node);
    tasks.spawn("quotas", throttles::follow(Arc::clone(node)));
    let node = Arc::clone(node);
    // Requests are still served while the other tasks end.
    tasks.finally("audit log", async move { audit::flush(&node).await });
    Ok(())
}
