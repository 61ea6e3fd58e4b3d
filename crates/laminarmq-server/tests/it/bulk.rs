//! Commands that change many partitions, topics or groups: they list their changes, and need a confirmation.

use serde_json::{Value, json};
use tempfile::TempDir;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{Said, said};

/// Splits only at spaces, because a name may have other white space.
fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

/// A broker, with commands that are split at spaces.
struct Shell {
    broker: Broker,
    _dir: TempDir,
}

impl Shell {
    fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        Self {
            broker: Broker::start(dir.path()),
            _dir: dir,
        }
    }

    fn run(&self, command: &str) -> Said {
        said(&mut self.broker.command(&words(command)))
    }

    #[track_caller]
    fn ok(&self, command: &str) -> String {
        self.broker.ok(&words(command))
    }

    #[track_caller]
    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{command} --json"))).expect("JSON")
    }

    #[track_caller]
    fn fails(&self, command: &str, says: &str) {
        let failed = self.run(command);
        assert!(failed.code > Some(0), "{command}: {failed:?}");
        assert!(failed.stderr.contains(says), "{command}: {failed:?}");
    }

    /// Runs a command without a terminal and as a dry run. Both must print the same list, which is returned.
    #[track_caller]
    fn plan(&self, command: &str) -> Vec<String> {
        let declined = self.run(command);
        assert_eq!(declined.code, Some(1), "{declined:?}");
        assert!(declined.stderr.ends_with("with --yes\n"), "{declined:?}");
        let dry = self.run(&format!("{command} --dry-run --yes"));
        assert_eq!((dry.code, &dry.stdout), (Some(0), &declined.stdout));
        let squeezed = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        dry.stdout.lines().map(squeezed).collect()
    }

    /// The committed offset and the lag of each partition.
    #[track_caller]
    fn offsets(&self, group: &str) -> Value {
        let described = self.json(&format!("group describe {group}"));
        let rows = described["partitions"].as_array().expect("a list").iter();
        rows.map(|row| json!([row["committed_offset"], row["lag"]]))
            .collect()
    }
}

#[test]
fn lag_and_seek_include_partitions_without_a_commit() {
    let shell = Shell::start();
    shell.ok("topic create t -p 2");
    shell.broker.produce(&words("t -p 0"), b"a\nb\n");
    shell.broker.produce(&words("t -p 1"), b"c\nd\ne\nf\n");
    shell.ok("topic trim t -p 1 --to 1");
    shell.ok("group seek g --to 1 --topic t -p 0");
    assert_eq!(shell.offsets("g"), json!([[1, 1], [null, 3]]));
    assert_eq!(shell.json("group describe g")["lag"], 4);
    assert_eq!(shell.json("group list")[0]["lag"], 4);

    let shifted = shell.run("group seek g --by 1");
    assert!(
        shifted.stderr.contains("no offset in partition 1 of `t`"),
        "{shifted:?}"
    );
    assert_eq!(shell.offsets("g"), json!([[2, 0], [null, 3]]));
    shell.ok("group seek g --to start");
    assert_eq!(shell.offsets("g"), json!([[0, 2], [1, 3]]));
}

#[test]
fn offsets_are_copied_and_groups_deleted_after_a_confirmation() {
    let shell = Shell::start();
    shell.ok("topic create t -p 2");
    shell.broker.produce(&words("t -p 0"), b"a\nb\nc\n");
    shell.ok("group seek old\n1 --to 2 --topic t -p 0");
    shell.ok("group seek new --to start --topic t");

    let copy = "group seek new --to-group old\n1";
    assert_eq!(
        shell.plan(copy),
        [
            r"1 offset to copy from group `old\n1` to group `new`",
            "TOPIC PARTITION OLD NEW",
            "t 0 0 2"
        ]
    );
    assert_eq!(shell.offsets("new"), json!([[0, 3], [0, 0]]));
    let copied = shell.run(&format!("{copy} --yes"));
    assert_eq!(copied.code, Some(0), "{copied:?}");
    let warning = r"warning: group `old\n1` has no offset in partition 1 of `t`";
    assert!(copied.stderr.starts_with(warning), "{copied:?}");
    assert_eq!(shell.offsets("new"), json!([[2, 1], [0, 0]]));
    shell.fails("group copy new newer", "repeat the command with --yes");
    assert_eq!(shell.run("group copy new newer --yes").code, Some(0));
    assert_eq!(shell.offsets("newer"), shell.offsets("new"));
    shell.ok("group delete newer");
    shell.fails("group seek new --to-group nope -y", "no group `nope`");
    shell.fails("group seek new --to-group new -y", "both the source");
    shell.fails(&format!("{copy} --topic u -y"), "no offsets in topic `u`");

    shell.fails("group delete n*", "group delete --regex 'n.*'");
    assert_eq!(shell.plan("group delete -r n.*")[2..], ["new Empty"]);
    shell.ok("group delete new --dry-run");
    shell.ok("group delete new --topic t --dry-run");
    assert_eq!(shell.offsets("new"), json!([[2, 1], [0, 0]]));
    shell.ok("group delete -r n.* --yes");
    let left = shell.json("group list");
    assert_eq!(
        (&left[0]["group"], &left[1]),
        (&json!("old\n1"), &Value::Null)
    );
}

#[test]
fn emptied_topics_keep_their_configs_and_groups() {
    let shell = Shell::start();
    shell.ok("topic create c -c cleanup.policy=compact");
    shell.ok("topic create t -p 2");
    shell.broker.produce(&words("c -k k"), b"a\nb\n");
    shell.broker.produce(&words("t -p 1"), b"a\nb\nc\n");
    shell.ok("group seek g --to 1 --topic c");

    assert_eq!(
        shell.plan("topic empty t c t"),
        [
            "up to 5 records to delete",
            "TOPIC PARTITIONS RECORDS",
            "c 1 2",
            "t 2 3"
        ]
    );
    shell.fails("topic empty t nope --yes", "no topic `nope`");
    shell.fails("topic empty __consumer_offsets --yes", "internal topic");
    assert_eq!(shell.broker.all("t", "%s"), "abc");

    let emptied = shell.ok("topic purge t c --yes");
    assert!(
        emptied.ends_with("deleted up to 3 records of topic `t`\n"),
        "{emptied}"
    );
    assert_eq!(shell.broker.all("t", "%s"), "");
    assert_eq!(shell.offsets("g"), json!([[1, 0]]));
    assert!(shell.ok("topic describe c").contains("compact"));
    shell.broker.produce(&words("c -k k"), b"new\n");
    assert_eq!(shell.broker.all("c", "%o=%s"), "2=new");
    // There is nothing to confirm.
    assert_eq!(shell.json("topic empty t")["emptied"], true);
}

#[test]
fn topics_are_deleted_by_pattern_after_a_confirmation() {
    let shell = Shell::start();
    shell.ok("topic create tmp tmp-1 tmp-2 my-tmp-1");
    shell.ok("group seek g --to start --topic tmp");
    let advice = "`laminarmq topic delete --regex 'tmp-.*'`";
    shell.fails("topic delete tmp-.*", advice);
    shell.fails("topic delete tmp tmp-*", advice);
    shell.fails("topic delete --regex tmp-* --yes", "write 'tmp-.*'");
    shell.fails("topic delete --regex __.* --yes", "no topic matches");
    shell.ok("topic delete --regex __.* --if-exists");
    shell.ok("topic delete tmp --dry-run");
    assert_eq!(
        shell.plan("topic delete --regex tmp-.*")[2..],
        ["tmp-1 1 0", "tmp-2 1 0"]
    );
    assert_eq!(
        shell.ok("topic list --names -r tmp.*"),
        "tmp\ntmp-1\ntmp-2\n"
    );

    shell.ok("topic delete --regex tmp-.* --yes");
    assert_eq!(shell.ok("topic list --names"), "my-tmp-1\ntmp\n");
    for command in [
        "topic delete nope",
        "topic empty nope",
        "topic trim nope --to end",
        "topic alter-config nope -c retention=1d",
        "topic add-partitions nope -p 2",
        "group seek g --to start --topic nope",
    ] {
        shell.fails(command, "`nope`: `laminarmq topic list` lists all topics\n");
    }
}
