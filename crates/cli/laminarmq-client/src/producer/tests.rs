use bytes::Bytes;
use laminarmq_kafka::ApiKey;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchHeader, BatchLimits, records};

use super::super::fake_broker::{FakeBroker, Fault};
use super::super::{ClientOptions, Missing};
use super::*;
use crate::clock;

const TOPIC: &str = "t";

fn options() -> ProducerOptions {
    ProducerOptions {
        acks: Acks::All,
        codec: Compression::None,
        linger: Duration::from_millis(5),
        batch_bytes: 400,
        first_partition: 0,
    }
}

async fn producer(broker: &FakeBroker, options: ProducerOptions) -> Producer {
    let client = Client::connect(&[broker.address()], ClientOptions::default()).await;
    let client = client.expect("connects");
    let topic = client
        .topic(TOPIC, Missing::Refuse)
        .await
        .expect("is there");
    Producer::open(&client, &topic, options)
        .await
        .expect("opens")
}

async fn push(producer: &mut Producer, key: Option<&str>, value: &str) {
    let record = NewRecord {
        key: key.map(str::as_bytes),
        value: Some(value.as_bytes()),
        ..NewRecord::default()
    };
    let pushed = producer.push(&record, None, 0, clock::now()).await;
    pushed.expect("taken");
}

/// Finishes the producer, and checks that all records were written.
async fn written(producer: Producer) -> Summary {
    let summary = producer.finish().await;
    let left = (summary.refused_count, summary.failures.len());
    assert_eq!(left, (0, 0), "{summary:?}");
    summary
}

fn values(batches: &[Bytes]) -> Vec<Vec<String>> {
    let limits = BatchLimits::default();
    let values = batches.iter().map(|batch| {
        let records = records(batch, &limits).expect("whole");
        let values = records.map(|record| {
            let value = record.expect("whole").value.expect("a value");
            String::from_utf8(value.to_vec()).expect("text")
        });
        values.collect()
    });
    values.collect()
}

fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| format!("value {number:04}")).collect()
}

#[tokio::test]
async fn batches_fill_up_to_their_size_and_keep_the_order() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    for value in numbers(0..100) {
        push(&mut producer, None, &value).await;
    }
    let summary = written(producer).await;
    assert_eq!(
        summary.partitions,
        [Written {
            duplicates: Duplicates::default(),
            partition: 0,
            records: 100,
            offsets: Some((0, 99)),
        }]
    );
    let batches = broker.batches(TOPIC, 0);
    assert_eq!(values(&batches).concat(), numbers(0..100));
    // (400 - 61) / 17 bytes per record
    assert!(batches.iter().all(|batch| batch.len() <= 400));
    assert_eq!(batches.len(), 100usize.div_ceil(19));
    let heads = batches
        .iter()
        .map(|batch| BatchHeader::parse(batch).expect("whole"));
    let sequences: Vec<_> = heads
        .map(|head| (head.producer_id, head.base_sequence))
        .collect();
    let want: Vec<_> = (0..6).map(|at| (7, at * 19)).collect();
    assert_eq!(sequences, want);
}

#[tokio::test]
async fn a_record_larger_than_a_batch_travels_alone() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    let large = "x".repeat(1000);
    for value in ["a", &large, "b"] {
        push(&mut producer, None, value).await;
    }
    written(producer).await;
    let stored = values(&broker.batches(TOPIC, 0));
    assert_eq!(
        stored,
        [
            vec![String::from("a")],
            vec![large],
            vec![String::from("b")]
        ]
    );
}

#[tokio::test]
async fn a_batch_leaves_once_its_first_record_has_waited() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    assert_eq!(producer.due(), None);
    let start = clock::now();
    for (value, after) in [("a", 0), ("b", 3)] {
        let record = NewRecord {
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        let now = start + Duration::from_millis(after);
        producer.push(&record, None, 0, now).await.expect("taken");
    }
    let due = start + Duration::from_millis(5);
    assert_eq!(producer.due(), Some(due));
    producer
        .send_due(due - Duration::from_nanos(1))
        .await
        .expect("nothing to do");
    assert_eq!(producer.due(), Some(due));
    producer.send_due(due).await.expect("sent");
    assert_eq!(producer.due(), None);
    assert_eq!(written(producer).await.records(), 2);
    assert_eq!(broker.batches(TOPIC, 0).len(), 1);
}

#[tokio::test]
async fn keyed_records_share_a_partition_and_others_are_spread() {
    let broker = FakeBroker::start(&[(TOPIC, 3)]).await;
    let mut producer = producer(&broker, options()).await;
    for _ in 0..10 {
        push(&mut producer, Some("abc"), "keyed").await;
    }
    for value in numbers(0..100) {
        push(&mut producer, None, &value).await;
    }
    let summary = written(producer).await;
    assert_eq!(summary.records(), 110);
    // murmur2("abc") = 479470107, a multiple of 3.
    let of_key = |partition| {
        let stored = values(&broker.batches(TOPIC, partition)).concat();
        stored.iter().filter(|value| *value == "keyed").count()
    };
    assert_eq!([of_key(0), of_key(1), of_key(2)], [10, 0, 0]);
    assert!((0..3).all(|partition| broker.batches(TOPIC, partition).len() >= 2));
}

#[tokio::test]
async fn a_refusal_that_may_pass_is_tried_again_in_order() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    for code in [
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::REQUEST_TIMED_OUT,
    ] {
        broker.fault(ApiKey::Produce, Fault::Refuse(code));
    }
    for value in numbers(0..100) {
        push(&mut producer, None, &value).await;
    }
    written(producer).await;
    assert_eq!(values(&broker.batches(TOPIC, 0)).concat(), numbers(0..100));
    assert_eq!(broker.count(ApiKey::Produce), 100usize.div_ceil(19) + 2);
}

#[tokio::test]
async fn the_request_for_a_producer_id_is_repeated_after_a_timeout() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    broker.fault(
        ApiKey::InitProducerId,
        Fault::Refuse(ErrorCode::REQUEST_TIMED_OUT),
    );
    producer(&broker, options()).await;
    assert_eq!(broker.count(ApiKey::InitProducerId), 2);
}

#[tokio::test]
async fn a_lost_answer_doubles_nothing() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    broker.fault(ApiKey::Produce, Fault::DropAnswer);
    for value in numbers(0..50) {
        push(&mut producer, None, &value).await;
    }
    let summary = written(producer).await;
    assert_eq!(summary.partitions[0].offsets, Some((0, 49)));
    assert_eq!(values(&broker.batches(TOPIC, 0)).concat(), numbers(0..50));
}

#[tokio::test]
async fn failed_partition_stops_and_reports_its_first_record() {
    let broker = FakeBroker::start(&[(TOPIC, 2)]).await;
    let mut producer = producer(&broker, options()).await;
    let fault = Fault::Refuse(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    broker.fault(ApiKey::Produce, fault);
    let mut stopped_at = None;
    for (tag, value) in (5..).zip(numbers(0..1000)) {
        let record = NewRecord {
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        let pushed = producer.push(&record, Some(0), tag, clock::now()).await;
        if pushed == Err(Stopped) {
            stopped_at = Some(tag);
            break;
        }
    }
    assert!(stopped_at.is_some_and(|tag| tag < 1000));
    let summary = producer.finish().await;
    let [failure] = &summary.failures[..] else {
        panic!("one partition was written to: {summary:?}");
    };
    assert_eq!((failure.tag, summary.records()), (Some(5), 0));
    let want = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    assert_eq!(failure.error.code(), Some(want));
}

#[tokio::test]
async fn a_refused_record_is_found_among_the_others_which_are_written() {
    for codec in [Compression::None, Compression::Zstd] {
        let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
        broker.refuse_values(&["value 0007", "value 0042", "value 0099"]);
        let mut producer = producer(&broker, ProducerOptions { codec, ..options() }).await;
        for (tag, value) in (1..).zip(numbers(0..100)) {
            let record = NewRecord {
                key: Some(b"k"),
                value: Some(value.as_bytes()),
                headers: &[("h", None)],
                ..NewRecord::default()
            };
            let pushed = producer.push(&record, None, tag, clock::now());
            pushed.await.expect("taken");
        }
        let summary = producer.finish().await;
        let tags: Vec<u64> = summary.refused.iter().map(|refused| refused.tag).collect();
        assert_eq!((summary.refused_count, tags), (3, vec![8, 43, 100]));
        assert_eq!(summary.records(), 97);
        let mut want = numbers(0..100);
        want.retain(|value| !["value 0007", "value 0042", "value 0099"].contains(&value.as_str()));
        let batches = broker.batches(TOPIC, 0);
        assert_eq!(values(&batches).concat(), want);
        // The sequence numbers have no gap, which a broker would reject.
        let heads = batches
            .iter()
            .map(|batch| BatchHeader::parse(batch).expect("whole"));
        let mut next = 0;
        for head in heads {
            assert_eq!(head.base_sequence, next);
            next += head.record_count;
        }
    }
}

#[tokio::test]
async fn without_acks_the_end_still_waits_for_the_broker() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let acks = Acks::None;
    let mut producer = producer(&broker, ProducerOptions { acks, ..options() }).await;
    for value in numbers(0..100) {
        push(&mut producer, None, &value).await;
    }
    let summary = written(producer).await;
    assert_eq!(summary.partitions[0].offsets, None);
    assert_eq!(values(&broker.batches(TOPIC, 0)).concat(), numbers(0..100));
}

#[tokio::test]
async fn a_small_file_without_keys_is_spread_too() {
    let broker = FakeBroker::start(&[(TOPIC, 3)]).await;
    let mut producer = producer(
        &broker,
        ProducerOptions {
            batch_bytes: 1 << 20,
            first_partition: 5,
            ..options()
        },
    )
    .await;
    for value in numbers(0..1000) {
        push(&mut producer, None, &value).await;
    }
    let counts = written(producer).await.partitions;
    let counts: Vec<_> = counts.iter().map(|written| written.records).collect();
    assert_eq!(counts.iter().sum::<u64>(), 1000);
    assert!(
        counts.iter().all(|count| (300..=360).contains(count)),
        "{counts:?}"
    );
}

#[tokio::test]
async fn a_batch_that_was_there_already_is_written() {
    let broker = FakeBroker::start(&[(TOPIC, 1)]).await;
    let mut producer = producer(&broker, options()).await;
    let known = Fault::Refuse(ErrorCode::DUPLICATE_SEQUENCE_NUMBER);
    broker.fault(ApiKey::Produce, known);
    push(&mut producer, None, "a").await;
    let summary = written(producer).await;
    assert_eq!(
        (summary.records(), summary.partitions[0].offsets),
        (1, None)
    );
}

#[tokio::test]
async fn records_follow_a_leader_that_moves() {
    let broker = FakeBroker::start(&[(TOPIC, 2)]).await;
    let mut producer = producer(&broker, options()).await;
    for value in numbers(0..50) {
        push(&mut producer, Some("abc"), &value).await;
    }
    broker.move_leader();
    for value in numbers(50..100) {
        push(&mut producer, Some("abc"), &value).await;
    }
    assert_eq!(written(producer).await.records(), 100);
    let stored = [0, 1].map(|partition| values(&broker.batches(TOPIC, partition)).concat());
    assert_eq!(stored.concat(), numbers(0..100));
}
