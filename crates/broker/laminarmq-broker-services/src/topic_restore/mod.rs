//! Starts the restore of a topic from the backup, and reports its progress.
//!
//! A restore exists as long as its topic has a [source](laminarmq_metadata::topics::settings::RestoreSource). The leaders of its partitions
//! do the work ([`task`]).

mod archive;
mod borrowing;
mod dead_letters;
mod error;
mod limits;
mod offsets;
mod progress;
mod schemas;
mod start;
mod state;
pub mod task;

pub(crate) use archive::Archive;
pub(crate) use error::RestoreError;
pub(crate) use progress::of_cluster as progress;
pub use state::TopicRestores;

use crate::RequestContext;
use crate::security::access::{Cluster, Denied, Permit, op};
use laminarmq_control::messages::ControlError;
use laminarmq_control::restores::RestoreRequest;
use laminarmq_kafka::Uuid;
use serde_json::{Value, json};

/// The right of a restore, for a request that changes nothing. The audit log gets only a denial.
pub fn permit_to_read(context: RequestContext<'_>) -> Result<Permit<op::Alter, Cluster>, Denied> {
    let permit = context.may(op::Alter, Cluster);
    permit.map_or_else(|| context.permit(op::Alter, Cluster), Ok)
}

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: RestoreRequest,
) -> Result<Value, ControlError> {
    let node = context.node;
    permit_to_read(context)?;
    Ok(match request {
        RestoreRequest::Start(new) => {
            let detail = format!(
                "topic={} as={} dry_run={}",
                new.source, new.target, new.dry_run
            );
            let permit = context.permit_for(op::Alter, Cluster, &detail)?;
            json!(start::start(context, permit, &new).await?)
        }
        RestoreRequest::Progress(id) => json!(progress::of_cluster(node, Uuid(id)).await?),
        RestoreRequest::NodeProgress(id) => json!(progress::of_node(node, Uuid(id))?),
        RestoreRequest::NodeRetry(id) => json!(progress::retry_on_node(node, Uuid(id))?),
        RestoreRequest::MoveGroup(wanted) => {
            let detail = format!("topic_id={} group={}", Uuid(wanted.topic_id), wanted.group);
            let permit = context.permit_for(op::Alter, Cluster, &detail)?;
            json!(offsets::move_group(node, permit, wanted).await?)
        }
        RestoreRequest::NodeMoved(moved) => json!(progress::note_move_on_node(node, &moved)?),
    })
}
