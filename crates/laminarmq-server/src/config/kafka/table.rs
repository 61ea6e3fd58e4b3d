//! What becomes of each of Kafka's settings. The translation, `config show` and `docs/reference/kafka-properties.md` come from this table.

use laminarmq_cli::values::suggest;

use crate::config::critical::is_critical;
use Conversion::{
    BatchSize, Combined, FirstDirectory, Limit, NoneIfOff, Same, SegmentAge, Time, TopicDefault,
};

#[derive(Debug)]
pub(crate) struct Row {
    /// Separated by spaces. `*` stands for any text.
    pub(crate) names: &'static str,
    pub(crate) treatment: Treatment,
    /// The difference from Kafka, the reason, or the advice.
    pub(super) note: &'static str,
}

/// `harmless` has the values that ask for what laminarmq does anyway, separated by spaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Treatment {
    /// Into this setting of `serve`.
    Translated(&'static str, Conversion),
    Needless,
    /// Needless, and no sign of a broker's settings.
    OfJava,
    /// Unsupported, with a warning.
    Ignored {
        harmless: &'static str,
    },
    /// Unsupported, and it concerns security or the retention of records, so it stops the start.
    Refused {
        harmless: &'static str,
    },
    /// It gets a warning.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    Same,
    /// The end of Kafka's name is the unit.
    Time,
    /// A number that is lowered to the maximum of the setting.
    Limit,
    NoneIfOff,
    FirstDirectory,
    TopicDefault,
    BatchSize,
    SegmentAge,
    /// It depends on other settings: see `listeners`, `nodes` and `security`.
    Combined,
}

/// The first row that matches a name counts.
pub(crate) static TABLE: &[Row] = &[
    translated(
        "listeners port host.name",
        "listen",
        Combined,
        "an empty host means all IPv4 addresses; unset: the ports of the advertised listeners",
    ),
    translated(
        "advertised.listeners advertised.host.name advertised.port",
        "advertise",
        Combined,
        "an empty host means the name of this machine",
    ),
    translated("listener.security.protocol.map", "security", Combined, ""),
    translated(
        "controller.quorum.voters initial.controllers controller.quorum.bootstrap.servers process.roles",
        "cluster",
        Combined,
        "several voters form a cluster; each must be a broker and a controller",
    ),
    translated(
        "controller.listener.names",
        "cluster-listen",
        Combined,
        "a single node does not open that port",
    ),
    translated(
        "node.id broker.id",
        "node-id",
        Combined,
        "if any id is 0, all are increased by 1; a single node has the id 1",
    ),
    translated(
        "cluster.id kraft.cluster.id",
        "cluster-id",
        Combined,
        "a single node chooses its own",
    ),
    translated(
        "default.replication.factor",
        "default-replication",
        Combined,
        "a single node has one replica",
    ),
    translated("broker.rack", "rack", Same, ""),
    translated(
        "log.dirs log.dir",
        "data-dir",
        FirstDirectory,
        "only the first one is used",
    ),
    translated(
        "log.retention.ms log.retention.minutes log.retention.hours",
        "default-retention",
        Time,
        "unlike in Kafka, a shorter time applies only to new topics",
    ),
    translated("num.partitions", "default-partitions", Same, ""),
    translated(
        "min.insync.replicas",
        "default-min-insync-replicas",
        Same,
        "",
    ),
    translated("auto.create.topics.enable", "auto-create-topics", Same, ""),
    translated("create.topics", "topic", Same, ""),
    translated(
        "message.max.bytes",
        "topic-defaults",
        BatchSize,
        "at most 64 MiB",
    ),
    translated("log.roll.hours", "topic-defaults", SegmentAge, ""),
    translated(
        "compression.type compression.gzip.level compression.zstd.level log.cleanup.policy log.retention.bytes \
         log.segment.bytes log.roll.ms log.cleaner.delete.retention.ms log.cleaner.max.compaction.lag.ms \
         log.cleaner.min.compaction.lag.ms log.cleaner.min.cleanable.ratio log.flush.interval.messages \
         log.flush.interval.ms log.message.timestamp.type log.message.timestamp.after.max.ms \
         log.message.timestamp.before.max.ms log.local.retention.bytes log.local.retention.ms",
        "topic-defaults",
        TopicDefault,
        "",
    ),
    translated("offsets.retention.minutes", "offsets-retention", Time, ""),
    translated(
        "transactional.id.expiration.ms",
        "transactional-id-expiry",
        Time,
        "",
    ),
    translated(
        "group.initial.rebalance.delay.ms",
        "group-initial-rebalance-delay",
        Time,
        "",
    ),
    translated(
        "group.min.session.timeout.ms",
        "group-min-session-timeout",
        Time,
        "",
    ),
    translated(
        "group.max.session.timeout.ms",
        "group-max-session-timeout",
        Time,
        "",
    ),
    translated("connections.max.idle.ms", "idle-timeout", Time, ""),
    translated("max.connections", "max-connections", Limit, ""),
    translated(
        "max.connections.per.ip",
        "connections-per-address",
        Limit,
        "",
    ),
    translated(
        "auto.leader.rebalance.enable",
        "leader-rebalance-delay",
        NoneIfOff,
        "",
    ),
    translated(
        "listener.name.*.sasl.jaas.config sasl.jaas.config client.users client.passwords",
        "security",
        Combined,
        "with SASL, each start creates these users or sets their passwords",
    ),
    translated(
        "opts",
        "security",
        Combined,
        "only the users in the file of `java.security.auth.login.config` are read",
    ),
    translated(
        "sasl.enabled.mechanisms listener.name.*.sasl.enabled.mechanisms",
        "security",
        Combined,
        "PLAIN and both kinds of SCRAM are always offered; GSSAPI stops the start",
    ),
    translated(
        "connections.max.reauth.ms",
        "session-max",
        Combined,
        "with SASL",
    ),
    translated(
        "sasl.oauthbearer.jwks.endpoint.url",
        "oauth-jwks",
        Combined,
        "with SASL",
    ),
    translated(
        "sasl.oauthbearer.expected.issuer",
        "oauth-issuer",
        Combined,
        "with SASL",
    ),
    translated(
        "sasl.oauthbearer.expected.audience",
        "oauth-audience",
        Combined,
        "with SASL",
    ),
    translated(
        "sasl.oauthbearer.sub.claim.name",
        "oauth-user-claim",
        Combined,
        "with SASL",
    ),
    translated(
        "ssl.keystore.location ssl.keystore.type",
        "tls-cert",
        Combined,
        "a type other than PEM stops the start",
    ),
    translated(
        "ssl.truststore.location ssl.truststore.type ssl.client.auth",
        "tls-client-ca",
        Combined,
        "if certificates are `required`; the type must be PEM, and `requested` stops the start",
    ),
    translated(
        "ssl.principal.mapping.rules",
        "tls-principal-rules",
        Combined,
        "if certificates are required",
    ),
    translated(
        "authorizer.class.name",
        "acl-mode",
        Combined,
        "Kafka's own authorizers enforce ACLs, and need a listener with logins; if it is unset, all clients may do \
         everything",
    ),
    translated(
        "allow.everyone.if.no.acl.found",
        "acl-mode",
        Combined,
        "`true` becomes `allow-if-none`, and lets an authorizer start without logins",
    ),
    translated(
        "super.users",
        "super-users",
        Combined,
        "with an authorizer, which starts without logins if User:ANONYMOUS is among them; User:admin implies `external-admin`",
    ),
    needless(
        "zookeeper.* enable.kraft",
        "there is no ZooKeeper; a missing id, or signs of further brokers, stop the start",
    ),
    needless(
        "inter.broker.* security.inter.broker.protocol sasl.mechanism.inter.broker.protocol \
         sasl.mechanism.controller.protocol ssl.endpoint.identification.algorithm controller.* \
         control.plane.listener.name early.start.listeners client.listener.name",
        "nodes have their own protocol, port and keys",
    ),
    needless(
        "offsets.topic.* transaction.state.log.* share.coordinator.* metadata.* internal.metadata.*",
        "the broker sizes and replicates its own logs",
    ),
    needless(
        "replica.* replication.quota.* leader.imbalance.* broker.heartbeat.interval.ms broker.session.timeout.ms \
         broker.id.generation.enable reserved.broker.max.id initial.broker.* controlled.shutdown.* request.timeout.ms \
         server.max.startup.time.ms",
        "replication and elections have their own timers and limits",
    ),
    needless(
        "*.threads num.recovery.threads.per.data.dir num.replica.fetchers socket.* queued.max.* *.purgatory.* \
         *.buffer.* fetch.max.bytes max.incremental.fetch.session.cache.slots",
        "threads and buffers follow the cores and `memory`; a request has up to 100 MiB",
    ),
    needless(
        "*.check.interval.ms *.cleanup.interval.ms log.cleaner.backoff.ms log.cleaner.io.* log.initial.task.delay.ms \
         log.segment.delete.delay.ms",
        "background work has its own schedule; retention and compaction run every 30 seconds",
    ),
    needless(
        "log.flush.* log.index.* log.preallocate log.roll.jitter.* log.message.format.version \
         log.message.downconversion.enable compression.lz4.level",
        "the log has its own format, and syncs each write by default",
    ),
    needless(
        "group.coordinator.* group.share.enable unstable.*",
        "classic, consumer and share groups are always on",
    ),
    needless(
        "create.topics.separator",
        "commas, semicolons and white space separate topics",
    ),
    // Other programs on a machine read these too.
    Row {
        names: "heap.opts jvm.* jmx.* *.opts log4j.* tools.log4j.* home version",
        treatment: Treatment::OfJava,
        note: "there is no JVM; see `memory` and `log-level`",
    },
    ignored(
        "metric.reporters metrics.* kafka.metrics.* telemetry.*",
        "",
        "the metrics are at /metrics of the HTTP port",
    ),
    ignored(
        "confluent.*",
        "false 1",
        "the features of Confluent's server do not exist here",
    ),
    ignored(
        "unclean.leader.election.*",
        "false",
        "a replica that lacks acknowledged records never becomes the leader",
    ),
    ignored(
        "group.consumer.* group.share.* group.streams.* group.max.size",
        "",
        "set the configs of each group instead",
    ),
    ignored(
        "transaction.max.timeout.ms",
        "900000 3600000",
        "a transaction may last for up to an hour",
    ),
    ignored(
        "max.request.size max.message.bytes",
        "",
        "Kafka's broker ignores it too; `message.max.bytes` limits records",
    ),
    ignored(
        "remote.* rsm.config.* rlmm.config.*",
        "false",
        "tiered storage uses the store of `backup`, for each topic with remote.storage.enable=true",
    ),
    refused(
        "delete.topic.enable",
        "true",
        "deny the deletion of topics with ACLs",
    ),
    refused(
        "log.cleaner.enable",
        "true",
        "topics with cleanup.policy=compact are always compacted",
    ),
    refused(
        "log.message.timestamp.difference.max.ms",
        "9223372036854775807",
        "set the limits before and after the clock instead",
    ),
    refused(
        "security.protocol",
        "PLAINTEXT",
        "it is a setting of clients; a broker has `listener.security.protocol.map`",
    ),
    refused(
        "ssl.protocol ssl.enabled.protocols",
        "TLS TLSv1.2,TLSv1.3 TLSv1.3,TLSv1.2",
        "the broker speaks TLS 1.2 and 1.3",
    ),
    refused(
        "ssl.key* ssl.truststore.* tls.* certificate.*",
        "",
        "convert the stores to PEM files without passwords, and name them with `tls-cert`, `tls-key` and \
         `tls-client-ca`",
    ),
    refused(
        "sasl.kerberos.* delegation.token.*",
        "",
        "log in with passwords, certificates or OAuth",
    ),
    refused(
        "*.class *.class.name config.providers* security.providers",
        "",
        "Java classes cannot be loaded",
    ),
    refused(
        "listener.name.*",
        "",
        "all listeners have the same certificates and limits",
    ),
    refused(
        "*ssl* *sasl* *security* *auth* *acl* *password* max.connection*",
        "",
        "the broker could be less secure than intended; docs/operations/security.md has its own settings",
    ),
    refused(
        "*retention* *cleanup* log.cleaner.*",
        "",
        "records could expire at another time than intended; the usual settings are `log.retention.ms`, \
         `log.retention.bytes` and `log.cleanup.policy`",
    ),
    Row {
        names: "*",
        treatment: Treatment::Unknown,
        note: "laminarmq has no such setting",
    },
];

const fn translated(
    names: &'static str,
    ours: &'static str,
    how: Conversion,
    note: &'static str,
) -> Row {
    Row {
        names,
        treatment: Treatment::Translated(ours, how),
        note,
    }
}

const fn needless(names: &'static str, note: &'static str) -> Row {
    Row {
        names,
        treatment: Treatment::Needless,
        note,
    }
}

const fn ignored(names: &'static str, harmless: &'static str, note: &'static str) -> Row {
    Row {
        names,
        treatment: Treatment::Ignored { harmless },
        note,
    }
}

const fn refused(names: &'static str, harmless: &'static str, note: &'static str) -> Row {
    Row {
        names,
        treatment: Treatment::Refused { harmless },
        note,
    }
}

pub(crate) fn row_of(name: &str) -> &'static Row {
    static MISSPELT: Row = refused(
        "",
        "",
        "the name is unknown, and may concern security or retention; check its spelling",
    );
    let found = TABLE
        .iter()
        .find(|row| row.names.split(' ').any(|pattern| matches(pattern, name)));
    let row = found.expect("the last row matches all");
    // The listeners decide whether clients log in.
    let is_listeners = || suggest::edits(name, "listeners", 2).is_some();
    if matches!(row.treatment, Treatment::Unknown) && (is_critical(name) || is_listeners()) {
        &MISSPELT
    } else {
        row
    }
}

/// A pattern has one `*` at most, or one at each end.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, end)) = pattern.split_once('*') else {
        return pattern == name;
    };
    match end.strip_suffix('*') {
        Some(middle) => name.contains(middle),
        None => name
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
    }
}

impl Row {
    /// The row for a harmless value is another one.
    pub(super) fn for_value(&'static self, text: &str) -> &'static Self {
        static HARMLESS: Row = needless("", "this value changes nothing here");
        let text = text.replace(' ', "");
        if self
            .treatment
            .harmless_values()
            .any(|it| it.eq_ignore_ascii_case(&text))
        {
            &HARMLESS
        } else {
            self
        }
    }

    pub(crate) fn explanation(&self) -> String {
        match (self.treatment, self.note) {
            (Treatment::Translated(ours, _), "") => format!("`{ours}`"),
            (Treatment::Translated(ours, _), note) => format!("`{ours}`: {note}"),
            (Treatment::Needless | Treatment::OfJava, note) => note.to_owned(),
            (Treatment::Ignored { .. } | Treatment::Unknown, note) => format!("ignored: {note}"),
            (Treatment::Refused { .. }, note) => format!("stops the start: {note}"),
        }
    }
}

impl Treatment {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Translated(..) => "translated",
            Self::Needless | Self::OfJava => "needless",
            Self::Ignored { .. } | Self::Refused { .. } | Self::Unknown => "unsupported",
        }
    }

    pub(crate) fn harmless_values(self) -> impl Iterator<Item = &'static str> {
        match self {
            Self::Ignored { harmless } | Self::Refused { harmless } => harmless.split_whitespace(),
            _ => "".split_whitespace(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::SETTINGS;

    #[test]
    fn each_name_reaches_its_row_and_a_setting() {
        for row in TABLE {
            for name in row.names.split(' ') {
                assert_eq!(row_of(&name.replace('*', "x")).names, row.names, "{name}");
            }
            if let Treatment::Translated(ours, _) = row.treatment {
                assert!(SETTINGS.iter().any(|it| it.name == ours), "{ours}");
            }
        }
    }
}
