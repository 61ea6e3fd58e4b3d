//! Whole commands of Kafka's scripts: `kafka-topics --create --topic orders`, also without `kafka-` and with `.sh`.
//!
//! The flag that names the action selects the command. All other flags are those of [`super::tables`].

use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::path::Path;

use laminarmq_text::failure::Failure;

use super::flags::Means::{Do, Missing, With};
use super::flags::{Command, Table};
use super::native;
use super::tables::{self, Added};

type Words = &'static [&'static str];

/// A script, and our command for each of its actions.
struct Script {
    name: &'static str,
    actions: &'static [(&'static str, Words)],
}

const SCRIPTS: [Script; 3] = [
    Script {
        name: "topics",
        actions: &[
            ("--create", &["topic", "create"]),
            ("--list", &["topic", "list"]),
            ("--describe", &["topic", "describe"]),
            ("--alter", &["topic", "add-partitions"]),
            ("--delete", &["topic", "delete"]),
        ],
    },
    Script {
        name: "configs",
        actions: &[
            ("--describe", &["topic", "describe"]),
            ("--alter", &["topic", "alter-config"]),
        ],
    },
    Script {
        name: "consumer-groups",
        actions: &[
            ("--list", &["group", "list"]),
            ("--describe", &["group", "describe"]),
            ("--reset-offsets", &["group", "seek"]),
            ("--delete", &["group", "delete"]),
            ("--delete-offsets", &["group", "delete"]),
        ],
    },
];

/// Scripts with a single action.
const SINGLE: [(&str, Words); 7] = [
    ("console-producer", &["produce"]),
    // The script prints `null` for tombstones.
    ("console-consumer", &["consume", "--null", "null"]),
    ("get-offsets", &["kafka-get-offsets"]),
    ("log-dirs", &["kafka-log-dirs"]),
    ("broker-api-versions", &["kafka-broker-api-versions"]),
    ("producer-perf-test", &["bench"]),
    ("cub", &["cub"]),
];

/// The same for scripts that need their prefix: `cluster` is a command of ours.
const PREFIXED: [(&str, Words); 4] = [
    ("cluster", &["kafka-cluster"]),
    ("metadata-quorum", &["kafka-metadata-quorum"]),
    ("storage", &["kafka-storage"]),
    ("server-start", &["serve", "--kafka-config"]),
];

/// Scripts that need another command here, and what to type.
const OTHER: [(&str, &str); 9] = [
    // The script only reads, and ours would write to its topic.
    (
        "consumer-perf-test",
        "`laminarmq bench --mode consume` fills a new topic, and measures how fast it is read",
    ),
    ("acls", "`laminarmq acl --help` shows our commands"),
    ("server-stop", "Ctrl-C or SIGTERM stops a broker"),
    (
        "transactions",
        "`laminarmq transaction --help` shows our commands",
    ),
    (
        "delete-records",
        "`laminarmq topic trim NAME --to OFFSET --partition N` deletes the records before an offset",
    ),
    (
        "reassign-partitions",
        "`laminarmq topic reassign` moves partitions",
    ),
    (
        "dump-log",
        "`laminarmq log --help` lists the commands for files",
    ),
    (
        "mirror-maker",
        "`laminarmq topic copy` copies topics between clusters",
    ),
    (
        "verifiable-producer",
        "`laminarmq bench` writes records and reads them back",
    ),
];

/// Flags of `kafka-topics --describe` that select partitions with a problem.
const PROBLEMS: [&str; 4] = [
    "--under-replicated-partitions",
    "--unavailable-partitions",
    "--under-min-isr-partitions",
    "--at-min-isr-partitions",
];

/// Flags of all scripts.
pub(super) const COMMON: Table = &[(&["--bootstrap-server"], With(bootstrap_server))];

/// Kafka's scripts take no escapes in separators.
const CONSUME: Table = &[(
    &["--property", "--formatter-property"],
    With(|to, text| tables::printed(to, &without_escapes(text))),
)];
const PRODUCE: Table = &[(
    &["--property", "--reader-property"],
    With(|to, text| to.layout.parsed(&without_escapes(text))),
)];

const SEEK: Table = &[(&["--all-topics"], Do(all_topics))];

const SERVE: Table = &[(
    &["--override"],
    Missing("add the setting to the file, or give it as a flag of `laminarmq serve`"),
)];

/// Records per batch of `bench`, unless it is given.
const BENCH_BATCH_RECORDS: u64 = 1000;

/// The flags that mean something else in Kafka's scripts than in our command.
pub(super) fn table(first: &str, second: &str) -> Table {
    match (first, second) {
        ("consume", _) => CONSUME,
        ("produce", _) => PRODUCE,
        ("group", "seek") => SEEK,
        ("serve", _) => SERVE,
        _ => &[],
    }
}

/// In Java, an empty host is this machine.
fn bootstrap_server(to: &mut Command, addresses: &str) -> Added {
    let host = if addresses.starts_with(':') {
        "localhost"
    } else {
        ""
    };
    let addresses = addresses.replace(",:", ",localhost:");
    to.push(["--bootstrap-server", &format!("{host}{addresses}")])
}

fn without_escapes(property: &str) -> String {
    if property.contains(".separator=") {
        property.replace('\\', r"\\")
    } else {
        property.to_owned()
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the tables return it")]
fn all_topics(to: &mut Command) -> Added {
    to.all_topics = true;
    Ok(())
}

/// Adds the defaults of Kafka's scripts.
pub(super) fn finish(command: &mut Command, first: &str, second: &str) -> Added {
    match (first, second) {
        ("consume", _) => command.unless_given(
            tables::ISOLATION,
            &["--isolation-level", "read_uncommitted"],
        ),
        ("produce", _) => {
            command.unless_given(&["--input"], &["--input", "text"]);
            command.unless_given(&["-q", "--quiet", "--json"], &["-q"]);
        }
        ("group", "seek") if !command.all_topics && !command.has(&["--topic"]) => {
            return Err(String::from(
                "--reset-offsets needs --topic or --all-topics",
            ));
        }
        ("group", "seek") => command.is_dry = true,
        // `bench` writes whole batches.
        ("bench", _) => {
            let records = command
                .value("--records")
                .and_then(|text| text.parse::<u64>().ok());
            let divides =
                |batch: &u64| records.is_some_and(|records| records.is_multiple_of(*batch));
            if let Some(batch) = (1..=BENCH_BATCH_RECORDS).rfind(divides) {
                command.unless_given(&["--batch-size"], &["--batch-size", &batch.to_string()]);
            }
        }
        _ => {}
    }
    Ok(())
}

/// The script that `program` is named after, without directory and `.sh`. A binary of any other name, such as
/// `kafka-broker`, has its own commands.
pub(super) fn script_of(program: &OsStr) -> Option<&str> {
    let file = Path::new(program).file_name()?.to_str()?;
    let script = file.strip_suffix(".sh").unwrap_or(file);
    let Some(name) = script.strip_prefix("kafka-") else {
        return (script == "cub").then_some(script);
    };
    let is_known = SCRIPTS.iter().any(|known| known.name == name)
        || SINGLE
            .iter()
            .chain(&PREFIXED)
            .any(|(known, _)| *known == name)
        || OTHER.iter().any(|(known, _)| *known == name);
    is_known.then_some(script)
}

/// Whether the original keeps trying to reach a broker. Init containers rely on that. `cub` has a timeout of its own.
pub(super) fn waits_for_broker(script: &str) -> bool {
    !matches!(script, "cub" | "kafka-broker-api-versions")
}

/// Translates a script and its action; `None`: the command is not a script of Kafka.
pub(super) fn translate(words: &[OsString]) -> Result<Option<Vec<OsString>>, Failure> {
    let Some(typed) = words.first().and_then(|word| word.to_str()) else {
        return Ok(None);
    };
    let file = typed.rsplit(['/', '\\']).next().unwrap_or(typed);
    let name = file
        .strip_suffix(".sh")
        .or_else(|| file.strip_suffix(".bat"))
        .unwrap_or(file);
    let prefixed = name.strip_prefix("kafka-");
    let name = prefixed.unwrap_or(name);
    let rest = &words[1..];
    if prefixed.is_some() && rest == ["--version"] {
        return Ok(Some(rest.to_vec()));
    }
    let find = |flag: &str| rest.iter().position(|word| word == flag);
    // `topics list` and `group delete` are commands of ours.
    let script = match name {
        "topic" => "topics",
        "group" | "groups" | "consumer-group" => "consumer-groups",
        other => other,
    };
    let begins_with_flag = rest
        .first()
        .is_some_and(|word| word.to_string_lossy().starts_with("--"));
    let script = SCRIPTS.iter().find(|known| known.name == script);
    if let Some(script) = script.filter(|_| begins_with_flag || prefixed.is_some()) {
        let given = script
            .actions
            .iter()
            .filter_map(|(flag, ours)| Some((find(flag)?, *flag, *ours)));
        let given: Vec<_> = given.collect();
        return match given[..] {
            [(at, flag, ours)] => action(script.name, flag, ours, rest, at).map(Some),
            [] if prefixed.is_none() => Ok(None),
            _ => {
                let flags = script.actions.iter().map(|(flag, _)| *flag);
                let flags: Vec<_> = flags.collect();
                let what = format_args!("`{typed}` needs one of {}", flags.join(" "));
                let noun = script.actions[0].1[0];
                Err(Failure::usage(what)
                    .hint(format_args!("`laminarmq {noun} --help` lists our commands")))
            }
        };
    }
    let mut single = SINGLE
        .iter()
        .chain(PREFIXED.iter().filter(|_| prefixed.is_some()));
    if let Some((_, ours)) = single.find(|(known, _)| *known == name) {
        // `--json` is a flag of ours, and asks for our output.
        let ours: Words = match (name, find("--json")) {
            ("get-offsets", Some(_)) => &["topic", "describe"],
            ("broker-api-versions", Some(_)) => &["cluster", "info"],
            ("log-dirs", Some(_)) => &["topic", "list"],
            _ => ours,
        };
        let ours = ours.iter().map(OsString::from);
        return Ok(Some(ours.chain(rest.iter().cloned()).collect()));
    }
    let other = OTHER.iter().find(|(known, _)| *known == name);
    match (other, prefixed) {
        (Some((_, instead)), Some(_)) => {
            Err(Failure::usage(format_args!("laminarmq has no `{typed}`")).hint(instead))
        }
        (None, Some(_)) => Err(Failure::usage(format_args!(
            "`{typed}` has no counterpart in laminarmq"
        ))
        .hint("`laminarmq --help` lists all commands")),
        (_, None) => Ok(None),
    }
}

/// `rpk group offset-delete`: without a topic, ours would delete the whole group.
pub(super) fn delete_offsets(words: &[OsString]) -> Result<Option<Vec<OsString>>, Failure> {
    let word = |at: usize| words.get(at).and_then(|word| word.to_str()).unwrap_or("");
    if !(matches!(word(0), "group" | "groups") && word(1) == "offset-delete") {
        return Ok(None);
    }
    let rest = words[2..].iter().map(|word| match word.to_str() {
        Some("-t" | "--topics") => OsString::from("--topic"),
        _ => word.clone(),
    });
    let rest: Vec<_> = [OsString::from("--delete-offsets")]
        .into_iter()
        .chain(rest)
        .collect();
    action(
        "consumer-groups",
        "--delete-offsets",
        &["group", "delete"],
        &rest,
        0,
    )
    .map(Some)
}

/// The command of ours for an action, which is the flag at `at` of `rest`.
fn action(
    script: &str,
    flag: &str,
    ours: Words,
    rest: &[OsString],
    at: usize,
) -> Result<Vec<OsString>, Failure> {
    let has = |name: &str| value_at(rest, name).is_some();
    let entity_type = value_at(rest, "--entity-type").map(|(_, value)| value);
    if matches!(entity_type, Some("users" | "clients")) {
        return Err(
            Failure::usage("`kafka-configs` of laminarmq has no users and clients")
                .hint("`laminarmq user --help` and `laminarmq quota --help` show our commands"),
        );
    }
    let is_of_topics = entity_type.is_none_or(|kind| matches!(kind, "topic" | "topics"));
    // `--json` is a flag of ours, and asks for our output.
    let is_native = match (script, flag) {
        ("configs", _) if !is_of_topics => true,
        ("topics", "--list" | "--describe") | ("configs", "--describe") => !has("--json"),
        ("consumer-groups", "--list") => !has("--json") && !has("--state"),
        _ => false,
    };
    if is_native {
        let name = OsString::from(format!("kafka-{script}"));
        return Ok([name].into_iter().chain(rest.iter().cloned()).collect());
    }
    let mut words = rest.to_vec();
    words.remove(at);
    let ours: Words = match (script, flag) {
        // Without a topic, ours deletes the whole group.
        ("consumer-groups", "--delete-offsets") if !has("--topic") => {
            let what = "--delete-offsets needs --topic";
            return Err(Failure::usage(what)
                .hint("`laminarmq group describe NAME` shows the topics of a group"));
        }
        ("topics" | "configs", "--alter") if !has("--partitions") => {
            words.push("--as-kafka".into());
            &["topic", "alter-config"]
        }
        ("topics", "--delete") => {
            by_pattern(&mut words);
            ours
        }
        ("topics", "--describe") if PROBLEMS.iter().any(|flag| has(flag)) => {
            words.retain(|word| !PROBLEMS.iter().any(|flag| word == flag));
            &["cluster", "health"]
        }
        _ => ours,
    };
    let ours = ours.iter().map(OsString::from);
    Ok(ours.chain(words).collect())
}

/// The script deletes all topics that match a regular expression, and does not ask. A name stands for itself here,
/// although a dot in it would match any character.
fn by_pattern(words: &mut Vec<OsString>) {
    if let Some((at, value)) =
        value_at(words, "--topic").filter(|(_, value)| native::is_pattern(value))
    {
        let pattern = native::whole_names(value);
        words.splice(
            at,
            [pattern.as_str(), "--regex", "--yes"].map(OsString::from),
        );
    }
}

/// The positions of `--flag VALUE` or `--flag=VALUE`, and the value.
fn value_at<'a>(words: &'a [OsString], flag: &str) -> Option<(Range<usize>, &'a str)> {
    let text = |at: usize| words.get(at).and_then(|word| word.to_str()).unwrap_or("");
    (0..words.len()).find_map(|at| match text(at).strip_prefix(flag)? {
        "" => Some((at..at + 2, text(at + 1))),
        attached => Some((at..at + 1, attached.strip_prefix('=')?)),
    })
}
