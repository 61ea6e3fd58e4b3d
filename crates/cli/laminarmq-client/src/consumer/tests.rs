use laminarmq_kafka::batch::{Compression, Header, NewRecord, Record};
use laminarmq_kafka::{ApiKey, ErrorCode};

use super::super::fake_broker::{FakeBroker, Fault};
use super::super::{Acks, ClientOptions, Isolation, Missing, Producer, ProducerOptions};
use super::*;
use crate::clock;
use crate::fake_transactions::{abort, commit, data, plain};

const TOPIC: &str = "t";
/// Records of each partition, in small batches, so that many fetches are needed.
const RECORDS: usize = 100;

/// Starts a broker with three partitions, whose values are `partition/offset`.
async fn filled() -> (FakeBroker, Client) {
    let broker = FakeBroker::start(&[(TOPIC, 3)]).await;
    let client = Client::connect(&[broker.address()], ClientOptions::default()).await;
    let client = client.expect("connects");
    let topic = client
        .topic(TOPIC, Missing::Refuse)
        .await
        .expect("is there");
    let options = ProducerOptions {
        acks: Acks::All,
        codec: Compression::None,
        linger: std::time::Duration::ZERO,
        batch_bytes: 200,
        first_partition: 0,
    };
    let mut producer = Producer::open(&client, &topic, options)
        .await
        .expect("opens");
    for offset in 0..RECORDS {
        for partition in 0..3 {
            let value = format!("{partition}/{offset}");
            let record = NewRecord {
                value: Some(value.as_bytes()),
                ..NewRecord::default()
            };
            let pushed = producer
                .push(&record, Some(partition), 0, clock::now())
                .await;
            pushed.expect("taken");
        }
    }
    assert_eq!(producer.finish().await.records(), 3 * RECORDS as u64);
    (broker, client)
}

fn whole(partition: i32) -> Assignment {
    Assignment {
        partition,
        from: 0,
        to: Some(100),
    }
}

/// Reads to the end, and returns the values by partition.
async fn read(
    client: &Client,
    assignments: &[Assignment],
) -> Result<[Vec<String>; 3], ClientError> {
    let mut consumer = Consumer::open(client, TOPIC, assignments);
    let mut values = [const { Vec::new() }; 3];
    while let Some(delivery) = consumer.next().await {
        let delivery = delivery?;
        let at = usize::try_from(delivery.partition).expect("a partition");
        for record in delivery.records() {
            let value = record?.value.expect("a value");
            values[at].push(String::from_utf8(value.to_vec()).expect("text"));
        }
    }
    Ok(values)
}

fn expected(partition: usize, range: std::ops::Range<usize>) -> Vec<String> {
    range
        .map(|offset| format!("{partition}/{offset}"))
        .collect()
}

#[tokio::test]
async fn every_record_once_and_in_order() {
    let (_broker, client) = filled().await;
    let values = read(&client, &[whole(0), whole(1), whole(2)])
        .await
        .expect("read");
    for (partition, values) in values.iter().enumerate() {
        assert_eq!(*values, expected(partition, 0..RECORDS));
    }
}

#[tokio::test]
async fn ranges_may_begin_and_end_within_a_batch() {
    let (_broker, client) = filled().await;
    let range = |partition, from, to| Assignment {
        partition,
        from,
        to: Some(to),
    };
    let wanted = [range(0, 7, 23), range(1, 99, 100), range(2, 50, 50)];
    let values = read(&client, &wanted).await.expect("read");
    assert_eq!(values[0], expected(0, 7..23));
    assert_eq!(values[1], expected(1, 99..100));
    assert_eq!(values[2], expected(2, 0..0));
}

#[tokio::test]
async fn nothing_to_read_asks_for_nothing() {
    let (broker, client) = filled().await;
    let none = Assignment {
        partition: 0,
        from: 5,
        to: Some(5),
    };
    assert_eq!(
        read(&client, &[none]).await.expect("read")[0],
        expected(0, 0..0)
    );
    assert_eq!(broker.count(ApiKey::Fetch), 0);
}

#[tokio::test]
async fn refusals_and_lost_connections_lose_and_double_nothing() {
    let (broker, client) = filled().await;
    for fault in [
        Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Fault::DropAnswer,
        Fault::Refuse(ErrorCode::OFFSET_NOT_AVAILABLE),
    ] {
        broker.fault(ApiKey::Fetch, fault);
    }
    let values = read(&client, &[whole(0), whole(2)]).await.expect("read");
    assert_eq!(values[0], expected(0, 0..RECORDS));
    assert_eq!(values[2], expected(2, 0..RECORDS));
}

#[tokio::test]
async fn permanent_error_is_returned() {
    let (broker, client) = filled().await;
    broker.fault(ApiKey::Fetch, Fault::Refuse(ErrorCode::OFFSET_OUT_OF_RANGE));
    let error = read(&client, &[whole(0)]).await.expect_err("refused");
    let want = ErrorCode::OFFSET_OUT_OF_RANGE;
    assert!(
        matches!(error, ClientError::Refused { code, .. } if code == want),
        "{error:?}"
    );
}

#[tokio::test]
async fn bounds_are_asked_again_while_that_may_help() {
    let (broker, client) = filled().await;
    broker.fault(
        ApiKey::ListOffsets,
        Fault::Refuse(ErrorCode::OFFSET_NOT_AVAILABLE),
    );
    let bounds = client.bounds(TOPIC, &[0, 2]).await.expect("told");
    assert_eq!(
        bounds.into_iter().collect::<Vec<_>>(),
        [(0, (0, 100)), (2, (0, 100))]
    );
}

#[tokio::test]
async fn records_are_read_on_from_a_leader_that_moved() {
    let (broker, client) = filled().await;
    let mut consumer = Consumer::open(&client, TOPIC, &[whole(1)]);
    let mut values = Vec::new();
    while let Some(delivery) = consumer.next().await {
        for record in delivery.expect("read").records() {
            let value = record.expect("whole").value.expect("a value");
            values.push(String::from_utf8(value.to_vec()).expect("text"));
        }
        broker.move_leader();
    }
    assert_eq!(values, expected(1, 0..RECORDS));
}

#[tokio::test]
async fn records_are_not_returned_twice() {
    let (broker, client) = filled().await;
    let mut consumer = Consumer::open(&client, TOPIC, &[whole(0)]);
    let mut count = 0;
    while let Some(delivery) = consumer.next().await {
        count += delivery.expect("read").records().count();
        broker.fault(ApiKey::Fetch, Fault::Stale);
    }
    assert_eq!(count, RECORDS);
}

#[tokio::test]
async fn withheld_records_are_neither_the_end_nor_a_hole() {
    let (broker, client) = filled().await;
    broker.fault(ApiKey::Fetch, Fault::Withhold);
    let values = read(&client, &[whole(0)]).await.expect("read");
    assert_eq!(values[0].len(), RECORDS);

    let other = Landmark {
        offset: 5,
        digest: 0,
        leader_epoch: None,
    };
    broker.fault(ApiKey::Fetch, Fault::Withhold);
    let error = client.compare_landmark(TOPIC, 0, other).await;
    assert!(error.expect_err("no evidence yet").retriable());
    let evidence = client.compare_landmark(TOPIC, 0, other).await;
    assert_eq!(evidence.expect("compared"), Evidence::Replaced);
}

/// Starts a broker whose partition 0 has overlapping transactions. The last stable offset is 13, after an abort marker.
async fn with_transactions(isolation: Isolation, per_fetch: usize) -> Client {
    let broker = FakeBroker::start(&[(TOPIC, 3)]).await;
    let batches = [
        data(1, "a"),
        data(2, "aborted"),
        commit(1),
        data(1, "aborted"),
        plain(-1, "b"),
        abort(1),
        data(1, "c"),
        data(2, "aborted"),
        abort(2),
        plain(2, "d"),
        commit(1),
        data(1, "aborted"),
        abort(1),
        data(3, "open"),
        plain(-1, "e"),
    ];
    broker.store(TOPIC, 0, &batches, per_fetch);
    let options = ClientOptions {
        isolation,
        ..ClientOptions::default()
    };
    let client = Client::connect(&[broker.address()], options).await;
    client.expect("connects")
}

async fn read_to_end(client: &Client, from: i64) -> String {
    let bounds = client.bounds(TOPIC, &[0]).await.expect("bounds");
    let assignment = Assignment {
        partition: 0,
        from,
        to: Some(bounds[&0].1),
    };
    read(client, &[assignment]).await.expect("read")[0].join(" ")
}

#[tokio::test]
async fn only_committed_records_are_read_by_default() {
    for per_fetch in [1, 2, 3, 100] {
        let client = with_transactions(Isolation::default(), per_fetch).await;
        for (from, values) in [(0, "a b c d"), (3, "b c d"), (7, "d"), (11, "")] {
            assert_eq!(read_to_end(&client, from).await, values, "{per_fetch}");
        }
    }
}

#[tokio::test]
async fn read_uncommitted_returns_all_records_but_no_markers() {
    let client = with_transactions(Isolation::ReadUncommitted, 100).await;
    assert_eq!(read_to_end(&client, 7).await, "aborted d aborted open e");
}

#[tokio::test]
async fn open_transactions_are_found() {
    let client = with_transactions(Isolation::default(), 1).await;
    let unstable = client.unstable_offsets(TOPIC, &[0, 1]).await;
    assert_eq!(Vec::from_iter(unstable.expect("offsets")), [(0, 13..15)]);
}

/// Reads 30 batches. After 6 of them, the partition is cut to `kept` batches, and gets `new` others.
async fn read_across_restore(kept: usize, new: usize) -> Result<(), ClientError> {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    for _ in 0..6 {
        let batches = [
            plain(-1, "old"),
            data(1, "a"),
            commit(1),
            data(1, "b"),
            abort(1),
        ];
        broker.store(TOPIC, 0, &batches, 1);
    }
    let client = Client::connect(&[broker.address()], ClientOptions::default()).await?;
    let all = [Assignment {
        to: Some(30),
        ..whole(0)
    }];
    let mut consumer = CheckedConsumer::open(&client, TOPIC, &all, &[].into()).await?;
    while let Some(delivery) = consumer.next().await {
        if delivery?.next == 6 {
            broker.restore(TOPIC, 0, kept);
            broker.store(TOPIC, 0, &vec![plain(-1, "new"); new], 1);
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_restore_during_a_read_is_noticed_if_it_replaces_delivered_records() {
    read_across_restore(30, 0).await.expect("only a restart");
    read_across_restore(20, 10)
        .await
        .expect("only unread records differ");
    for new in [0, 40] {
        let read = read_across_restore(3, new).await;
        assert!(
            matches!(read, Err(ClientError::OtherHistory { .. })),
            "{read:?}"
        );
    }
    let short = read_across_restore(20, 0)
        .await
        .expect_err("the end is gone");
    assert_eq!(short.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
}

#[test]
fn the_digest_of_a_record_never_changes() {
    let record = Record {
        offset: 1,
        timestamp: 2,
        key: None,
        value: Some("v".into()),
        headers: vec![Header {
            key: "h".into(),
            value: Some("".into()),
        }],
    };
    assert_eq!(record_digest(&record), 0x06bd_3122);
}
