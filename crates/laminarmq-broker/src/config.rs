//! Broker configuration. These are plain data types: nothing here does any I/O.

mod address;
mod groups;
mod listeners;

pub use address::{HostPort, Member};
pub use groups::GroupConfig;
pub use listeners::ListenerConfig;

use crate::budget::Descriptors;
use crate::limits::{self, Limits};
use crate::node_id::NodeId;
use laminarmq_core::time::millis;
use laminarmq_core::topics::TopicDefaults;
use laminarmq_replica::Flush;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// When an acknowledged batch is synced to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash)]
pub enum FlushMode {
    /// Before it is acknowledged to a producer with `acks=all`.
    #[default]
    Sync,
    /// Later, when the operating system writes back the page cache. A power failure may lose acknowledged
    /// records.
    Os,
}

impl FlushMode {
    /// The value of the topic config `flush`.
    pub fn as_str(self) -> &'static str {
        match self {
            FlushMode::Sync => "sync",
            FlushMode::Os => "os",
        }
    }
}

impl FromStr for FlushMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "sync" => Ok(FlushMode::Sync),
            "os" => Ok(FlushMode::Os),
            other => Err(format!("flush is \"sync\" or \"os\", not {other:?}")),
        }
    }
}

impl fmt::Display for FlushMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Build information of the program, reported by its metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BuildInfo {
    /// The version.
    pub version: String,
    /// The git commit, or "unknown".
    pub commit: String,
}

impl Default for BuildInfo {
    fn default() -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: "unknown".to_owned(),
        }
    }
}

/// Configuration of a node in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The id of this node.
    pub node: NodeId,
    /// All nodes, including this one. Must be the same on every node. At least two and at most
    /// [`limits::NODES_MAX`].
    pub members: Vec<Member>,
    /// The address on which this node listens for other nodes. `None`: its own address in `members`.
    pub listen: Option<HostPort>,
    /// Default replication factor of new topics. At most the number of nodes.
    pub default_replication: u16,
    /// The cluster id. `None`: derived from `members`, so that all nodes have the same one.
    pub cluster_id: Option<String>,
}

impl ClusterConfig {
    /// The address at which the other nodes connect to this one.
    #[must_use]
    pub fn own_address(&self) -> Option<&HostPort> {
        let own = self.members.iter().find(|member| member.node == self.node);
        own.map(|member| &member.peer)
    }

    /// Returns a human-readable error if the settings contradict each other.
    fn check(&self) -> Result<(), String> {
        let nodes = self.members.len();
        if !(2..=limits::NODES_MAX).contains(&nodes) {
            let max = limits::NODES_MAX;
            return Err(format!(
                "a cluster has 2 to {max} nodes, but {nodes} are configured"
            ));
        }
        for (n, member) in self.members.iter().enumerate() {
            let before = &self.members[..n];
            if before.iter().any(|other| other.node == member.node) {
                return Err(format!("node {} is configured twice", member.node));
            }
            if before.iter().any(|other| other.peer == member.peer) {
                return Err(format!("two nodes have the address {}", member.peer));
            }
        }
        if self.own_address().is_none() {
            return Err(format!(
                "this is node {}, which is not in the list of nodes",
                self.node
            ));
        }
        if !(1..=nodes).contains(&self.default_replication.into()) {
            let wanted = self.default_replication;
            return Err(format!(
                "the default replication factor is {wanted}, but there are only {nodes} nodes"
            ));
        }
        Ok(())
    }
}

/// The configuration of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerConfig {
    /// The address for Kafka clients. The broker listens on every address of the host name. Port 0 selects
    /// a free port; see [`crate::Running::kafka_addrs`].
    pub listen: HostPort,
    /// The address that is advertised to clients. `None`: the address that the client used.
    pub advertise: Option<HostPort>,
    /// Name of the listener that `listen` and `advertise` configure. Only needed if there are more.
    pub listener_name: String,
    /// Further listeners for Kafka clients. Each needs a name and its own port. In a cluster, clients receive the addresses of
    /// the listener with the same name on the other nodes. At most [`limits::LISTENERS_MAX`] in total.
    pub more_listeners: Vec<ListenerConfig>,
    /// The address for metrics and health checks over HTTP. `None` disables HTTP. Port 0 selects a free
    /// port; see [`crate::Running::http_addrs`].
    pub http: Option<HostPort>,
    /// The data directory. Created if missing.
    pub data_dir: PathBuf,
    /// Whether a metadata request for a missing topic creates the topic, if the client allows it.
    pub auto_create_topics: bool,
    /// Default number of partitions of new topics. 1 to [`limits::TOPIC_PARTITIONS_MAX`].
    pub default_partitions: u32,
    /// Default of the topic config `flush`.
    pub default_flush: FlushMode,
    /// Default of the topic config `min.insync.replicas`. For a topic with fewer replicas, the number of
    /// its replicas. 1 to [`limits::NODES_MAX`].
    pub default_min_insync_replicas: u32,
    /// Default of the topic config `retention.ms`: how long records are retained. `None`: no limit. The
    /// value is fixed when the topic is created. 1 ms to [`limits::RETENTION_MAX`].
    pub default_retention: Option<Duration>,
    /// Number of shard threads. 0 means one per core. At most [`limits::SHARDS_MAX`].
    pub shards: usize,
    /// Number of flush threads. 1 to [`limits::FLUSH_THREADS_MAX`].
    pub flush_threads: usize,
    /// Consumer groups.
    pub groups: GroupConfig,
    /// Configuration of the cluster. `None`: a single-node broker.
    pub cluster: Option<ClusterConfig>,
    /// Interval of the retention check. 1 ms to 1 day.
    pub retention_check: Duration,
    /// Time for which the preferred replica of a partition must be in sync before this node returns the leadership to it.
    /// `None`: only on request.
    pub leader_rebalance_delay: Option<Duration>,
    /// Pause between two background verifications of all segments. `None` disables them.
    pub scrub_interval: Option<Duration>,
    /// Bytes per second that this verification reads at most.
    pub scrub_rate: u64,
    /// Resource limits.
    pub limits: Limits,
    /// Build information for the metrics.
    pub build: BuildInfo,
    /// The log levels with which the program was started, by module path, or `root` for all others. Clients see them as the
    /// configs of loggers; see [`Running::log_levels`](crate::Running::log_levels).
    pub log_levels: BTreeMap<String, String>,
}

impl Default for BrokerConfig {
    fn default() -> Self {
        Self {
            listen: HostPort {
                host: "localhost".to_owned(),
                port: 9092,
            },
            advertise: None,
            listener_name: String::new(),
            more_listeners: Vec::new(),
            http: Some(HostPort {
                host: "127.0.0.1".to_owned(),
                port: 8080,
            }),
            data_dir: PathBuf::from("./laminarmq-data"),
            auto_create_topics: true,
            default_partitions: 1,
            default_flush: FlushMode::Sync,
            default_min_insync_replicas: 1,
            default_retention: Some(limits::RETENTION_DEFAULT),
            shards: 0,
            flush_threads: limits::FLUSH_THREADS_DEFAULT,
            groups: GroupConfig::default(),
            cluster: None,
            retention_check: limits::RETENTION_CHECK_DEFAULT,
            leader_rebalance_delay: Some(limits::LEADER_REBALANCE_DELAY_DEFAULT),
            scrub_interval: Some(limits::SCRUB_INTERVAL_DEFAULT),
            scrub_rate: limits::SCRUB_RATE_DEFAULT,
            limits: Limits::default(),
            build: BuildInfo::default(),
            log_levels: BTreeMap::new(),
        }
    }
}

/// An invalid configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A setting is out of range.
    #[error("{setting} is {value}, but must be between {min} and {max}")]
    Range {
        /// Name of the setting.
        setting: &'static str,
        /// The configured value.
        value: u64,
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// The cluster settings contradict each other.
    #[error("invalid cluster configuration: {0}")]
    Cluster(String),
    /// The listeners for Kafka clients contradict each other.
    #[error("invalid listeners: {0}")]
    Listeners(String),
}

impl BrokerConfig {
    pub(crate) fn topic_defaults(&self) -> TopicDefaults {
        TopicDefaults {
            flush: match self.default_flush {
                FlushMode::Sync => Flush::Sync,
                FlushMode::Os => Flush::Os,
            },
            min_insync_replicas: self.default_min_insync_replicas,
            retention_ms: self.default_retention.map(millis),
        }
    }

    /// Validates all settings. No other code does.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let check = |setting, value: u64, min: u64, max: u64| {
            if (min..=max).contains(&value) {
                Ok(())
            } else {
                Err(ConfigError::Range {
                    setting,
                    value,
                    min,
                    max,
                })
            }
        };
        if let Some(cluster) = &self.cluster {
            cluster.check().map_err(ConfigError::Cluster)?;
        }
        self.check_listeners().map_err(ConfigError::Listeners)?;
        let l = &self.limits;
        check(
            "default_partitions",
            self.default_partitions.into(),
            1,
            limits::TOPIC_PARTITIONS_MAX.into(),
        )?;
        check(
            "default_min_insync_replicas",
            self.default_min_insync_replicas.into(),
            1,
            limits::NODES_MAX as u64,
        )?;
        check("shards", self.shards as u64, 0, limits::SHARDS_MAX as u64)?;
        check(
            "flush_threads",
            self.flush_threads as u64,
            1,
            limits::FLUSH_THREADS_MAX as u64,
        )?;
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        if let Some(retention) = self.default_retention {
            check(
                "default_retention, in milliseconds,",
                millis(retention),
                1,
                millis(limits::RETENTION_MAX),
            )?;
        }
        let g = &self.groups;
        check(
            "groups.initial_rebalance_delay, in milliseconds,",
            millis(g.initial_rebalance_delay),
            0,
            millis(limits::GROUP_INITIAL_DELAY_MAX),
        )?;
        check(
            "groups.session_timeout_min, in milliseconds,",
            millis(g.session_timeout_min),
            1,
            millis(g.session_timeout_max),
        )?;
        check(
            "groups.session_timeout_max, in milliseconds,",
            millis(g.session_timeout_max),
            1,
            millis(limits::GROUP_SESSION_CEILING),
        )?;
        check(
            "groups.offsets_retention, in milliseconds,",
            millis(g.offsets_retention),
            1,
            millis(limits::OFFSETS_RETENTION_MAX),
        )?;
        check(
            "retention_check, in milliseconds,",
            millis(self.retention_check),
            1,
            24 * 3600 * 1000,
        )?;
        let (min, max) = (limits::SCRUB_RATE_MIN, limits::SCRUB_RATE_MAX);
        check("scrub_rate", self.scrub_rate, min, max)?;
        check(
            "groups.state_bytes",
            g.state_bytes,
            1,
            limits::GROUP_STATE_BYTES_MAX,
        )?;
        check(
            "limits.memory",
            l.memory,
            limits::MEMORY_MIN,
            limits::MEMORY_MAX,
        )?;
        check("limits.connections", l.connections as u64, 1, 1 << 20)?;
        check(
            "limits.requests_in_flight",
            l.requests_in_flight as u64,
            1,
            1 << 16,
        )?;
        check(
            "limits.frame_bytes",
            l.frame_bytes.into(),
            1 << 10,
            limits::FRAME_BYTES_MAX.into(),
        )?;
        check(
            "limits.bytes_in_flight",
            l.bytes_in_flight.into(),
            l.frame_bytes.into(),
            1 << 31,
        )?;
        check(
            "limits.fetch_bytes_in_flight",
            l.fetch_bytes_in_flight.into(),
            limits::BATCH_BYTES_MAX.into(),
            1 << 31,
        )?;
        check(
            "limits.partitions",
            l.partitions as u64,
            1,
            limits::PARTITIONS_MAX as u64,
        )?;
        let enough = self.share_descriptors().err();
        let max = 1 << 31;
        check(
            "limits.descriptors",
            l.descriptors as u64,
            enough.map_or(0, |enough| enough as u64),
            max,
        )
    }

    /// Divides the file descriptors among their users. The error is the minimum number of descriptors.
    pub(crate) fn share_descriptors(&self) -> Result<Descriptors, usize> {
        let nodes = self.cluster.as_ref().map_or(1, |it| it.members.len());
        Descriptors::of(self.limits.descriptors, self.limits.connections, nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_port_round_trips() {
        for text in [
            "localhost:9092",
            "10.0.0.1:1",
            "[::1]:9092",
            "a.example:65535",
        ] {
            assert_eq!(text.parse::<HostPort>().unwrap().to_string(), text);
        }
        for text in [
            "",
            ":9092",
            "localhost",
            "localhost:",
            "localhost:70000",
            "::1:9092",
            "[::1:9092",
        ] {
            assert!(text.parse::<HostPort>().is_err(), "{text}");
        }
    }

    #[test]
    fn defaults_are_valid_and_errors_name_the_setting() {
        let mut config = BrokerConfig::default();
        assert_eq!(config.validate(), Ok(()));
        config.default_partitions = 0;
        let error = config.validate().unwrap_err();
        assert_eq!(
            error.to_string(),
            "default_partitions is 0, but must be between 1 and 4096"
        );
        let mut config = BrokerConfig::default();
        config.groups.session_timeout_min = config.groups.session_timeout_max * 2;
        let error = config.validate().unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("groups.session_timeout_min, in milliseconds, is 3600000")
        );
    }
}
