//! Feature levels of a cluster.

use super::compaction::{compact_often, create_compacted, has_sparse_segment, keys, write};
use super::{NODES, Trio, pause};
use crate::common::{Client, config, in_time, start, stop};
use laminarmq::{Append, Log, poll_ready};
use laminarmq_broker::Broker;
use laminarmq_kafka::messages::update_features::FeatureUpdateKey;
use laminarmq_kafka::messages::{ApiVersionsRequest, ShareFetchRequest, UpdateFeaturesRequest};
use laminarmq_kafka::{ApiKey, ErrorCode};
use laminarmq_replica::EntryKind;
use laminarmq_types::features::FeatureLevel;

const LEVEL: &str = "laminarmq.level";
const HIGHEST: i16 = FeatureLevel::SUPPORTED.0.cast_signed();

async fn finalized(client: &mut Client) -> i16 {
    let answer = client.ask(3, &ApiVersionsRequest::default()).await;
    let level = answer.finalized_features.iter().find(|f| f.name == LEVEL);
    level.unwrap().max_version_level
}

pub(crate) async fn until_highest_level(trio: &Trio) {
    for node in NODES {
        let mut client = trio.client(node).await;
        let waiting = async {
            while finalized(&mut client).await < HIGHEST {
                pause().await;
            }
        };
        in_time("the level", waiting).await;
    }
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
async fn a_new_cluster_has_the_highest_level_and_never_a_lower_one() {
    let mut trio = Trio::start().await;
    until_highest_level(&trio).await;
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
async fn an_upgrade_keeps_the_level_until_it_is_finalized() {
    let dir = tempfile::tempdir().unwrap();
    laminarmq_testkit::unpack_data_v1("broker", dir.path());
    let mut config = config(dir.path());
    compact_often(1, &mut config);
    let broker = in_time("the start", Broker::start(config)).await.unwrap();
    let mut client = Client::connect(broker.kafka_addr()).await;
    assert_eq!(finalized(&mut client).await, 1);
    assert_eq!(
        update(&mut client, 99).await,
        ErrorCode::FEATURE_UPDATE_FAILED
    );
    assert_eq!(update(&mut client, 2).await, ErrorCode::NONE);
    assert_eq!(finalized(&mut client).await, 2);
    for want in [ErrorCode::INVALID_CONFIG, ErrorCode::NONE] {
        assert_eq!(
            client
                .set_broker_config("", "compression.type", Some("lz4"))
                .await,
            want
        );
        assert_eq!(update(&mut client, 3).await, ErrorCode::NONE);
    }
    create_compacted(&mut client, 1).await;
    for is_finalized in [false, true] {
        let code = client.set_config((8, "1"), "root", Some("WARN")).await;
        assert_eq!(code.is_none(), is_finalized, "{code}");
        for _ in 0..100 {
            write(&mut client, "k", Some("v")).await;
        }
        let compacted = async {
            while keys(&mut client).await.len() > 40
                || is_finalized && !has_sparse_segment(dir.path())
            {
                pause().await;
            }
        };
        in_time("the compaction", compacted).await;
        assert_eq!(has_sparse_segment(dir.path()), is_finalized);
        assert_eq!(update(&mut client, 4).await, ErrorCode::NONE);
    }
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

#[tokio::test(flavor = "multi_thread")]
async fn share_groups_are_advertised_only_with_their_level() {
    let dir = tempfile::tempdir().unwrap();
    laminarmq_testkit::unpack_data_v1("broker", dir.path());
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    for is_finalized in [false, true] {
        let versions = client.ask(3, &ApiVersionsRequest::default()).await;
        let has_api = versions
            .api_keys
            .iter()
            .any(|it| it.api_key == ApiKey::ShareFetch.number());
        let has_feature = versions
            .finalized_features
            .iter()
            .any(|it| it.name == "share.version");
        let code = client
            .ask(2, &ShareFetchRequest::default())
            .await
            .error_code;
        assert_eq!(
            [has_api, has_feature, code != ErrorCode::UNSUPPORTED_VERSION],
            [is_finalized; 3]
        );
        assert_eq!(update(&mut client, HIGHEST).await, ErrorCode::NONE);
    }
    stop(broker).await;
}
