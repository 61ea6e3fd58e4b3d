//! The flags of `rpk`, `kcat` and Kafka's scripts that are no aliases of ours, by command.

use super::flags::Means::{
    Do, Flag, Missing, Name, Nothing, NothingWithValue, With, WithEach, Words,
};
use super::flags::{Command, Means, Table};
use super::native::KCAT_GROUP;
use super::properties;
use laminarmq_query::quoting::shell_word;

/// Names of flags of ours, for which other tools have other defaults.
pub(super) const OFFSET: &[&str] = &["-o", "--offset"];
pub(super) const ISOLATION: &[&str] = &["--isolation-level"];
pub(super) const DECODING: &[&str] = &["--raw", "--encoding", "--input"];

const NO_FILE: &str = "leave it out, and give the settings as flags";
const SETTING: (&[&str], Means) = (&["-X"], With(properties::admin));
const DRY: (&[&str], Means) = (&["--dry"], Words(&["--dry-run"]));
const TOPIC: (&[&str], Means) = (&["--topic", "--topics", "--name", "-t"], Name);
const GROUP: (&[&str], Means) = (&["--group", "--groups", "--name", "-g"], Name);
/// `--format json`, as for most commands of `rpk`.
const OUTPUT: (&[&str], Means) = (&["--format", "--output"], With(output));

const CONSUME: Table = &[
    TOPIC,
    (
        &["--from-beginning", "--from-start", "--beginning"],
        Words(&["-o", "start"]),
    ),
    (&["--from"], With(|to, place| to.layout.from(place))),
    (&["--to", "--until"], With(|to, place| to.layout.to(place))),
    (&["--all"], Words(&["-o", "start", "-e"])),
    (
        &["--print-key", "--print-keys", "--keys"],
        Do(|to| to.layout.key_first()),
    ),
    (&["--tail", "--last"], With(tail)),
    (&["--since"], With(since)),
    (
        &["--timeout-ms"],
        With(|to, time| to.push(["--timeout", &format!("{time}ms")])),
    ),
    (&["--format", "-f"], With(format)),
    (&["-J"], Words(&["--json"])),
    (&["--property", "--formatter-property"], With(printed)),
    (
        &["--consumer-property", "--command-property", "-X"],
        With(properties::consumer),
    ),
    (
        &["--key-deserializer", "--value-deserializer", "--formatter"],
        With(text_only),
    ),
    (&["-K"], With(|to, text| to.layout.key_before(text))),
    (&["-D"], With(|to, text| to.layout.end_with(text))),
    (&["-O"], Do(|to| to.layout.offset_before())),
    (&["-Z"], Words(&["--null", "NULL"])),
    (
        &["--include", "--whitelist"],
        Missing("`laminarmq topic list` shows the topics; read one at a time"),
    ),
    (
        &["--regex"],
        Missing("--grep REGEX finds records by their value; topics are read one at a time"),
    ),
    (
        &[
            "--fetch-max-bytes",
            "--fetch-max-wait",
            "--balancer",
            "--rack",
        ],
        NothingWithValue,
    ),
    (
        &["--read-committed"],
        Words(&["--isolation-level", "read_committed"]),
    ),
    (
        &["--print-control-records"],
        Missing("leave it out; the markers of transactions are never printed"),
    ),
    (
        &["--skip-message-on-error", "--pretty-print", "-u"],
        Nothing,
    ),
];

const PRODUCE: Table = &[
    TOPIC,
    // Its text may look like a flag.
    (&["--value", "--message"], Flag("--value")),
    (
        &["--format", "-f"],
        With(|to, text| to.layout.read_as(text)),
    ),
    (
        &["--property", "--reader-property"],
        With(|to, text| to.layout.parsed(text)),
    ),
    (
        &["--producer-property", "--command-property", "-X"],
        With(properties::producer),
    ),
    (&["--request-required-acks"], Flag("--acks")),
    (&["--compression-codec"], Flag("--compression")),
    (
        &[
            "--max-message-bytes",
            "--batch-size",
            "--max-partition-memory-bytes",
        ],
        Flag("--batch-bytes"),
    ),
    (
        &["--timeout"],
        With(|to, time| to.push(["--linger", &format!("{time}ms")])),
    ),
    (&["--headers"], Flag("--header")),
    (&["--key-separator", "--separator"], Flag("--key-delimiter")),
    (&["--reader-config"], Missing(NO_FILE)),
    (
        &[
            "--delivery-timeout",
            "--message-send-max-retries",
            "--retry-backoff-ms",
            "--request-timeout-ms",
            "--max-memory-bytes",
            "--max-block-ms",
            "--metadata-expiry-ms",
            "--socket-buffer-size",
        ],
        NothingWithValue,
    ),
    (&["--sync", "--allow-auto-topic-creation"], Nothing),
];

const CREATE: Table = &[
    TOPIC,
    (&["--retention"], With(retention)),
    // -1 stands for the broker's default.
    (
        &["--partitions", "--num-partitions", "-p"],
        With(|to, count| unless(to, "-1", "--partitions", count)),
    ),
    (
        &["--replicas", "--replication-factor", "--replication", "-r"],
        With(|to, count| unless(to, "-1", "--replicas", count)),
    ),
    (&["--compact"], Words(&["-c", "cleanup.policy=compact"])),
    (
        &["--replica-assignment"],
        Missing("-r N gives each partition N replicas, on the nodes with the fewest"),
    ),
    (&["-d"], Words(&["--dry-run"])),
    DRY,
    OUTPUT,
    SETTING,
];

const LIST: Table = &[
    (
        &["--exclude-internal", "--detailed", "--verbose", "-d"],
        Nothing,
    ),
    OUTPUT,
    SETTING,
];

const DESCRIBE: Table = &[
    TOPIC,
    (&["--entity-name"], Name),
    (&["--entity-type"], With(topics_only)),
    // All sections are always printed.
    (
        &[
            "--print-all",
            "--print-configs",
            "--print-partitions",
            "--print-summary",
        ],
        Nothing,
    ),
    (
        &[
            "-a",
            "-c",
            "-p",
            "-s",
            "--all",
            "--exclude-internal",
            "--stable",
        ],
        Nothing,
    ),
    OUTPUT,
    SETTING,
];

const ALTER_CONFIG: Table = &[
    TOPIC,
    (&["--retention"], With(retention)),
    (&["--entity-name"], Name),
    (&["--entity-type"], With(topics_only)),
    (&["--add-config"], With(add_configs)),
    (
        &["--append", "--subtract"],
        Missing("-c KEY=VALUE sets the whole list"),
    ),
    (
        &["--add-config-file"],
        Missing("-c KEY=VALUE sets one, and may be repeated"),
    ),
    DRY,
    SETTING,
];

const TRIM: Table = &[
    TOPIC,
    (&["--before"], Flag("--to")),
    (&["--no-confirm"], Words(&["--yes"])),
    (
        &["--from-file", "-f"],
        Missing("`laminarmq topic trim NAME --to OFFSET --partition N` trims one partition"),
    ),
    DRY,
    SETTING,
];

const FORCE: (&[&str], Means) = (&["--force"], Words(&["--yes"]));

const DELETE: Table = &[TOPIC, FORCE, DRY, SETTING];

const OTHER_OF_TOPICS: Table = &[TOPIC, DRY, SETTING];

const LIST_GROUPS: Table = &[OUTPUT, SETTING];

const DESCRIBE_GROUP: Table = &[
    GROUP,
    // All of these are always printed, and no name stands for all groups.
    (
        &[
            "--offsets",
            "--members",
            "--state",
            "--verbose",
            "--all-groups",
        ],
        Nothing,
    ),
    (
        &[
            "--print-lag-per-topic",
            "--print-summary",
            "--print-commits",
            "--instance-ID",
        ],
        Nothing,
    ),
    (&["-t", "-s", "-c", "-i"], Nothing),
    (&["--timeout"], NothingWithValue),
    OUTPUT,
    SETTING,
];

const SEEK: Table = &[
    GROUP,
    (&["--to-earliest"], Do(|to| reset(to, ["--to", "start"]))),
    (&["--to-latest"], Do(|to| reset(to, ["--to", "end"]))),
    (&["--to-current"], Do(|to| reset(to, ["--by", "0"]))),
    (
        &["--to-offset"],
        // An offset below the start stands for the start; -N of ours counts from the end.
        With(|to, offset| {
            reset(
                to,
                [
                    "--to",
                    if offset.starts_with('-') {
                        "start"
                    } else {
                        offset
                    },
                ],
            )
        }),
    ),
    (
        &["--to-datetime"],
        With(|to, time| reset(to, ["--to", &format!("@{time}")])),
    ),
    (&["--by-duration"], With(by_duration)),
    (
        &["--shift-by"],
        With(|to, count| reset(to, ["--by", count])),
    ),
    (&["--topic", "--topics", "-t"], With(partitions_of)),
    (&["--execute"], Do(execute)),
    (&["--all-topics", "--allow-new-topics"], Nothing),
    (&["--timeout"], NothingWithValue),
    (
        &["--from-file", "--to-file"],
        Missing(
            "`laminarmq group seek NAME --to OFFSET --topic TOPIC --partition N` sets one offset",
        ),
    ),
    DRY,
    SETTING,
];

const DELETE_GROUP: Table = &[GROUP, FORCE, DRY, SETTING];

// The command does not ask.
const COPY_GROUP: Table = &[GROUP, (&["--force"], Words(&["--yes"])), SETTING];

const KAFKA_TOPICS: Table = &[(&["--topics", "--name", "-t"], Flag("--topic")), SETTING];

const KAFKA_CONFIGS: Table = &[
    (&["--add-config"], With(add_configs)),
    (
        &["--broker"],
        Missing("--entity-type brokers --entity-name ID names a node"),
    ),
    (
        &["--add-config-file"],
        Missing("--add-config KEY=VALUE,KEY=VALUE sets several"),
    ),
    SETTING,
];

// In the other scripts it names addresses.
const KAFKA_LOG_DIRS: Table = &[(&["--broker-list"], Flag("--node-list")), SETTING];

const CLIENT_FILE: (&[&str], Means) = (&["--config", "-c"], Flag("--command-config"));

const KAFKA_CLUSTER: Table = &[
    CLIENT_FILE,
    (
        &["--bootstrap-controller"],
        Missing("--bootstrap-server HOST:PORT names a listener for clients"),
    ),
    SETTING,
];

const CUB: Table = &[
    CLIENT_FILE,
    (&["--bootstrap_broker_list"], Flag("-b")),
    (
        &["--zookeeper_connect", "-z"],
        Missing("-b HOST:PORT names a broker"),
    ),
];

const KAFKA_STORAGE: Table = &[
    (
        &[
            "--cluster-id",
            "-t",
            "--config",
            "-c",
            "--release-version",
            "-r",
            "--feature",
            "-f",
        ],
        NothingWithValue,
    ),
    (&["--ignore-formatted", "-g", "--standalone", "-s"], Nothing),
    (
        &["--add-scram", "-S"],
        Missing(
            "no user was created; `laminarmq user create NAME` creates one when the broker runs",
        ),
    ),
    (
        &[
            "--initial-controllers",
            "-I",
            "--no-initial-controllers",
            "-N",
        ],
        Missing("list the nodes in controller.quorum.voters"),
    ),
];

const CLUSTER: Table = &[
    (&["--print-topics", "-t"], Words(&["--topics"])),
    (
        &[
            "--print-brokers",
            "--print-cluster",
            "--detailed",
            "-c",
            "-d",
        ],
        Nothing,
    ),
    OUTPUT,
    SETTING,
];

const SERVE: Table = &[(&["--port"], With(port))];

const BENCH: Table = &[
    (&["-t"], Flag("--topic")),
    (&["--num-records", "--messages"], Flag("--records")),
    (
        &["--throughput"],
        With(|to, rate| unless(to, "-1", "--rate", rate)),
    ),
    (
        &["--producer-props", "--command-property"],
        WithEach(properties::bench),
    ),
    (&["--payload-file"], Missing(NO_FILE)),
    (
        &["--print-metrics", "--hide-header", "--show-detailed-stats"],
        Nothing,
    ),
    SETTING,
];

/// The number of words that name the command, and the flags that it knows beyond its own.
pub(super) fn of(first: &str, second: &str) -> (usize, Table) {
    match (first, second) {
        ("consume" | KCAT_GROUP, _) => (1, CONSUME),
        ("kafka-topics" | "kafka-get-offsets" | "kafka-consumer-groups" | "kcat-query", _) => {
            (1, KAFKA_TOPICS)
        }
        ("kafka-configs", _) => (1, KAFKA_CONFIGS),
        ("kafka-log-dirs", _) => (1, KAFKA_LOG_DIRS),
        ("kafka-broker-api-versions" | "kafka-cluster" | "kafka-metadata-quorum", _) => {
            (1, KAFKA_CLUSTER)
        }
        ("kafka-storage", _) => (1, KAFKA_STORAGE),
        ("cub", _) => (1, CUB),
        ("produce", _) => (1, PRODUCE),
        ("bench", _) => (1, BENCH),
        ("serve", _) => (1, SERVE),
        ("topic" | "topics", "create") => (2, CREATE),
        ("topic" | "topics", "list" | "ls") => (2, LIST),
        ("topic" | "topics", "describe" | "info" | "show" | "get" | "offsets") => (2, DESCRIBE),
        ("topic" | "topics", "alter-config" | "alter" | "set" | "set-config" | "update") => {
            (2, ALTER_CONFIG)
        }
        ("topic" | "topics", "trim" | "trim-prefix") => (2, TRIM),
        ("topic" | "topics", "delete" | "rm" | "empty" | "truncate" | "purge" | "clear") => {
            (2, DELETE)
        }
        ("topic" | "topics", _) => (2, OTHER_OF_TOPICS),
        ("group" | "groups", "list" | "ls") => (2, LIST_GROUPS),
        ("group" | "groups", "describe" | "info" | "show" | "lag") => (2, DESCRIBE_GROUP),
        ("group" | "groups", "seek" | "reset" | "reset-offsets") => (2, SEEK),
        ("group" | "groups", "copy") => (2, COPY_GROUP),
        ("group" | "groups", _) => (2, DELETE_GROUP),
        ("cluster", _) => (2, CLUSTER),
        _ => (1, &[]),
    }
}

pub(super) type Added = Result<(), String>;

/// A property of Kafka's console consumer.
pub(super) fn printed(to: &mut Command, text: &str) -> Added {
    if text.eq_ignore_ascii_case("print.headers=true") {
        to.note(
            "headers are printed as NAME=VALUE; Kafka's script prints NAME:VALUE, or NO_HEADERS",
        );
    }
    to.layout.printed(text)
}

fn output(to: &mut Command, name: &str) -> Added {
    match name {
        "json" => to.push(["--json"]),
        "text" | "table" | "wide" => Ok(()),
        _ => Err(format!("`{name}` is neither json nor text")),
    }
}

/// `json` is no format of ours: each record would be printed as that word.
pub(super) fn format(to: &mut Command, text: &str) -> Added {
    match text {
        "json" => to.push(["--json"]),
        _ => to.push(["-f", text]),
    }
}

fn tail(to: &mut Command, count: &str) -> Added {
    let count = count.trim_start_matches(['-', '+']);
    to.push(["-o", &format!("-{count}"), "-n", count])
}

fn since(to: &mut Command, time: &str) -> Added {
    let is_ago = time.starts_with(|c: char| c.is_ascii_digit())
        && time.ends_with(|c: char| c.is_ascii_alphabetic() && !matches!(c, 'Z' | 'z'));
    let ago = if is_ago { "-" } else { "" };
    to.push(["-o", &format!("@{ago}{time}")])
}

fn port(to: &mut Command, port: &str) -> Added {
    to.push(["--listen", &format!("localhost:{port}")])
}

fn retention(to: &mut Command, time: &str) -> Added {
    to.push(["-c", &format!("retention={time}")])
}

fn text_only(_: &mut Command, class: &str) -> Added {
    let known = [
        "StringDeserializer",
        "ByteArrayDeserializer",
        "DefaultMessageFormatter",
    ];
    if known.iter().any(|known| class.ends_with(known)) {
        return Ok(());
    }
    Err(format!(
        "`{class}` is a Java class; keys and values are printed as they are, -f sets the format"
    ))
}

/// Adds the flag, unless its value is the one that stands for the default.
pub(super) fn unless(to: &mut Command, default: &str, flag: &str, value: &str) -> Added {
    if value == default {
        Ok(())
    } else {
        to.push([flag, value])
    }
}

fn topics_only(_: &mut Command, kind: &str) -> Added {
    match kind {
        "topic" | "topics" => Ok(()),
        _ => Err(format!(
            "this command is for topics; `laminarmq kafka-configs --entity-type {}` is for others",
            shell_word(kind)
        )),
    }
}

/// `a=1,b=[2,3]`
fn add_configs(to: &mut Command, text: &str) -> Added {
    let mut depth = 0;
    let items = text.split(|c| {
        match c {
            '[' => depth += 1,
            ']' => depth -= 1,
            _ => {}
        }
        c == ',' && depth == 0
    });
    for item in items.filter(|item| !item.trim().is_empty()) {
        to.push(["-c", &item.replace(['[', ']'], "")])?;
    }
    Ok(())
}

/// A reset in the syntax of Kafka's script, which only shows the plan unless `--execute` is given.
fn reset<const N: usize>(to: &mut Command, words: [&str; N]) -> Added {
    to.is_dry = true;
    to.push(words)
}

pub(super) fn execute(to: &mut Command) -> Added {
    to.executes = true;
    Ok(())
}

/// `PT1H30M`, as in ISO 8601.
fn by_duration(to: &mut Command, text: &str) -> Added {
    let wrong = || format!("`{text}` is not a duration (want e.g. PT1H30M or P7D)");
    let upper = text.to_ascii_uppercase();
    let (days, time) = match upper.strip_prefix('P').ok_or_else(wrong)?.split_once('T') {
        Some(parts) => parts,
        None => (&upper[1..], ""),
    };
    if days.contains(['M', 'Y']) || (days.is_empty() && time.is_empty()) {
        return Err(wrong());
    }
    // `M` are minutes after the `T`.
    let ago = format!("{days}{time}").to_ascii_lowercase();
    reset(to, ["--to", &format!("@-{ago}")])
}

/// `orders:0,1` names partitions.
fn partitions_of(to: &mut Command, text: &str) -> Added {
    match text.split_once(':') {
        Some((topic, partitions)) => to.push(["--topic", topic, "--partition", partitions]),
        None => to.push(["--topic", text]),
    }
}
