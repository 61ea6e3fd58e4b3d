//! Broker configuration. These are plain data types: nothing here does any I/O.

mod address;
mod backup;
mod groups;
mod http_api;
mod listeners;
mod membership;
mod memory;
mod security;
mod topics;

pub use address::{HostPort, Member};
pub use backup::BackupConfig;
pub use groups::GroupConfig;
pub use http_api::HttpApiConfig;
pub use listeners::ListenerConfig;
pub use membership::{ClusterConfig, JoinConfig, PlacementConfig};
pub use memory::Memory;
pub use security::{
    AclMode, Certificates, JwksLogin, OAuthConfig, Passwords, SecurityConfig, SecurityProtocol,
};
pub use topics::{DefaultConfigs, InitialTopic};

use crate::base::budget::Descriptors;
use crate::limits::{self, Limits};
use laminarmq_metadata::topics::TopicDefaults;
use laminarmq_replica::Flush;
use laminarmq_types::time::millis;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

const DESCRIPTORS_MAX: u64 = 1 << 31;

/// When busy segments are written past the page cache. The journal always is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DirectWrites {
    /// While the node writes fast and no readers are behind.
    #[default]
    Auto,
    /// At any rate, if the memory and the file system allow it.
    Always,
    /// Segments are written through the page cache.
    Never,
}

impl DirectWrites {
    /// The value of the setting.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Always => "always",
            Self::Never => "never",
        }
    }
}

/// When an acknowledged batch is synced to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash)]
pub enum FlushMode {
    /// Before it is acknowledged to its producer.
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

/// The configuration of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerConfig {
    /// The address for Kafka clients. The broker listens on every address of the host name. Port 0 selects
    /// a free port; see `Running::kafka_addrs`.
    pub listen: HostPort,
    /// The address that is advertised to clients. `None`: the address that the client used.
    pub advertise: Option<HostPort>,
    /// Name of the listener that `listen` and `advertise` configure. Only needed if there are more.
    pub listener_name: String,
    /// Further listeners for Kafka clients. Each needs a name and its own port. In a cluster, clients receive the addresses of
    /// the listener with the same name on the other nodes. At most [`limits::LISTENERS_MAX`] in total.
    pub more_listeners: Vec<ListenerConfig>,
    /// The address for metrics and health checks over HTTP. `None` disables HTTP. Port 0 selects a free
    /// port; see `Running::http_addrs`.
    pub http: Option<HostPort>,
    /// The HTTP API and the console, on that address.
    pub http_api: HttpApiConfig,
    /// The data directory. Created if missing.
    pub data_dir: PathBuf,
    /// Whether a metadata request for a missing topic creates the topic, if the client allows it.
    pub auto_create_topics: bool,
    /// Default number of partitions of new topics. 1 to [`limits::TOPIC_PARTITIONS_MAX`].
    pub default_partitions: u32,
    /// Default of the topic config `flush`.
    pub default_flush: FlushMode,
    /// Default of the topic config `min.insync.replicas`. For a topic with fewer replicas, the number of
    /// its replicas. 1 to [`limits::REPLICAS_MAX`].
    pub default_min_insync_replicas: u32,
    /// Default of the topic config `retention.ms`: how long records are retained. `None`: no limit. The
    /// value is fixed when the topic is created. 1 ms to [`limits::RETENTION_MAX`].
    pub default_retention: Option<Duration>,
    /// Defaults of the other topic configs. They override the fields above.
    pub default_configs: DefaultConfigs,
    /// The topics that exist when the broker is ready.
    pub topics: Vec<InitialTopic>,
    /// Number of shard threads. 0 means one per core. At most [`limits::SHARDS_MAX`].
    pub shards: usize,
    /// Number of flush threads. 1 to [`limits::FLUSH_THREADS_MAX`].
    pub flush_threads: usize,
    /// When segments are written past the page cache.
    pub direct_writes: DirectWrites,
    /// Consumer groups.
    pub groups: GroupConfig,
    /// Configuration of a cluster with a list of its nodes. Without this and `join`: a single-node broker.
    pub cluster: Option<ClusterConfig>,
    /// Configuration of a cluster without such a list.
    pub join: Option<JoinConfig>,
    /// Placement of replicas in a cluster.
    pub placement: PlacementConfig,
    /// Interval of the retention check. 1 ms to 1 day.
    pub retention_check: Duration,
    /// Time for which the preferred replica of a partition must be in sync before this node returns the leadership to it.
    /// `None`: only on request.
    pub leader_rebalance_delay: Option<Duration>,
    /// Time for which all nodes must support a feature level before this node finalizes it. `None`: only on request, and a new
    /// cluster begins at the level of the previous release.
    pub finalize_upgrade_delay: Option<Duration>,
    /// Pause between two background verifications of all segments. `None` disables them.
    pub scrub_interval: Option<Duration>,
    /// Bytes per second that this verification reads at most.
    pub scrub_rate: u64,
    /// The continuous backup.
    pub backup: BackupConfig,
    /// TLS, logins and authorization.
    pub security: SecurityConfig,
    /// Resource limits.
    pub limits: Limits,
    /// Build information for the metrics.
    pub build: BuildInfo,
    /// The log levels with which the program was started, by module path, or `root` for all others. Clients see them as the
    /// configs of loggers; see `Running::log_levels`.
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
            http_api: HttpApiConfig::default(),
            data_dir: PathBuf::from("./laminarmq-data"),
            auto_create_topics: true,
            default_partitions: 1,
            default_flush: FlushMode::Sync,
            default_min_insync_replicas: 1,
            default_retention: Some(limits::RETENTION_DEFAULT),
            default_configs: DefaultConfigs::default(),
            topics: Vec::new(),
            shards: 0,
            flush_threads: limits::FLUSH_THREADS_DEFAULT,
            direct_writes: DirectWrites::default(),
            groups: GroupConfig::default(),
            cluster: None,
            join: None,
            placement: PlacementConfig::default(),
            retention_check: limits::RETENTION_CHECK_DEFAULT,
            leader_rebalance_delay: Some(limits::LEADER_REBALANCE_DELAY_DEFAULT),
            finalize_upgrade_delay: Some(limits::FINALIZE_AFTER),
            backup: BackupConfig::default(),
            scrub_interval: Some(limits::SCRUB_INTERVAL_DEFAULT),
            scrub_rate: limits::SCRUB_RATE_DEFAULT,
            security: SecurityConfig::default(),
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
    /// The settings of TLS, logins and authorization contradict each other, or one of them would have no effect.
    #[error("invalid security settings: {0}")]
    Security(String),
    /// The settings of the backup are invalid, or contradict others.
    #[error("invalid backup settings: {0}")]
    Backup(&'static str),
    /// One of [`BrokerConfig::topics`] is invalid.
    #[error("invalid {0}")]
    Topic(String),
}

impl BrokerConfig {
    /// The defaults, but with free ports on loopback, few threads, and no delay of the first rebalance of a group.
    #[must_use]
    pub fn for_tests() -> Self {
        let free_port = HostPort {
            host: "127.0.0.1".to_owned(),
            port: 0,
        };
        Self {
            listen: free_port.clone(),
            http: Some(free_port),
            shards: 1,
            groups: GroupConfig {
                initial_rebalance_delay: Duration::ZERO,
                ..GroupConfig::default()
            },
            ..Self::default()
        }
    }

    /// `knows_api`: the data directory was created by a version that has the API.
    #[doc(hidden)]
    pub fn has_http_api(&self, knows_api: bool) -> bool {
        self.http
            .as_ref()
            .is_some_and(|it| self.http_api.is_on(it, self.has_logins(), knows_api))
    }

    #[doc(hidden)]
    pub fn topic_defaults(&self) -> TopicDefaults {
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
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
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
        membership::check(self.cluster.as_ref(), self.join.as_ref(), &self.placement)
            .map_err(ConfigError::Cluster)?;
        self.check_listeners().map_err(ConfigError::Listeners)?;
        self.check_security().map_err(ConfigError::Security)?;
        self.backup
            .check(&self.data_dir, self.is_secured())
            .map_err(ConfigError::Backup)?;
        self.topics
            .iter()
            .try_for_each(InitialTopic::check)
            .map_err(ConfigError::Topic)?;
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
            limits::REPLICAS_MAX as u64,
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
            "groups.transactional_id_expiry, in milliseconds,",
            millis(g.transactional_id_expiry),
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
        check(
            "limits.descriptors",
            l.descriptors as u64,
            0,
            DESCRIPTORS_MAX,
        )?;
        self.share_descriptors(self.expected_nodes()).map(drop)
    }

    /// The number of nodes to reserve resources for, unless the data directory knows more.
    #[doc(hidden)]
    pub fn expected_nodes(&self) -> usize {
        match self.join {
            Some(_) => limits::NODES_EXPECTED,
            None => self.cluster.as_ref().map_or(1, |it| it.members.len()),
        }
    }

    /// Divides the file descriptors among their users.
    #[doc(hidden)]
    pub fn share_descriptors(&self, nodes: usize) -> Result<Descriptors, ConfigError> {
        let of_backup = usize::from(self.backup.location.is_some()) * limits::backup::DESCRIPTORS;
        let rest = self.limits.descriptors.saturating_sub(of_backup);
        Descriptors::of(rest, self.limits.connections, nodes).map_err(|enough| ConfigError::Range {
            setting: "limits.descriptors",
            value: self.limits.descriptors as u64,
            min: (enough + of_backup) as u64,
            max: DESCRIPTORS_MAX,
        })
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
