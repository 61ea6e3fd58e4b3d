//! ListGroups.

use super::group_code;
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_coordinator::groups::GroupSummary;
use laminarmq_kafka::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: &ListGroupsRequest,
) -> ListGroupsResponse {
    let groups = match groups::list(context).await {
        Ok(groups) => groups,
        Err(error) => {
            return ListGroupsResponse {
                error_code: group_code(&error),
                ..ListGroupsResponse::default()
            };
        }
    };
    // An empty filter matches everything. Filters ignore case, as in Kafka.
    let passes = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|one| one.eq_ignore_ascii_case(value))
    };
    let wanted = |group: &GroupSummary| {
        passes(&request.states_filter, group.state.as_str())
            && passes(&request.types_filter, group.group_type.as_str())
    };
    let listed = |group: GroupSummary| ListedGroup {
        group_id: group.group,
        protocol_type: group.protocol_type,
        group_state: group.state.as_str().to_owned(),
        group_type: group.group_type.as_str().to_owned(),
    };
    ListGroupsResponse {
        groups: groups.into_iter().filter(wanted).map(listed).collect(),
        ..ListGroupsResponse::default()
    }
}
