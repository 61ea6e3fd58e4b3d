use std::ffi::OsStr;

use super::*;

fn translated(typed: &str) -> Result<String, String> {
    let words = ["laminarmq"].into_iter().chain(typed.split(' '));
    let translated = read(words.map(OsString::from));
    let Translated { words, .. } =
        translated.map_err(|failure| failure.render(false).unwrap_or_default())?;
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    Ok(words[1..].join(" "))
}

fn notes(typed: &str) -> String {
    let words = ["laminarmq"].into_iter().chain(typed.split(' '));
    let translated = read(words.map(OsString::from)).expect(typed);
    translated.notes.join("\n")
}

fn check_errors(cases: &[(&str, &str)]) {
    for (typed, says) in cases {
        let error = translated(typed).expect_err(typed);
        assert!(error.contains(says), "{typed}: {error}");
    }
}

fn check(cases: &[(&str, &str)]) {
    for (typed, ours) in cases {
        assert_eq!(translated(typed).as_deref(), Ok(*ours), "{typed}");
    }
}

#[test]
fn only_the_name_of_a_script_selects_it() {
    for (program, script) in [
        ("/opt/kafka/bin/kafka-topics.sh", Some("kafka-topics")),
        ("kafka-storage", Some("kafka-storage")),
        ("./cub", Some("cub")),
        ("kafka-topics/laminarmq", None),
        ("kafka-broker", None),
        ("topics", None),
    ] {
        assert_eq!(kafka::script_of(OsStr::new(program)), script, "{program}");
    }
}

#[test]
fn start_scripts() {
    check(&[
        ("kafka-server-start.sh file", "serve --kafka-config file"),
        (
            "kafka-storage format -g -t id -c file",
            "kafka-storage format",
        ),
    ]);
    check_errors(&[("kafka-storage format -S user", "no user was created")]);
}

#[test]
#[expect(clippy::too_many_lines, reason = "older than the limit")]
fn flags_of_other_tools() {
    check(&[
        ("topic produce t -k a", "produce t -k a"),
        ("-b a:1 topic list", "topic list -b a:1"),
        ("produce -t t file", "produce t file"),
        ("produce file --topic=t", "produce t file"),
        ("consume --topic t --from-beginning", "consume t -o start"),
        ("consume t --tail 5", "consume t -o -5 -n 5"),
        ("consume t --since 1h", "consume t -o @-1h"),
        (
            "consume t --since 2026-11-26T15:00:00Z",
            "consume t -o @2026-11-26T15:00:00Z",
        ),
        ("consume t -f json", "consume t --json"),
        (
            "consume t --property print.key=true --property key.separator=:",
            "consume t -f %k:%s\\n",
        ),
        (
            "consume t --consumer-property auto.offset.reset=earliest",
            "consume t -o start",
        ),
        (
            "consume t -o 5 -X auto.offset.reset=earliest",
            "consume t -o 5",
        ),
        (
            "produce t --property parse.key=true",
            "produce t -K \\t --require-key",
        ),
        (
            "produce t --property key.separator=: --property parse.key=true",
            "produce t -K : --require-key",
        ),
        ("produce t -f %k:%v\\n", "produce t -K : --require-key"),
        ("produce t -f %v;", "produce t -D ;"),
        ("produce t --producer-property acks=1", "produce t --acks 1"),
        (
            "topic create --partitions 3 --topic t",
            "topic create t --partitions 3",
        ),
        ("topic create t -p 3 -r -1", "topic create t --partitions 3"),
        (
            "topic alter-config t --add-config a=1,b=[2,3]",
            "topic alter-config t -c a=1 -c b=2,3",
        ),
        (
            "topic create t \u{2014}partitions 3",
            "topic create t --partitions 3",
        ),
        ("consume t \u{2013}n 3", "consume t -n 3"),
        ("group describe --group g", "group describe g"),
        (
            "group reset --group g --topic t --to-earliest --execute",
            "group reset g --topic t --to start",
        ),
        (
            "group reset --group g --to-datetime 2026-11-26T15:00:00Z",
            "group reset g --dry-run --to @2026-11-26T15:00:00Z",
        ),
        (
            "group seek g --by-duration P1DT2H30M --execute",
            "group seek g --to @-1d2h30m",
        ),
        (
            "group seek g --topic t:0,1 --to end",
            "group seek g --topic t --partition 0,1 --to end",
        ),
        ("describe t", "topic describe t"),
        ("group offset-delete g -t t", "group delete g --topic t"),
        ("topic list -X brokers=a:1", "topic list -b a:1"),
        ("help topic create", "topic create --help"),
        ("help", "--help"),
        ("create topic t", "topic create t"),
        ("list-topics", "topic list"),
        ("describe consumer-group g", "group describe g"),
        ("consume t --from 5 --to 10", "consume t -o 5:10"),
        ("consume t --until @-1h", "consume t -o start:@-1h"),
        (
            "topic create --name t --replication 1",
            "topic create t --replicas 1",
        ),
        ("serve --port 9093", "serve --listen localhost:9093"),
        ("tail -n 5 t", "consume -n 5 t"),
        ("tail -f t", "consume t"),
        ("tail t -f %k", "consume t -f %k"),
        ("--profile=prod topic list", "topic list --profile=prod"),
        ("bench consume", "bench --mode consume"),
        ("produce t --value -Xmx", "produce t --value -Xmx"),
        (
            "topic create t --retention 7d",
            "topic create t -c retention=7d",
        ),
        (
            "kcat -P -t t -K=",
            "produce t -K = --raw -q --partitioner crc32 --skip-zero-length",
        ),
        ("consume t -K=", "consume t -f %k=%s\\n"),
    ]);
}

#[test]
fn whole_commands_of_kafka() {
    check(&[
        (
            "kafka-topics.sh --bootstrap-server a:1 --list",
            "kafka-topics --bootstrap-server a:1 --list",
        ),
        (
            "topics --create --topic t --partitions 3",
            "topic create t --partitions 3",
        ),
        (
            "topic --describe --topic t",
            "kafka-topics --describe --topic t",
        ),
        (
            "kafka-topics --alter --topic t --partitions 6",
            "topic add-partitions t --partitions 6",
        ),
        ("kafka-topics --list --json", "topic list --json"),
        (
            "kafka-configs --alter --entity-type topics --entity-name t --delete-config retention.ms",
            "topic alter-config t --delete-config retention.ms --as-kafka",
        ),
        (
            "kafka-console-consumer --topic t --from-beginning",
            "consume t --null null -o start --isolation-level read_uncommitted",
        ),
        (
            "kafka-consumer-groups --describe --all-groups",
            "group describe",
        ),
        (
            "groups --reset-offsets --group g --shift-by -5 --all-topics --execute",
            "group seek g --by -5",
        ),
        (
            "consumer-groups --delete-offsets --group g --topic t",
            "group delete g --topic t",
        ),
    ]);
    check_errors(&[
        ("kafka-topics --topic t", "needs one of --create --list"),
        ("kafka-server-start file --override a=1", "laminarmq serve"),
        ("kafka-acls --list", "laminarmq acl"),
        ("kafka-features describe", "no counterpart"),
        // Ours would delete the whole group.
        (
            "kafka-consumer-groups --delete-offsets --group g",
            "needs --topic",
        ),
        ("consume t --property print.colour=true", "print.colour"),
        ("consume t --topic", "has no value"),
        ("group offset-delete g", "needs --topic"),
    ]);
}

#[test]
fn scripts_of_kafka_keep_their_defaults() {
    check(&[
        ("kafka-topics --delete --topic a.b", "topic delete a.b"),
        (
            "kafka-topics --delete --topic=tmp-.*,x",
            "topic delete ^(?:tmp-.*|x)$ --regex --yes",
        ),
        (
            "kafka-log-dirs --describe --broker-list 1,2",
            "kafka-log-dirs --describe --node-list 1,2",
        ),
        (
            "kafka-configs --alter --entity-type brokers --entity-default --add-config a=1,b=[2,3]",
            "kafka-configs --alter --entity-type brokers --entity-default -c a=1 -c b=2,3",
        ),
        (
            "kafka-consumer-groups --reset-offsets --group g --topic t --to-offset -5 --execute",
            "group seek g --topic t --to start",
        ),
        (
            r"kafka-console-producer --topic t --property parse.key=true --property key.separator=\t",
            r"produce t -K \\t --require-key --input text -q",
        ),
        (
            "kafka-producer-perf-test --topic t --num-records 1500",
            "bench --topic t --records 1500 --batch-size 750",
        ),
    ]);
    check_errors(&[
        (
            "kafka-consumer-groups --reset-offsets --group g --to-latest --execute",
            "--all-topics",
        ),
        (
            "kafka-consumer-perf-test --topic t --messages 5",
            "bench --mode consume",
        ),
        (
            "kafka-console-consumer --topic t --group g --consumer-property enable.auto.commit=false",
            "commits",
        ),
    ]);
}

#[test]
fn whole_commands_of_rpk() {
    let uncommitted = "--isolation-level read_uncommitted";
    for (typed, ours) in [
        ("t -n 1", format!("t -n 1 -o start {uncommitted} --json")),
        (
            "t -n 0 --offset=end -f %v",
            format!("t -o end -f %v {uncommitted}"),
        ),
        (
            "t -g g -b range -f json",
            format!("t -g g --json -o start {uncommitted}"),
        ),
        (
            "t -o @1700000000:1700000100 -f %v",
            format!("t -o @1700000000:@1700000100 -f %v {uncommitted}"),
        ),
        (
            "t -o @:1700000100 -f %v",
            format!("t -o start:@1700000100 -f %v {uncommitted}"),
        ),
        (
            "t -o @-1h:end -f %%T",
            format!("t -o @-1h:end -f %%T {uncommitted}"),
        ),
    ] {
        check(&[(
            &format!("rpk topic consume {typed}"),
            &format!("consume {ours}"),
        )]);
    }
    check(&[
        (
            "rpk topic produce t -p -1 -k .id --tombstone",
            "produce t --literal-key .id -Z --raw",
        ),
        (
            "kcat -P -t t -k .id",
            "produce t --literal-key .id --raw -q --partitioner crc32 --skip-zero-length",
        ),
        (
            "rpk group seek g --to 1700000000123456789",
            "group seek g --to @1700000000123",
        ),
        (
            "rpk topic trim-prefix t -o 5 --no-confirm",
            "topic trim-prefix t -o 5 --yes",
        ),
        ("-b a:1 rpk topic list", "topic list -b a:1"),
    ]);
    check_errors(&[
        ("rpk topic consume t -f %v{base64}", "no counterpart"),
        ("rpk topic consume t -f %T", "no counterpart"),
        ("rpk topic trim-prefix t -o 5", "--no-confirm"),
        ("rpk group seek g --to 5", "not a Unix time"),
    ]);
}

#[test]
fn the_isolation_level_is_that_of_the_tool_unless_it_is_given() {
    for (typed, level) in [
        ("consume t", None),
        (
            "consume t --isolation-level read_uncommitted",
            Some("read_uncommitted"),
        ),
        ("kcat -C -t t", None),
        (
            "kcat -C -t t -X isolation.level=read_uncommitted",
            Some("read_uncommitted"),
        ),
        ("rpk topic consume t", Some("read_uncommitted")),
        (
            "rpk topic consume t --read-committed",
            Some("read_committed"),
        ),
        ("kafka-console-consumer --topic t", Some("read_uncommitted")),
        (
            "kafka-console-consumer --topic t --isolation-level=read_committed",
            Some("read_committed"),
        ),
        (
            "kafka-console-consumer --topic t --consumer-property isolation.level=read_committed",
            Some("read_committed"),
        ),
    ] {
        let ours = translated(typed).expect(typed);
        let levels: Vec<_> = ours
            .split([' ', '='])
            .filter(|word| word.starts_with("read_"))
            .collect();
        assert_eq!(levels, Vec::from_iter(level), "{typed}");
    }
}

#[test]
fn output_of_another_shape_gets_a_note() {
    for (typed, says) in [
        ("kcat -C -t t -J", "`payload`"),
        ("kcat -L", "`laminarmq cluster info`"),
        ("rpk topic list --format json", "differs from that of rpk"),
        ("rpk topic consume t", "one line of JSON"),
        (
            "kafka-consumer-groups --describe --group g",
            "`laminarmq group describe`",
        ),
        (
            "kafka-console-consumer --topic t --property print.headers=true",
            "NO_HEADERS",
        ),
    ] {
        assert!(notes(typed).contains(says), "{typed}: {}", notes(typed));
    }
    for typed in [
        "topic list",
        "kcat -C -t t",
        "kafka-topics --list",
        "rpk topic list --json",
        "rpk topic list --help",
    ] {
        assert_eq!(notes(typed), "", "{typed}");
    }
}

#[test]
fn whole_commands_of_kcat() {
    check(&[
        ("-C -t t -e", "consume t -o start -e"),
        ("kcat -b a:1 -Ct t -o -10 -eq", "consume t -o -10 -b a:1 -e"),
        (
            "-b a:1 -t t -C -K: -c5",
            "consume t -o start -b a:1 -c 5 -f %k:%s\\n",
        ),
        (
            "-C -t t -J -o s@1700000000000 -o e@1800000000000",
            "consume t -o @1700000000000:@1800000000000 --json",
        ),
        ("-G g t", "consume t -g g"),
        ("-G g -o beginning t", "kcat-group t -o beginning -g g"),
        ("-C -t t -p -1 -c 0 -X group.id=g", "consume t -o start"),
        ("-C -t t -o stored -X group.id=g", "consume t -g g"),
        ("-C -t t -K: -f %s", "consume t -o start -f %s"),
        ("-C -t t -o s@1500", "consume t -o @1970-01-01T00:00:01.5Z"),
        (
            "-P -t t -K : -H a=b -l file",
            "produce t file -K : -H a=b --raw -q --partitioner crc32 --skip-zero-length",
        ),
        (
            "-P -t t file",
            "produce t file --input whole -q --partitioner crc32 --skip-zero-length",
        ),
        ("-L", "cluster info --topics"),
        ("-L -t t", "topic describe t"),
        (
            "-Q -t t:0:-1 -t u:1:5",
            "kcat-query --topic t:0:-1 --topic u:1:5",
        ),
    ]);
    for typed in [
        "kcat -t t",
        "-C",
        "-P -t t -T",
        "-C -t t other",
        "-C -t t -o stored",
        "-P -t t -H a:b=c",
    ] {
        assert!(translated(typed).is_err(), "{typed}");
    }
}

#[test]
fn our_own_spelling_stays() {
    for typed in [
        "topic list -b a:1",
        "topic",
        "produce t -- --topic",
        "consume t -g g -o -10 -n 10",
        "group seek g --to -100 --topic t",
        "group list",
        "serve --listen a:1",
        "-b",
        "--help",
        "-V",
        "topic delete t",
        "topic alter-config t --unset retention.ms",
        "log verify dir",
        "consume t --grep --all --key -t --header -K=1 --last-per-key",
        "produce t --value \u{2014}dash -k \u{2013}p",
        "produce t --file f --encoding latin1 -k k --tombstone",
        "topic delete t --regex --yes",
        "group seek g --to-group h -y",
    ] {
        assert_eq!(translated(typed).as_deref(), Ok(typed));
    }
    assert_eq!(
        translate([]).expect("nothing").words,
        Vec::<OsString>::new()
    );
}

#[test]
fn no_other_word_becomes_a_deletion() {
    let others = SHORT.iter().flat_map(|(_, ours)| ours.iter());
    assert!(
        others
            .into_iter()
            .all(|word| !["delete", "trim", "rm"].contains(word))
    );
    for typed in [
        "remove t",
        "drop t",
        "purge t",
        "--delete --topic t",
        "topics --topic t",
        "kcat -D t",
    ] {
        let ours = translated(typed).unwrap_or_default();
        assert!(
            !ours.contains(" delete") && !ours.contains("trim"),
            "{typed}: {ours}"
        );
    }
}

#[test]
fn commands_are_shown_as_a_shell_takes_them() {
    let words = ["produce", "t", "it's", "", "%k\\n"].map(OsString::from);
    assert_eq!(
        command_line(&words),
        r"laminarmq produce t 'it'\''s' '' '%k\n'"
    );
}

#[test]
fn logins_of_other_tools() {
    check(&[
        (
            "kcat -L -F k.conf",
            "cluster info --topics --command-config k.conf",
        ),
        (
            "topic list -X security.protocol=SASL_SSL -X sasl.username=a -X ssl.ca.location=ca.pem",
            "topic list --security SASL_SSL --user a --tls-ca ca.pem",
        ),
        (
            "topic list -X tls.enabled=true -X user=a",
            "topic list --tls --user a",
        ),
    ]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "group.id=shop\nauto.offset.reset=earliest\n").unwrap();
    let config = format!("--consumer.config={}", file.path().display());
    let of_kafka = translated(&format!("kafka-console-consumer --topic t {config}")).unwrap();
    assert!(
        of_kafka.contains("-g shop") && of_kafka.contains("-o start"),
        "{of_kafka}"
    );
    // A file that an application shares must not make this command commit for its group.
    assert_eq!(
        translated(&format!("consume t {config}")),
        Ok(format!("consume t {config}"))
    );
}

#[test]
fn commands_of_queues() {
    let work = "queue work mails -- send \u{2014}to --password --topic";
    check(&[
        ("create queue mails", "queue create mails"),
        ("list queues", "queue list"),
        ("create queue --json", "topic create queue --json"),
        (work, work),
    ]);
}
