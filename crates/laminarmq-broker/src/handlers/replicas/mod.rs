//! Replicas of partitions: their leaders, their places and their producers.

mod alter_log_dirs;
mod elect_leaders;
mod producers;
mod quorum;
mod reassignments;
mod topic_partitions;

use super::{Started, ready, transactions};
use crate::context::Context;
use laminarmq_kafka::{AnyRequest, RequestHeader};

/// See [`super::start`].
pub(super) async fn start(
    context: &Context,
    header: RequestHeader,
    request: AnyRequest,
) -> Started {
    match request {
        AnyRequest::AlterReplicaLogDirs(request) => {
            ready(context, &header, &alter_log_dirs::handle(context, request))
        }
        AnyRequest::ElectLeaders(request) => {
            let response = elect_leaders::handle(context, request).await;
            ready(context, &header, &response)
        }
        AnyRequest::AlterPartitionReassignments(request) => ready(
            context,
            &header,
            &reassignments::alter(context, request).await,
        ),
        AnyRequest::ListPartitionReassignments(request) => {
            ready(context, &header, &reassignments::list(context, request))
        }
        AnyRequest::DescribeQuorum(request) => {
            let response = quorum::describe(context, request).await;
            ready(context, &header, &response)
        }
        AnyRequest::DescribeProducers(request) => ready(
            context,
            &header,
            &producers::describe(context, request).await,
        ),
        AnyRequest::DescribeTopicPartitions(request) => ready(
            context,
            &header,
            &topic_partitions::describe(context, &request),
        ),
        AnyRequest::DescribeTransactions(request) => {
            ready(context, &header, &transactions::describe(request))
        }
        AnyRequest::ListTransactions(request) => {
            ready(context, &header, &transactions::list(request))
        }
        // The codec supports more requests than the broker, but `check_header` rejects them before.
        other => Started::Impossible(format!("{} is not supported", other.api_key().name())),
    }
}
