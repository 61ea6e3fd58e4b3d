//! The settings `topic` and `topic-defaults`.

use laminarmq_broker::{DefaultConfigs, InitialTopic};
use laminarmq_cli::parse_topic_config;
use laminarmq_cli::values::typed;

pub(super) const TOPIC_FORM: &str = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]],...";
const POLICY: &str = "cleanup.policy";

/// Parses `NAME=VALUE,...`, with the names and units that `topic create -c` accepts.
pub(super) fn parse_defaults(text: &str) -> Result<Vec<(String, String)>, String> {
    let text = Vec::from_iter(text.split('=').map(str::trim)).join("=");
    let pairs = items(&text, |_, next| !next.contains('='));
    pairs.iter().map(|pair| parse_topic_config(pair)).collect()
}

/// The setting of `serve` that is the default of this config, and its value.
pub(super) fn own_setting(name: &str, value: &str) -> Option<(&'static str, String)> {
    Some(match name {
        "flush" => ("default-flush", value.to_owned()),
        "min.insync.replicas" => ("default-min-insync-replicas", value.to_owned()),
        "retention.ms" if value == "-1" => ("default-retention", value.to_owned()),
        "retention.ms" => ("default-retention", format!("{value}ms")),
        _ => return None,
    })
}

pub(super) fn write_defaults(configs: &DefaultConfigs) -> Option<String> {
    let pairs = Vec::from_iter(
        configs
            .by_broker_names()
            .iter()
            .map(|(name, value)| format!("{name}={value}")),
    );
    (!pairs.is_empty()).then(|| pairs.join(","))
}

pub(super) fn parse_topics(text: &str) -> Result<Vec<InitialTopic>, String> {
    let is_second_policy = |last: &str, next: &str| {
        last.split(':').count() == 4 && ["compact", "delete"].contains(&next)
    };
    items(text, is_second_policy)
        .iter()
        .map(|it| parse_topic(it))
        .collect()
}

fn parse_topic(text: &str) -> Result<InitialTopic, String> {
    let invalid = |_| format!("{text:?} is not {TOPIC_FORM}");
    let mut fields = text.splitn(4, ':');
    let mut next = || fields.next().filter(|field| !field.is_empty());
    let topic = InitialTopic {
        name: next().unwrap_or_default().to_owned(),
        partitions: next().map(str::parse).transpose().map_err(invalid)?,
        replicas: next().map(str::parse).transpose().map_err(invalid)?,
        configs: next()
            .map(|it| (POLICY.to_owned(), it.to_owned()))
            .into_iter()
            .collect(),
    };
    // In `orders: 3`, the number would be a second topic.
    if text.ends_with(':') {
        return Err(format!(
            "{text:?} ends with a colon; write {TOPIC_FORM} without spaces"
        ));
    }
    topic.check().map(|()| topic)
}

pub(super) fn write_topics(topics: &[InitialTopic]) -> Option<String> {
    let write = |topic: &InitialTopic| {
        let fields = [
            Some(topic.name.clone()),
            topic.partitions.map(|count| count.to_string()),
            topic.replicas.map(|count| count.to_string()),
            topic.configs.get(POLICY).cloned(),
        ];
        fields
            .map(Option::unwrap_or_default)
            .join(":")
            .trim_end_matches(':')
            .to_owned()
    };
    (!topics.is_empty()).then(|| Vec::from_iter(topics.iter().map(write)).join(","))
}

/// The items of a list in which `compact,delete` can be one value.
fn items(text: &str, continues: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let mut items: Vec<String> = Vec::new();
    for next in typed::items(text) {
        match items.last_mut() {
            Some(last) if continues(last, next) => last.extend([",", next]),
            _ => items.push(next.to_owned()),
        }
    }
    items
}
