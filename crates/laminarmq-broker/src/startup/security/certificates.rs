//! Gets the certificate for clients, and keeps it current.

use crate::startup::StartError;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::config::Certificates;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::certificates::{Managed, watch_files};
use std::sync::Arc;

pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    if !node.config.has_tls() {
        return Ok(());
    }
    let settings = &node.config.security;
    let mut has_files = settings.client_ca.is_some();
    if let Some(Certificates::Managed { lifetime }) = settings.certificates {
        let managed = Managed::start(node, lifetime).await;
        tasks.spawn("certificates", managed.map_err(StartError::Security)?.run());
    } else {
        has_files = true;
    }
    let expiry = node.security.tls.identity().map_or(0, |it| it.expiry());
    node.metrics.security.certificate_expiry.set(expiry);
    if has_files {
        tasks.spawn("certificate files", watch_files(Arc::clone(node)));
    }
    Ok(())
}
