//! Share consumers over the wire.

pub(crate) mod membership;
mod sessions;
pub(crate) mod worker;

use crate::common::*;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchLimits, batches};
use laminarmq_kafka::messages::share_acknowledge::{ACCEPT, REJECT, RELEASE, RENEW};
use laminarmq_kafka::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse};
use worker::{Outcomes, Worker, errors, jobs};

/// The name of the topic and of the group.
const JOBS: &str = "jobs";
const LOCK_MS: i32 = 600_000;
const INVALID: ErrorCode = ErrorCode::INVALID_REQUEST;
const STALE: ErrorCode = ErrorCode::INVALID_RECORD_STATE;

/// A broker with three partitions, of which the first has a batch of so many jobs. No lock expires during a test.
async fn with_jobs(count: usize) -> Fixture {
    let mut fixture = fixture_with(|it| it.limits.memory = 128 << 20).await;
    fixture.client.create(JOBS, 3, &[]).await;
    configure(
        &mut fixture,
        "share.record.lock.duration.ms",
        &LOCK_MS.to_string(),
    )
    .await;
    if count > 0 {
        fixture
            .client
            .produce(JOBS, 0, batch(&vec!["job"; count]))
            .await;
    }
    fixture
}

async fn configure(fixture: &mut Fixture, name: &str, value: &str) {
    assert_eq!(
        fixture
            .client
            .set_config((32, JOBS), name, Some(value))
            .await,
        ErrorCode::NONE
    );
}

async fn connect(fixture: &Fixture, id: &str) -> Worker {
    Worker::new(Client::connect(fixture.broker.kafka_addr()).await, JOBS, id).await
}

/// The partition and the offset of each record, acquired or not.
fn sent(response: &ShareFetchResponse) -> Vec<(i32, i64)> {
    let mut sent = Vec::new();
    for partition in response.responses.iter().flat_map(|it| &it.partitions) {
        for batch in batches(partition.records.clone().into_bytes()) {
            let records = batch.unwrap().records(&BatchLimits::default()).unwrap();
            sent.extend(records.map(|it| (partition.partition_index, it.unwrap().offset)));
        }
    }
    sent
}

#[tokio::test(flavor = "multi_thread")]
async fn only_released_and_unacknowledged_jobs_return_after_a_restart() {
    let mut fixture = with_jobs(6).await;
    let mut worker = connect(&fixture, "a").await;
    assert_eq!(worker.take(4).await, [(0, 1), (1, 1), (2, 1), (3, 1)]);
    let response = worker
        .fetch(1, &[(0, 3, &[ACCEPT, ACCEPT, RELEASE, REJECT])])
        .await;
    assert_eq!(jobs(&response), [(2, 2)]);
    assert_eq!(response.acquisition_lock_timeout_ms, LOCK_MS);

    stop(fixture.broker).await;
    fixture.broker = start(fixture.dir.path()).await;
    let again = connect(&fixture, "b").await.take(3).await;
    assert_eq!(Vec::from_iter(again.iter().map(|it| it.0)), [2, 4, 5]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_acknowledgement_fails_all_of_its_partition() {
    let fixture = with_jobs(4).await;
    let (mut worker, mut other) = (connect(&fixture, "a").await, connect(&fixture, "b").await);
    worker.take(3).await;
    assert_eq!(other.take(1).await, [(3, 1)]);
    let cases: [(Outcomes<'_>, _); 9] = [
        (&[(1, 0, &[ACCEPT])], INVALID),
        (&[(-1, 0, &[ACCEPT])], INVALID),
        (&[(1, 2, &[ACCEPT]), (0, 0, &[ACCEPT])], INVALID),
        (&[(0, 0, &[])], INVALID),
        (&[(0, 2, &[ACCEPT, ACCEPT])], INVALID),
        (&[(0, 1, &[ACCEPT, 5])], INVALID),
        (&[(0, 0, &[RENEW])], INVALID),
        (&[(0, 2, &[ACCEPT]), (3, 3, &[ACCEPT])], STALE),
        (&[(0, i64::MAX, &[ACCEPT])], STALE),
    ];
    for (outcomes, code) in cases {
        assert_eq!(worker.acknowledge(outcomes).await, [code], "{outcomes:?}");
        let response = worker.fetch(0, outcomes).await;
        assert_eq!(
            response.responses[0].partitions[0].acknowledge_error_code,
            code
        );
    }
    let alternating = [ACCEPT, REJECT].repeat(500_000);
    assert_eq!(
        other.acknowledge(&[(0, 999_999, &alternating)]).await,
        [INVALID]
    );
    assert_eq!(worker.acknowledge(&[(0, 2, &[RELEASE])]).await, []);
    assert_eq!(worker.take(3).await, [(0, 2), (1, 2), (2, 2)]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_keeps_the_job_unless_the_group_forbids_it() {
    let mut fixture = with_jobs(1).await;
    let mut worker = connect(&fixture, "a").await;
    worker.take(1).await;
    for (is_enabled, codes) in [("true", &[][..]), ("false", &[STALE])] {
        configure(&mut fixture, "share.renew.acknowledge.enable", is_enabled).await;
        let request = ShareAcknowledgeRequest {
            is_renew_ack: true,
            ..worker.acknowledge_request(&[(0, 0, &[RENEW])])
        };
        assert_eq!(errors(&worker.client.ask(2, &request).await), codes);
    }
    assert_eq!(
        jobs(&worker.fetch(1, &[(0, 0, &[RELEASE])]).await),
        [(0, 2)]
    );
    let with_limits = ShareFetchRequest {
        is_renew_ack: true,
        ..worker.fetch_request(1, &[])
    };
    assert_eq!(worker.client.ask(2, &with_limits).await.error_code, INVALID);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_trimmed_if_most_of_it_is_not_acquired() {
    let fixture = with_jobs(500).await;
    let mut worker = connect(&fixture, "a").await;
    worker.take(1).await;
    assert_eq!(sent(&worker.fetch(2, &[]).await), [(0, 1), (0, 2)]);
    // Version 1 has no exact limit.
    let request = worker.fetch_request(1, &[]);
    let response = worker.client.ask(1, &request).await;
    assert_eq!((jobs(&response).len(), sent(&response).len()), (497, 500));
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_waiting_worker_is_woken_for_a_job() {
    let mut fixture = with_jobs(0).await;
    let mut workers = Vec::new();
    for id in 0..6 {
        workers.push(Worker {
            partitions: 3,
            ..connect(&fixture, &id.to_string()).await
        });
    }
    for first in (0..20).step_by(2) {
        for worker in &mut workers {
            worker.start_waiting().await;
        }
        let two_each = [0, 1, 2].map(|partition| (partition, batch(&["a", "b"])));
        fixture
            .client
            .ask(9, &produce_request(JOBS, &two_each, -1))
            .await;
        let mut received = Vec::new();
        for worker in &mut workers {
            received.extend(jobs(&worker.response().await));
        }
        received.sort_unstable();
        assert_eq!(received, [[(first, 1); 3], [(first + 1, 1); 3]].concat());
    }
    workers[0].start_waiting().await;
    fixture.client.delete(JOBS).await;
    assert_ne!(errors(&workers[0].response().await), []);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_do_not_fit_into_a_response_keep_their_delivery_count() {
    let mut fixture = with_jobs(0).await;
    for partition in 0..3 {
        fixture
            .client
            .produce(JOBS, partition, batch(&["job"]))
            .await;
    }
    let mut worker = Worker {
        partitions: 3,
        ..connect(&fixture, "a").await
    };
    let nothing = ShareFetchRequest {
        max_bytes: 0,
        max_wait_ms: 0,
        ..worker.fetch_request(10, &[])
    };
    assert_eq!(jobs(&worker.client.ask(2, &nothing).await), []);
    for _ in 0..3 {
        let request = ShareFetchRequest {
            max_bytes: 1,
            ..worker.fetch_request(10, &[])
        };
        assert_eq!(jobs(&worker.client.ask(2, &request).await), [(0, 1)]);
    }
    stop(fixture.broker).await;
}
