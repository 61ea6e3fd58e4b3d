//! Transactions over the wire, in both protocols.

mod restores;

use crate::common::*;
use bytes::Bytes;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use laminarmq_kafka::messages::*;

const NONE: ErrorCode = ErrorCode::NONE;
const ID: &str = "transfer";
/// The versions of Produce, TxnOffsetCommit and EndTxn.
const CLASSIC: [i16; 3] = [11, 4, 4];
const SECOND: [i16; 3] = [12, 5, 5];

pub(crate) struct Producer {
    name: &'static str,
    id: i64,
    epoch: i16,
    sequence: i32,
    versions: [i16; 3],
}

/// Repeats a request while the coordinator is not ready, as clients do.
async fn retrying<T>(mut request: impl AsyncFnMut() -> (ErrorCode, T)) -> (ErrorCode, T) {
    in_time("a coordinator", async {
        loop {
            let (code, result) = request().await;
            if !code.retriable() && code != ErrorCode::CONCURRENT_TRANSACTIONS {
                return (code, result);
            }
        }
    })
    .await
}

async fn find_coordinator(client: &mut Client, key: &str, key_type: i8) {
    let request = FindCoordinatorRequest {
        key: key.to_owned(),
        key_type,
        ..Default::default()
    };
    assert_eq!(
        retrying(async || (client.ask(3, &request).await.error_code, ()))
            .await
            .0,
        NONE
    );
}

async fn try_init(client: &mut Client, transaction_timeout_ms: i32) -> (ErrorCode, Producer) {
    try_init_as(client, ID, transaction_timeout_ms).await
}

async fn try_init_as(
    client: &mut Client,
    name: &'static str,
    transaction_timeout_ms: i32,
) -> (ErrorCode, Producer) {
    find_coordinator(client, name, 1).await;
    let request = InitProducerIdRequest {
        transactional_id: Some(name.to_owned()),
        transaction_timeout_ms,
        ..Default::default()
    };
    retrying(async || {
        let it = client.ask(5, &request).await;
        (
            it.error_code,
            Producer {
                name,
                id: it.producer_id,
                epoch: it.producer_epoch,
                sequence: 0,
                versions: SECOND,
            },
        )
    })
    .await
}

impl Producer {
    pub(crate) async fn init(client: &mut Client) -> Self {
        let (code, producer) = try_init(client, 600_000).await;
        assert_eq!(code, NONE);
        producer
    }

    fn request(&self, value: &str) -> ProduceRequest {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(Some(ProducerStamp {
            id: self.id,
            epoch: self.epoch,
            base_sequence: self.sequence,
        }));
        let record = NewRecord {
            timestamp: 1_000,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
        let batch: Bytes = builder.build_transactional();
        ProduceRequest {
            transactional_id: Some(self.name.to_owned()),
            ..produce_request("t", &[(0, batch)], -1)
        }
    }

    async fn add(&self, client: &mut Client, partitions: Vec<i32>) -> Vec<ErrorCode> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.to_owned(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![add_partitions_to_txn::AddPartitionsToTxnTopic {
                name: "t".to_owned(),
                partitions,
            }],
        };
        let response = client.ask(3, &request).await;
        let results = &response.results_by_topic_v3_and_below[0].results_by_partition;
        results.iter().map(|it| it.partition_error_code).collect()
    }

    pub(crate) async fn write(&mut self, client: &mut Client, value: &str) -> ErrorCode {
        if self.versions == CLASSIC {
            retrying(async || (self.add(client, vec![0]).await[0], ())).await;
        }
        let request = self.request(value);
        let (code, ()) =
            retrying(async || (produce(client, self.versions[0], &request).await, ())).await;
        self.sequence += i32::from(code == NONE);
        code
    }

    async fn commit_offset(&self, client: &mut Client, committed_offset: i64) {
        let (transactional_id, group_id) = (self.name.to_owned(), "g".to_owned());
        let add = AddOffsetsToTxnRequest {
            transactional_id,
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id,
        };
        if self.versions == CLASSIC {
            assert_eq!(
                retrying(async || (client.ask(4, &add).await.error_code, ()))
                    .await
                    .0,
                NONE
            );
        }
        find_coordinator(client, "g", 0).await;
        let partitions = vec![txn_offset_commit::TxnOffsetCommitRequestPartition {
            committed_offset,
            ..Default::default()
        }];
        let request = TxnOffsetCommitRequest {
            transactional_id: add.transactional_id,
            group_id: add.group_id,
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![txn_offset_commit::TxnOffsetCommitRequestTopic {
                name: "t".to_owned(),
                partitions,
            }],
            ..Default::default()
        };
        let code = async || {
            (
                client.ask(self.versions[1], &request).await.topics[0].partitions[0].error_code,
                (),
            )
        };
        assert_eq!(retrying(code).await.0, NONE);
    }

    pub(crate) async fn end(&mut self, client: &mut Client, committed: bool) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: self.name.to_owned(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let (code, response) = retrying(async || {
            let response = client.ask(self.versions[2], &request).await;
            (response.error_code, response)
        })
        .await;
        if code == NONE && self.versions == SECOND {
            (self.id, self.epoch, self.sequence) =
                (response.producer_id, response.producer_epoch, 0);
        }
        code
    }
}

async fn produce(client: &mut Client, version: i16, request: &ProduceRequest) -> ErrorCode {
    client.ask(version, request).await.responses[0].partition_responses[0].error_code
}

/// Waits until the last stable offset is `stable`. Returns the first offsets of the aborted transactions.
pub(crate) async fn aborted_before(client: &mut Client, stable: i64) -> Vec<i64> {
    let request = FetchRequest {
        isolation_level: 1,
        ..fetch_request("t", &[(0, 0)])
    };
    in_time("the markers", async {
        loop {
            let data = client
                .ask(12, &request)
                .await
                .responses
                .remove(0)
                .partitions
                .remove(0);
            if data.last_stable_offset == stable {
                return data
                    .aborted_transactions
                    .unwrap()
                    .iter()
                    .map(|it| it.first_offset)
                    .collect();
            }
        }
    })
    .await
}

async fn stable_offset(client: &mut Client) -> (ErrorCode, i64) {
    let topics = Some(vec![offset_fetch::OffsetFetchRequestTopic {
        name: "t".to_owned(),
        partition_indexes: vec![0],
    }]);
    let request = OffsetFetchRequest {
        group_id: "g".to_owned(),
        topics,
        require_stable: true,
        ..Default::default()
    };
    let response = client.ask(7, &request).await;
    let partition = response.topics.first().map(|it| &it.partitions[0]);
    partition.map_or((response.error_code, -1), |it| {
        (it.error_code, it.committed_offset)
    })
}

/// Reads all offsets of the group, or that of one partition, as a client that cannot ask for stable ones.
async fn any_offset(client: &mut Client, reads_all: bool) -> i64 {
    let topic = offset_fetch::OffsetFetchRequestTopic {
        name: "t".to_owned(),
        partition_indexes: vec![0],
    };
    let request = OffsetFetchRequest {
        group_id: "g".to_owned(),
        topics: (!reads_all).then(|| vec![topic]),
        ..Default::default()
    };
    let (code, topics) = retrying(async || {
        let response = client.ask(5, &request).await;
        (response.error_code, response.topics)
    })
    .await;
    assert_eq!(code, NONE);
    let partition = topics.first().map(|topic| &topic.partitions[0]);
    partition.map_or(-1, |partition| partition.committed_offset)
}

async fn offset_for(client: &mut Client, timestamp: i64, isolation_level: i8) -> i64 {
    let request = ListOffsetsRequest {
        isolation_level,
        ..offsets_request("t", 0, timestamp)
    };
    client.ask(7, &request).await.topics[0].partitions[0].offset
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_transactions_are_listed_by_their_first_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[("retention.ms", "-1")]).await;
    let mut outer = Producer::init(client).await;
    let (_, mut inner) = try_init_as(client, "inner", 600_000).await;
    assert_eq!(outer.write(client, "first").await, NONE);
    assert_eq!(inner.write(client, "second").await, NONE);
    assert_eq!(inner.end(client, false).await, NONE);
    in_time("the first marker", async {
        while offset_for(client, -1, 0).await < 3 {}
    })
    .await;
    assert_eq!(outer.end(client, false).await, NONE);
    assert_eq!(aborted_before(client, 4).await, [0, 1]);
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_is_read_as_soon_as_its_commit_has_returned() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[]).await;
    let mut producer = Producer::init(client).await;
    let mut committed = -1;
    for offset in 0..30 {
        let reads_all = offset % 2 == 0;
        let commits = offset % 3 < 2;
        producer.commit_offset(client, offset).await;
        assert_eq!(any_offset(client, reads_all).await, committed);
        assert_eq!(producer.end(client, commits).await, NONE);
        if commits {
            committed = offset;
        }
        assert_eq!(any_offset(client, reads_all).await, committed);
    }
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_and_offsets_appear_with_their_commit_also_after_a_restart() {
    for versions in [CLASSIC, SECOND] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(dir.path()).await;
        let client = &mut Client::connect(broker.kafka_addr()).await;
        client.create("t", 1, &[("retention.ms", "-1")]).await;
        let mut producer = Producer {
            versions,
            ..Producer::init(client).await
        };
        assert_eq!(producer.write(client, "aborted").await, NONE);
        producer.commit_offset(client, 5).await;
        for (isolation, end, by_time) in [(0, 1, 0), (1, 0, -1)] {
            assert_eq!(offset_for(client, -1, isolation).await, end);
            assert_eq!(offset_for(client, 0, isolation).await, by_time);
        }
        assert_eq!(producer.end(client, false).await, NONE);
        assert_eq!(
            retrying(async || stable_offset(client).await).await,
            (NONE, -1)
        );
        assert_eq!(producer.write(client, "committed").await, NONE);
        producer.commit_offset(client, 6).await;
        assert_eq!(
            stable_offset(client).await,
            (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1)
        );
        stop(broker).await;

        let broker = start(dir.path()).await;
        let client = &mut Client::connect(broker.kafka_addr()).await;
        assert_eq!(aborted_before(client, 2).await, [0]);
        assert_eq!(producer.end(client, true).await, NONE);
        assert_eq!(aborted_before(client, 4).await, [0]);
        assert_eq!(
            retrying(async || stable_offset(client).await).await,
            (NONE, 6)
        );
        stop(broker).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_keeps_the_outcomes_and_aborts_open_transactions() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let broker = start(old.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[("retention.ms", "-1")]).await;
    let mut producer = Producer::init(client).await;
    for (offset, outcome) in [(1, Some(false)), (2, Some(true)), (3, None)] {
        assert_eq!(producer.write(client, "v").await, NONE);
        producer.commit_offset(client, offset).await;
        if let Some(committed) = outcome {
            assert_eq!(producer.end(client, committed).await, NONE);
        }
    }
    stop(broker).await;
    crate::recover::recover(&[old.path()], new.path(), &[]);

    let broker = start(new.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    assert_eq!(aborted_before(client, 6).await, [0, 4]);
    assert_eq!(
        retrying(async || stable_offset(client).await).await,
        (NONE, 2)
    );
    assert_eq!(producer.end(client, true).await, ErrorCode::PRODUCER_FENCED);
    let mut next = Producer::init(client).await;
    assert_eq!(next.write(client, "v").await, NONE);
    assert_eq!(next.end(client, true).await, NONE);
    assert_eq!(aborted_before(client, 8).await, [0, 4]);
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_write_nothing() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    assert_eq!(
        try_init(client, 3_600_001).await.0,
        ErrorCode::INVALID_TRANSACTION_TIMEOUT
    );
    let mut old = Producer::init(client).await;
    let request = old.request("x");
    assert_eq!(
        produce(client, CLASSIC[0], &request).await,
        ErrorCode::INVALID_TXN_STATE
    );
    let one_ack = ProduceRequest {
        acks: 1,
        ..request.clone()
    };
    assert_eq!(
        produce(client, 12, &one_ack).await,
        ErrorCode::INVALID_REQUIRED_ACKS
    );
    let other = ProduceRequest {
        transactional_id: Some("other".to_owned()),
        ..request
    };
    assert_eq!(
        retrying(async || (produce(client, 12, &other).await, ()))
            .await
            .0,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING
    );
    assert_eq!(
        old.add(client, vec![0, 1]).await,
        [
            ErrorCode::OPERATION_NOT_ATTEMPTED,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        ]
    );
    Producer::init(client).await;
    assert_eq!(
        old.write(client, "x").await,
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(old.end(client, true).await, ErrorCode::PRODUCER_FENCED);
    assert_eq!(offset_for(client, -1, 0).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_finds_and_aborts_an_open_transaction() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let mut producer = Producer::init(client).await;
    assert_eq!(producer.write(client, "x").await, NONE);
    for (pattern, code, count) in [
        ("trans.*", NONE, 1),
        ("trans", NONE, 0),
        ("a)|(b", ErrorCode::INVALID_REGULAR_EXPRESSION, 0),
    ] {
        let request = ListTransactionsRequest {
            transactional_id_pattern: Some(pattern.to_owned()),
            ..Default::default()
        };
        let listed = retrying(async || {
            let listed = client.ask(2, &request).await;
            (listed.error_code, listed.transaction_states.len())
        });
        assert_eq!(listed.await, (code, count), "{pattern}");
    }
    let request = DescribeTransactionsRequest {
        transactional_ids: vec![ID.to_owned()],
    };
    let state = client.ask(0, &request).await.transaction_states.remove(0);
    assert_eq!(
        (&*state.transaction_state, &*state.topics[0].topic),
        ("Ongoing", "t")
    );
    let topics = vec![write_txn_markers::WritableTxnMarkerTopic {
        name: "t".to_owned(),
        partition_indexes: vec![0],
    }];
    let marker = write_txn_markers::WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics,
        ..Default::default()
    };
    let response = client
        .ask(
            1,
            &WriteTxnMarkersRequest {
                markers: vec![marker],
            },
        )
        .await;
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, NONE);
    assert!(offset_for(client, -1, 1).await >= 2);
    assert_eq!(
        producer.end(client, true).await,
        ErrorCode::INVALID_TXN_STATE
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_ends_although_its_topic_was_deleted() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let mut producer = Producer::init(client).await;
    assert_eq!(producer.write(client, "x").await, NONE);
    let request = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(client.ask(4, &request).await.responses[0].error_code, NONE);
    assert_eq!(producer.end(client, true).await, NONE);
    client.create("t", 1, &[]).await;
    assert_eq!(producer.write(client, "y").await, NONE);
    assert_eq!(offset_for(client, -1, 0).await, 1);
}
