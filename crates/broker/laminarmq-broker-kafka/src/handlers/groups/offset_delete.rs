//! OffsetDelete: deletes committed offsets of topics that no member is subscribed to.

use super::{code, offset_result, permit};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups::delete_offsets;
use laminarmq_broker_services::security::access::op;
use laminarmq_kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let permit = match permit(context, op::Delete, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => {
            return OffsetDeleteResponse {
                error_code,
                ..OffsetDeleteResponse::default()
            };
        }
    };
    let topics = request.topics.into_iter();
    let wanted = topics.map(|topic| {
        (
            topic.name,
            topic
                .partitions
                .iter()
                .map(|partition| partition.partition_index)
                .collect(),
        )
    });
    let results = delete_offsets(context, permit, wanted.collect()).await;
    let error_code = code(&results);
    let partition = |(partition_index, result)| OffsetDeleteResponsePartition {
        partition_index,
        error_code: offset_result(&result),
    };
    let topics =
        results
            .into_iter()
            .flatten()
            .map(|(name, partitions)| OffsetDeleteResponseTopic {
                name,
                partitions: partitions.into_iter().map(partition).collect(),
            });
    OffsetDeleteResponse {
        error_code,
        topics: topics.collect(),
        ..OffsetDeleteResponse::default()
    }
}
