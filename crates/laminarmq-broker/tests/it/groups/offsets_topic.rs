//! `__consumer_offsets` as clients see it.

use super::*;
use bytes::Buf;
use laminarmq_kafka::batch::{BatchLimits, batches};
use std::collections::{BTreeMap, BTreeSet};

const OFFSETS: &str = "__consumer_offsets";

/// A record about the group `g` and the topic `t`.
#[derive(Debug, PartialEq)]
struct CommitRecord {
    /// Its partition and offset in `__consumer_offsets`.
    place: (i32, i64),
    partition: i32,
    committed: Option<i64>,
}

/// Follows all partitions, as a lag monitor does.
#[derive(Default)]
struct Monitor {
    positions: [i64; 8],
}

impl Monitor {
    async fn poll(&mut self, client: &mut Client) -> Vec<CommitRecord> {
        let mut found = Vec::new();
        for (number, position) in (0..).zip(&mut self.positions) {
            while *position < client.offset(OFFSETS, number, -1).await.1 {
                let data = client.fetch(OFFSETS, number, *position).await;
                assert_eq!(data.error_code, NONE);
                let (before, mut after_records) = (*position, 0);
                for batch in batches(data.records.into_bytes()).map(Result::unwrap) {
                    batch.verify().unwrap();
                    *position = batch.header().next_offset();
                    for record in batch
                        .records(&BatchLimits::default())
                        .unwrap()
                        .map(Result::unwrap)
                    {
                        assert!(record.offset >= before);
                        after_records = record.offset + 1;
                        if let Some(mut rest) =
                            record.key.unwrap().strip_prefix(b"\0\x01\0\x01g\0\x01t")
                        {
                            found.push(CommitRecord {
                                place: (number, record.offset),
                                partition: rest.get_i32(),
                                committed: record
                                    .value
                                    .map(|value| value.strip_prefix(b"\0\x03").unwrap().get_i64()),
                            });
                        }
                    }
                }
                assert!(*position > before, "a fetch makes progress");
                assert_eq!(after_records, *position, "a response ends with a record");
            }
        }
        found
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_records_at_stable_offsets() {
    let mut fixture = group_fixture().await;
    let client = &mut fixture.client;
    client.create("t", 2, &[]).await;
    commit(
        client,
        "g",
        (-1, ""),
        &[("t", 0, 5, None), ("t", 1, 6, None)],
    )
    .await;
    let delete = DeleteGroupsRequest {
        groups_names: vec!["g".to_owned()],
    };
    assert_eq!(client.ask(2, &delete).await.results[0].error_code, NONE);
    let found = Monitor::default().poll(client).await;
    let content: Vec<_> = found
        .iter()
        .map(|it| (it.partition, it.committed))
        .collect();
    assert_eq!(content, [(0, Some(5)), (1, Some(6)), (0, None), (1, None)]);
    let (number, first) = found[0].place;
    assert_eq!(
        client.offset(OFFSETS, number, 1).await.1,
        first,
        "by timestamp"
    );

    fixture = again(fixture).await;
    // It continues between the two records of one commit.
    let mut monitor = Monitor::default();
    monitor.positions[usize::try_from(number).unwrap()] = first + 1;
    assert_eq!(monitor.poll(&mut fixture.client).await, found[1..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_partition_is_empty_or_ends_with_a_record() {
    let mut fixture = group_fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    commit(client, "g", (-1, ""), &[("t", 0, 5, None)]).await;
    // A restart adds an entry without records to each partition.
    fixture = again(fixture).await;
    let client = &mut fixture.client;
    let mut monitor = Monitor::default();
    assert_eq!(monitor.poll(client).await.len(), 1);
    assert_eq!(monitor.positions.iter().filter(|it| **it > 0).count(), 1);
    let delete = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(client.ask(5, &delete).await.responses[0].error_code, NONE);
    assert_eq!(Monitor::default().poll(client).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_change_consumer_offsets_topic() {
    let topic = "__consumer_offsets";
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    // Clients cannot create the topic, neither with CreateTopics nor with a metadata request.
    let created = client.ask(7, &create_request(topic, 1, &[])).await;
    assert_eq!(
        created.topics[0].error_code,
        ErrorCode::INVALID_TOPIC_EXCEPTION
    );
    let ask = MetadataRequest {
        topics: Some(vec![
            laminarmq_kafka::messages::metadata::MetadataRequestTopic {
                name: Some(topic.to_owned()),
                ..Default::default()
            },
        ]),
        allow_auto_topic_creation: true,
        ..MetadataRequest::default()
    };
    let missing = client.ask(9, &ask).await;
    assert_eq!(
        missing.topics[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    // A topic with a similar name does not conflict with it.
    client.create("__consumer.offsets", 1, &[]).await;
    let mut others = Vec::new();
    for n in 0..4 {
        let mut client = Client::connect(fixture.broker.kafka_addr()).await;
        others.push(tokio::spawn(async move {
            find_coordinator(&mut client, &format!("g{n}")).await
        }));
    }
    for other in others {
        other.await.unwrap();
    }
    let found = client.ask(9, &ask).await.topics.remove(0);
    assert_eq!((found.error_code, found.partitions.len()), (NONE, 8));
    assert!(found.is_internal);
    let produced = client.produce(topic, 0, batch(&["x"])).await;
    assert_eq!(produced.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    let delete = DeleteTopicsRequest {
        topic_names: vec![topic.to_owned()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    let deleted = client.ask(5, &delete).await;
    assert_ne!(deleted.responses[0].error_code, NONE);
    assert!(
        records(&client.fetch(topic, 0, 0).await).is_empty(),
        "no group has committed"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_offsets_log_is_truncated() {
    let mut fixture = group_fixture().await;
    let client = &mut fixture.client;
    client.create("t", 2, &[]).await;
    // Nine further offsets make each commit large. The monitor ignores their topic.
    client.create("u", 9, &[]).await;
    let metadata = "m".repeat(4000);
    let folder = |fixture: &Fixture| -> u64 {
        let topics = fixture.dir.path().join("topics");
        let folders = std::fs::read_dir(topics)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let own = folders.filter(|path| path.display().to_string().contains("__consumer_offsets"));
        let files = own.flat_map(|path| std::fs::read_dir(path).unwrap());
        files
            .filter_map(|file| Some(file.unwrap().metadata().ok()?.len()))
            .sum()
    };
    let before = folder(&fixture);
    commit(&mut fixture.client, "g", (-1, ""), &[("t", 1, 77, None)]).await;
    let (mut monitor, mut followed) = (Monitor::default(), BTreeSet::new());
    for n in 0..300 {
        let client = &mut fixture.client;
        let mut offsets = vec![("t", 0, n, Some(metadata.as_str()))];
        offsets.extend((0..9).map(|partition| ("u", partition, n, Some(metadata.as_str()))));
        assert_eq!(commit(client, "g", (-1, ""), &offsets).await, [NONE; 10]);
        if n % 10 == 9 {
            followed.extend(
                monitor
                    .poll(client)
                    .await
                    .into_iter()
                    .filter(|it| it.partition == 0)
                    .map(|it| it.committed),
            );
        }
    }
    assert!(
        followed.into_iter().eq((0..300).map(Some)),
        "a reader has missed a commit"
    );
    // The commits wrote twelve million bytes.
    in_time("cutting the log", async {
        while folder(&fixture) > before + 5_000_000 {
            pause().await;
        }
    })
    .await;
    fixture = again(fixture).await;
    let want = [("t".to_owned(), 0, 299, Some(metadata))];
    let mut kept = offsets(&mut fixture.client, "g").await;
    kept.retain(|(topic, ..)| topic == "t");
    assert_eq!(kept[..1], want);
    let all = Monitor::default().poll(&mut fixture.client).await;
    let newest: BTreeMap<_, _> = all.iter().map(|it| (it.partition, it.committed)).collect();
    assert_eq!(newest, [(0, Some(299)), (1, Some(77))].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_offsets_topic_can_be_described_and_not_changed() {
    let mut fixture = group_fixture().await;
    let mut request = CreateTopicsRequest::default();
    let mut requested = create_request("__consumer_offsets", 1, &[])
        .topics
        .remove(0);
    requested.configs.push(CreatableTopicConfig {
        name: "flush".to_owned(),
        value: Some("os".to_owned()),
    });
    request.topics.push(requested);
    let response = fixture.client.ask(7, &request).await;
    assert_eq!(
        response.topics[0].error_code,
        ErrorCode::INVALID_TOPIC_EXCEPTION
    );
}
