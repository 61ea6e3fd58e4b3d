//! ListConfigResources: the resources that DescribeConfigs can describe.

use super::{CLIENT_METRICS, GROUP, LOGGER, NODE, TOPIC};
use crate::handlers::error_codes::denied;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::metadata::brokers;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::list_config_resources::ConfigResource;
use laminarmq_kafka::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use laminarmq_metadata::topics::Resource;

/// First version with other resources than client metrics subscriptions.
const ALL_TYPES_FROM: i16 = 1;

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: &ListConfigResourcesRequest,
    version: i16,
) -> ListConfigResourcesResponse {
    if let Err(error) = context.permit(op::DescribeConfigs, Cluster) {
        return ListConfigResourcesResponse {
            error_code: denied(&error),
            ..ListConfigResourcesResponse::default()
        };
    }
    let types = &request.resource_types;
    // There are no client metrics subscriptions.
    let is_known = |kind: &i8| [TOPIC, NODE, LOGGER, CLIENT_METRICS, GROUP].contains(kind);
    if !types.iter().all(is_known) {
        return ListConfigResourcesResponse {
            error_code: ErrorCode::UNSUPPORTED_VERSION,
            ..ListConfigResourcesResponse::default()
        };
    }
    let is_wanted = |kind| version >= ALL_TYPES_FROM && (types.is_empty() || types.contains(&kind));
    let mut config_resources = Vec::new();
    let mut add = |resource_type, resource_name| {
        config_resources.push(ConfigResource {
            resource_name,
            resource_type,
        });
    };
    if is_wanted(TOPIC) {
        for topic in context.node.image().topics() {
            add(TOPIC, topic.topic.name.clone());
        }
    }
    for kind in [NODE, LOGGER].into_iter().filter(|kind| is_wanted(*kind)) {
        for broker in brokers(context) {
            add(kind, broker.id.to_string());
        }
    }
    for resource in context
        .node
        .image()
        .configured()
        .filter(|_| is_wanted(GROUP))
    {
        if let Resource::Group(group) = resource {
            add(GROUP, group.clone());
        }
    }
    ListConfigResourcesResponse {
        config_resources,
        ..ListConfigResourcesResponse::default()
    }
}
