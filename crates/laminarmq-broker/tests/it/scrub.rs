//! What the scrubbing reads after a restart.

use crate::common::exposition::Page;
use crate::common::pause;
use crate::common::{self, Client, batch, config, in_time, segment_files, stop};
use laminarmq_broker::Broker;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Creates two partitions, which have the groups 1 and 2.
async fn fill(dir: &Path) {
    let broker = common::start(dir).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 2, &[]).await;
    for partition in 0..2 {
        client
            .produce("t", partition, batch(&[&"x".repeat(100_000)]))
            .await;
    }
    stop(broker).await;
}

fn saved(dir: &Path) -> Option<serde_json::Value> {
    serde_json::from_slice(&fs::read(dir.join("scrub.json")).ok()?).ok()
}

/// Starts a broker whose scrubbing takes seconds for each segment. Returns the first position that it saves.
async fn first_saved(dir: &Path) -> serde_json::Value {
    let before = saved(dir);
    let mut config = config(dir);
    config.scrub_interval = Some(Duration::from_millis(10));
    config.scrub_rate = laminarmq_broker::limits::SCRUB_RATE_MIN;
    let broker = Broker::start(config).await.unwrap();
    let saving = async {
        loop {
            match saved(dir) {
                Some(now) if Some(&now) != before.as_ref() => return now,
                _ => pause().await,
            }
        }
    };
    let first = in_time("a saved position", saving).await;
    stop(broker).await;
    first
}

#[tokio::test(flavor = "multi_thread")]
async fn scrubbing_continues_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    fill(dir.path()).await;
    let path = dir.path().join("scrub.json");
    let position = r#"{"version": 1, "completed_ms": 5, "next": {"group": 2, "index": 0}}"#;
    fs::write(&path, position).unwrap();
    let first = first_saved(dir.path()).await;
    // A slow test may see the end of that pass instead.
    assert!(
        first["next"]["group"] == 2 || first["completed_ms"] != 5,
        "{first}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn scrubbing_covers_the_metadata_log_and_ignores_a_corrupt_position() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("scrub.json"), "{").unwrap();
    let mut config = config(dir.path());
    config.http = Some("127.0.0.1:0".parse().unwrap());
    config.scrub_interval = Some(Duration::from_millis(10));
    let broker = Broker::start(config).await.unwrap();
    assert!(!segment_files(dir.path(), "__cluster_metadata-0").is_empty());
    let http = broker.http_addr().unwrap();
    let verified = async || {
        let page = Page::parse(&common::http::get(http, "/metrics").await.body);
        page.value("laminarmq_scrubbed_bytes_total", &[])
    };
    // There is no other log.
    let waiting = async { while verified().await == 0.0 || saved(dir.path()).is_none() {} };
    in_time("a verified segment", waiting).await;
    stop(broker).await;
}
