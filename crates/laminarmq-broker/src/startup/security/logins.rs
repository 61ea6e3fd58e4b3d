//! Starts the background work of logins.

use crate::base::supervisor::Supervisor;
use crate::disk::data_dir::DataDir;
use crate::services::NodeContext;
use crate::startup::StartError;
use std::sync::Arc;

pub(super) async fn prepare(
    _tasks: &mut Supervisor,
    _node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    Ok(())
}
