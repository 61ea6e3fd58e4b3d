//! The audit log of a running broker.

use crate::common::*;
use laminarmq_broker::Broker;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[tokio::test(flavor = "multi_thread")]
async fn administrative_requests_are_in_the_log_after_a_shutdown() {
    let logs = tempfile::tempdir().unwrap();
    let path = logs.path().join("audit.log");
    let mut fixture = fixture_with(|it| it.security.audit_log = Some(path.clone())).await;
    let request = super::quotas::quota_of("shop\n");
    for _ in 0..50 {
        fixture.client.ask(1, &request).await;
    }
    stop(fixture.broker).await;
    let text = fs::read_to_string(&path).unwrap();
    let lines = text.lines().map(|it| serde_json::from_str(it).unwrap());
    let lines: Vec<Value> = lines.collect();
    assert_eq!(lines.len(), 50);
    for (field, value) in [
        ("principal", "User:ANONYMOUS"),
        ("address", "127.0.0.1"),
        ("client_id", "test"),
        ("request", "AlterClientQuotas"),
        ("operation", "AlterConfigs"),
        ("resource", "Cluster:kafka-cluster"),
        ("outcome", "allowed"),
        ("detail", r#"user "shop\n", producer_byte_rate=1000"#),
    ] {
        assert_eq!(lines[49][field], value);
    }
    let mode = fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_path_fails_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.security.audit_log = Some(dir.path().join("missing/audit.log"));
    let error = in_time("the start", Broker::start(config)).await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("missing/audit.log"), "{error}");
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_stops_neither_requests_nor_the_shutdown() {
    let mut fixture = fixture_with(|it| it.security.audit_log = Some("/dev/full".into())).await;
    for _ in 0..3 {
        let request = super::quotas::quota_of("shop");
        let response = fixture.client.ask(1, &request).await;
        assert!(response.entries[0].error_code.is_none());
    }
    stop(fixture.broker).await;
}
