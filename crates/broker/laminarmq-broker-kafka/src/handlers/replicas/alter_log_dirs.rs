//! AlterReplicaLogDirs: a node has a single log directory, so replicas can only stay where they are.

use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopic,
    AlterReplicaLogDirTopicResult,
};
use laminarmq_kafka::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use std::path::Path;

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let is_denied = context.permit(op::Alter, Cluster).is_err();
    let image = context.node.image();
    // The path in DescribeLogDirs.
    let own = std::path::absolute(&context.node.config.data_dir);
    let own = own.unwrap_or_else(|_| context.node.config.data_dir.clone());
    let mut results = Vec::new();
    for AlterReplicaLogDir { path, topics } in request.dirs {
        let is_own = Path::new(&path) == own;
        for AlterReplicaLogDirTopic { name, partitions } in topics {
            let code = |partition| match image.partition(&name, partition) {
                _ if is_denied => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                _ if !is_own => ErrorCode::LOG_DIR_NOT_FOUND,
                None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                Some(partition) if context.node.router.route(partition.group).is_none() => {
                    ErrorCode::REPLICA_NOT_AVAILABLE
                }
                Some(_) => ErrorCode::NONE,
            };
            let result = |partition_index| AlterReplicaLogDirPartitionResult {
                partition_index,
                error_code: code(partition_index),
            };
            results.push(AlterReplicaLogDirTopicResult {
                partitions: partitions.into_iter().map(result).collect(),
                topic_name: name,
            });
        }
    }
    AlterReplicaLogDirsResponse {
        results,
        ..AlterReplicaLogDirsResponse::default()
    }
}
