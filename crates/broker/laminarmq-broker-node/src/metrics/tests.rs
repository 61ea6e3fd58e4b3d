use super::partitions::Partitions;
use super::*;
use crate::base::routing::Router;
use laminarmq_coordinator::groups::{
    Description, GroupLag, GroupOverview, GroupStateName, MemberDescription, MemberRef, OffsetKey,
};
use laminarmq_kafka::{ApiKey, ErrorCode, Uuid};
use laminarmq_metadata::topics::{TopicDefaults, TopicSettings};
use laminarmq_metadata::{Command, Image, MetadataState, Topic, TopicImage, TopicPartition};
use laminarmq_replica::{GroupId, Offset, Term};
use laminarmq_shard::PartitionStatus;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Topic `a` with two partitions, the second without a leader, and `b` with one. One shard.
fn image_and_router() -> (Image, Router) {
    let (mailbox, _) = mpsc::channel(4);
    let router = Router::new(vec![mailbox]);
    let mut image = Image::default();
    let mut group = 0;
    for (id, name, status) in [
        (1, "a", vec![status(3, 10, true), status(0, 0, false)]),
        (2, "b", vec![status(0, 7, true)]),
    ] {
        let partitions = status
            .into_iter()
            .map(|status| {
                group += 1;
                router.add(GroupId(group)).watch.update(status);
                TopicPartition::new(GroupId(group), vec![1], &Default::default())
            })
            .collect();
        image.insert(Arc::new(TopicImage {
            topic: Arc::new(Topic {
                id: Uuid([id; 16]),
                name: name.to_owned(),
                partitions,
                settings: BTreeMap::new(),
            }),
            settings: TopicSettings::resolve(&BTreeMap::new(), TopicDefaults::default()).unwrap(),
        }));
    }
    let mut state = MetadataState::new();
    for node in [1, 2] {
        state.apply(Command::RegisterNode {
            node,
            host: "127.0.0.1".to_owned(),
            port: 9092,
        });
    }
    image.set_nodes(&state);
    (image, router)
}

fn status(start: u64, end: u64, leads: bool) -> PartitionStatus {
    PartitionStatus {
        has_share_groups: false,
        is_mirror: false,
        readable_end: Offset(0),
        high_watermark: leads.then_some(Offset(end)),
        epoch: Term(1),
        leads,
        leader: None,
        in_sync: u32::from(leads),
        in_doubt: end == 7,
        corrupt_segments: 0,
        start_offset: Offset(start),
        local_start_offset: Offset(start),
        first_local_read: Offset(0),
        awaits_tier: false,
        awaits_groups: false,
        holds_expired_records: false,
        has_unknown_end: false,
        tier_dropped_from: None,
        tier_end: Offset(0),
        tier_bytes: 0,
        evictable_bytes: 0,
        log_bytes: 100 + end,
        oldest_transaction: None,
    }
}

/// Returns the samples of a page, without `# HELP` and `# TYPE` lines.
fn samples(write: impl FnOnce(&mut Exposition)) -> Vec<String> {
    let mut page = Exposition::after(String::new());
    write(&mut page);
    let text = page.into_text();
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    samples.map(str::to_owned).collect()
}

fn look(image: &Image, router: &Router, me: u32, reachable: &[u32]) -> Partitions {
    let reachable = reachable.iter().copied().collect();
    Partitions::look(image, router, Reporter { me, reachable }, |_| None)
}

#[test]
fn partitions_without_a_reachable_replica_are_reported_by_one_node() {
    let (image, _) = image_and_router();
    let router = Router::new(vec![mpsc::channel(1).0]);
    let series = |me, reachable: &[u32]| {
        let mut page = samples(|page| look(&image, &router, me, reachable).write(page));
        page.retain(|it| it.starts_with("kafka_"));
        page
    };
    assert!(series(2, &[1, 2, 3]).is_empty());
    assert!(series(3, &[2, 3]).is_empty());
    let page = series(2, &[2, 3]);
    for line in [
        "kafka_brokers 2",
        r#"kafka_topic_partition_in_sync_replica{topic="b",partition="0"} 0"#,
        r#"kafka_topic_partition_under_replicated_partition{topic="b",partition="0"} 1"#,
    ] {
        assert!(page.iter().any(|it| it == line), "{line}: {page:?}");
    }
}

#[test]
fn partition_metrics_omit_unknown_values() {
    let (image, router) = image_and_router();
    let page = samples(|page| look(&image, &router, 1, &[1, 2]).write(page));
    let want = [
        "laminarmq_topics 2",
        "laminarmq_partitions 3",
        "laminarmq_partitions_in_doubt 1",
        r#"laminarmq_partition_log_bytes{topic="a",partition="0"} 110"#,
        r#"laminarmq_partition_log_bytes{topic="a",partition="1"} 100"#,
        r#"laminarmq_partition_log_bytes{topic="b",partition="0"} 107"#,
        "kafka_brokers 2",
        r#"kafka_topic_partitions{topic="a"} 2"#,
        r#"kafka_topic_partitions{topic="b"} 1"#,
        r#"kafka_topic_partition_current_offset{topic="a",partition="0"} 10"#,
        r#"kafka_topic_partition_current_offset{topic="b",partition="0"} 7"#,
        r#"kafka_topic_partition_oldest_offset{topic="a",partition="0"} 3"#,
        r#"kafka_topic_partition_oldest_offset{topic="b",partition="0"} 0"#,
        r#"laminarmq_partition_moving{topic="a",partition="0"} 0"#,
        r#"laminarmq_partition_moving{topic="a",partition="1"} 0"#,
        r#"laminarmq_partition_moving{topic="b",partition="0"} 0"#,
        r#"kafka_topic_partition_leader{topic="a",partition="0"} 1"#,
        r#"kafka_topic_partition_leader{topic="b",partition="0"} 1"#,
        r#"kafka_topic_partition_replicas{topic="a",partition="0"} 1"#,
        r#"kafka_topic_partition_replicas{topic="a",partition="1"} 1"#,
        r#"kafka_topic_partition_replicas{topic="b",partition="0"} 1"#,
        r#"kafka_topic_partition_in_sync_replica{topic="a",partition="0"} 1"#,
        r#"kafka_topic_partition_in_sync_replica{topic="a",partition="1"} 0"#,
        r#"kafka_topic_partition_in_sync_replica{topic="b",partition="0"} 1"#,
        r#"kafka_topic_partition_leader_is_preferred{topic="a",partition="0"} 1"#,
        r#"kafka_topic_partition_leader_is_preferred{topic="a",partition="1"} 0"#,
        r#"kafka_topic_partition_leader_is_preferred{topic="b",partition="0"} 1"#,
        r#"kafka_topic_partition_under_replicated_partition{topic="a",partition="0"} 0"#,
        r#"kafka_topic_partition_under_replicated_partition{topic="a",partition="1"} 1"#,
        r#"kafka_topic_partition_under_replicated_partition{topic="b",partition="0"} 0"#,
        r#"laminarmq_partition_under_min_in_sync{topic="a",partition="0"} 0"#,
        r#"laminarmq_partition_under_min_in_sync{topic="a",partition="1"} 1"#,
        r#"laminarmq_partition_under_min_in_sync{topic="b",partition="0"} 0"#,
    ];
    assert_eq!(page, want);
}

#[test]
fn group_metrics_include_lag() {
    let (image, router) = image_and_router();
    let member = MemberDescription {
        member: MemberRef {
            id: "m".to_owned(),
            instance: None,
        },
        client_id: String::new(),
        client_host: String::new(),
        metadata: Default::default(),
        assignment: Default::default(),
    };
    let group = |name: &str, members, offsets: &[(u8, i64)]| {
        let key = |topic| OffsetKey {
            topic: Uuid([topic; 16]),
            partition: 0,
        };
        let overview = GroupOverview {
            group: name.to_owned(),
            description: Description {
                state: GroupStateName::Stable,
                protocol_type: String::new(),
                protocol: String::new(),
                members: vec![member.clone(); members],
            },
            offsets: offsets
                .iter()
                .map(|(topic, offset)| (key(*topic), *offset))
                .collect(),
        };
        GroupLag::of(overview, &image, |it| {
            let status = router.route(it).map(|route| route.watch.status());
            [None, status.and_then(|status| status.high_watermark)]
        })
    };
    // Past the end of `b`, and in a deleted topic.
    let groups = [
        group("g", 2, &[(1, 4), (2, 9), (3, 5)]),
        group("idle", 0, &[]),
    ];
    let page = samples(|page| groups::write(Some(&groups), page));
    let want = [
        "laminarmq_groups 2",
        r#"laminarmq_group_unread_records{consumergroup="g",topic="a"} 6"#,
        r#"laminarmq_group_unread_records{consumergroup="g",topic="b"} 0"#,
        r#"kafka_consumergroup_members{consumergroup="g"} 2"#,
        r#"kafka_consumergroup_members{consumergroup="idle"} 0"#,
        r#"kafka_consumergroup_current_offset{consumergroup="g",topic="a",partition="0"} 4"#,
        r#"kafka_consumergroup_current_offset{consumergroup="g",topic="a",partition="1"} -1"#,
        r#"kafka_consumergroup_current_offset{consumergroup="g",topic="b",partition="0"} 9"#,
        r#"kafka_consumergroup_lag{consumergroup="g",topic="a",partition="0"} 6"#,
        r#"kafka_consumergroup_lag{consumergroup="g",topic="a",partition="1"} -1"#,
        r#"kafka_consumergroup_lag{consumergroup="g",topic="b",partition="0"} 0"#,
        r#"kafka_consumergroup_current_offset_sum{consumergroup="g",topic="a"} 4"#,
        r#"kafka_consumergroup_current_offset_sum{consumergroup="g",topic="b"} 9"#,
        r#"kafka_consumergroup_lag_sum{consumergroup="g",topic="a"} 6"#,
        r#"kafka_consumergroup_lag_sum{consumergroup="g",topic="b"} 0"#,
    ];
    assert_eq!(page, want);
}

#[test]
fn unknown_groups_have_no_metrics() {
    assert!(samples(|page| groups::write(None, page)).is_empty());
    let none = samples(|page| groups::write(Some(&[]), page));
    assert_eq!(none, ["laminarmq_groups 0"]);
}

#[test]
fn requests_are_counted_by_api_and_errors_by_code() {
    let metrics = Metrics::new(&Env::system(), BuildInfo::default());
    metrics.requests.received(ApiKey::Produce);
    metrics.requests.received(ApiKey::Produce);
    metrics
        .requests
        .answered(ApiKey::Produce, Duration::from_millis(3));
    // A known API that is not supported has no series.
    metrics.requests.received(ApiKey::Vote);
    metrics.requests.code(ApiKey::Fetch, ErrorCode::NONE);
    metrics
        .requests
        .code(ApiKey::Fetch, ErrorCode::OFFSET_OUT_OF_RANGE);
    metrics.requests.code(ApiKey::Fetch, ErrorCode(12_345));
    let page = metrics.render(true, |_| {});
    for line in [
        r#"laminarmq_requests_total{api="Produce"} 2"#,
        r#"laminarmq_requests_total{api="Fetch"} 0"#,
        r#"laminarmq_request_duration_seconds_bucket{api="Produce",le="0.0025"} 0"#,
        r#"laminarmq_request_duration_seconds_bucket{api="Produce",le="0.005"} 1"#,
        r#"laminarmq_request_duration_seconds_count{api="Produce"} 1"#,
        r#"laminarmq_request_duration_seconds_sum{api="Produce"} 0.003"#,
        r#"laminarmq_request_errors_total{api="Fetch",error="OFFSET_OUT_OF_RANGE"} 1"#,
        r#"laminarmq_request_errors_total{api="Fetch",error="OTHER"} 1"#,
        "laminarmq_ready 1",
    ] {
        assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
    }
    assert!(!page.contains("Vote"), "{page}");
    assert!(!page.contains(r#"error="NONE""#), "{page}");
}

#[test]
fn open_connections_are_counted_until_dropped() {
    let metrics = Metrics::new(&Env::system(), BuildInfo::default());
    let one = metrics.connections.opened();
    let two = metrics.connections.opened();
    drop(one);
    metrics.connections.closed("idle");
    let page = metrics.render(false, |_| {});
    for line in [
        "laminarmq_connections_open 1",
        "laminarmq_connections_accepted_total 2",
        r#"laminarmq_connections_closed_total{reason="idle"} 1"#,
        "laminarmq_ready 0",
    ] {
        assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
    }
    drop(two);
}

#[test]
fn start_time_includes_milliseconds() {
    assert_eq!(seconds(1_700_000_000_007), "1700000000.007");
    assert_eq!(seconds(0), "0.000");
}
