//! Where share groups start, and what resets and deletions do to their partitions.

use crate::common::exposition::Page;
use crate::common::http::get;
use crate::common::pause;
use crate::common::*;
use crate::share_consumers::membership::{
    alter_offset, delete_offsets, describe_offset, heartbeat,
};
use crate::share_consumers::worker::{Worker, errors};
use laminarmq_kafka::messages::create_partitions::CreatePartitionsTopic;
use laminarmq_kafka::messages::share_acknowledge::{ACCEPT, REJECT};
use laminarmq_kafka::messages::{
    CreatePartitionsRequest, DeleteGroupsRequest, FindCoordinatorRequest,
    ShareGroupHeartbeatRequest,
};
use laminarmq_kafka::{ErrorCode, Request};

/// The name of the topic and of the group.
pub(crate) const JOBS: &str = "jobs";
pub(crate) const GROUP_RESOURCE: i8 = 32;
pub(crate) const QUEUE: [(&str, &str); 1] = [("queue.enable", "true")];

/// Repeats a request about the group while its errors are those of an election.
pub(crate) async fn settled<R: Request>(
    client: &mut Client,
    version: i16,
    request: &R,
) -> R::Response {
    let passing = [
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::LEADER_NOT_AVAILABLE,
    ];
    let find = FindCoordinatorRequest {
        key: JOBS.to_owned(),
        ..Default::default()
    };
    let asking = async {
        loop {
            client.ask(3, &find).await;
            let response = client.ask(version, request).await;
            if !errors(&response).iter().any(|it| passing.contains(it)) {
                return response;
            }
            pause().await;
        }
    };
    in_time("the coordinator", asking).await
}

/// Joins the group, waits for so many partitions, and leaves.
pub(crate) async fn visit(client: &mut Client, partitions: usize) {
    let joining = async {
        loop {
            let response = settled(client, 1, &heartbeat(JOBS, 0)).await;
            let assigned = response.assignment.unwrap().topic_partitions;
            if assigned.iter().any(|it| it.partitions.len() == partitions) {
                return;
            }
            pause().await;
        }
    };
    in_time("the assignment", joining).await;
    assert_eq!(errors(&settled(client, 1, &heartbeat(JOBS, -1)).await), []);
}

/// The start offset and the lag in each partition of the group's topics.
pub(crate) async fn offsets(client: &mut Client) -> Vec<(i64, i64)> {
    let mut request = describe_offset(JOBS);
    request.groups[0].topics = None;
    let response = settled(client, 1, &request).await;
    assert_eq!(errors(&response), []);
    let partitions = response.groups[0]
        .topics
        .iter()
        .flat_map(|it| &it.partitions);
    partitions.map(|it| (it.start_offset, it.lag)).collect()
}

pub(crate) fn deletion() -> DeleteGroupsRequest {
    DeleteGroupsRequest {
        groups_names: vec![JOBS.to_owned()],
    }
}

async fn worker(fixture: &Fixture) -> Worker {
    Worker::new(
        Client::connect(fixture.broker.kafka_addr()).await,
        JOBS,
        "a",
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_starts_as_configured_after_each_deletion() {
    const YEAR_2200_MS: i64 = 7_258_118_400_000;
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client
        .create(
            JOBS,
            2,
            &[("message.timestamp.after.max.ms", &i64::MAX.to_string())],
        )
        .await;
    for (partition, time) in [(0, 1000), (0, YEAR_2200_MS), (1, 1000)] {
        client
            .produce(JOBS, partition, batch_at(time, &["a", "b"]))
            .await;
    }
    for (reset, want) in [
        ("latest", [(4, 0), (2, 0)]),
        ("by_duration:PT1H", [(2, 2), (2, 0)]),
        ("earliest", [(0, 4), (0, 2)]),
    ] {
        client
            .set_config(
                (GROUP_RESOURCE, JOBS),
                "share.auto.offset.reset",
                Some(reset),
            )
            .await;
        visit(client, 2).await;
        assert_eq!(offsets(client).await, want, "{reset}");
        assert_eq!(errors(&settled(client, 2, &deletion()).await), []);
        assert_eq!(offsets(client).await, []);
    }
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_partitions_without_an_offset_that_existed_start_at_the_end() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create(JOBS, 2, &[]).await;
    for partition in [0, 1] {
        client
            .produce(JOBS, partition, batch(&["a", "b", "c"]))
            .await;
    }
    assert_eq!(
        errors(&settled(client, 0, &alter_offset(JOBS, -2)).await),
        [ErrorCode::INVALID_REQUEST]
    );
    assert_eq!(
        errors(&settled(client, 0, &alter_offset(JOBS, 2)).await),
        []
    );
    visit(client, 2).await;
    assert_eq!(offsets(client).await, [(2, 1), (3, 0)]);

    let topics = vec![CreatePartitionsTopic {
        name: JOBS.to_owned(),
        count: 3,
        assignments: None,
    }];
    client
        .ask(
            3,
            &CreatePartitionsRequest {
                topics,
                timeout_ms: 30_000,
                validate_only: false,
            },
        )
        .await;
    client.produce(JOBS, 2, batch(&["added"])).await;
    visit(client, 3).await;
    let mut worker = Worker {
        partitions: 3,
        ..worker(&fixture).await
    };
    assert_eq!(worker.take(2).await, [(0, 1), (2, 1)]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_keeps_its_jobs_and_outcomes_without_its_group() {
    let mut fixture = fixture().await;
    fixture.client.create(JOBS, 1, &QUEUE).await;
    let (mut worker, client) = (worker(&fixture).await, &mut fixture.client);
    client.produce(JOBS, 0, batch(&["a", "b", "c"])).await;
    assert_eq!(offsets(client).await, [(0, 3)]);
    visit(client, 1).await;
    worker.take(1).await;
    assert_eq!(worker.acknowledge(&[(0, 0, &[ACCEPT])]).await, []);
    assert_eq!(
        errors(&settled(client, 0, &delete_offsets(JOBS)).await),
        [ErrorCode::POLICY_VIOLATION]
    );
    assert_eq!(errors(&settled(client, 2, &deletion()).await), []);
    assert_eq!(offsets(client).await, [(1, 2)]);
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_beyond_the_limit_of_its_topic_is_rejected() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create(JOBS, 1, &[]).await;
    let joining = async {
        for number in 0.. {
            let request = ShareGroupHeartbeatRequest {
                group_id: format!("g{number}"),
                ..heartbeat(JOBS, 0)
            };
            if let Some(message) = settled(client, 1, &request).await.error_message {
                return assert!(message.contains("limit of share groups"), "{message}");
            }
        }
    };
    in_time("the limit", joining).await;
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_jobs_and_dead_letters_that_cannot_be_stored() {
    let mut fixture = fixture_with(|it| it.http = Some("127.0.0.1:0".parse().unwrap())).await;
    let client = &mut fixture.client;
    client.create("dlq.jobs", 1, &[]).await;
    client.create(JOBS, 1, &QUEUE).await;
    client
        .set_config(
            (GROUP_RESOURCE, JOBS),
            "share.record.lock.duration.ms",
            Some("600000"),
        )
        .await;
    client.produce(JOBS, 0, batch(&["job"; 10])).await;
    settled(client, 1, &heartbeat(JOBS, 0)).await;
    let mut worker = worker(&fixture).await;
    worker.take(6).await;
    assert_eq!(
        worker
            .acknowledge(&[(0, 1, &[ACCEPT]), (2, 2, &[REJECT])])
            .await,
        []
    );

    let of_queue = [
        ("group", JOBS),
        ("kind", "queue"),
        ("topic", JOBS),
        ("partition", "0"),
    ];
    let scraping = async {
        loop {
            let page = Page::parse(
                &get(fixture.broker.http_addr().unwrap(), "/metrics")
                    .await
                    .body,
            );
            if page.find("laminarmq_queue_dead_letters_blocked", &of_queue) == Some(1.0)
                && page.find("laminarmq_share_group_members", &of_queue[..1]) == Some(1.0)
            {
                return page;
            }
            pause().await;
        }
    };
    let page = in_time("the report", scraping).await;
    let value = |name, label| page.find(name, &[&of_queue[..], &[label]].concat());
    let jobs = ["ready", "held", "delayed", "failed"]
        .map(|it| value("laminarmq_queue_jobs", ("state", it)));
    assert_eq!(jobs, [4.0, 3.0, 0.0, 1.0].map(Some));
    assert_eq!(
        value("laminarmq_queue_outcomes_total", ("outcome", "accepted")),
        Some(2.0)
    );
    assert_eq!(
        page.find("laminarmq_queue_deliveries_total", &of_queue),
        Some(6.0)
    );
    assert_eq!(
        page.find("kafka_consumergroup_members", &[("consumergroup", JOBS)]),
        None
    );
    stop(fixture.broker).await;
}
