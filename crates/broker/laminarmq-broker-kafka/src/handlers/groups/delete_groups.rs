//! DeleteGroups: deletes groups without members.

use super::{code, permit};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_kafka::messages::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let error_code = match permit(context, op::Delete, group_id.clone()) {
            Ok(permit) => code(&groups::delete(context, permit).await),
            Err(denied) => denied,
        };
        results.push(DeletableGroupResult {
            group_id,
            error_code,
        });
    }
    DeleteGroupsResponse {
        results,
        ..DeleteGroupsResponse::default()
    }
}
