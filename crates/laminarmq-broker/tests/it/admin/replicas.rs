//! Requests of Kafka's administration client about partitions, replicas and producers.

use crate::common::*;
use bytes::Bytes;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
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
use laminarmq_kafka::messages::metadata::MetadataRequestTopic;
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest,
    ElectLeadersRequest, ListPartitionReassignmentsRequest, MetadataRequest,
};
use laminarmq_kafka::{ErrorCode, Uuid};

const NONE: ErrorCode = ErrorCode::NONE;
const UNKNOWN: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;

#[tokio::test(flavor = "multi_thread")]
async fn topic_is_described_by_id_with_empty_name() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 2, &[]).await;
    let request = |topic_id, name: Option<&str>| MetadataRequest {
        topics: Some(vec![MetadataRequestTopic {
            topic_id,
            name: name.map(str::to_owned),
        }]),
        ..MetadataRequest::default()
    };
    let by_name = client.ask(12, &request(Uuid::ZERO, Some("t"))).await;
    let id = by_name.topics[0].topic_id;
    // The Java client sends an empty name, other clients none.
    for name in [Some(""), None] {
        let by_id = client.ask(12, &request(id, name)).await;
        assert_eq!(by_id.topics, by_name.topics);
        let unknown = client.ask(12, &request(Uuid([7; 16]), name)).await;
        let topic = &unknown.topics[0];
        let got = (topic.error_code, &topic.name, topic.topic_id);
        assert_eq!(got, (ErrorCode::UNKNOWN_TOPIC_ID, &None, Uuid([7; 16])));
    }
}

/// Returns the topics of a page with their partitions and errors, and the start of the next page.
async fn page(
    client: &mut Client,
    topics: &[&str],
    limit: i32,
    cursor: Option<(&str, i32)>,
) -> (Vec<(String, Vec<i32>, ErrorCode)>, Option<(String, i32)>) {
    let entry = |name: &&str| describe_topic_partitions::TopicRequest {
        name: (*name).to_owned(),
    };
    let request = DescribeTopicPartitionsRequest {
        topics: topics.iter().map(entry).collect(),
        response_partition_limit: limit,
        cursor: cursor.map(|(topic, partition_index)| Cursor {
            topic_name: topic.to_owned(),
            partition_index,
        }),
    };
    let response = client.ask(0, &request).await;
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter();
        let numbers = partitions.map(|p| p.partition_index).collect();
        (topic.name.unwrap(), numbers, topic.error_code)
    });
    let next = response.next_cursor;
    (
        topics.collect(),
        next.map(|next| (next.topic_name, next.partition_index)),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_described_in_pages() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("b", 2, &[]).await;
    client.create("a", 3, &[]).await;
    let of = |topic: &str, partitions: &[i32]| (topic.to_owned(), partitions.to_vec(), NONE);
    let at = |topic: &str, partition| Some((topic.to_owned(), partition));

    let all = (vec![of("a", &[0, 1, 2]), of("b", &[0, 1])], None);
    assert_eq!(page(client, &[], 2000, None).await, all);
    let first = (vec![of("a", &[0, 1])], at("a", 2));
    assert_eq!(page(client, &["b", "a"], 2, None).await, first);
    let second = (vec![of("a", &[2]), of("b", &[0])], at("b", 1));
    assert_eq!(page(client, &["b", "a"], 2, Some(("a", 2))).await, second);
    let last = (vec![of("b", &[1])], None);
    assert_eq!(page(client, &["b", "a"], 2, Some(("b", 1))).await, last);
    // A page that ends with a topic continues with the next one.
    let whole = (vec![of("a", &[0, 1, 2])], at("b", 0));
    assert_eq!(page(client, &[], 3, None).await, whole);
    // Limits and positions that make no sense do no harm.
    let one = (vec![of("a", &[0])], at("a", 1));
    assert_eq!(page(client, &[], -1, Some(("a", -5))).await, one);
    assert_eq!(page(client, &[], 9, Some(("c", 0))).await, (vec![], None));

    let (missing, _) = page(client, &["none", "a/b"], 9, None).await;
    let codes: Vec<_> = missing.into_iter().map(|(.., code)| code).collect();
    assert_eq!(codes, [ErrorCode::INVALID_TOPIC_EXCEPTION, UNKNOWN]);
}

/// Returns a batch of an idempotent producer. The n-th record has the timestamp `1000 + n`.
fn batch_from(id: i64, epoch: i16, base_sequence: i32, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch,
        base_sequence,
    }));
    for (timestamp, value) in (1000..).zip(values) {
        let record = NewRecord {
            timestamp,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    builder.build()
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_are_described_with_their_last_record() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    client.produce("t", 0, batch(&["not idempotent"])).await;
    for sequence in [0, 2] {
        let records = batch_from(7, 3, sequence, &["a", "b"]);
        assert_eq!(client.produce("t", 0, records).await.error_code, NONE);
    }
    let request = DescribeProducersRequest {
        topics: vec![TopicRequest {
            name: "t".to_owned(),
            partition_indexes: vec![0, 1],
        }],
    };
    let response = client.ask(0, &request).await;
    let [known, unknown] = &response.topics[0].partitions[..] else {
        panic!("{response:?}");
    };
    let [producer] = &known.active_producers[..] else {
        panic!("{known:?}");
    };
    let got = (producer.producer_id, producer.producer_epoch);
    assert_eq!((got, producer.last_sequence), ((7, 3), 3));
    assert_eq!(producer.last_timestamp, 1001);
    assert_eq!(producer.current_txn_start_offset, -1);
    assert_eq!(unknown.error_code, UNKNOWN);
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_quorum_is_described() {
    let mut fixture = fixture().await;
    let topic = |name: &str| TopicData {
        topic_name: name.to_owned(),
        partitions: vec![PartitionData::default()],
    };
    let topics = vec![topic("__cluster_metadata"), topic("t")];
    let request = DescribeQuorumRequest { topics };
    let response = fixture.client.ask(2, &request).await;
    let quorum = &response.topics[0].partitions[0];
    assert_eq!((quorum.error_code, quorum.leader_id), (NONE, 1));
    let [voter] = &quorum.current_voters[..] else {
        panic!("{quorum:?}");
    };
    assert_eq!(voter.replica_id, 1);
    assert!(quorum.high_watermark > 0 && voter.log_end_offset >= quorum.high_watermark);
    assert_eq!(response.topics[1].partitions[0].error_code, UNKNOWN);
}

#[tokio::test(flavor = "multi_thread")]
async fn unchanged_replicas_need_no_reassignment() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;

    for (topic_partitions, want) in [
        (None, vec![]),
        (
            Some(vec![TopicPartitions {
                topic: "t".to_owned(),
                partitions: vec![0, 1],
            }]),
            vec![ErrorCode::ELECTION_NOT_NEEDED, UNKNOWN],
        ),
    ] {
        let request = ElectLeadersRequest {
            topic_partitions,
            ..ElectLeadersRequest::default()
        };
        let results = client.ask(2, &request).await.replica_election_results;
        let results = results.iter().flat_map(|topic| &topic.partition_result);
        let codes: Vec<_> = results.map(|result| result.error_code).collect();
        assert_eq!(codes, want);
    }

    let partition = |(partition_index, replicas)| ReassignablePartition {
        partition_index,
        replicas,
    };
    let partitions = [
        (0, Some(vec![1])),
        (0, Some(vec![2])),
        (0, None),
        (1, Some(vec![1])),
    ];
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![ReassignableTopic {
            name: "t".to_owned(),
            partitions: partitions.map(partition).into(),
        }],
        ..AlterPartitionReassignmentsRequest::default()
    };
    let results = client.ask(1, &request).await.responses.remove(0).partitions;
    let codes: Vec<_> = results.iter().map(|result| result.error_code).collect();
    let moved = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
    let idle = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
    assert_eq!(codes, [NONE, moved, idle, UNKNOWN]);
    let request = ListPartitionReassignmentsRequest::default();
    assert_eq!(client.ask(0, &request).await.topics, []);

    let described = client.ask(4, &DescribeLogDirsRequest::default()).await;
    let own = described.results[0].log_dir.clone();
    for (path, want) in [
        (own.as_str(), [NONE, UNKNOWN]),
        ("/elsewhere", [ErrorCode::LOG_DIR_NOT_FOUND; 2]),
    ] {
        let request = AlterReplicaLogDirsRequest {
            dirs: vec![AlterReplicaLogDir {
                path: path.to_owned(),
                topics: vec![AlterReplicaLogDirTopic {
                    name: "t".to_owned(),
                    partitions: vec![0, 1],
                }],
            }],
        };
        let results = client.ask(2, &request).await.results.remove(0).partitions;
        let codes: Vec<_> = results.iter().map(|result| result.error_code).collect();
        assert_eq!(codes, want, "{path}");
    }
}
