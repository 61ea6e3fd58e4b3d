//! The life of a share session.

use super::*;
use laminarmq_kafka::messages::share_fetch::ForgottenTopic;

const NOT_FOUND: ErrorCode = ErrorCode::SHARE_SESSION_NOT_FOUND;
const WRONG_EPOCH: ErrorCode = ErrorCode::INVALID_SHARE_SESSION_EPOCH;

#[tokio::test(flavor = "multi_thread")]
async fn a_request_needs_the_next_epoch() {
    let fixture = with_jobs(0).await;
    let mut worker = connect(&fixture, "a").await;
    assert_eq!(
        worker.fetch(0, &[(0, 0, &[ACCEPT])]).await.error_code,
        INVALID
    );
    let none = ErrorCode::NONE;
    for (epoch, code) in [
        (1, NOT_FOUND),
        (-1, NOT_FOUND),
        (0, none),
        (2, WRONG_EPOCH),
        (1, none),
        (1, WRONG_EPOCH),
    ] {
        worker.epoch = epoch;
        assert_eq!(worker.fetch(0, &[]).await.error_code, code, "{epoch}");
    }
    for (epoch, code) in [
        (0, WRONG_EPOCH),
        (2, none),
        (2, WRONG_EPOCH),
        (-1, none),
        (3, NOT_FOUND),
    ] {
        worker.epoch = epoch;
        assert_eq!(
            worker.acknowledge(&[]).await.pop().unwrap_or(none),
            code,
            "{epoch}"
        );
    }
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_end_when_their_session_is_closed_replaced_or_disconnected() {
    let fixture = with_jobs(2).await;
    let mut closed = connect(&fixture, "a").await;
    closed.take(2).await;
    closed.epoch = -1;
    assert_eq!(closed.acknowledge(&[(0, 0, &[ACCEPT])]).await, []);

    let (mut replaced, mut successor) =
        (connect(&fixture, "b").await, connect(&fixture, "b").await);
    assert_eq!(replaced.take(1).await, [(1, 2)]);
    assert_eq!(successor.take(1).await, [(1, 3)]);
    drop(replaced);

    let mut last = connect(&fixture, "c").await;
    last.start_waiting().await;
    assert_eq!(successor.acknowledge(&[]).await, []);
    drop(successor);
    assert_eq!(jobs(&last.response().await), [(1, 4)]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledgement_on_any_connection_ends_a_wait() {
    let mut fixture = with_jobs(2).await;
    let mut worker = connect(&fixture, "a").await;
    worker.take(2).await;
    worker.start_waiting().await;
    let request = worker.acknowledge_request(&[(0, 0, &[ACCEPT])]);
    worker.client.send(2, &request).await;
    assert_eq!(jobs(&worker.response().await), []);
    assert_eq!(
        errors(&worker.client.receive::<ShareAcknowledgeRequest>(2).await.1),
        []
    );

    worker.start_waiting().await;
    let request = worker.acknowledge_request(&[(1, 1, &[ACCEPT])]);
    // Its epoch is wrong until the fetch has begun.
    let acknowledging =
        async { while !errors(&fixture.client.ask(2, &request).await).is_empty() {} };
    in_time("the acknowledgement", acknowledging).await;
    assert_eq!(jobs(&worker.response().await), []);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledgement_brings_a_forgotten_partition_back() {
    let fixture = with_jobs(2).await;
    let mut worker = connect(&fixture, "a").await;
    worker.take(1).await;
    let mut request = worker.fetch_request(1, &[]);
    request.forgotten_topics_data = vec![ForgottenTopic {
        topic_id: worker.topic_id,
        partitions: vec![0],
    }];
    assert_eq!(jobs(&worker.client.ask(2, &request).await), []);
    assert_eq!(jobs(&worker.fetch(1, &[(0, 0, &[ACCEPT])]).await), [(1, 1)]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_beyond_the_memory_is_refused_and_takes_none() {
    let fixture = with_jobs(1).await;
    let mut large = Worker {
        partitions: 20_000,
        ..connect(&fixture, "a").await
    };
    let request = ShareFetchRequest {
        max_wait_ms: 0,
        ..large.fetch_request(1, &[])
    };
    assert_eq!(
        errors(&large.client.ask(2, &request).await),
        [ErrorCode::SHARE_SESSION_LIMIT_REACHED]
    );
    assert_eq!(connect(&fixture, "b").await.take(1).await, [(0, 1)]);
    stop(fixture.broker).await;
}
