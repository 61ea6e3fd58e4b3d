//! Starts what watches clients: the writer of the audit log, and the measuring for quotas.

use crate::base::supervisor::Supervisor;
use crate::disk::data_dir::DataDir;
use crate::services::NodeContext;
use crate::services::security::{audit, throttles};
use crate::startup::StartError;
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
