//! CreatePartitions: responds once the new partitions exist and have leaders.

use super::Refused;
use crate::handlers::change_wait_of;
use crate::handlers::each_topic::change_permitted;
use crate::handlers::error_codes::{denial, grow_code};
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_broker_services::{RequestContext, topics};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsTopic, CreatePartitionsTopicResult,
};
use laminarmq_kafka::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use laminarmq_metadata::{GrowError, Growth};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let names: Vec<_> = request.topics.iter().map(|t| t.name.clone()).collect();
    let validate_only = request.validate_only;
    let permit = |topic: CreatePartitionsTopic| {
        let detail = format!("partitions={} validate_only={validate_only}", topic.count);
        let permit = context.permit_for(op::Alter, Topic(growth(topic)), &detail);
        permit.map_err(|denied| denial(&denied))
    };
    let results = change_permitted(
        request.topics.into_iter().map(permit),
        |permits| topics::add_partitions(context, permits, validate_only, wait),
        |error: GrowError| (grow_code(&error), error.to_string()),
    );
    let refused = results.await.into_iter().map(Result::err);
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
