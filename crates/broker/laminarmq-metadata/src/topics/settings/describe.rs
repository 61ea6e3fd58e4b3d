//! Descriptions of configs for DescribeConfigs: value, source and synonyms.

use super::ValueType;

/// The source of a value, with its number in DescribeConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Set for the topic.
    Topic = 1,
    /// Set for this node by a client.
    DynamicNode = 2,
    /// Set for all nodes by a client.
    DynamicDefault = 3,
    /// Set when the node was started.
    Node = 4,
    /// The built-in default.
    Default = 5,
    /// The level of a logger.
    Logger = 6,
    /// Set for the group.
    Group = 8,
}

/// A config with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described {
    pub name: &'static str,
    pub value: String,
    pub value_type: ValueType,
    pub documentation: &'static str,
    pub source: Source,
    /// All sources that have a value, in order of precedence.
    pub synonyms: Vec<Synonym>,
}

/// A source that has a value for a config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    pub value: String,
    pub source: Source,
}

/// Topic configs whose synonyms do not contain the built-in default: they have no broker config, or their default
/// results from several ones (`log.retention.ms`, `.minutes` and `.hours`).
const WITHOUT_DEFAULT_SYNONYM: [&str; 13] = [
    "errors.deadletterqueue.group.enable",
    "flush.ms",
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    "max.decompressed.message.bytes",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
    "retention.ms",
    "segment.jitter.ms",
    "segment.ms",
];

impl Described {
    /// Removes the built-in default from the synonyms of a topic config where Kafka does not list it.
    pub(super) fn without_hidden_default(mut self) -> Self {
        if WITHOUT_DEFAULT_SYNONYM.contains(&self.name) {
            self.synonyms
                .retain(|synonym| synonym.source != Source::Default);
        }
        self
    }

    /// Describes a config of a node. Its source is the start configuration if the value differs from the
    /// built-in default.
    pub fn of_node(
        name: &'static str,
        value_type: ValueType,
        documentation: &'static str,
        value: String,
        built_in: String,
    ) -> Self {
        let is_default = value == built_in;
        let at = |value, source| Synonym {
            name,
            value,
            source,
        };
        let mut synonyms = vec![at(built_in, Source::Default)];
        if !is_default {
            synonyms.insert(0, at(value.clone(), Source::Node));
        }
        Self {
            name,
            source: synonyms[0].source,
            value,
            value_type,
            documentation,
            synonyms,
        }
    }

    /// Describes a config that is not set for the topic and whose default was different when the topic was
    /// created.
    pub(super) fn of_default(name: &'static str, value: String, of_node: &Self) -> Self {
        let synonym = Synonym {
            name: of_node.name,
            value: value.clone(),
            source: Source::Default,
        };
        Self {
            name,
            value,
            source: Source::Default,
            synonyms: vec![synonym],
            value_type: of_node.value_type,
            documentation: of_node.documentation,
        }
    }
}
