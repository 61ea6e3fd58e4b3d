//! The configuration of the broker under Kafka's config names. Those of this table are read-only.

use crate::RequestContext;
use crate::metadata::brokers;
use laminarmq_broker_node::config::{BrokerConfig, HostPort, ListenerConfig};
use laminarmq_broker_node::limits;
use laminarmq_coordinator::groups::GROUPS_PARTITIONS;
use laminarmq_metadata::topics::settings::TIERING_SYSTEM_ENABLE;
use laminarmq_metadata::topics::{Described, TopicSettings, ValueType};

/// The Kafka version with the same features. Tools derive the supported requests from it.
const PROTOCOL_VERSION: &str = "3.0-IV1";

/// A broker config.
struct NodeSetting {
    name: &'static str,
    value_type: ValueType,
    documentation: &'static str,
    value: fn(&BrokerConfig) -> String,
}

static BROKER_CONFIGS: &[NodeSetting] = &[
    NodeSetting {
        name: "advertised.listeners",
        value_type: ValueType::String,
        documentation: "Addresses that clients use to connect to this node.",
        value: |config| {
            by_listener(config, |listener| {
                listener
                    .advertise
                    .as_ref()
                    .unwrap_or(&listener.listen)
                    .clone()
            })
        },
    },
    NodeSetting {
        name: "auto.create.topics.enable",
        value_type: ValueType::Boolean,
        documentation: "Whether a metadata request for a missing topic creates it.",
        value: |config| config.auto_create_topics.to_string(),
    },
    NodeSetting {
        name: "connections.max.idle.ms",
        value_type: ValueType::Long,
        documentation: "Idle timeout of a connection, in milliseconds.",
        value: |config| config.limits.idle.as_millis().to_string(),
    },
    NodeSetting {
        name: "default.replication.factor",
        value_type: ValueType::Int,
        documentation: "Default replication factor of new topics.",
        value: |config| {
            let cluster = config.cluster.as_ref();
            cluster.map_or(1, |c| c.default_replication).to_string()
        },
    },
    NodeSetting {
        name: "delete.topic.enable",
        value_type: ValueType::Boolean,
        documentation: "Whether topics can be deleted.",
        value: |_| "true".to_owned(),
    },
    NodeSetting {
        name: "group.initial.rebalance.delay.ms",
        value_type: ValueType::Int,
        documentation: "Time for which the first member of an empty group waits for others, in milliseconds.",
        value: |config| {
            config
                .groups
                .initial_rebalance_delay
                .as_millis()
                .to_string()
        },
    },
    NodeSetting {
        name: "group.max.session.timeout.ms",
        value_type: ValueType::Int,
        documentation: "Maximum session timeout of a group member, in milliseconds.",
        value: |config| config.groups.session_timeout_max.as_millis().to_string(),
    },
    NodeSetting {
        name: "group.max.size",
        value_type: ValueType::Int,
        documentation: "Maximum number of members of a group.",
        value: |_| limits::GROUP_MEMBERS_MAX.to_string(),
    },
    NodeSetting {
        name: "group.min.session.timeout.ms",
        value_type: ValueType::Int,
        documentation: "Minimum session timeout of a group member, in milliseconds.",
        value: |config| config.groups.session_timeout_min.as_millis().to_string(),
    },
    NodeSetting {
        name: "inter.broker.protocol.version",
        value_type: ValueType::String,
        documentation: "Kafka version with the same features as this broker.",
        value: |_| PROTOCOL_VERSION.to_owned(),
    },
    NodeSetting {
        name: "listeners",
        value_type: ValueType::String,
        documentation: "Addresses on which the node listens for clients.",
        value: |config| by_listener(config, |listener| listener.listen.clone()),
    },
    NodeSetting {
        name: "log.dirs",
        value_type: ValueType::String,
        documentation: "The data directory.",
        value: |config| config.data_dir.display().to_string(),
    },
    NodeSetting {
        name: "log.message.format.version",
        value_type: ValueType::String,
        documentation: "Format version of stored record batches: version 2.",
        value: |_| PROTOCOL_VERSION.to_owned(),
    },
    NodeSetting {
        name: "max.connections",
        value_type: ValueType::Int,
        documentation: "Maximum number of concurrent connections.",
        value: |config| config.limits.connections.to_string(),
    },
    NodeSetting {
        name: "num.partitions",
        value_type: ValueType::Int,
        documentation: "Default number of partitions of new topics.",
        value: |config| config.default_partitions.to_string(),
    },
    NodeSetting {
        name: "offset.metadata.max.bytes",
        value_type: ValueType::Int,
        documentation: "Maximum size of the metadata of a committed offset, in bytes.",
        value: |_| limits::OFFSET_METADATA_BYTES_MAX.to_string(),
    },
    NodeSetting {
        name: "offsets.retention.minutes",
        value_type: ValueType::Int,
        documentation: "Retention time of the offsets of a group without members, in minutes.",
        value: |config| {
            let seconds = config.groups.offsets_retention.as_secs();
            seconds.div_ceil(60).to_string()
        },
    },
    NodeSetting {
        name: "offsets.topic.num.partitions",
        value_type: ValueType::Int,
        documentation: "Number of partitions of __consumer_offsets.",
        value: |_| GROUPS_PARTITIONS.to_string(),
    },
    NodeSetting {
        name: TIERING_SYSTEM_ENABLE,
        value_type: ValueType::Boolean,
        documentation: "Whether topics can use tiered storage, which needs a backup.",
        value: |config| config.backup.location.is_some().to_string(),
    },
    NodeSetting {
        name: "socket.request.max.bytes",
        value_type: ValueType::Int,
        documentation: "Maximum size of a request, in bytes.",
        value: |config| config.limits.frame_bytes.to_string(),
    },
];

/// The addresses of all listeners, as in Kafka: `INTERNAL://a:9092,EXTERNAL://b:9093`.
fn by_listener(config: &BrokerConfig, address: fn(&ListenerConfig) -> HostPort) -> String {
    let listener = |listener: &ListenerConfig| {
        let name = match listener.name.as_str() {
            "" => "PLAINTEXT".to_owned(),
            name => name.to_ascii_uppercase(),
        };
        format!("{name}://{}", address(listener))
    };
    let all: Vec<_> = config.listeners().iter().map(listener).collect();
    all.join(",")
}

/// All broker configs, including the defaults for topics, sorted by name.
pub(super) fn describe(context: RequestContext<'_>) -> Vec<Described> {
    let built_in = BrokerConfig::default();
    let mut config = context.node.config.clone();
    // Replaces unspecified values by those that clients use.
    let mut listeners = context.node.clients.listeners.all().iter();
    let mut open = |listen: &mut HostPort, advertise: &mut Option<HostPort>| {
        let listener = listeners.next().expect("each listener is open");
        listen.port = listener.port;
        *advertise = Some(listener.for_other_nodes.clone());
        if listener.port == context.listener().port {
            let mut brokers = brokers(context).into_iter();
            let own = brokers.find(|broker| broker.id == context.node.node_id);
            *advertise = own.map(|broker| broker.address);
        }
    };
    open(&mut config.listen, &mut config.advertise);
    for more in &mut config.more_listeners {
        open(&mut more.listen, &mut more.advertise);
    }
    let config = &config;
    let mut all = TopicSettings::describe_node(
        config.topic_defaults(),
        context.node.image().dynamic_configs(),
    );
    // The row of the topic config has this name too, but the value is no default of topics.
    all.retain(|described| described.name != TIERING_SYSTEM_ENABLE);
    all.extend(BROKER_CONFIGS.iter().map(|setting| {
        Described::of_node(
            setting.name,
            setting.value_type,
            setting.documentation,
            (setting.value)(config),
            (setting.value)(&built_in),
        )
    }));
    for name in ["broker.id", "node.id"] {
        let id = context.node.node_id.to_string();
        let nobody = "-1".to_owned();
        let documentation = "Id of the node in the cluster.";
        all.push(Described::of_node(
            name,
            ValueType::Int,
            documentation,
            id,
            nobody,
        ));
    }
    all.sort_by_key(|described| described.name);
    all
}
