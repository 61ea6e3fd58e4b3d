//! DescribeCluster: returns the nodes, as in the Metadata response, without topics.

use crate::handlers::operations::cluster_operations;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::metadata::{Broker, brokers, controller, unreachable_nodes};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_cluster::DescribeClusterBroker;
use laminarmq_kafka::messages::{DescribeClusterRequest, DescribeClusterResponse};

/// Endpoint type of brokers.
const OF_BROKERS: i8 = 1;
const OF_CONTROLLERS: i8 = 2;

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    let refused = |error_code, message: &str| DescribeClusterResponse {
        error_code,
        error_message: Some(message.to_owned()),
        ..DescribeClusterResponse::default()
    };
    match request.endpoint_type {
        OF_BROKERS => {}
        OF_CONTROLLERS => {
            return refused(
                ErrorCode::MISMATCHED_ENDPOINT_TYPE,
                "this is a broker endpoint; there are no controller endpoints",
            );
        }
        _ => {
            return refused(
                ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
                "only broker endpoints are supported",
            );
        }
    }
    let unreachable = unreachable_nodes(context);
    let broker = |broker: Broker| DescribeClusterBroker {
        // Without the flag, clients do not expect fenced brokers.
        is_fenced: request.include_fenced_brokers
            && unreachable.iter().any(|node| node.get() == broker.id),
        broker_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    DescribeClusterResponse {
        cluster_id: context.node.cluster_id.clone(),
        controller_id: controller(context),
        brokers: brokers(context).into_iter().map(broker).collect(),
        cluster_authorized_operations: cluster_operations(
            context,
            request.include_cluster_authorized_operations,
        ),
        ..DescribeClusterResponse::default()
    }
}
