//! The settings that each node has for itself, although a difference loses records or opens them to other users.

use crate::NodeContext;
use laminarmq_metadata::topics::TopicSettings;
use std::collections::BTreeMap;

/// The beginnings of the names of the broker configs that decide which records are kept.
const OF_CLEANUP: [&str; 4] = [
    "log.cleanup.",
    "log.retention.",
    "log.cleaner.delete.",
    "log.cleaner.min.compaction.",
];

/// Returns the values in effect on this node.
pub(crate) fn shared_settings(node: &NodeContext) -> BTreeMap<String, String> {
    let configs =
        TopicSettings::describe_node(node.config.topic_defaults(), node.image().dynamic_configs());
    let mut settings: BTreeMap<_, _> = configs
        .into_iter()
        .filter(|config| {
            OF_CLEANUP
                .iter()
                .any(|start| config.name.starts_with(start))
        })
        .map(|it| (it.name.to_owned(), it.value))
        .collect();
    if node.config.has_logins() {
        let mode = node.config.security.acl_mode.name();
        settings.insert("acl-mode".to_owned(), mode.to_owned());
    }
    settings
}
