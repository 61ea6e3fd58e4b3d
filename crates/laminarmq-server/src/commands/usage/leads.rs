//! Everyday first guesses that are no commands or flags, and what does the task.
//!
//! A lead is only printed. It names a command that deletes only if the guess asks for the same deletion.

const SEARCH: &str = "`laminarmq consume TOPIC --grep REGEX` finds records by value, --key KEY by key, --header NAME=VALUE by header";
const READ: &str = "`laminarmq consume TOPIC -o start -e` prints all records";
const HEAD: &str = "`laminarmq consume TOPIC -o start -n 10 -e` prints the first ten records, --tail 10 the last ten";
const FOLLOW: &str = "`laminarmq consume TOPIC` follows new records, `laminarmq consume TOPIC --tail 10 -e` prints the last ten";
const WRITE: &str = "`laminarmq produce TOPIC --value TEXT` writes a record, `laminarmq produce TOPIC FILE` the lines of a file";
const COUNT: &str = "`laminarmq topic list` shows the number of records and the size of each topic";
const RENAME: &str = "a topic cannot be renamed: `laminarmq topic copy OLD NEW` copies it, and then `laminarmq topic delete OLD` deletes the old one";
const PROFILES: &str = "`laminarmq profile create NAME -b HOST:PORT` names a cluster, `laminarmq profile use NAME` selects it";
const EXPORT: &str = "`laminarmq topic export TOPIC FILE` writes all records to a file";
const IMPORT: &str = "`laminarmq topic import TOPIC FILE` restores an export, `laminarmq produce TOPIC FILE` writes the lines of any file";
const RESTORE: &str = "`laminarmq topic restore TOPIC` and `laminarmq cluster recover --from URL --data-dir NEW` restore from a backup, `laminarmq topic import TOPIC FILE` from an export";
const COPY: &str = "`laminarmq topic copy FROM TO --to-brokers HOST:PORT` copies a topic to another cluster, `laminarmq group copy` its groups";
const CONFIGS: &str = "`laminarmq topic describe TOPIC` shows the configs of a topic, `laminarmq topic alter-config TOPIC -c retention=7d` changes one";
const WATCH: &str =
    "`laminarmq topic list --watch` and `laminarmq group describe --watch` show rates";
const CONNECTIONS: &str = "`laminarmq cluster connections` lists the clients";
const DISKS: &str = "`laminarmq cluster info` shows the used and free space of each node";
const STOP: &str = "Ctrl-C or SIGTERM stops a broker; a service with `systemctl stop laminarmq`";
const SEEK: &str =
    "`laminarmq group seek GROUP --to start` moves a group; also to end, an offset or @TIME";
const MEMBERS: &str = "`laminarmq group describe GROUP` shows members, offsets and lag";
const LOGIN: &str = "--user NAME --password-file FILE logs in, and --tls-ca FILE names the authority of the brokers";
const NEW_PASSWORD: &str = "a password is generated, unless --new-password-file FILE has one";
const GRANT: &str = "`laminarmq acl create --principal NAME --produce --topic TOPIC` allows something, `laminarmq acl list` shows what is allowed";
const PREFIXES: &str = "--topic NAME and --group NAME are literal names, --topic-prefix TEXT and --group-prefix TEXT are prefixes";
const WORK: &str = "`laminarmq queue work NAME -- COMMAND` runs a command for each job, `laminarmq queue peek NAME` only shows jobs";
const BACKUP_PLACE: &str = "`laminarmq serve --backup URL` backs up continuously, to file:///DIRECTORY or s3://BUCKET/PREFIX; \
    `laminarmq backup now` then writes a restore point; `laminarmq topic export TOPIC FILE` saves one topic";
const MIRROR: &str = "`laminarmq mirror run -b SOURCE:PORT --to-brokers TARGET:PORT` mirrors a cluster; -b always names the source";
const TIERING: &str = "`laminarmq topic describe TOPIC` shows the local and the remote size, `laminarmq backup status` the state of the uploads; \
    `laminarmq topic alter-config TOPIC -c remote.storage.enable=true` turns tiering on";
const MIRROR_ENDS: &[&str] = &["--from", "--source", "--to", "--target", "--destination"];
/// Stands for any path or URL among the guessed words.
const ANY_PATH: &str = "/";
const JOIN: &str = "`laminarmq serve --join HOST:PORT` on the new machine adds a node";

/// The command, the guessed words after it, and the lead.
#[rustfmt::skip]
const LEADS: &[(&str, &[&str], &str)] = &[
    ("", &["search", "grep", "find", "filter", "query"], SEARCH),
    ("", &["cat", "dump", "get", "fetch", "pull", "receive", "recv", "messages", "records", "sub"], READ),
    ("", &["head", "peek"], HEAD),
    ("", &["follow", "listen"], FOLLOW),
    ("", &["send", "put", "push", "pub", "post", "insert"], WRITE),
    ("", &["count", "size", "stats"], COUNT),
    ("", &["rename", "mv"], RENAME),
    ("", &["context", "contexts", "ctx", "use", "switch", "connect", "login"], PROFILES),
    ("", &["export"], EXPORT),
    ("", &["import", "load"], IMPORT),
    ("", &["restore"], RESTORE),
    ("", &["mirror", "migrate", "replicate", "cp"], COPY),
    ("", &["watch", "top", "monitor"], WATCH),
    ("", &["connections", "clients", "who"], CONNECTIONS),
    ("", &["df", "du", "disk", "disks"], DISKS),
    ("", &["stop", "shutdown", "restart"], STOP),
    ("", &["run", "up", "broker"],
        "`laminarmq serve` starts a broker, `laminarmq cluster info` lists the running ones"),
    ("", &["ping", "check", "doctor"], "`laminarmq cluster health` checks the cluster"),
    ("", &["node"], "`laminarmq cluster --help` lists the commands for nodes"),
    ("", &["consumer", "consumers"],
        "`laminarmq consume TOPIC` reads records, `laminarmq group list` lists the consumer groups"),
    ("", &["consumer-group", "consumer-groups"], "`laminarmq group --help` lists the commands for consumer groups"),
    ("", &["offsets", "partitions"],
        "`laminarmq topic describe TOPIC` shows those of a topic, `laminarmq group describe GROUP` those of a group"),
    ("", &["reset", "rewind", "replay"], SEEK),
    ("", &["logs"],
        "a broker logs to stderr, a service to `journalctl -u laminarmq`; `laminarmq consume TOPIC` prints records"),
    ("", &["metrics"], "a broker serves /metrics on the address of its setting `http`"),
    ("", &["init", "settings"], "`laminarmq config example` prints a settings file; `laminarmq serve` needs none"),
    ("", &["delete", "remove", "rm", "drop", "purge", "truncate", "empty"],
        "the noun comes first: `laminarmq topic --help` and `laminarmq group --help` list the commands"),
    ("", &["auth", "security", "secure", "tls", "sasl"],
        "`laminarmq serve --secure` turns on TLS and logins; `laminarmq user --help` and `laminarmq acl --help` list the commands"),
    ("", &["grant", "allow", "deny", "permission", "permissions", "role", "roles"], GRANT),
    ("", &["password", "passwd"], "`laminarmq user password NAME` replaces a password"),
    ("", &["work", "worker", "job", "jobs"], WORK),
    ("", &["benchmark", "perf"], "`laminarmq bench` measures throughput and latency"),
    ("", &["show"], "the noun comes first: `laminarmq topic list`, `laminarmq group list`, `laminarmq cluster info`"),
    ("topic", &["rename", "mv"], RENAME),
    ("topic", &["search", "grep", "find", "filter", "query"], SEARCH),
    ("topic", &["cat", "read", "dump", "print", "messages", "records"], READ),
    ("topic", &["head", "peek"], HEAD),
    ("topic", &["tail", "follow", "last"], FOLLOW),
    ("topic", &["send", "write", "publish", "put"], WRITE),
    ("topic", &["count", "size", "stats", "length", "du"], COUNT),
    ("topic", &["watch", "top"], WATCH),
    ("topic", &["add", "new", "make"], "`laminarmq topic create NAME` creates a topic"),
    ("topic", &["config", "configs", "edit", "retention", "settings"], CONFIGS),
    ("topic", &["partitions", "resize", "scale"],
        "`laminarmq topic describe TOPIC` shows the partitions, `laminarmq topic add-partitions TOPIC -p TOTAL` adds some"),
    ("topic", &["compact"],
        "`laminarmq topic alter-config TOPIC -c cleanup.policy=compact` lets the broker keep only the last record of each key"),
    ("topic", &["exists"], "`laminarmq topic describe TOPIC` exits with 1 if there is no such topic"),
    ("topic", &["backup", "save"], EXPORT),
    ("topic", &["load"], IMPORT),
    ("topic", &["cp", "clone", "mirror", "migrate", "duplicate"],
        "`laminarmq topic copy FROM TO` copies a topic, with --to-brokers to another cluster"),
    ("topic", &["lag", "groups", "consumers"], "`laminarmq group describe` shows the lag of all groups, by topic"),
    ("group", &["create", "add", "new", "join"],
        "a group is created by its first member, `laminarmq consume TOPIC -g NAME`, or offset, `laminarmq group seek NAME --topic TOPIC --to start`"),
    ("group", &["rename", "mv", "clone"],
        "`laminarmq group seek NEW --to-group OLD` gives a group the offsets of another"),
    ("group", &["members", "offsets", "status", "state", "get"], MEMBERS),
    ("group", &["rewind", "skip", "replay", "commit", "set", "set-offset", "move", "alter"], SEEK),
    ("group", &["watch", "top"], WATCH),
    ("queue", &["add", "new", "make", "declare"], "`laminarmq queue create NAME` creates a queue"),
    ("queue", &["produce", "publish", "put", "push", "enqueue"], "`laminarmq queue send NAME --value TEXT` sends a job"),
    ("queue", &["consume", "receive", "get", "pop", "pull", "dequeue", "run", "worker", "ack"], WORK),
    ("queue", &["retry", "requeue", "replay", "dead", "dlq", "failed"],
        "`laminarmq queue peek dlq.NAME` shows the dead letters, `laminarmq queue redrive NAME` sends them to their queue again"),
    ("queue create", &["--fifo", "--ordered"], "--order key delivers the jobs of each key one at a time, in their order"),
    ("queue create", &["--retries", "--max-retries", "--max-receive-count", "--delivery-limit"], "--max-deliveries N limits the deliveries of a job, the first one included"),
    ("queue", &["count", "size", "stats", "length", "status"], "`laminarmq queue list` shows the numbers of jobs"),
    ("", &["tiering", "tier", "tiers", "tiered-storage"], TIERING),
    ("mirror", MIRROR_ENDS, MIRROR),
    ("mirror run", MIRROR_ENDS, MIRROR),
    ("mirror verify", MIRROR_ENDS, MIRROR),
    ("mirror promote", MIRROR_ENDS, MIRROR),
    ("backup", &[ANY_PATH, "--to", "--dir"], BACKUP_PLACE),
    ("backup now", &[ANY_PATH, "--to", "--dir"], BACKUP_PLACE),
    ("backup", &["restore", "recover"], RESTORE),
    ("backup", &["enable", "init", "start"], "`laminarmq serve --backup s3://BUCKET/PREFIX` turns the backup on"),
    ("backup", &["unpin", "release"], "`laminarmq backup keep --point 17 --undo` lets a kept point expire again"),
    ("cluster", &["disk", "disks", "df", "du", "size", "usage"], DISKS),
    ("cluster", &["describe", "brokers", "show", "ls", "members"], "`laminarmq cluster info` shows the nodes"),
    ("cluster", &["add", "add-node", "join", "create", "start", "init"], JOIN),
    ("cluster", &["use", "switch", "connect"], PROFILES),
    ("cluster", &["stop", "shutdown", "restart"], STOP),
    ("cluster", &["config"], "`laminarmq config show` prints the settings of `serve`"),
    ("user", &["new", "make"], "`laminarmq user create NAME` creates a user"),
    ("user", &["update", "alter", "set", "reset", "rotate", "change-password"], "`laminarmq user password NAME` replaces the password"),
    ("user", &["grant", "allow", "acl", "acls", "describe", "show", "info", "permissions"], GRANT),
    ("user create", &["--new-password", "--secret", "-p"], NEW_PASSWORD),
    ("user password", &["--new-password", "--secret", "-p"], NEW_PASSWORD),
    ("user create", &["--mechanism", "--iterations"], "a user gets SCRAM-SHA-256 and SCRAM-SHA-512, and can also log in with PLAIN"),
    ("acl", &["grant", "allow", "new", "set"], GRANT),
    ("acl", &["deny", "forbid"], "`laminarmq acl create --deny` creates an ACL that denies"),
    ("acl", &["revoke", "remove"], "`laminarmq acl delete --principal NAME` lists the ACLs of a user, and asks"),
    ("acl", &["test", "can-i", "can"], "`laminarmq acl explain --principal NAME --operation read --topic TOPIC` shows the decision"),
    ("acl create", &["--allow-principal", "--deny-principal", "--allow-host", "--deny-host", "--allow"],
        "--principal NAME and --host ADDRESS say for whom; an ACL allows, unless --deny is given"),
    ("acl create", &["--resource-pattern-type", "--prefix", "--prefixed", "--pattern"], PREFIXES),
    ("acl list", &["--resource-pattern-type", "--prefix", "--prefixed", "--pattern"], PREFIXES),
    ("acl delete", &["--resource-pattern-type", "--prefix", "--prefixed", "--pattern"], PREFIXES),
    ("acl create", &["--read", "--write"], "--consume and --produce give what clients need, --operation read,write only these two"),
    ("acl create", &["--idempotent"], "--produce is enough for an idempotent producer"),
    ("config", &["get", "list", "print", "view", "check", "validate"],
        "`laminarmq config show` checks and prints the settings of `serve`"),
    ("config", &["set", "edit", "init", "generate", "default", "defaults"],
        "settings of `serve` are flags or lines of a file, which `laminarmq config example` prints; `laminarmq topic alter-config` changes a topic"),
    ("config", &["use-context", "set-context", "get-contexts", "current-context", "use-cluster", "add-cluster"],
        PROFILES),
    ("consume", &["--filter", "--where", "--search", "--match", "--contains", "--find", "--query", "--value"],
        SEARCH),
    ("consume", &["--jq", "--field", "--select", "--pretty"], "--json prints a line of JSON per record, for `jq`"),
    ("consume", &["--time", "--timestamp", "--after", "--start-time"],
        "--since 1h or --since 2026-01-02T15:00Z starts at a time, --until @TIME stops at one"),
    ("consume", &["--start", "--earliest", "--oldest", "--from-begin", "--from-offset"],
        "-o start reads from the first record, -o N from an offset"),
    ("consume", &["--end", "--latest", "--newest", "--from-end"],
        "--tail 10 prints the last ten records; -e stops at the end; -o end reads only new ones"),
    ("consume", &["--head", "--first", "--max", "--lines"], HEAD),
    ("consume", &["--watch", "--wait", "-w"], "new records are followed unless -e is given"),
    ("consume", &["--no-follow", "--once", "--exit-on-eof"], "-e stops at the end of the topic"),
    ("consume", &["--headers", "--print-headers", "--show-headers", "--show-keys", "--keys-only", "--verbose", "-v"],
        "--json prints all fields of a record, -f '%k %h %s\\n' selected ones"),
    ("consume", &["--output", "--out", "--file"],
        "records are printed to stdout, as JSON with --json; `laminarmq topic export TOPIC FILE` writes a file"),
    ("consume", &["--compact", "--compacted", "--dedupe", "--unique"],
        "--last-per-key prints the last record of each key"),
    ("consume", &["--group-id", "--consumer-group"], "-g GROUP reads as a member of a group"),
    ("produce", &["--data", "--body", "--payload", "--text", "--msg", "-m", "-d", "-v"],
        "--value TEXT writes one record"),
    ("produce", &["--csv", "--jsonl", "--ndjson"], "--input csv turns rows into JSON; lines of JSON need no flag"),
    ("produce", &["--key-field", "--key-column", "--key-from"], "-k .NAME takes the key from a field or a column"),
    ("produce", &["--null", "--delete"], "`laminarmq produce TOPIC -k KEY --tombstone` writes a tombstone"),
    ("produce", &["--count", "--repeat", "--rate", "-n"],
        "`laminarmq bench --topic TOPIC --records N` writes generated records"),
    ("produce", &["--partitions"],
        "`laminarmq topic create TOPIC -p N` sets the number of partitions; -p N here selects one"),
    ("topic create", &["--ttl", "--compacted", "--retention-ms", "--cleanup-policy", "--max-size"],
        "-c sets topic configs: -c retention=7d, -c retention=10GiB, -c cleanup.policy=compact"),
    ("topic list", &["--filter", "--pattern", "--prefix", "--grep"],
        "`laminarmq topic list --regex 'orders-.*'` lists the topics that match"),
    ("topic list", &["--all", "-a"], "--internal includes the topics of the broker"),
    ("topic list", &["--quiet", "-q"], "--names prints only the names"),
    ("topic delete", &["--pattern", "--prefix", "--match", "--glob", "--all"],
        "--regex takes the names as regular expressions; it lists the topics, and asks"),
    ("topic trim", &["--all"], "`laminarmq topic empty TOPIC` deletes all records"),
    ("topic trim", &["--older-than", "--keep"],
        "--to @-7d keeps the last seven days, --to -100 the last hundred records of each partition"),
    ("group describe", &["--follow", "--refresh", "-f"], "--watch repeats the output, with rates"),
    ("group describe", &["--lag", "--topic"], "the lag of each topic and partition is always shown"),
    ("group seek", &["--from-group", "--from", "--like"],
        "--to-group GROUP takes the offsets of another group, --to PLACE a position"),
    ("group seek", &["--offset", "--earliest", "--latest", "--to-time", "--to-timestamp", "--to-beginning", "--to-start", "--to-end", "--time", "-o"],
        "--to takes start, end, an offset or @TIME"),
    ("serve", &["--host", "--bind", "--address", "--addr", "-p"], "--listen HOST:PORT sets the address for clients"),
    ("serve", &["--dir", "--data", "--path"], "--data-dir DIR sets the data directory"),
    ("serve", &["--daemon", "--detach", "--background", "-d"],
        "a broker stays in the foreground; the Debian package has a service for it"),
    ("serve", &["--verbose", "--debug", "-v"], "--log-level debug logs more"),
    ("serve", &["--replicas", "--replication-factor"], "--default-replication N sets the replicas of topics without a chosen number"),
    ("topic copy", &["--from", "--to"],
        "`laminarmq topic copy FROM TO` takes both topics as arguments; --to-brokers names another cluster"),
    ("topic alter-config", &["--partitions", "-p"],
        "`laminarmq topic add-partitions TOPIC -p TOTAL` adds partitions"),
    ("topic alter-config", &["--replicas", "--replication-factor"],
        "`laminarmq topic alter-replication --help` shows how to change the number of replicas"),
    ("topic describe", &["--watch", "-w"], WATCH),
];

/// Flags that are guessed for any command that connects to brokers.
const OF_CLIENTS: &[(&[&str], &str)] = &[
    (
        &[
            "--host",
            "--port",
            "--server",
            "--url",
            "--address",
            "--zookeeper",
        ],
        "-b HOST:PORT names a broker",
    ),
    (
        &["--context", "--cluster"],
        "--profile NAME selects a cluster; `laminarmq profile list` lists them",
    ),
    (&["--ssl", "--sasl", "--login", "--ca", "--cacert"], LOGIN),
];

/// The lead for an unknown `word` after the command `path`.
pub(super) fn find(path: &[&str], word: &str) -> Option<&'static str> {
    let command = path.join(" ");
    let word = word.to_lowercase();
    let is_path = word.contains(['/', '.']) && !word.starts_with('-');
    let word = if is_path { ANY_PATH } else { &word };
    let is_guess = |guesses: &[&str]| guesses.contains(&word);
    let own = LEADS
        .iter()
        .find(|(known, guesses, _)| *known == command && is_guess(guesses));
    let connects = matches!(
        path,
        [
            "topic" | "group" | "cluster" | "user" | "acl" | "quota" | "backup",
            _
        ] | ["produce" | "consume" | "bench"]
    );
    let shared = OF_CLIENTS
        .iter()
        .find(|(guesses, _)| connects && is_guess(guesses));
    own.map(|(.., lead)| *lead)
        .or(shared.map(|(_, lead)| *lead))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Cli;
    use laminarmq_cli::spellings;

    #[test]
    fn every_lead_names_commands_and_flags_that_exist() {
        let mut root = Cli::command();
        root.build();
        let mut unknown = Vec::new();
        for (after, _, lead) in LEADS {
            let mut path: Vec<&str> = after.split_whitespace().collect();
            for word in lead
                .split([' ', '`', ',', ';', ':'])
                .filter(|word| !word.is_empty())
            {
                let command = path
                    .iter()
                    .try_fold(&root, |outer, name| outer.find_subcommand(name));
                let command = command.expect(after);
                let has_flag = |name: &str| {
                    let name_at = |at: usize| path.get(at).copied().unwrap_or_default();
                    command
                        .get_arguments()
                        .any(|argument| argument.get_long() == Some(name))
                        || spellings::flags_of(name_at(0), name_at(1)).any(|flag| flag == word)
                };
                if word
                    .strip_prefix("--")
                    .is_some_and(|name| !name.is_empty() && !has_flag(name))
                {
                    unknown.push(word);
                } else if word == "laminarmq" {
                    path.clear();
                } else if command.find_subcommand(word).is_some() {
                    path.push(word);
                }
            }
            let typed = lead
                .split('`')
                .filter_map(|text| text.strip_prefix("laminarmq "));
            unknown.extend(typed.filter(|text| {
                let mut words = text.split(' ');
                let outer = words.next().and_then(|name| root.find_subcommand(name));
                let name = words.next().filter(|name| *name != "--help");
                outer.is_none_or(|outer| {
                    outer.has_subcommands()
                        && name.is_some_and(|name| outer.find_subcommand(name).is_none())
                })
            }));
        }
        unknown.sort_unstable();
        unknown.dedup();
        assert_eq!(unknown, [""; 0]);
    }
}
