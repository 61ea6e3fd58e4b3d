//! Compacted topics: the newest record of each key stays at its offset, and disk space is freed.

use crate::common::*;
use laminarmq_broker::{Broker, FlushMode, Running};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, batches};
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
        for batch in batches(data.records.clone().into_bytes()) {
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
            tokio::task::yield_now().await;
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
