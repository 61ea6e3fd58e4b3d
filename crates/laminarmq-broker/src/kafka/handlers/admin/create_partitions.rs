//! CreatePartitions: responds once the new partitions exist and have leaders.

use super::Refused;
use crate::kafka::handlers::change_wait_of;
use crate::kafka::handlers::error_codes::{change_error, grow_code};
use crate::limits::CHANGE_WAIT_MAX;
use crate::services::{RequestContext, topics};
use laminarmq_core::metadata::{GrowError, Growth};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsTopic, CreatePartitionsTopicResult,
};
use laminarmq_kafka::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

pub(in crate::kafka) async fn handle(
    context: RequestContext<'_>,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let names: Vec<_> = request.topics.iter().map(|t| t.name.clone()).collect();
    let growths = request.topics.into_iter().map(growth).collect();
    let refusal = |error: GrowError| (grow_code(&error), error.to_string());
    let refused = match topics::add_partitions(context, growths, request.validate_only, wait).await
    {
        Ok(results) => results
            .into_iter()
            .map(|it| it.err().map(refusal))
            .collect(),
        Err(error) => vec![Some(change_error(&error)); names.len()],
    };
    let result = |(name, refused): (String, Option<Refused>)| {
        let (error_code, error_message) = match refused {
            Some((code, why)) => (code, Some(why)),
            None => (ErrorCode::NONE, None),
        };
        CreatePartitionsTopicResult {
            name,
            error_code,
            error_message,
        }
    };
    CreatePartitionsResponse {
        results: names.into_iter().zip(refused).map(result).collect(),
        ..CreatePartitionsResponse::default()
    }
}

fn growth(topic: CreatePartitionsTopic) -> Growth {
    let nodes = |assignments: Vec<CreatePartitionsAssignment>| {
        let nodes = assignments.into_iter();
        nodes.map(|assignment| assignment.broker_ids).collect()
    };
    Growth {
        topic: topic.name,
        count: topic.count,
        assignments: topic.assignments.map(nodes),
    }
}
