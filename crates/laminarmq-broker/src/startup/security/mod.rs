//! The steps of a start that come after the metadata is replayed, and before the first client is served.

mod audit;
mod certificates;
mod first_users;
mod logins;
mod node_key;

use super::{StartError, secured};
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_services::NodeContext;
use std::sync::Arc;

/// Runs on every node; each step does nothing if its feature is off.
pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    audit::prepare(tasks, node, dir).await?;
    secured::prepare(node, dir).await?;
    node_key::prepare(tasks, node, dir).await?;
    certificates::prepare(tasks, node, dir).await?;
    first_users::prepare(tasks, node, dir).await?;
    logins::prepare(tasks, node, dir).await
}
