use super::*;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::config::BuildInfo;
use laminarmq_kafka::ErrorCode;
use laminarmq_replica::Offset;

fn started(wait: Duration, results: Vec<Pending>) -> Started {
    let partition = |(index, result)| StartedPartition {
        index,
        append_time_ms: -1,
        amount: Amount::default(),
        result,
    };
    let partitions = (0..).zip(results).map(partition).collect();
    let topics = vec![StartedTopic {
        topic: TopicRef::Name("t".to_owned()),
        partitions,
    }];
    Started {
        wants_answer: true,
        wait,
        topics,
    }
}

#[tokio::test(start_paused = true)]
async fn only_pending_partitions_time_out() {
    let (known, first) = oneshot::channel();
    let (_unknown, second) = oneshot::channel();
    let (late, third) = oneshot::channel();
    let appended = |offset| {
        Ok(Appended {
            base_offset: Offset(offset),
            start_offset: Offset(0),
            repeated: None,
        })
    };
    known.send(appended(5)).unwrap();
    late.send(appended(6)).unwrap();
    let results = vec![
        Pending::Appending(first),
        Pending::Appending(second),
        Pending::Appending(third),
        Pending::Known(Err(ProduceError::NoRecords)),
    ];
    let metrics = Metrics::new(&Env::system(), BuildInfo::default());
    let started = started(Duration::from_secs(1), results);
    let finished = finish(&metrics, started, &mut Timer::default())
        .await
        .unwrap();
    let response = finished.unwrap();
    let answers = &response.responses[0].partition_responses;
    let codes: Vec<_> = answers
        .iter()
        .map(|a| (a.base_offset, a.error_code))
        .collect();
    let want = [
        (5, ErrorCode::NONE),
        (-1, ErrorCode::REQUEST_TIMED_OUT),
        (6, ErrorCode::NONE),
        (-1, ErrorCode::INVALID_RECORD),
    ];
    assert_eq!(codes, want);
}

#[test]
fn small_batch_is_copied_out_of_its_frame() {
    let frame = Bytes::from(vec![1; 1000]);
    let small = detach(frame.slice(10..20), frame.len());
    assert!(small == frame[10..20] && !frame.as_ptr_range().contains(&small.as_ptr()));
    let large = detach(frame.slice(10..900), frame.len());
    assert_eq!(large.as_ptr(), frame[10..].as_ptr());
}
