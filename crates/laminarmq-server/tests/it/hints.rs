//! A shell reads the command of a hint with the text that the user has given.

use std::path::Path;
use std::process::Command;

use laminarmq_query::quoting::{shell_flag, shell_operand, shell_word};
use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::secured::Secured;
use laminarmq_testkit::commands::{ok, said};

const TEXTS: [&str; 5] = [
    r#"{"to":"ada@example.com"}"#,
    "it's a $NAME & (more) \\n #1!",
    "a`true`b;Zoë",
    "{\n\t\"a\": \"100%s 'b' \\1\"\n}",
    "a\x1b[2J\u{202e}7",
];

/// The arguments of a command, the message around a hint, and the words of that hint. `TEXT` is one of [`TEXTS`].
#[rustfmt::skip]
const HINTS: &[(&str, [&str; 2], &str)] = &[
    ("produce t TEXT", ["; `", "` writes"], "--value TEXT"),
    ("queue send mails TEXT", ["; `", "` writes"], "--value TEXT"),
    ("queue schedule run -- -q s", ["`laminarmq queue schedule list ", "` shows"], "-- -q"),
    ("produce t --value 1 -k $.TEXT", ["`: ", " takes it"], "-k .TEXT"),
    ("topic describe -- -x", ["topics, `", "` creates"], "laminarmq topic create -- -x"),
    ("topic export t TEXT.xz", [", or `laminarmq topic export t | xz > ", "`\n"], "TEXT.xz"),
    ("topic export t TEXT.csv", ["@csv' > ", "`\n"], "TEXT.csv"),
    ("topic list --regex it's-*", ["write ", "\n"], "it's-.*"),
    ("topic create a=$b;c", ["needs -c: ", "\n"], "-c a=$b;c"),
    ("topic alter-config t --entity-type TEXT", ["topics; `", "` is for"], "laminarmq kafka-configs --entity-type TEXT"),
    ("user password it's", ["users, `", "` creates"], "laminarmq user create it's"),
    ("user password -- -x", ["users, `", "` creates"], "laminarmq user create -- -x"),
    ("acl create --principal u --operation read --group it's$a*", ["itself; ", " stands for"], "--group-prefix it's$a"),
];

/// The words that `sh` finds in a line.
#[track_caller]
fn read_by_shell(directory: &Path, line: &str) -> Vec<String> {
    let mut shell = Command::new("sh");
    shell
        .current_dir(directory)
        .arg("-c")
        .arg(format!("printf '%s\\0' {line}"));
    ok(&mut shell)
        .split_terminator('\0')
        .map(str::to_owned)
        .collect()
}

fn between<'a>(message: &'a str, [before, after]: [&str; 2]) -> Option<&'a str> {
    let (_, rest) = message.split_once(before)?;
    rest.split_once(after).map(|(hint, _)| hint)
}

#[test]
fn hints_can_be_pasted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Secured::start(&[]);
    broker.ok(&["topic", "create", "t"]);
    broker.ok(&["queue", "create", "mails"]);
    broker.ok(&["queue", "create", "--", "-q"]);
    for (arguments, around, expected) in HINTS {
        let count = if arguments.contains("TEXT") {
            TEXTS.len()
        } else {
            1
        };
        for text in &TEXTS[..count] {
            let filled =
                |line: &str| Vec::from_iter(line.split(' ').map(|word| word.replace("TEXT", text)));
            let mut command = broker.command(&[]);
            let message = said(command.current_dir(dir.path()).args(filled(arguments))).stderr;
            let Some(hint) = between(&message, *around) else {
                panic!("{arguments} has no hint: {message}");
            };
            assert_eq!(
                read_by_shell(dir.path(), hint),
                filled(expected),
                "{message}"
            );
        }
    }
}

#[test]
fn the_hint_for_a_group_with_members_can_be_pasted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["produce", "t", "--value", "v"]);
    let group = format!("-{}", TEXTS[1]);
    let mut member = Running::start(&mut broker.command(&[
        "consume",
        "t",
        "-o",
        "start",
        &format!("--group={group}"),
    ]));
    assert_eq!(member.line().as_deref(), Some("v"));
    for verb in [&["delete", "--yes"][..], &["seek", "--to", "start"]] {
        let message = broker.fails(&[&["group"], verb, &["--", &group]].concat());
        let hint = between(&message, ["`laminarmq group describe ", "`"]).expect(&message);
        assert_eq!(read_by_shell(dir.path(), hint), ["--", &group]);
    }
}

#[test]
fn the_hint_for_a_cancelled_id_can_be_pasted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["queue", "create", "mails"]);
    for id in TEXTS {
        let send = ["queue", "send", "mails", "--value", "v", "--id", id];
        broker.ok(&send);
        said(&mut broker.command(&["queue", "cancel", "mails", "--id", id]));
        let message = said(&mut broker.command(&send)).stderr;
        let around = ["`laminarmq queue cancel mails ", "` frees"];
        let hint = between(&message, around).expect(&message);
        assert_eq!(read_by_shell(dir.path(), hint), ["--free-id", "--id", id]);
    }
}

#[test]
fn the_hint_of_a_recovery_can_be_pasted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "create", "t"]);
    broker.stop();
    let new = TEXTS[1];
    let arguments = ["cluster", "recover", "data", "--data-dir", new, "--yes"];
    let recovered = laminarmq_testkit::commands::run(dir.path(), &arguments);
    let hint = between(&recovered.stdout, ["the broker with `", "`\n"]).expect(&recovered.stderr);
    let words = read_by_shell(dir.path(), hint);
    assert!(words.len() == 4 && words[3].ends_with(new), "{words:?}");
}

#[test]
fn any_text_stays_one_word() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let characters = (1..128).map(char::from).chain(['é', '\u{a0}', '\u{feff}']);
    let mut texts =
        Vec::from_iter(characters.flat_map(|c| [format!("{c}a"), format!("{c}\t{c}1")]));
    texts.extend(["", "~", "*"].map(String::from));
    let line = Vec::from_iter(texts.iter().map(shell_word)).join(" ");
    assert_eq!(read_by_shell(dir.path(), &line), texts);
    let line = format!(
        "{} {}",
        shell_flag("--group", "-a b"),
        shell_operand("-c d")
    );
    assert_eq!(
        read_by_shell(dir.path(), &line),
        ["--group=-a b", "--", "-c d"]
    );
}
