//! ElectLeaders. A preferred election transfers the leadership to the first replica. An unclean one never takes place: Raft elects
//! a leader as soon as a majority of the replicas is available.

use crate::handlers::change_wait_of;
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::metadata::leader;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::{RequestContext, leaders};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
    TopicPartitions,
};
use laminarmq_metadata::{Image, TopicPartition};
use std::collections::BTreeSet;
use tokio::time::timeout;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

/// First version with an error code for the whole request.
const ERROR_FROM: i16 = 1;

type Refused = (ErrorCode, &'static str);

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: ElectLeadersRequest,
    version: i16,
) -> ElectLeadersResponse {
    let Ok(permit) = context.permit(op::Alter, Cluster) else {
        return denied(request, version);
    };
    if ![PREFERRED, UNCLEAN].contains(&request.election_type) {
        return ElectLeadersResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..ElectLeadersResponse::default()
        };
    }
    let image = context.node.image();
    let is_all = request.topic_partitions.is_none();
    let topics = request.topic_partitions.unwrap_or_else(|| all(&image));
    let mut misplaced = Vec::new();
    for topic in topics.iter().filter(|_| request.election_type == PREFERRED) {
        let known = topic
            .partitions
            .iter()
            .filter_map(|number| image.partition(&topic.topic, *number));
        misplaced.extend(known.filter(|partition| !has_preferred_leader(context, partition)));
    }
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    // The results below report the partitions that were not transferred in time.
    let _ = timeout(wait, leaders::elect(context, permit, &misplaced)).await;
    misplaced.retain(|partition| has_preferred_leader(context, partition));
    let elected: BTreeSet<_> = misplaced.iter().map(|partition| partition.group).collect();
    let result = |TopicPartitions { topic, partitions }| {
        let result = |partition_id| {
            let partition = image.partition(&topic, partition_id);
            let is_elected = partition.is_some_and(|partition| elected.contains(&partition.group));
            let refused = (!is_elected).then(|| outcome(context, request.election_type, partition));
            PartitionResult {
                partition_id,
                error_code: refused.map_or(ErrorCode::NONE, |(code, _)| code),
                error_message: refused.map(|(_, why)| why.to_owned()),
            }
        };
        let results = partitions.into_iter().map(result);
        // A request for all partitions returns those that need an election.
        let results =
            results.filter(|result| !is_all || result.error_code != ErrorCode::ELECTION_NOT_NEEDED);
        ReplicaElectionResult {
            partition_result: results.collect(),
            topic,
        }
    };
    let results = topics.into_iter().map(result);
    let results = results.filter(|it| !is_all || !it.partition_result.is_empty());
    ElectLeadersResponse {
        replica_election_results: results.collect(),
        ..ElectLeadersResponse::default()
    }
}

fn denied(request: ElectLeadersRequest, version: i16) -> ElectLeadersResponse {
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let partition = |partition_id| PartitionResult {
        partition_id,
        error_code,
        error_message: None,
    };
    let topics = request.topic_partitions.into_iter().flatten();
    let results = topics.map(|topic| ReplicaElectionResult {
        topic: topic.topic,
        partition_result: topic.partitions.into_iter().map(partition).collect(),
    });
    ElectLeadersResponse {
        error_code: if version < ERROR_FROM {
            ErrorCode::NONE
        } else {
            error_code
        },
        replica_election_results: results.collect(),
        ..ElectLeadersResponse::default()
    }
}

fn all(image: &Image) -> Vec<TopicPartitions> {
    let topics = image.topics().map(|topic| TopicPartitions {
        topic: topic.topic.name.clone(),
        partitions: (0..).zip(&topic.topic.partitions).map(|(n, _)| n).collect(),
    });
    topics.collect()
}

fn has_preferred_leader(context: RequestContext<'_>, partition: &TopicPartition) -> bool {
    let preferred = partition.nodes.first().map(|node| node.cast_signed());
    leader(context, partition.group).map(|(node, _)| node) == preferred
}

/// Why a partition has no new leader.
fn outcome(
    context: RequestContext<'_>,
    election_type: i8,
    partition: Option<&TopicPartition>,
) -> Refused {
    let Some(partition) = partition else {
        let why = "there is no such partition";
        return (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why);
    };
    match (leader(context, partition.group), election_type) {
        (None, PREFERRED) => (
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            "there is no leader: a majority of the replicas must be available",
        ),
        (None, _) => (
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
            "there is no leader: a majority of the replicas must be available",
        ),
        (_, PREFERRED) if !has_preferred_leader(context, partition) => (
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            "the preferred replica did not take over: check that its node runs, is in sync and has free disk space",
        ),
        _ => (ErrorCode::ELECTION_NOT_NEEDED, "the partition has a leader"),
    }
}
