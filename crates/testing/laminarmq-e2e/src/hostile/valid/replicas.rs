//! Requests about replicas, producers, transactions and the metadata quorum.

use laminarmq_kafka::AnyRequest;
use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use laminarmq_kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use laminarmq_kafka::messages::describe_producers::TopicRequest;
use laminarmq_kafka::messages::describe_quorum::{PartitionData, TopicData};
use laminarmq_kafka::messages::describe_topic_partitions::{self, Cursor};
use laminarmq_kafka::messages::elect_leaders::TopicPartitions;
use laminarmq_kafka::messages::list_partition_reassignments::ListPartitionReassignmentsTopics;
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, DescribeProducersRequest,
    DescribeQuorumRequest, DescribeTopicPartitionsRequest, DescribeTransactionsRequest,
    ElectLeadersRequest, ListConfigResourcesRequest, ListPartitionReassignmentsRequest,
    ListTransactionsRequest,
};

use super::ABSENT;

pub(super) fn alter_replica_log_dirs(topic: &str) -> Vec<AnyRequest> {
    let partitions = AlterReplicaLogDirTopic {
        name: topic.to_owned(),
        partitions: vec![0, 1, 7],
    };
    let directory = |path: &str| AlterReplicaLogDir {
        path: path.to_owned(),
        topics: vec![partitions.clone()],
    };
    let dirs = vec![directory("/absent"), directory("relative")];
    vec![AlterReplicaLogDirsRequest { dirs }.into()]
}

pub(super) fn elect_leaders(version: i16, topic: &str) -> Vec<AnyRequest> {
    let partitions = |topic: &str| TopicPartitions {
        topic: topic.to_owned(),
        partitions: vec![0, 1, 7],
    };
    let request = |topic_partitions| ElectLeadersRequest {
        election_type: i8::from(version >= 1),
        topic_partitions,
        timeout_ms: 1000,
    };
    let some = vec![partitions(topic), partitions(ABSENT)];
    vec![request(None).into(), request(Some(some)).into()]
}

pub(super) fn alter_partition_reassignments(version: i16, topic: &str) -> Vec<AnyRequest> {
    let partition = |partition_index, replicas| ReassignablePartition {
        partition_index,
        replicas,
    };
    let partitions = vec![
        partition(0, None),
        partition(1, Some(vec![9])),
        partition(7, Some(vec![])),
    ];
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: 1000,
        allow_replication_factor_change: version < 1,
        topics: vec![ReassignableTopic {
            name: topic.to_owned(),
            partitions,
        }],
    };
    vec![request.into()]
}

pub(super) fn list_partition_reassignments(topic: &str) -> Vec<AnyRequest> {
    let of_topic = ListPartitionReassignmentsTopics {
        name: topic.to_owned(),
        partition_indexes: vec![0, 7],
    };
    let request = |topics| ListPartitionReassignmentsRequest {
        timeout_ms: 1000,
        topics,
    };
    vec![request(None).into(), request(Some(vec![of_topic])).into()]
}

pub(super) fn describe_quorum() -> Vec<AnyRequest> {
    let topic = |name: &str| TopicData {
        topic_name: name.to_owned(),
        partitions: vec![
            PartitionData { partition_index: 0 },
            PartitionData { partition_index: 7 },
        ],
    };
    let topics = vec![topic("__cluster_metadata"), topic(ABSENT)];
    vec![DescribeQuorumRequest { topics }.into()]
}

pub(super) fn describe_producers(topic: &str) -> Vec<AnyRequest> {
    let of_topic = |name: &str| TopicRequest {
        name: name.to_owned(),
        partition_indexes: vec![0, 1, 7],
    };
    let topics = vec![of_topic(topic), of_topic(ABSENT)];
    vec![DescribeProducersRequest { topics }.into()]
}

pub(super) fn describe_transactions() -> Vec<AnyRequest> {
    let transactional_ids = vec![ABSENT.to_owned(), String::new()];
    vec![DescribeTransactionsRequest { transactional_ids }.into()]
}

pub(super) fn list_transactions(version: i16) -> Vec<AnyRequest> {
    let all = ListTransactionsRequest::default();
    let some = ListTransactionsRequest {
        state_filters: vec!["Ongoing".to_owned(), "Absent".to_owned()],
        producer_id_filters: vec![0, 7],
        duration_filter: if version >= 1 { 1000 } else { -1 },
        transactional_id_pattern: (version >= 2).then(|| "(".to_owned()),
    };
    vec![all.into(), some.into()]
}

pub(super) fn list_config_resources(version: i16) -> Vec<AnyRequest> {
    let request = |resource_types| ListConfigResourcesRequest { resource_types };
    let mut requests = vec![request(vec![]).into()];
    if version >= 1 {
        requests.push(request(vec![2, 4, 8]).into());
        requests.push(request(vec![7]).into());
    }
    requests
}

pub(super) fn describe_topic_partitions(topic: &str) -> Vec<AnyRequest> {
    let entry = |name: &str| describe_topic_partitions::TopicRequest {
        name: name.to_owned(),
    };
    let page = DescribeTopicPartitionsRequest {
        topics: vec![entry(topic), entry(ABSENT), entry("")],
        response_partition_limit: 1,
        cursor: Some(Cursor {
            topic_name: topic.to_owned(),
            partition_index: 1,
        }),
    };
    vec![
        DescribeTopicPartitionsRequest::default().into(),
        page.into(),
    ]
}
