//! Changes of the nodes and of the places of partitions: those that the cluster makes by itself, and those that are requested.

mod background;
mod requests;
mod view;

use crate::cluster::ClusterHandle;
use crate::context::Context;
use crate::space::Space;
pub(crate) use requests::{respond, start_moves};
use std::sync::Arc;

/// Starts the background tasks, and serves requests on the port for nodes.
pub(crate) async fn start(context: &Arc<Context>, handle: &mut ClusterHandle, space: Arc<Space>) {
    if let Some(command) = background::describe(context, &handle.cluster, &space) {
        // A node that has joined takes partitions once it is ready. After a failure, the background task retries.
        let _ = context.controller.propose(command).await;
    }
    // The context owns the connections, which own this.
    let weak = Arc::downgrade(context);
    let reports = handle.serve(move |request| {
        let context = weak.upgrade()?;
        Some(Box::pin(async move { respond(&context, &request).await }))
    });
    tokio::spawn(background::run(
        Arc::clone(context),
        handle.cluster.clone(),
        reports,
        space,
    ));
}
