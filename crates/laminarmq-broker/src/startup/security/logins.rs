//! Starts the background work of logins.

use crate::startup::StartError;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::{denials, logins};
use std::sync::Arc;

pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    if node.config.has_logins() {
        (logins::load_keys(node).await).map_err(StartError::Security)?;
        tasks.spawn("OAuth keys", logins::refresh_keys(Arc::clone(node)));
        tasks.spawn("deleted users", logins::watch_users(Arc::clone(node)));
        tasks.spawn(
            "stored denials",
            denials::warn_about_stored(Arc::clone(node)),
        );
    }
    Ok(())
}
