use super::*;
use laminarmq_broker_node::base::budget::{Account, Budget};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::cluster::control::Resource;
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
        _memory: Account::open(&Budget::new(Resource::ResponseMemory, 1), None).empty(),
    }
}

#[tokio::test(start_paused = true)]
async fn only_pending_partitions_time_out() {
    let (known, first) = oneshot::channel();
    let (_unknown, second) = oneshot::channel();
    let (late, third) = oneshot::channel();
    let appended = |offset| {
        Ok(Appended {
            duplicates: Box::default(),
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
        Pending::Rejected(Some(Box::new(ProduceError::NoRecords))),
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
