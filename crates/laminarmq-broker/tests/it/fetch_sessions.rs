//! Fetch sessions.

use crate::common::*;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::fetch::ForgottenTopic;
use laminarmq_kafka::messages::{FetchRequest, FetchResponse};

/// The client's side of a session for the topic `t`.
#[derive(Default)]
struct Session {
    id: i32,
    epoch: i32,
}

/// Partition, error and number of records.
type Found = Vec<(i32, ErrorCode, usize)>;

const NONE: ErrorCode = ErrorCode::NONE;

impl Session {
    fn request(&mut self, changed: &[(i32, i64)]) -> FetchRequest {
        self.epoch += 1;
        let mut request = FetchRequest {
            session_id: self.id,
            session_epoch: self.epoch - 1,
            ..fetch_request("t", changed)
        };
        request.topics.retain(|it| !it.partitions.is_empty());
        request
    }

    fn found(&mut self, response: &FetchResponse) -> Found {
        assert_eq!(response.error_code, NONE);
        self.id = response.session_id;
        let partitions = response.responses.iter().flat_map(|it| &it.partitions);
        partitions
            .map(|it| (it.partition_index, it.error_code, record_count(it)))
            .collect()
    }

    async fn fetch(&mut self, client: &mut Client, changed: &[(i32, i64)]) -> Found {
        let request = self.request(changed);
        self.found(&client.ask(12, &request).await)
    }
}

async fn started() -> (Fixture, Session) {
    let (mut fixture, mut session) = (fixture().await, Session::default());
    fixture.client.create("t", 3, &[]).await;
    let all = session
        .fetch(&mut fixture.client, &[(0, 0), (1, 0), (2, 0)])
        .await;
    assert_eq!(all, [(0, NONE, 0), (1, NONE, 0), (2, NONE, 0)]);
    assert_ne!(session.id, 0);
    (fixture, session)
}

#[tokio::test]
async fn responses_have_only_the_partitions_that_changed() {
    let (
        Fixture {
            broker,
            mut client,
            dir: _dir,
        },
        mut session,
    ) = started().await;
    assert_eq!(session.fetch(&mut client, &[]).await, []);
    client.produce("t", 1, batch(&["a", "b"])).await;
    // Records are returned until the client moves on.
    for _ in 0..2 {
        assert_eq!(session.fetch(&mut client, &[]).await, [(1, NONE, 2)]);
    }
    assert_eq!(session.fetch(&mut client, &[(1, 2)]).await, []);

    let forgotten = ForgottenTopic {
        topic: "t".to_owned(),
        partitions: vec![2],
        ..Default::default()
    };
    let request = FetchRequest {
        forgotten_topics_data: vec![forgotten],
        ..session.request(&[(7, 0)])
    };
    client.produce("t", 2, batch(&["c"])).await;
    let unknown = [(7, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, 0)];
    assert_eq!(session.found(&client.ask(12, &request).await), unknown);
    assert_eq!(session.fetch(&mut client, &[]).await, unknown);

    client.delete("t").await;
    assert_eq!(session.fetch(&mut client, &[]).await.len(), 3);
    stop(broker).await;
}

#[tokio::test]
async fn an_idle_partition_ends_the_wait() {
    let (
        Fixture {
            broker,
            mut client,
            dir: _dir,
        },
        mut session,
    ) = started().await;
    let mut producer = Client::connect(broker.kafka_addr()).await;
    let mut changed = Vec::new();
    for (partition, offset) in [(2, 1), (0, 1), (2, 2)] {
        client
            .send(
                12,
                &FetchRequest {
                    min_bytes: 1,
                    max_wait_ms: 600_000,
                    ..session.request(&changed)
                },
            )
            .await;
        producer.produce("t", partition, batch(&["a"])).await;
        assert_eq!(
            session.found(&client.receive::<FetchRequest>(12).await.1),
            [(partition, NONE, 1)]
        );
        changed = vec![(partition, offset)];
    }
    stop(broker).await;
}

#[tokio::test]
async fn partitions_take_turns_in_a_small_response() {
    let (
        Fixture {
            broker,
            mut client,
            dir: _dir,
        },
        mut session,
    ) = started().await;
    for partition in 0..3 {
        client.produce("t", partition, batch(&["a"])).await;
    }
    let mut served = Vec::new();
    for _ in 0..6 {
        let request = FetchRequest {
            max_bytes: 1,
            ..session.request(&[])
        };
        served.extend(
            session
                .found(&client.ask(12, &request).await)
                .iter()
                .filter(|it| it.2 > 0)
                .map(|it| it.0),
        );
    }
    let (first, second) = served.split_at_mut(3);
    assert_eq!(first, second);
    first.sort_unstable();
    assert_eq!(first, [0, 1, 2]);
    stop(broker).await;
}

#[tokio::test]
async fn a_session_needs_its_connection_its_epoch_and_its_kind_of_names() {
    let (
        Fixture {
            broker,
            mut client,
            dir: _dir,
        },
        mut session,
    ) = started().await;
    let (request, mut other) = (
        session.request(&[]),
        Client::connect(broker.kafka_addr()).await,
    );
    assert_eq!(
        other.ask(12, &request).await.error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND
    );
    assert_eq!(client.ask(12, &request).await.error_code, NONE);
    assert_eq!(
        client.ask(12, &request).await.error_code,
        ErrorCode::INVALID_FETCH_SESSION_EPOCH
    );

    let mut session = Session::default();
    session.fetch(&mut client, &[(0, 0)]).await;
    assert_eq!(
        client.ask(13, &session.request(&[])).await.error_code,
        ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
    );
    stop(broker).await;
}

#[tokio::test]
async fn beyond_their_memory_fetches_get_no_session() {
    let Fixture {
        broker,
        mut client,
        dir: _dir,
    } = fixture_with(|it| it.limits.memory = 128 << 20).await;
    let wanted = |count| Vec::from_iter((0..count).map(|it| (it, 0)));
    let (mut session, mut other) = (
        Session::default(),
        Client::connect(broker.kafka_addr()).await,
    );
    assert_eq!(session.fetch(&mut client, &wanted(5000)).await.len(), 5000);
    assert_eq!(session.id, 0);

    let mut session = Session::default();
    session.fetch(&mut client, &wanted(1)).await;
    assert_eq!(
        client
            .ask(12, &session.request(&wanted(5000)))
            .await
            .error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND
    );
    // Each new session of a connection releases its last one.
    for _ in 0..10 {
        let mut session = Session::default();
        session.fetch(&mut other, &wanted(1000)).await;
        assert_ne!(session.id, 0);
    }
    stop(broker).await;
}
