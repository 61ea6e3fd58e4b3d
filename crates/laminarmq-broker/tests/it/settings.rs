//! Describing and changing topic configs and broker settings.

mod batches;
mod dynamic;

use crate::common::*;
use laminarmq_broker::{Broker, BrokerConfig, FlushMode};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult,
};
use laminarmq_kafka::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, alter_configs,
    incremental_alter_configs,
};

const TOPIC: i8 = 2;
const NODE: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

/// Other tests have none.
fn use_default_retention(config: &mut BrokerConfig) {
    config.default_retention = BrokerConfig::default().default_retention;
}

/// Sources of the values.
const OF_TOPIC: i8 = 1;
const OF_NODE: i8 = 4;
const DEFAULT: i8 = 5;

fn describe_request(resources: &[(i8, &str)]) -> DescribeConfigsRequest {
    let resource = |(resource_type, name): &(i8, &str)| DescribeConfigsResource {
        resource_type: *resource_type,
        resource_name: (*name).to_owned(),
        configuration_keys: None,
    };
    DescribeConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        ..DescribeConfigsRequest::default()
    }
}

async fn describe(client: &mut Client, resource_type: i8, name: &str) -> DescribeConfigsResult {
    let request = describe_request(&[(resource_type, name)]);
    client.ask(4, &request).await.results.remove(0)
}

fn setting<'a>(result: &'a DescribeConfigsResult, name: &str) -> &'a DescribeConfigsResourceResult {
    let found = result.configs.iter().find(|config| config.name == name);
    found.unwrap_or_else(|| panic!("{name} is not told: {result:?}"))
}

fn value<'a>(result: &'a DescribeConfigsResult, name: &str) -> (&'a str, i8) {
    let found = setting(result, name);
    (found.value.as_deref().unwrap(), found.config_source)
}

/// Name of a config, the operation, and a value.
type Edit<'a> = (&'a str, i8, Option<&'a str>);

/// Changes topic configs incrementally.
fn edits(topics: &[(&str, &[Edit<'_>])]) -> IncrementalAlterConfigsRequest {
    use incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
    let config = |(name, config_operation, value): &Edit<'_>| AlterableConfig {
        name: (*name).to_owned(),
        config_operation: *config_operation,
        value: value.map(str::to_owned),
    };
    let resource = |(name, configs): &(&str, &[Edit<'_>])| AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: (*name).to_owned(),
        configs: configs.iter().map(config).collect(),
    };
    IncrementalAlterConfigsRequest {
        resources: topics.iter().map(resource).collect(),
        validate_only: false,
    }
}

async fn edit(client: &mut Client, topic: &str, configs: &[Edit<'_>]) -> ErrorCode {
    let response = client.ask(1, &edits(&[(topic, configs)])).await;
    response.responses[0].error_code
}

/// Replaces all configs of a topic.
fn replacement(topic: &str, configs: &[(&str, Option<&str>)]) -> AlterConfigsRequest {
    use alter_configs::{AlterConfigsResource, AlterableConfig};
    let config = |(name, value): &(&str, Option<&str>)| AlterableConfig {
        name: (*name).to_owned(),
        value: value.map(str::to_owned),
    };
    AlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.to_owned(),
            configs: configs.iter().map(config).collect(),
        }],
        validate_only: false,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_configs_are_described_with_their_sources() {
    let mut fixture = fixture_with(use_default_retention).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[("segment.bytes", "5000")]).await;
    let mut request = describe_request(&[(TOPIC, "t")]);
    request.include_synonyms = true;
    request.include_documentation = true;
    let result = client.ask(4, &request).await.results.remove(0);
    assert_eq!(result.error_code, ErrorCode::NONE);
    assert_eq!(value(&result, "segment.bytes"), ("5000", OF_TOPIC));
    assert_eq!(value(&result, "retention.ms"), ("604800000", DEFAULT));
    assert_eq!(value(&result, "flush"), ("os", OF_NODE));
    let found = setting(&result, "segment.bytes");
    let synonyms: Vec<_> = found
        .synonyms
        .iter()
        .map(|s| (s.name.as_str(), s.value.as_deref().unwrap(), s.source))
        .collect();
    assert_eq!(
        synonyms,
        [
            ("segment.bytes", "5000", OF_TOPIC),
            ("log.segment.bytes", "1073741824", DEFAULT)
        ]
    );
    assert!(!found.read_only && !found.is_sensitive);
    assert!(found.documentation.as_deref().unwrap().contains("segment"));
    let types = ["preallocate", "compression.type", "max.message.bytes"];
    let types = types.map(|name| setting(&result, name).config_type);
    assert_eq!(types, [1, 2, 3]);
    let types = [
        "retention.ms",
        "min.cleanable.dirty.ratio",
        "cleanup.policy",
    ];
    let types = types.map(|name| setting(&result, name).config_type);
    assert_eq!(types, [5, 6, 7]);
    // Only the requested fields, in every version.
    request.include_synonyms = false;
    request.include_documentation = false;
    request.resources[0].configuration_keys =
        Some(vec!["retention.ms".to_owned(), "no.such".to_owned()]);
    for version in 1..=4 {
        if version < 3 {
            request.include_documentation = false;
        }
        let result = client.ask(version, &request).await.results.remove(0);
        assert_eq!(result.configs.len(), 1, "{version}");
        assert!(result.configs[0].synonyms.is_empty());
        assert_eq!(value(&result, "retention.ms"), ("604800000", DEFAULT));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_configs_are_described() {
    let mut fixture = fixture_with(|config| {
        use_default_retention(config);
        config.default_partitions = 7;
        config.auto_create_topics = false;
        config.default_flush = FlushMode::Os;
    })
    .await;
    let client = &mut fixture.client;
    let result = describe(client, NODE, "1").await;
    assert_eq!(result.error_code, ErrorCode::NONE);
    assert_eq!(value(&result, "num.partitions"), ("7", OF_NODE));
    assert_eq!(
        value(&result, "auto.create.topics.enable"),
        ("false", OF_NODE)
    );
    assert_eq!(value(&result, "flush"), ("os", OF_NODE));
    assert_eq!(value(&result, "message.max.bytes"), ("1048588", DEFAULT));
    assert_eq!(value(&result, "default.replication.factor"), ("1", DEFAULT));
    assert_eq!(value(&result, "log.retention.ms"), ("604800000", DEFAULT));
    assert_eq!(value(&result, "broker.id"), ("1", OF_NODE));
    // The broker chose the port, and clients receive the address that they connected to.
    let address = format!("PLAINTEXT://{}", fixture.broker.kafka_addr());
    for name in ["listeners", "advertised.listeners"] {
        assert_eq!(value(&result, name), (address.as_str(), OF_NODE));
    }
    let (version, _) = value(&result, "inter.broker.protocol.version");
    assert!(version.starts_with("3."), "{version}");
    assert_eq!(
        ["log.dirs", "flush", "message.max.bytes"].map(|name| setting(&result, name).read_only),
        [true, true, false]
    );
    assert!(result.configs.is_sorted_by(|a, b| a.name < b.name));
    // The defaults for all nodes: none are set.
    let all = describe(client, NODE, "").await;
    assert_eq!((all.error_code, all.configs.len()), (ErrorCode::NONE, 0));
    for (resource_type, name, want) in [
        (NODE, "2", ErrorCode::INVALID_REQUEST),
        (NODE, "one", ErrorCode::INVALID_REQUEST),
        (8, "2", ErrorCode::INVALID_REQUEST),
        (TOPIC, "t", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (TOPIC, "a/b", ErrorCode::INVALID_TOPIC_EXCEPTION),
    ] {
        let result = describe(client, resource_type, name).await;
        assert_eq!(
            (result.error_code, result.configs.len()),
            (want, 0),
            "{name}"
        );
        assert!(result.error_message.is_some());
        assert_eq!(
            (result.resource_type, result.resource_name.as_str()),
            (resource_type, name)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_configs_apply_immediately_and_after_restart() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 2, &[("max.message.bytes", "200")]).await;
    let large = "x".repeat(1000);
    let refused = client.produce("t", 1, batch(&[&large])).await;
    assert_eq!(refused.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    let raise = [
        ("max.message.bytes", SET, Some("5000000")),
        ("message.timestamp.type", SET, Some("LogAppendTime")),
        ("segment.bytes", SET, Some("2048")),
        ("flush", SET, Some("sync")),
    ];
    assert_eq!(edit(client, "t", &raise).await, ErrorCode::NONE);
    for n in 0..8 {
        let produced = client.produce("t", 1, batch(&[&large])).await;
        assert_eq!(
            (produced.error_code, produced.base_offset),
            (ErrorCode::NONE, n)
        );
        assert!(
            produced.log_append_time_ms > 1_600_000_000_000,
            "{produced:?}"
        );
    }
    let huge = "y".repeat(3_000_000);
    let produced = client.produce("t", 1, batch(&[&huge])).await;
    assert_eq!(
        produced.error_code,
        ErrorCode::NONE,
        "larger than any default"
    );
    let segments = |partition: &str| {
        let folder = fixture.dir.path().join("topics").join(partition);
        let names = std::fs::read_dir(folder).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.ends_with(".log")).count()
    };
    assert!(segments("t-1") >= 4, "{}", segments("t-1"));
    let lower = [
        ("max.message.bytes", SET, Some("300")),
        ("message.timestamp.type", DELETE, None),
    ];
    assert_eq!(edit(client, "t", &lower).await, ErrorCode::NONE);
    let refused = client.produce("t", 1, batch(&[&large])).await;
    assert_eq!(refused.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    stop(fixture.broker).await;

    fixture.broker = start(fixture.dir.path()).await;
    let mut client = Client::connect(fixture.broker.kafka_addr()).await;
    let result = describe(&mut client, TOPIC, "t").await;
    assert_eq!(value(&result, "max.message.bytes"), ("300", OF_TOPIC));
    assert_eq!(value(&result, "segment.bytes"), ("2048", OF_TOPIC));
    assert_eq!(value(&result, "flush"), ("sync", OF_TOPIC));
    assert_eq!(
        value(&result, "message.timestamp.type"),
        ("CreateTime", DEFAULT)
    );
    // Records that were accepted under earlier configs can still be read.
    let found = records(&client.fetch("t", 1, 8).await);
    assert!(found == [(8, huge)], "{} records", found.len());
    assert_eq!(values(&client.fetch("t", 1, 0).await).len(), 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn alter_configs_resets_missing_configs() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client
        .create("t", 1, &[("segment.bytes", "5000"), ("flush", "sync")])
        .await;
    let request = replacement(
        "t",
        &[
            ("flush", Some(" os ")),
            ("compression.type", Some("producer")),
        ],
    );
    let mut check = request.clone();
    check.validate_only = true;
    let response = client.ask(0, &check).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
    let result = describe(client, TOPIC, "t").await;
    assert_eq!(
        value(&result, "segment.bytes"),
        ("5000", OF_TOPIC),
        "it was a check"
    );
    let response = client.ask(2, &request).await;
    let answer = &response.responses[0];
    assert_eq!(
        (
            answer.error_code,
            answer.resource_type,
            answer.resource_name.as_str()
        ),
        (ErrorCode::NONE, TOPIC, "t")
    );
    let result = describe(client, TOPIC, "t").await;
    assert_eq!(value(&result, "segment.bytes"), ("1073741824", DEFAULT));
    assert_eq!(value(&result, "flush"), ("os", OF_TOPIC));
    assert_eq!(value(&result, "compression.type"), ("producer", OF_TOPIC));
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::too_many_lines, reason = "older than the limit")]
async fn invalid_config_change_is_rejected_as_a_whole() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    for topic in ["t", "u"] {
        client.create(topic, 1, &[]).await;
    }
    let request = edits(&[
        ("none", &[("flush", SET, Some("os"))]),
        (
            "t",
            &[("flush", SET, Some("sync")), ("no.such", SET, Some("1"))],
        ),
        ("u", &[("flush", SET, Some("sync"))]),
    ]);
    let response = client.ask(1, &request).await;
    let codes: Vec<_> = response.responses.iter().map(|r| r.error_code).collect();
    assert_eq!(
        codes,
        [
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::INVALID_CONFIG,
            ErrorCode::NONE
        ]
    );
    let why = response.responses[1].error_message.as_deref().unwrap();
    assert!(why.contains("no.such"), "{why}");
    assert_eq!(
        value(&describe(client, TOPIC, "t").await, "flush"),
        ("os", OF_NODE)
    );
    assert_eq!(
        value(&describe(client, TOPIC, "u").await, "flush"),
        ("sync", OF_TOPIC)
    );

    let invalid = ErrorCode::INVALID_REQUEST;
    for (configs, want) in [
        (
            &[("cleanup.policy", SET, Some("compress"))][..],
            ErrorCode::INVALID_CONFIG,
        ),
        (
            &[("cleanup.policy", APPEND, Some("compact"))],
            ErrorCode::NONE,
        ),
        (
            &[("cleanup.policy", APPEND, Some("delete"))],
            ErrorCode::NONE,
        ),
        (&[("flush", APPEND, Some("os"))], ErrorCode::INVALID_CONFIG),
        // Tools reset every config that another cluster does not set.
        (
            &[("segment.bytes", DELETE, None), ("no.such", DELETE, None)],
            ErrorCode::NONE,
        ),
        (&[("no.such", SET, Some("1"))], ErrorCode::INVALID_CONFIG),
        (&[("flush", SET, None)], invalid),
        (&[("flush", 9, Some("os"))], invalid),
        (
            &[("flush", SET, Some("os")), ("flush", DELETE, None)],
            invalid,
        ),
    ] {
        assert_eq!(edit(client, "t", configs).await, want, "{configs:?}");
    }
    let response = client.ask(0, &replacement("t", &[("flush", None)])).await;
    assert_eq!(response.responses[0].error_code, invalid);

    // The same topic twice, and resources that are not topics.
    let twice = edits(&[("u", &[("flush", DELETE, None)]), ("u", &[])]);
    let response = client.ask(0, &twice).await;
    let codes: Vec<_> = response.responses.iter().map(|r| r.error_code).collect();
    assert_eq!(codes, [invalid, invalid]);
    for (resource_type, want) in [
        (NODE, invalid),
        (8, ErrorCode::INVALID_CONFIG),
        (32, ErrorCode::INVALID_CONFIG),
        (0, invalid),
    ] {
        let mut request = edits(&[("1", &[("num.partitions", SET, Some("3"))])]);
        request.resources[0].resource_type = resource_type;
        let response = client.ask(1, &request).await;
        assert_eq!(response.responses[0].error_code, want, "{resource_type}");
        assert!(response.responses[0].error_message.is_some());
    }
    assert_eq!(
        value(&describe(client, TOPIC, "u").await, "flush"),
        ("sync", OF_TOPIC)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_follows_only_a_longer_default_retention() {
    let day = std::time::Duration::from_secs(86_400);
    let mut fixture = fixture_with(|config| config.default_retention = Some(day)).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    client.create("forever", 1, &[("retention.ms", "-1")]).await;
    client
        .create("chosen", 1, &[("retention.ms", "86400000")])
        .await;
    let retention = async |client: &mut Client, topic: &str| {
        let result = describe(client, TOPIC, topic).await;
        let (value, source) = value(&result, "retention.ms");
        (value.to_owned(), source)
    };
    let ms = |ms: &str, source| (ms.to_owned(), source);
    assert_eq!(retention(client, "t").await, ms("86400000", OF_NODE));
    stop(fixture.broker).await;
    // Without the setting, the default is seven days.
    let mut config = config(fixture.dir.path());
    use_default_retention(&mut config);
    let broker = in_time("the start", Broker::start(config)).await.unwrap();
    let client = &mut Client::connect(broker.kafka_addr()).await;
    client.create("u", 1, &[]).await;
    assert_eq!(retention(client, "t").await, ms("604800000", DEFAULT));
    assert_eq!(retention(client, "chosen").await, ms("86400000", OF_TOPIC));
    assert_eq!(retention(client, "u").await, ms("604800000", DEFAULT));
    assert_eq!(retention(client, "forever").await, ms("-1", OF_TOPIC));
    let change = edits(&[("forever", &[("retention.ms", DELETE, None)])]);
    let response = client.ask(1, &change).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
    assert_eq!(retention(client, "forever").await, ms("604800000", DEFAULT));
    for default in ["999000000", "1000"] {
        let code = client
            .set_broker_config("", "log.retention.ms", Some(default))
            .await;
        assert_eq!(code, ErrorCode::NONE);
    }
    assert_eq!(retention(client, "t").await, ms("999000000", OF_TOPIC));
    assert_eq!(retention(client, "chosen").await, ms("86400000", OF_TOPIC));
    stop(broker).await;
}
