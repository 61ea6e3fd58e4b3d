use super::*;

fn translated(typed: &str) -> Result<String, String> {
    let words = ["laminarmq"].into_iter().chain(typed.split(' '));
    let translated = translate(words.map(OsString::from));
    let Translated { words, .. } =
        translated.map_err(|failure| failure.render(false).unwrap_or_default())?;
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    Ok(words[1..].join(" "))
}

fn check(cases: &[(&str, &str)]) {
    for (typed, ours) in cases {
        assert_eq!(translated(typed).as_deref(), Ok(*ours), "{typed}");
    }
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
        ("produce t --property parse.key=true", "produce t -K \\t"),
        (
            "produce t --property key.separator=: --property parse.key=true",
            "produce t -K :",
        ),
        ("produce t -f %k:%v\\n", "produce t -K :"),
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
        ("bench consume", "bench --mode consume"),
        ("produce t --value -Xmx", "produce t --value -Xmx"),
        (
            "topic create t --retention 7d",
            "topic create t -c retention=7d",
        ),
        ("kcat -P -t t -K=", "produce t -K ="),
        ("consume t -K=", "consume t -f %k=%s\\n"),
    ]);
}

#[test]
fn whole_commands_of_kafka() {
    check(&[
        (
            "kafka-topics.sh --bootstrap-server a:1 --list",
            "topic list --bootstrap-server a:1",
        ),
        (
            "topics --create --topic t --partitions 3",
            "topic create t --partitions 3",
        ),
        ("topic --describe --topic t", "topic describe t"),
        (
            "kafka-topics --alter --topic t --partitions 6",
            "topic add-partitions t --partitions 6",
        ),
        (
            "kafka-topics --describe --under-replicated-partitions",
            "cluster health",
        ),
        (
            "kafka-configs --alter --entity-type topics --entity-name t --delete-config retention.ms",
            "topic alter-config t --delete-config retention.ms",
        ),
        (
            "kafka-console-consumer --topic t --from-beginning",
            "consume t --null null -o start",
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
    for (typed, says) in [
        ("kafka-topics --topic t", "needs one of --create --list"),
        ("kafka-server-start server.properties", "laminarmq serve"),
        ("kafka-acls --list", "no counterpart"),
        (
            "kafka-configs --describe --entity-type brokers",
            "laminarmq config show",
        ),
        // Ours would delete the whole group.
        (
            "kafka-consumer-groups --delete-offsets --group g",
            "needs --topic",
        ),
        ("consume t --property print.colour=true", "print.colour"),
        ("consume t --topic", "has no value"),
        ("group offset-delete g", "needs --topic"),
    ] {
        let error = translated(typed).expect_err(typed);
        assert!(error.contains(says), "{typed}: {error}");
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
        ("-P -t t -K : -H a=b -l file", "produce t file -K : -H a=b"),
        ("-P -t t file", "produce t file --input whole"),
        ("-L", "cluster info --topics"),
        ("-L -t t", "topic describe t"),
        ("-Q -t t:0:-1", "topic describe t"),
        (
            "-Q -t t:0:1700000000000",
            "consume t -p 0 -o @1700000000000 -n 1 -e -f %t [%p] offset %o\\n",
        ),
    ]);
    for typed in ["kcat -t t", "-C", "-P -t t -T", "-C -t t other"] {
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
