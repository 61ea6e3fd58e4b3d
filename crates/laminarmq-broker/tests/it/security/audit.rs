//! The audit log of a running broker.

use super::common::{SCRAM, Secured};
use crate::common::*;
use laminarmq_broker::Broker;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::DescribeClientQuotasRequest;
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
async fn secured_node_logs_logins_and_counts_repeated_denials() {
    let node = Secured::start().await;
    let mut shop = node.user("shop").await;
    for _ in 0..30 {
        let response = shop.ask(1, &super::quotas::quota_of("shop")).await;
        let code = response.entries[0].error_code;
        assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    let listed = shop.ask(1, &DescribeClientQuotasRequest::default()).await;
    assert_eq!(listed.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    let mut stranger = node.connect().await;
    assert!(stranger.log_in(SCRAM, "shop", "a guess").await.is_err());
    stop(node.broker).await;

    let text = fs::read_to_string(node.config.security_dir().join("audit.log")).unwrap();
    let counts = |principal: &str, request: &str, outcome: &str| -> Vec<u64> {
        let lines = text
            .lines()
            .map(|it| serde_json::from_str::<Value>(it).unwrap());
        lines
            .filter(|it| it["principal"] == principal && it["request"] == request)
            .filter(|it| it["outcome"] == outcome)
            .map(|it| it["count"].as_u64().unwrap_or(1))
            .collect()
    };
    assert_eq!(counts("User:shop", "AlterClientQuotas", "denied"), [1, 29]);
    assert_eq!(counts("User:shop", "Login", "allowed"), [1]);
    assert!(!counts("User:ANONYMOUS", "Login", "denied").is_empty());
    assert!(!text.contains("a guess"), "{text}");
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
