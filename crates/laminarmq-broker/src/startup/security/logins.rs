//! Starts the background work of logins.

use crate::base::supervisor::Supervisor;
use crate::disk::data_dir::DataDir;
use crate::services::NodeContext;
use crate::services::security::{denials, logins};
use crate::startup::StartError;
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
