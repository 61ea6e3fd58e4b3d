//! The table of settings, and the configuration that they produce.
//!
//! Defaults are defined in the configuration of the broker; the table only reads them from there.

use std::path::PathBuf;
use std::sync::LazyLock;

use laminarmq_broker::{
    AclMode, BrokerConfig, BuildInfo, DirectWrites, FlushMode, HostPort, Limits, limits,
};
use laminarmq_cli::memory;
use laminarmq_cli::values::quantity;

use super::cluster::{self, ClusterSettings};
use super::listeners::{self, ListenerSettings};
use super::log_filter::LogFilter;
use super::security::{self, SecuritySettings};
use super::setting::{Kind, NONE, OFF, Setting};
use super::topics;

/// The configuration of `serve`, merged from all sources.
#[derive(Debug, Clone)]
pub(crate) struct ServeSettings {
    pub(crate) broker: BrokerConfig,
    pub(crate) is_temporary: bool,
    pub(super) reads_kafka_variables: bool,
    pub(crate) has_retention_of_kafka: bool,
    pub(super) kafka_file: Option<PathBuf>,
    /// The file or directory of `--apply`.
    pub(crate) declarations: Option<PathBuf>,
    pub(crate) log_filter: LogFilter,
    pub(crate) log_format: LogFormat,
    /// Converted to `broker.cluster` after all settings are known.
    pub(crate) cluster: ClusterSettings,
    /// Converted to the listeners of `broker` after all settings are known.
    pub(crate) listeners: ListenerSettings,
    /// Completes `broker.security` after all settings are known.
    pub(crate) security: SecuritySettings,
}

impl Default for ServeSettings {
    fn default() -> Self {
        // They read many files, and the parser of every command needs the default of each flag.
        static CORES: LazyLock<usize> =
            LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
        static MEMORY: LazyLock<u64> = LazyLock::new(memory::default_memory);
        Self {
            broker: BrokerConfig {
                shards: limits::SHARDS_MAX.min(*CORES),
                build: BuildInfo {
                    version: String::from(env!("CARGO_PKG_VERSION")),
                    commit: String::from(env!("LAMINARMQ_BUILD_COMMIT")),
                },
                limits: Limits {
                    memory: *MEMORY,
                    ..Limits::default()
                },
                ..BrokerConfig::default()
            },
            is_temporary: false,
            reads_kafka_variables: false,
            has_retention_of_kafka: false,
            kafka_file: None,
            declarations: None,
            log_filter: LogFilter::default(),
            log_format: LogFormat::Text,
            cluster: ClusterSettings::default(),
            listeners: ListenerSettings::default(),
            security: SecuritySettings::default(),
        }
    }
}

impl ServeSettings {
    /// The defaults with `temp`.
    pub(super) fn temporary() -> Self {
        let mut settings = Self::default();
        settings.broker = BrokerConfig {
            build: settings.broker.build,
            limits: settings.broker.limits,
            data_dir: std::env::temp_dir().join("laminarmq-temp-*"),
            ..BrokerConfig::for_tests()
        };
        settings.listeners.listen = vec![settings.broker.listen.clone().into()];
        settings
    }
}

/// The format of log lines on stderr.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

/// Every setting of `serve`, in the order of `config show` and `--help`.
pub(crate) static SETTINGS: &[Setting] = &[
    Setting {
        name: "listen",
        help: "Host and port to listen on for Kafka clients, on every address of the host; port 0 selects a free port; \
               several listeners have names: internal://HOST:PORT,external://HOST:PORT",
        kind: Kind::Listeners(|s, listeners| s.listeners.listen = listeners),
        get: |s| listeners::write(&s.listeners.listen),
    },
    Setting {
        name: "advertise",
        help: "Address that is advertised to clients, for several listeners with the name of each; unset: the one \
               that the client connected to",
        kind: Kind::Listeners(|s, listeners| s.listeners.advertise = listeners),
        get: |s| listeners::write(&s.listeners.advertise),
    },
    Setting {
        name: "http",
        help: "Address and port to listen on for HTTP (console, API, metrics and health), or `off`",
        kind: Kind::AddressOrOff(|s, address| s.broker.http = address),
        get: |s| {
            let address = s.broker.http.as_ref();
            Some(address.map_or_else(|| String::from(OFF), HostPort::to_string))
        },
    },
    Setting {
        name: "http-api",
        help: "Serve the API and the console on the HTTP port; by default they are served with logins, and on loopback unless the \
               data directory is older than the API",
        kind: Kind::Switch(|s, on| s.broker.http_api.enabled = Some(on)),
        get: |s| s.broker.http_api.enabled.map(|is_on| is_on.to_string()),
    },
    Setting {
        name: "http-hosts",
        help: "Without logins, further host names under which the API, the console and /metrics respond",
        kind: Kind::Hosts(|s, hosts| {
            s.broker.http_api.hosts = hosts.iter().map(|host| host.to_lowercase()).collect();
        }),
        get: |s| joined(&s.broker.http_api.hosts),
    },
    Setting {
        name: "http-origins",
        help: "Origins of other sites whose pages may use the API",
        kind: Kind::Origins(|s, origins| s.broker.http_api.origins = origins),
        get: |s| joined(&s.broker.http_api.origins),
    },
    Setting {
        name: "data-dir",
        help: "Data directory; created if missing; only one process can use it at a time",
        kind: Kind::Path(|s, path| s.broker.data_dir = path),
        get: |s| Some(s.broker.data_dir.display().to_string()),
    },
    Setting {
        name: "temp",
        help: "Run a broker for a test: with free ports, and with a temporary data directory that it deletes when it stops",
        kind: Kind::Switch(|s, on| s.is_temporary = on),
        get: |s| Some(s.is_temporary.to_string()),
    },
    Setting {
        name: "kafka-env",
        help: "Also read Kafka's settings from the variables of its images, such as KAFKA_ADVERTISED_LISTENERS. \
               If there are any, it must be given: `--kafka-env=false` ignores them",
        kind: Kind::Switch(|s, on| s.reads_kafka_variables = on),
        get: |s| Some(s.reads_kafka_variables.to_string()),
    },
    Setting {
        name: "kafka-config",
        help: "Also read Kafka's settings from this server.properties",
        kind: Kind::File(|s, path| s.kafka_file = Some(path)),
        get: |s| path_text(s.kafka_file.as_deref()),
    },
    Setting {
        name: "join",
        help: "Nodes of the cluster to join, each by its address for clients or for nodes",
        kind: Kind::Brokers(|s, contacts| s.cluster.contacts = contacts),
        get: |s| {
            let all: Vec<_> = s.cluster.contacts.iter().map(HostPort::to_string).collect();
            (!all.is_empty()).then(|| all.join(","))
        },
    },
    Setting {
        name: "cluster",
        help: "Ids and cluster addresses of all nodes that begin a cluster together, including this one; later starts contact \
               these nodes",
        kind: Kind::Nodes(|s, nodes| s.cluster.nodes = Some(nodes)),
        get: |s| s.cluster.nodes.as_deref().map(cluster::write_nodes),
    },
    Setting {
        name: "node-id",
        help: "Id of this node in `cluster`; with `join`, the cluster assigns one",
        kind: Kind::Count {
            min: 1,
            max: i32::MAX.unsigned_abs(),
            set: |s, id| s.cluster.node = Some(id),
        },
        get: |s| s.cluster.node.map(|id| id.to_string()),
    },
    Setting {
        name: "cluster-listen",
        help: "Address and port to listen on for the other nodes; by itself, it lets others join this node; unset: the address of this \
               node in `cluster`, or port 9094 of the address from which it joins",
        kind: Kind::Address(|s, address| s.cluster.listen = Some(address)),
        get: |s| s.cluster.listen.as_ref().map(HostPort::to_string),
    },
    Setting {
        name: "cluster-advertise",
        help: "Address at which the other nodes reach this one, if it is not the one that it listens on",
        kind: Kind::Address(|s, address| s.cluster.advertise = Some(address)),
        get: |s| s.cluster.advertise.as_ref().map(HostPort::to_string),
    },
    Setting {
        name: "rack",
        help: "Rack or zone of this node: replicas are spread over racks, and consumers with the same client.rack read from it",
        kind: Kind::Name(|s, rack| s.broker.placement.rack = rack),
        get: |s| s.broker.placement.rack.clone(),
    },
    Setting {
        name: "cluster-id",
        help: "Name of the cluster, the same on all nodes; unset: chosen when the cluster begins",
        kind: Kind::ClusterId(|s, id| s.cluster.id = Some(id)),
        get: |s| s.cluster.id.clone(),
    },
    Setting {
        name: "secure",
        help: "TLS, logins and ACLs on every port: the broker makes a certificate authority, its certificate and the \
               user admin",
        kind: Kind::Switch(|s, on| s.security.is_secure = on),
        get: |s| Some(s.security.is_secure.to_string()),
    },
    Setting {
        name: "security",
        help: "Protocol of the listeners: plaintext, ssl, sasl_plaintext or sasl_ssl; of one listener: NAME=PROTOCOL; \
               unset: sasl_ssl with `secure`, otherwise plaintext",
        kind: Kind::Protocols(|s, protocols| s.security.protocols = protocols),
        get: |s| s.security.protocols.text(),
    },
    Setting {
        name: "tls-cert",
        help: "Certificate and its chain for clients and HTTP, as PEM; read again when it changes; unset: `secure` makes one",
        kind: Kind::File(|s, path| s.security.cert = Some(path)),
        get: |s| path_text(s.security.cert.as_deref()),
    },
    Setting {
        name: "tls-key",
        help: "Private key of `tls-cert`, as PEM",
        kind: Kind::SecretFile(|s, path| s.security.key = Some(path)),
        get: |s| path_text(s.security.key.as_deref()),
    },
    Setting {
        name: "tls-client-ca",
        help: "Certificate authorities of clients, as a PEM file or a directory; clients of listeners with the protocol ssl then log in with certificates",
        kind: Kind::File(|s, path| s.broker.security.client_ca = Some(path)),
        get: |s| path_text(s.broker.security.client_ca.as_deref()),
    },
    Setting {
        name: "tls-principal-rules",
        help: "How the subject of a client's certificate becomes a user, as Kafka's ssl.principal.mapping.rules",
        kind: Kind::Text {
            shown: "RULES",
            set: |s, rules| {
                s.broker.security.principal_rules = rules;
                s.broker.security.confirms_principal_rules = true;
            },
        },
        get: |s| Some(s.broker.security.principal_rules.clone()),
    },
    Setting {
        name: "certificate-names",
        help: "Further host names and IP addresses for the certificates of `secure`, such as those of a load balancer",
        kind: Kind::Hosts(|s, names| s.broker.security.certificate_names = names),
        get: |s| {
            let all: Vec<_> = s
                .broker
                .security
                .certificate_names
                .iter()
                .cloned()
                .collect();
            (!all.is_empty()).then(|| all.join(","))
        },
    },
    Setting {
        name: "certificate-lifetime",
        help: "How long the certificates of `secure` are valid; they renew themselves; unset: 90 days",
        kind: Kind::Period(|s, period| s.security.lifetime = Some(period)),
        get: |s| s.security.lifetime.map(quantity::exact_duration),
    },
    Setting {
        name: "admin-password-file",
        help: "File with the first password of the user admin; unset: the broker generates one",
        kind: Kind::SecretFile(|s, path| s.broker.security.admin_password_file = Some(path)),
        get: |s| path_text(s.broker.security.admin_password_file.as_deref()),
    },
    Setting {
        name: "super-users",
        help: "Users to whom ACLs do not apply",
        kind: Kind::Users(|s, users| s.broker.security.super_users = users),
        get: |s| Some(security::write_users(&s.broker.security.super_users)),
    },
    Setting {
        name: "external-admin",
        help: "Let a token or a certificate with the name admin log in as that user",
        kind: Kind::Switch(|s, on| s.broker.security.external_admin = on),
        get: |s| Some(s.broker.security.external_admin.to_string()),
    },
    Setting {
        name: "acl-mode",
        help: "What happens to a request that no ACL allows: `enforce` denies it, `log` serves it and writes it to the \
               audit log, `allow-if-none` serves it if its resource has no ACL at all",
        kind: Kind::Choice {
            names: &["enforce", "log", "allow-if-none"],
            shown: "enforce|log|allow-if-none",
            set: |s, at| {
                s.broker.security.acl_mode =
                    [AclMode::Enforce, AclMode::Log, AclMode::AllowIfNone][at];
            },
        },
        get: |s| Some(s.broker.security.acl_mode.name().to_owned()),
    },
    Setting {
        name: "oauth-jwks",
        help: "Keys of an OAuth provider, as a JSON Web Key Set; enables logins with its tokens",
        kind: Kind::Location(|s, location| s.security.oauth.jwks = Some(location)),
        get: |s| s.security.oauth.jwks.clone(),
    },
    Setting {
        name: "oauth-issuer",
        help: "The claim `iss` that a token must have",
        kind: Kind::Text {
            shown: "TEXT",
            set: |s, text| s.security.oauth.issuer = Some(text),
        },
        get: |s| s.security.oauth.issuer.clone(),
    },
    Setting {
        name: "oauth-audience",
        help: "Values of which the claim `aud` of a token must have one, separated by commas; `none` accepts tokens without it",
        kind: Kind::Text {
            shown: "TEXT",
            set: |s, text| s.security.oauth.audience = Some(text),
        },
        get: |s| s.security.oauth.audience.clone(),
    },
    Setting {
        name: "oauth-user-claim",
        help: "The claim of a token that names the user, with dots for a nested one; unset: `sub`",
        kind: Kind::Text {
            shown: "NAME",
            set: |s, text| s.security.oauth.user_claim = Some(text),
        },
        get: |s| s.security.oauth.user_claim.clone(),
    },
    Setting {
        name: "oauth-ca",
        help: "Certificate authorities of the URL in `oauth-jwks`, as a PEM file or a directory; unset: those of the system",
        kind: Kind::File(|s, path| s.security.oauth.ca = Some(path)),
        get: |s| path_text(s.security.oauth.ca.as_deref()),
    },
    Setting {
        name: "oauth-token-file",
        help: "File with a bearer token for the URL in `oauth-jwks`",
        kind: Kind::SecretFile(|s, path| s.broker.security.jwks_login.token_file = Some(path)),
        get: |s| path_text(s.broker.security.jwks_login.token_file.as_deref()),
    },
    Setting {
        name: "oauth-cert",
        help: "Client certificate for the URL in `oauth-jwks`, as PEM",
        kind: Kind::File(|s, path| s.broker.security.jwks_login.cert = Some(path)),
        get: |s| path_text(s.broker.security.jwks_login.cert.as_deref()),
    },
    Setting {
        name: "oauth-key",
        help: "Private key of `oauth-cert`, as PEM; unset: it is in that file",
        kind: Kind::SecretFile(|s, path| s.broker.security.jwks_login.key = Some(path)),
        get: |s| path_text(s.broker.security.jwks_login.key.as_deref()),
    },
    Setting {
        name: "session-max",
        help: "Time after which a SASL client must log in again; `none`: only when its token expires",
        kind: Kind::PeriodOrNone(|s, period| s.broker.security.session_max = period),
        get: |s| Some(period_or_none(s.broker.security.session_max)),
    },
    Setting {
        name: "open-metrics",
        help: "Serve /metrics without a login, also over plain HTTP; it names topics and groups",
        kind: Kind::Switch(|s, on| s.broker.security.open_metrics = on),
        get: |s| Some(s.broker.security.open_metrics.to_string()),
    },
    Setting {
        name: "open-http",
        help: "Serve HTTP requests without a login or without TLS as User:ANONYMOUS, while you move their clients to logins",
        kind: Kind::Switch(|s, on| s.broker.security.open_http = on),
        get: |s| Some(s.broker.security.open_http.to_string()),
    },
    Setting {
        name: "open-network",
        help: "Serve public addresses on ports without logins; unlike `security` plaintext, it opens no secured data directory",
        kind: Kind::Switch(|s, on| s.broker.security.open_network = on),
        get: |s| Some(s.broker.security.open_network.to_string()),
    },
    Setting {
        name: "open-listeners",
        help: "Like `open-network`, except for the HTTP port; a listener in Kafka's settings implies it",
        kind: Kind::Switch(|s, on| s.broker.security.open_listeners = on),
        get: |s| Some(s.broker.security.open_listeners.to_string()),
    },
    Setting {
        name: "end-logins",
        help: "Confirm that this start turns off logins that the last start required",
        kind: Kind::Switch(|s, on| s.broker.security.end_logins = on),
        get: |s| Some(s.broker.security.end_logins.to_string()),
    },
    Setting {
        name: "audit-log",
        help: "File for administrative requests and denials, as JSON lines; unset: with logins, security/audit.log in the \
               data directory",
        kind: Kind::File(|s, path| s.broker.security.audit_log = Some(path)),
        get: |s| path_text(s.broker.security.audit_log.as_deref()),
    },
    Setting {
        name: "join-token-file",
        help: "File with a token of `cluster token`, with which this node registers its key in a secured cluster",
        kind: Kind::SecretFile(|s, path| s.broker.security.join_token_file = Some(path)),
        get: |s| path_text(s.broker.security.join_token_file.as_deref()),
    },
    Setting {
        name: "cluster-secret-file",
        help: "File with a secret that the nodes in `cluster` share, with which they register their keys",
        kind: Kind::SecretFile(|s, path| s.broker.security.cluster_secret_file = Some(path)),
        get: |s| path_text(s.broker.security.cluster_secret_file.as_deref()),
    },
    Setting {
        name: "connections-per-address",
        help: "Maximum number of client connections from one IP address; unset: no limit",
        kind: Kind::Count {
            min: 1,
            max: 1 << 20,
            set: |s, count| s.broker.security.connections_per_address = Some(wide(count)),
        },
        get: |s| {
            s.broker
                .security
                .connections_per_address
                .map(|count| count.to_string())
        },
    },
    Setting {
        name: "failed-logins",
        help: "Failed logins per minute from one IP address, beyond which its logins are slowed down",
        kind: Kind::Count {
            min: 1,
            max: 1 << 20,
            set: |s, count| s.broker.security.failed_logins_per_minute = count,
        },
        get: |s| Some(s.broker.security.failed_logins_per_minute.to_string()),
    },
    Setting {
        name: "default-replication",
        help: "Replication factor of the topics without an explicit one; unset: three, or the number of nodes if there are fewer",
        kind: Kind::Count {
            min: 1,
            max: small(limits::REPLICAS_MAX),
            set: |s, count| s.cluster.replication = Some(count),
        },
        get: |s| s.cluster.replication.map(|count| count.to_string()),
    },
    Setting {
        name: "auto-create-topics",
        help: "Create a missing topic when a producer requests it",
        kind: Kind::Switch(|s, on| s.broker.auto_create_topics = on),
        get: |s| Some(s.broker.auto_create_topics.to_string()),
    },
    Setting {
        name: "default-partitions",
        help: "Default number of partitions of new topics",
        kind: Kind::Count {
            min: 1,
            max: limits::TOPIC_PARTITIONS_MAX,
            set: |s, count| s.broker.default_partitions = count,
        },
        get: |s| Some(s.broker.default_partitions.to_string()),
    },
    Setting {
        name: "default-flush",
        help: "When a write is persisted, for topics without their own `flush`: `sync` when it is synced to \
               disk, `os` when it is in the page cache (lost on power failure)",
        kind: Kind::Choice {
            names: &["sync", "os"],
            shown: "sync|os",
            set: |s, at| s.broker.default_flush = [FlushMode::Sync, FlushMode::Os][at],
        },
        get: |s| Some(s.broker.default_flush.to_string()),
    },
    Setting {
        name: "default-min-insync-replicas",
        help: "Default of min.insync.replicas: in-sync replicas required for a write with acks=all; at least a majority",
        kind: Kind::Count {
            min: 1,
            max: small(limits::REPLICAS_MAX),
            set: |s, count| s.broker.default_min_insync_replicas = count,
        },
        get: |s| Some(s.broker.default_min_insync_replicas.to_string()),
    },
    Setting {
        name: "default-retention",
        help: "Default retention.ms of topics: how long records are kept, or `none`; a shorter one \
               applies only to new topics",
        kind: Kind::PeriodOrNone(|s, period| s.broker.default_retention = period),
        get: |s| Some(period_or_none(s.broker.default_retention)),
    },
    Setting {
        name: "topic-defaults",
        help: "Defaults of topic configs, such as max.message.bytes=8MiB for the size of records; they override the three \
               settings above",
        kind: Kind::TopicDefaults,
        get: |s| topics::write_defaults(&s.broker.default_configs),
    },
    Setting {
        name: "topic",
        help: "Topics that each start creates if they are missing, such as orders:3; the policy is their cleanup.policy",
        kind: Kind::Topics,
        get: |s| topics::write_topics(&s.broker.topics),
    },
    Setting {
        name: "apply",
        help: "File or directory for `laminarmq apply`, which a single node applies at each start",
        kind: Kind::File(|s, path| s.declarations = Some(path)),
        get: |s| path_text(s.declarations.as_deref()),
    },
    Setting {
        name: "shards",
        help: "Threads that own partitions; unset: one per core",
        kind: Kind::Count {
            min: 1,
            max: small(limits::SHARDS_MAX),
            set: |s, count| s.broker.shards = wide(count),
        },
        get: |s| Some(s.broker.shards.to_string()),
    },
    Setting {
        name: "flush-threads",
        help: "Threads that sync files to disk concurrently",
        kind: Kind::Count {
            min: 1,
            max: small(limits::FLUSH_THREADS_MAX),
            set: |s, count| s.broker.flush_threads = wide(count),
        },
        get: |s| Some(s.broker.flush_threads.to_string()),
    },
    Setting {
        name: "direct-writes",
        help: "When busy segments bypass the page cache: auto (under heavy load), always or never",
        kind: Kind::Choice {
            names: &["auto", "always", "never"],
            shown: "auto|always|never",
            set: |s, at| {
                s.broker.direct_writes = [
                    DirectWrites::Auto,
                    DirectWrites::Always,
                    DirectWrites::Never,
                ][at];
            },
        },
        get: |s| Some(s.broker.direct_writes.as_str().to_owned()),
    },
    Setting {
        name: "group-initial-rebalance-delay",
        help: "Delay of the first rebalance of an empty consumer group, so that more members can join; 0 for none",
        kind: Kind::Delay(|s, delay| s.broker.groups.initial_rebalance_delay = delay),
        get: |s| {
            let delay = s.broker.groups.initial_rebalance_delay;
            Some(quantity::exact_duration(delay))
        },
    },
    Setting {
        name: "group-min-session-timeout",
        help: "Minimum session timeout of consumer group members",
        kind: Kind::Period(|s, period| s.broker.groups.session_timeout_min = period),
        get: |s| {
            Some(quantity::exact_duration(
                s.broker.groups.session_timeout_min,
            ))
        },
    },
    Setting {
        name: "group-max-session-timeout",
        help: "Maximum session timeout of consumer group members",
        kind: Kind::Period(|s, period| s.broker.groups.session_timeout_max = period),
        get: |s| {
            Some(quantity::exact_duration(
                s.broker.groups.session_timeout_max,
            ))
        },
    },
    Setting {
        name: "offsets-retention",
        help: "How long a consumer group keeps its offsets in a topic that no member subscribes to; unset: \
               as long as the records at them, and at least 7d",
        kind: Kind::Period(|s, period| {
            s.broker.groups.offsets_retention = period;
            s.broker.groups.has_fixed_offsets_retention = true;
        }),
        get: |s| {
            let groups = &s.broker.groups;
            (groups.has_fixed_offsets_retention)
                .then(|| quantity::exact_duration(groups.offsets_retention))
        },
    },
    Setting {
        name: "transactional-id-expiry",
        help: "How long an unused transactional id is remembered, so that its last commit can be repeated",
        kind: Kind::Period(|s, period| s.broker.groups.transactional_id_expiry = period),
        get: |s| {
            Some(quantity::exact_duration(
                s.broker.groups.transactional_id_expiry,
            ))
        },
    },
    Setting {
        name: "max-connections",
        help: "Maximum number of client connections; further ones wait",
        kind: Kind::Count {
            min: 1,
            max: 1 << 20,
            set: |s, count| s.broker.limits.connections = wide(count),
        },
        get: |s| Some(s.broker.limits.connections.to_string()),
    },
    Setting {
        name: "idle-timeout",
        help: "Idle timeout of client connections",
        kind: Kind::Period(|s, period| s.broker.limits.idle = period),
        get: |s| Some(quantity::exact_duration(s.broker.limits.idle)),
    },
    Setting {
        name: "rebalance-delay",
        help: "Time for which the nodes must be loaded unevenly before partitions move; `none`: only on request",
        kind: Kind::PeriodOrNone(|s, period| s.broker.placement.rebalance_delay = period),
        get: |s| Some(period_or_none(s.broker.placement.rebalance_delay)),
    },
    Setting {
        name: "node-timeout",
        help: "Time after which other nodes take over the replicas of a node that is down; `none`: only on request",
        kind: Kind::PeriodOrNone(|s, period| s.broker.placement.node_timeout = period),
        get: |s| Some(period_or_none(s.broker.placement.node_timeout)),
    },
    Setting {
        name: "leader-rebalance-delay",
        help: "Time for which the preferred replica of a partition must be in sync before the leadership returns to it; \
               `none`: only on request",
        kind: Kind::PeriodOrNone(|s, period| s.broker.leader_rebalance_delay = period),
        get: |s| Some(period_or_none(s.broker.leader_rebalance_delay)),
    },
    Setting {
        name: "finalize-upgrade-delay",
        help: "Time after the upgrade of the last node in which nodes can return to the previous version; `none`: until \
               `cluster finalize-upgrade`, also in a new cluster",
        kind: Kind::PeriodOrNone(|s, period| s.broker.finalize_upgrade_delay = period),
        get: |s| Some(period_or_none(s.broker.finalize_upgrade_delay)),
    },
    Setting {
        name: "backup",
        help: "Store of the continuous backup: s3://BUCKET/PREFIX or file:///DIRECTORY; unset: none",
        kind: Kind::Location(|s, location| s.broker.backup.location = Some(location)),
        get: |s| s.broker.backup.location.clone(),
    },
    Setting {
        name: "backup-key-file",
        help: "File with the key that encrypts the backup; a secured broker needs one",
        kind: Kind::SecretFile(|s, path| s.broker.backup.key_file = Some(path)),
        get: |s| path_text(s.broker.backup.key_file.as_deref()),
    },
    Setting {
        name: "backup-interval",
        help: "Time between two restore points",
        kind: Kind::Period(|s, period| s.broker.backup.interval = period),
        get: |s| Some(quantity::exact_duration(s.broker.backup.interval)),
    },
    Setting {
        name: "backup-retention",
        help: "Time for which restore points are kept; `none`: until `backup prune`",
        kind: Kind::PeriodOrNone(|s, period| s.broker.backup.retention = period),
        get: |s| Some(period_or_none(s.broker.backup.retention)),
    },
    Setting {
        name: "scrub-interval",
        help: "Pause between two background verifications of all stored records; `none` disables them",
        kind: Kind::PeriodOrNone(|s, period| s.broker.scrub_interval = period),
        get: |s| Some(period_or_none(s.broker.scrub_interval)),
    },
    Setting {
        name: "scrub-rate",
        help: "Bytes per second that the background verification reads at most",
        kind: Kind::Bytes {
            min: limits::SCRUB_RATE_MIN,
            max: limits::SCRUB_RATE_MAX,
            set: |s, bytes| s.broker.scrub_rate = bytes,
        },
        get: |s| Some(quantity::exact_bytes(s.broker.scrub_rate)),
    },
    Setting {
        name: "memory",
        help: "Memory of the broker, divided between all buffers and caches; unset: three quarters of the \
               limit of its cgroup, or of the machine's memory",
        kind: Kind::Bytes {
            min: limits::MEMORY_MIN,
            max: limits::MEMORY_MAX,
            set: |s, bytes| s.broker.limits.memory = bytes,
        },
        get: |s| Some(quantity::exact_bytes(s.broker.limits.memory)),
    },
    Setting {
        name: "tail-cache",
        help: "Memory for recent batches, which consumers at the end of the log get without disk reads",
        kind: Kind::Bytes {
            min: 0,
            max: 1 << 40,
            set: |s, bytes| s.broker.limits.tail_cache_bytes = bytes,
        },
        get: |s| Some(quantity::exact_bytes(s.broker.limits.tail_cache_bytes)),
    },
    Setting {
        name: "log-level",
        help: "Minimum level of log lines: error, warn, info, debug, trace or off; also by \
               module, as in `info,laminarmq_broker=debug`",
        kind: Kind::Filter(|s, filter| s.log_filter = filter),
        get: |s| Some(s.log_filter.text().to_owned()),
    },
    Setting {
        name: "log-format",
        help: "Format of the log lines on stderr and of the ready line on stdout",
        kind: Kind::Choice {
            names: &["text", "json"],
            shown: "text|json",
            set: |s, at| s.log_format = [LogFormat::Text, LogFormat::Json][at],
        },
        get: |s| {
            Some(String::from(match s.log_format {
                LogFormat::Text => "text",
                LogFormat::Json => "json",
            }))
        },
    },
];

/// For the names that this program has as constants.
pub(super) fn named(name: &str) -> &'static Setting {
    SETTINGS
        .iter()
        .find(|it| it.name == name)
        .expect("the name of a setting")
}

/// Converts a limit of the broker to the type of a count.
const fn small(limit: usize) -> u32 {
    assert!(limit <= u32::MAX as usize);
    #[expect(clippy::cast_possible_truncation, reason = "asserted above")]
    let limit = limit as u32;
    limit
}

fn wide(count: u32) -> usize {
    usize::try_from(count).expect("this program needs 32 bits of address space at least")
}

fn path_text(path: Option<&std::path::Path>) -> Option<String> {
    path.map(|path| path.display().to_string())
}

fn period_or_none(period: Option<std::time::Duration>) -> String {
    period.map_or_else(|| NONE.to_owned(), quantity::exact_duration)
}

fn joined(items: &std::collections::BTreeSet<String>) -> Option<String> {
    (!items.is_empty()).then(|| Vec::from_iter(items.iter().map(String::as_str)).join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(settings: &mut ServeSettings, name: &str, text: &str) -> Result<(), String> {
        let setting = SETTINGS.iter().find(|setting| setting.name == name);
        setting.expect("a known name").store(settings, text)
    }

    #[test]
    fn every_default_is_shown_in_a_form_that_reads_back() {
        for setting in SETTINGS {
            let Some(text) = setting.text(&ServeSettings::default()) else {
                continue;
            };
            let mut settings = ServeSettings::default();
            assert_eq!(setting.store(&mut settings, &text), Ok(()), "{text}");
            assert_eq!(setting.text(&settings), Some(text));
        }
    }

    #[test]
    fn every_setting_reaches_a_field_of_its_own() {
        let before = ServeSettings::default();
        for setting in SETTINGS {
            let text = match setting.kind {
                Kind::Address(_) | Kind::AddressOrOff(_) => String::from("[::1]:7"),
                Kind::Listeners(_) => String::from("a://[::1]:7,b://c:8"),
                Kind::Topics => String::from("a:3,b::2:compact,delete,c"),
                Kind::TopicDefaults => {
                    String::from("log.cleanup.policy=compact,delete,message.max.bytes=9000")
                }
                Kind::Path(_) => String::from("/elsewhere"),
                Kind::File(_) | Kind::SecretFile(_) | Kind::Location(_) => String::from("a.pem"),
                Kind::Protocols(_) => String::from("ssl,a=sasl_ssl"),
                Kind::Users(_) => String::from("User:CN=a,O=b;User:c"),
                Kind::Switch(_) => (setting.json(&before) != true).to_string(),
                Kind::Count { max, .. } => (max - 1).to_string(),
                Kind::Bytes { .. } => String::from("3GiB"),
                Kind::Period(_) | Kind::Delay(_) | Kind::PeriodOrNone(_) => String::from("7s"),
                Kind::Filter(_) => String::from("warn,laminarmq=debug"),
                Kind::Nodes(_) => String::from("1@a:1,2@[::1]:2"),
                Kind::Brokers(_) => String::from("a:1,[::1]:2"),
                Kind::Origins(_) => String::from("https://other.example.com"),
                Kind::ClusterId(_) | Kind::Name(_) | Kind::Hosts(_) | Kind::Text { .. } => {
                    String::from("a-name_1")
                }
                Kind::Choice { names, .. } => names[1].to_owned(),
            };
            let mut after = ServeSettings::default();
            assert_eq!(setting.store(&mut after, &text), Ok(()), "{}", setting.name);
            assert_eq!(setting.text(&after), Some(text), "{}", setting.name);
            for other in SETTINGS.iter().filter(|other| other.name != setting.name) {
                assert_eq!(other.text(&before), other.text(&after), "{}", other.name);
            }
        }
    }

    #[test]
    fn the_bounds_are_those_of_the_broker() {
        for setting in SETTINGS {
            let Kind::Count { min, max, .. } = setting.kind else {
                continue;
            };
            for text in [min, max].map(|bound| bound.to_string()) {
                let mut settings = ServeSettings::default();
                settings.broker.security.protocol = "sasl_plaintext".parse().ok();
                assert_eq!(setting.store(&mut settings, &text), Ok(()));
                assert_eq!(settings.broker.validate(), Ok(()), "{}", setting.name);
            }
        }
    }

    #[test]
    fn names_are_unique_and_become_variables() {
        let mut names: Vec<_> = SETTINGS.iter().map(|setting| setting.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), SETTINGS.len());
        let data_dir = SETTINGS.iter().find(|setting| setting.name == "data-dir");
        let variable = data_dir.map(Setting::environment);
        assert_eq!(variable.as_deref(), Some("LAMINARMQ_DATA_DIR"));
    }

    #[test]
    fn invalid_values_get_specific_errors() {
        let mut settings = ServeSettings::default();
        for (name, text, says) in [
            ("shards", "0", "`0` is not a number from 1 to 256"),
            ("log-format", "xml", "`xml` is none of `text` or `json`"),
            ("tail-cache", "2TiB", "`2TiB` is not between 0 and 1TiB"),
            ("memory", "64m", "`64m` is not between 128MiB and 16TiB"),
            ("idle-timeout", "0s", "must be longer than 0"),
            ("offsets-retention", "0s", "must be longer than 0"),
            ("data-dir", "", "the path is empty"),
            (
                "http",
                "8080",
                "the port is missing (want HOST:PORT), or `off`",
            ),
            (
                "auto-create-topics",
                "maybe",
                "`maybe` is neither `true` nor `false`",
            ),
        ] {
            let error = store(&mut settings, name, text).expect_err(name);
            assert_eq!(error, says);
        }
        let none = store(&mut settings, "group-initial-rebalance-delay", "0s");
        assert_eq!(none, Ok(()));
    }
}
