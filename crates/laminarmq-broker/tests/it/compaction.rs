//! Compacted topics: the newest record of each key stays at its offset, and disk space is freed.

use crate::common::*;
use laminarmq_broker::{Broker, FlushMode, Running};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, batches};
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use laminarmq_kafka::messages::fetch::PartitionData;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Starts a broker that checks for due partitions continuously.
async fn compacting(dir: &Path, flush: FlushMode) -> Running {
    let mut config = config(dir);
    config.default_flush = flush;
    config.retention_check = Duration::from_millis(2);
    in_time("the start", Broker::start(config)).await.unwrap()
}

fn keyed(codec: Compression, pairs: &[(String, String)]) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(codec);
    for (key, value) in pairs {
        let record = NewRecord {
            timestamp: 1000,
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    builder.build()
}

/// Reads a partition from its start, as consumers do: offset, key and value of each record.
async fn read_all(client: &mut Client, topic: &str, end: i64) -> Vec<(i64, String, String)> {
    let text = |bytes: Option<bytes::Bytes>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
    let (mut all, mut next) = (Vec::new(), 0);
    while next < end {
        let data = client.fetch(topic, 0, next).await;
        assert_eq!(data.error_code, ErrorCode::NONE);
        for batch in batches(data.records.into_bytes()) {
            let batch = batch.unwrap();
            batch.verify().unwrap();
            assert!(
                batch.header().next_offset() > next,
                "a fetch makes progress"
            );
            next = batch.header().next_offset();
            for record in batch.records(&BatchLimits::default()).unwrap() {
                let record = record.unwrap();
                all.push((record.offset, text(record.key), text(record.value)));
            }
        }
    }
    all
}

fn log_bytes(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir.join("topics/t-0")).unwrap();
    let files = files.map(|file| file.unwrap());
    let logs = files.filter(|file| file.path().extension().is_some_and(|it| it == "log"));
    // A file may be replaced meanwhile.
    logs.filter_map(|file| Some(file.metadata().ok()?.len()))
        .sum()
}

async fn newest_value_survives(flush: FlushMode) {
    const ROUNDS: usize = 30;
    let dir = tempfile::tempdir().unwrap();
    let mut broker = compacting(dir.path(), flush).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "4096"),
        ("min.cleanable.dirty.ratio", "0.01"),
        // Does not delete anything from a topic that is only compacted.
        ("retention.ms", "1"),
        ("retention.bytes", "1"),
    ];
    client.create("t", 1, &settings).await;
    let mut written = Vec::new();
    let mut newest = BTreeMap::new();
    for round in 0..ROUNDS {
        if round == ROUNDS / 2 {
            stop(broker).await;
            broker = compacting(dir.path(), flush).await;
            client = Client::connect(broker.kafka_addr()).await;
        }
        for codec in Compression::ALL {
            let pairs = (0..10).map(|key| {
                let value = format!("{round}-{}", "x".repeat(200));
                (format!("{codec}-{key}"), value)
            });
            let pairs: Vec<_> = pairs.collect();
            let produced = client.produce("t", 0, keyed(codec, &pairs)).await;
            assert_eq!(produced.error_code, ErrorCode::NONE);
            for (offset, (key, value)) in (produced.base_offset..).zip(pairs) {
                newest.insert(key.clone(), (offset, value.clone()));
                written.push((offset, key, value));
            }
        }
    }
    let end = client.offset("t", 0, -1).await.1;
    assert_eq!(end, i64::try_from(written.len()).unwrap());
    // The records of full segments are superseded by later ones in full segments.
    let compacted = async {
        while read_all(&mut client, "t", end).await.len() > 4 * newest.len() {
            pause().await;
        }
    };
    in_time("the compaction", compacted).await;
    stop(broker).await;

    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let left = read_all(&mut client, "t", end).await;
    assert!(
        left.iter()
            .all(|record| written.binary_search(record).is_ok())
    );
    let last = left
        .into_iter()
        .map(|(offset, key, value)| (key, (offset, value)));
    assert_eq!(last.collect::<BTreeMap<_, _>>(), newest);
    assert_eq!(client.offset("t", 0, -2).await.1, 0);
    let written_bytes: usize = written
        .iter()
        .map(|(_, key, value)| key.len() + value.len())
        .sum();
    let bytes = log_bytes(dir.path());
    assert!(
        bytes < written_bytes as u64 / 2,
        "{bytes} of {written_bytes}"
    );
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn newest_value_of_each_key_survives_compaction_and_restart() {
    newest_value_survives(FlushMode::Sync).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_with_flush_os_is_compacted() {
    newest_value_survives(FlushMode::Os).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_topic_rejects_records_without_key() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client
        .create("t", 1, &[("cleanup.policy", "compact,delete")])
        .await;
    for codec in Compression::ALL {
        let mut builder = BatchBuilder::new(codec);
        for key in [Some(&b"a"[..]), None, Some(b""), None] {
            let value = Some(&b"v"[..]);
            let record = NewRecord {
                key,
                value,
                ..NewRecord::default()
            };
            builder.push(&record).unwrap();
        }
        let rejected = client.produce("t", 0, builder.build()).await;
        assert_eq!(rejected.error_code, ErrorCode::INVALID_RECORD);
        let records: Vec<_> = rejected
            .record_errors
            .iter()
            .map(|e| e.batch_index)
            .collect();
        assert_eq!(records, [1, 3]);
    }
    let pairs = [("a".to_owned(), "v".to_owned())];
    let produced = client
        .produce("t", 0, keyed(Compression::None, &pairs))
        .await;
    assert_eq!(
        (produced.error_code, produced.base_offset),
        (ErrorCode::NONE, 0)
    );
    client.create("u", 1, &[]).await;
    let produced = client.produce("u", 0, batch(&["no key"])).await;
    assert_eq!(produced.error_code, ErrorCode::NONE);
}

/// The first offset and the number of records of each batch.
fn shape(data: &PartitionData) -> Vec<(i64, i32)> {
    assert_eq!(data.error_code, ErrorCode::NONE);
    let all = batches(data.records.clone().into_bytes()).map(Result::unwrap);
    all.map(|batch| (batch.header().base_offset, batch.header().record_count))
        .collect()
}

/// Starts a broker whose fetches search at most 8 MiB, with a topic in which each batch of [`write`] fills a segment.
async fn with_small_segments() -> Fixture {
    let mut fixture = fixture_with(|config| {
        config.retention_check = Duration::from_millis(2);
        config.limits.fetch_bytes_in_flight = 64 << 20;
    })
    .await;
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "1024"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
    ];
    fixture.client.create("t", 2, &settings).await;
    fixture
}

/// Merging would shorten the runs of empty batches, by an amount that depends on timing. Segments that can expire are not merged.
async fn prevent_merging(client: &mut Client) {
    for (name, value) in [
        ("retention.ms", "9000000000000"),
        ("cleanup.policy", "compact,delete"),
    ] {
        client.set_config((2, "t"), name, Some(value)).await;
    }
}

/// Writes one batch per character, which is its key. Compaction leaves an empty batch of each that is superseded.
async fn write(client: &mut Client, partition: i32, keys: &str, value_bytes: usize) {
    for key in keys.chars() {
        let pairs = [(key.to_string(), "v".repeat(value_bytes))];
        let batch = keyed(Compression::None, &pairs);
        let produced = client.produce("t", partition, batch).await;
        assert_eq!(produced.error_code, ErrorCode::NONE);
    }
}

/// Waits until the batches from an offset on have this shape.
async fn until_shape(client: &mut Client, partition: i32, offset: i64, want: &[(i64, i32)]) {
    in_time("the compaction", async {
        while shape(&client.fetch("t", partition, offset).await) != want {
            pause().await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_of_any_size_skips_empty_batches() {
    for value_bytes in [1_100, 70_000] {
        let mut fixture = with_small_segments().await;
        let client = &mut fixture.client;
        prevent_merging(client).await;
        let keys = format!("kka{}z", "k".repeat(60));
        write(client, 0, &keys, value_bytes).await;
        until_shape(client, 0, 0, &[(2, 1), (62, 1), (63, 1)]).await;
        for max_bytes in [0, 1, 61, 150, 1_000] {
            for (offset, want) in [(0, 2), (1, 2), (2, 2), (3, 62), (61, 62)] {
                let mut request = fetch_request("t", &[(0, offset)]);
                request.topics[0].partitions[0].partition_max_bytes = max_bytes;
                let response = client.ask(11, &request).await;
                let found = shape(&response.responses[0].partitions[0]);
                assert_eq!(found, [(want, 1)], "{max_bytes} bytes from {offset}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn next_fetch_continues_a_search_that_reached_its_limit() {
    let mut fixture = with_small_segments().await;
    let client = &mut fixture.client;
    prevent_merging(client).await;
    write(client, 0, "kkz", 1_100).await;
    write(client, 1, &format!("{}z", "k".repeat(100)), 1_100).await;
    until_shape(client, 0, 0, &[(1, 1), (2, 1)]).await;
    until_shape(client, 1, 0, &[(99, 1), (100, 1)]).await;
    // Many short runs use up the limit, so the long one gets only one small read per fetch.
    let mut wanted = vec![(0, 0); 2_048];
    wanted.push((1, 0));
    let mut request = fetch_request("t", &wanted);
    for partition in &mut request.topics[0].partitions {
        partition.partition_max_bytes = 1;
    }
    // Each of these fetches computes for seconds without optimization.
    client.patience = DEADLINE;
    let mut shapes = Vec::new();
    for _ in 0..4 {
        let response = client.ask(11, &request).await;
        shapes.push(shape(response.responses[0].partitions.last().unwrap()));
    }
    assert_eq!(shapes[0], []);
    assert_eq!(shapes[3], [(99, 1)]);
}

async fn delete_records(client: &mut Client, topic: &str, offset: i64) -> ErrorCode {
    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset,
    }];
    let name = topic.to_owned();
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name, partitions }],
        timeout_ms: 30_000,
    };
    client.ask(2, &request).await.topics[0].partitions[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn log_that_ends_with_empty_batches_returns_only_the_last() {
    let mut fixture = with_small_segments().await;
    let client = &mut fixture.client;
    write(client, 0, "xakkk", 1_100).await;
    let mut builder = BatchBuilder::new(Compression::None);
    // The second tombstone fills the segment.
    let key = "k".repeat(1_100);
    let tombstone = |key| NewRecord {
        key: Some(key),
        ..NewRecord::default()
    };
    builder.push(&tombstone(b"k")).unwrap();
    builder.push(&tombstone(key.as_bytes())).unwrap();
    client.produce("t", 0, builder.build()).await;
    // The entry of a trim starts a segment without a batch, so that the tombstone is compacted.
    let policy = Some("compact,delete");
    client
        .set_config((2, "t"), "retention.ms", Some("-1"))
        .await;
    client.set_config((2, "t"), "cleanup.policy", policy).await;
    assert_eq!(delete_records(client, "t", 1).await, ErrorCode::NONE);
    until_shape(client, 0, 1, &[(1, 1), (5, 0)]).await;
    // It does not displace a batch of another partition that is larger than the response.
    write(client, 1, "a", 1_100).await;
    let mut request = fetch_request("t", &[(0, 2), (1, 0)]);
    request.max_bytes = 1;
    let response = client.ask(11, &request).await;
    let shapes: Vec<_> = response.responses[0].partitions.iter().map(shape).collect();
    assert_eq!(shapes, [[(5, 0)], [(0, 1)]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_a_topic_that_is_only_compacted_are_not_deleted() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    for (topic, policy, want) in [
        ("a", "compact", (ErrorCode::POLICY_VIOLATION, 0)),
        ("b", "compact,delete", (ErrorCode::NONE, 1)),
        ("c", "", (ErrorCode::NONE, 1)),
    ] {
        let settings = [("cleanup.policy", policy), ("retention.ms", "-1")];
        client.create(topic, 1, &settings).await;
        let pairs = [("k".to_owned(), "v".to_owned())];
        client
            .produce(topic, 0, keyed(Compression::None, &pairs))
            .await;
        for offset in [1, -1] {
            let code = delete_records(client, topic, offset).await;
            assert_eq!(
                (code, client.offset(topic, 0, -2).await.1),
                want,
                "{policy}"
            );
        }
    }
}

#[tokio::test]
async fn emptied_segments_are_merged_unless_they_expire() {
    const SEGMENTS: usize = 20;
    let dir = tempfile::tempdir().unwrap();
    let broker = compacting(dir.path(), FlushMode::Sync).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let stores = |topic: &str| {
        let files = std::fs::read_dir(dir.path().join(format!("topics/{topic}-0"))).unwrap();
        let paths = files.map(|file| file.unwrap().path());
        paths
            .filter(|path| path.extension().is_some_and(|it| it == "log"))
            .count()
    };
    for (topic, policy) in [("expiring", "compact,delete"), ("kept", "compact")] {
        let settings = [
            ("cleanup.policy", policy),
            ("segment.bytes", "4096"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("retention.ms", "9000000000000"),
        ];
        client.create(topic, 1, &settings).await;
        // The second batch fills a segment. One record remains of the full segments, and two in the last one.
        for _ in 0..2 * SEGMENTS {
            let batch = keyed(Compression::None, &[("key".into(), "x".repeat(3000))]);
            let end = client.produce(topic, 0, batch).await.base_offset + 1;
            let compacted = async {
                while read_all(&mut client, topic, end).await.len() > 3 {
                    pause().await;
                }
            };
            in_time("the compaction", compacted).await;
        }
    }
    let merged = async {
        while stores("kept") > 5 {
            pause().await;
        }
    };
    in_time("the removal of merged segments", merged).await;
    assert_eq!(stores("expiring"), SEGMENTS);
    assert_eq!(client.offset("kept", 0, -2).await.1, 0);
    stop(broker).await;
}
