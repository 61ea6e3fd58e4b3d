//! Feature levels of a cluster.

use super::{NODES, Trio};
use crate::common::{Client, config, in_time, start, stop};
use laminarmq::{Append, Log, poll_ready};
use laminarmq_broker::Broker;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::update_features::FeatureUpdateKey;
use laminarmq_kafka::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use laminarmq_replica::EntryKind;
use laminarmq_types::features::FeatureLevel;

const LEVEL: &str = "laminarmq.level";
const PREVIOUS: i16 = FeatureLevel::PREVIOUS.0.cast_signed();
const HIGHEST: i16 = FeatureLevel::SUPPORTED.0.cast_signed();

async fn finalized(client: &mut Client) -> i16 {
    let answer = client.ask(3, &ApiVersionsRequest::default()).await;
    let level = answer.finalized_features.iter().find(|f| f.name == LEVEL);
    level.unwrap().max_version_level
}

async fn update(client: &mut Client, level: i16) -> ErrorCode {
    let request = UpdateFeaturesRequest {
        feature_updates: vec![FeatureUpdateKey {
            feature: LEVEL.to_owned(),
            max_version_level: level,
            ..FeatureUpdateKey::default()
        }],
        ..UpdateFeaturesRequest::default()
    };
    client.ask(1, &request).await.error_code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_cluster_begins_at_the_highest_level_and_has_never_a_lower_one() {
    let mut trio = Trio::start().await;
    for node in NODES {
        assert_eq!(finalized(&mut trio.client(node).await).await, HIGHEST);
    }
    let mut client = trio.client(1).await;
    assert_eq!(update(&mut client, HIGHEST).await, ErrorCode::NONE);
    for wrong in [HIGHEST - 1, HIGHEST + 1] {
        let code = update(&mut client, wrong).await;
        assert_eq!(code, ErrorCode::FEATURE_UPDATE_FAILED, "{wrong}");
    }
    // Every node must confirm that it supports a level.
    trio.stop(3).await;
    let code = update(&mut client, HIGHEST + 1).await;
    assert_eq!(code, ErrorCode::FEATURE_UPDATE_FAILED);
    trio.start_nodes(&[3]).await;
    assert_eq!(finalized(&mut trio.client(3).await).await, HIGHEST);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn older_data_gets_the_level_of_the_previous_release_until_it_is_finalized() {
    let dir = tempfile::tempdir().unwrap();
    laminarmq_testkit::unpack_data_v1("broker", dir.path());
    stop(start(dir.path()).await).await;
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    assert_eq!(finalized(&mut client).await, PREVIOUS);
    let code = update(&mut client, HIGHEST + 1).await;
    assert_eq!(code, ErrorCode::FEATURE_UPDATE_FAILED);
    assert_eq!(update(&mut client, HIGHEST).await, ErrorCode::NONE);
    assert_eq!(finalized(&mut client).await, HIGHEST);
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_a_newer_level_is_refused_with_both_levels() {
    let dir = tempfile::tempdir().unwrap();
    stop(start(dir.path()).await).await;
    let mut log = Log::open(dir.path().join("topics/__cluster_metadata-0")).unwrap();
    let last = poll_ready(log.read(log.end_index() - 1)).unwrap();
    let finalize_level_99 = Append {
        term: last.term,
        kind: EntryKind::Command.as_u8(),
        value: &[&[1, 8, 99, 0]],
        ..Append::default()
    };
    poll_ready(log.append(finalize_level_99)).unwrap();
    poll_ready(log.close()).unwrap();
    let started = in_time("the start", Broker::start(config(dir.path()))).await;
    let error = started.err().map(|it| it.to_string()).unwrap_or_default();
    assert!(
        error.contains("level 99") && error.contains(&format!("up to {HIGHEST}")),
        "{error}"
    );
}
