//! `laminarmq user` and `laminarmq acl`.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use laminarmq_testkit::commands::secured::{Machine, Secured};
use laminarmq_testkit::commands::{Said, said, words};

fn run(broker: &Secured, line: &str) -> Said {
    said(&mut broker.command(&words(line)))
}

fn json_of(broker: &Secured, line: &str) -> Value {
    serde_json::from_str(&broker.ok(&words(&format!("{line} --json")))).expect("one value")
}

/// Runs a command of a stranger, who has only the file with the settings.
fn with_settings(broker: &Secured, file: &str, line: &str) -> Said {
    said(
        broker
            .stranger(&words(line))
            .args(["--command-config", file]),
    )
}

#[test]
fn printed_settings_log_in_and_acls_decide() {
    let broker = Secured::start(&[]);
    broker.ok(&words("topic create orders-eu"));
    let file = broker.machine.write("client.properties", "");
    let mut create = broker.command(&words("user create shop"));
    let created = create
        .stdout(File::create(&file).unwrap())
        .output()
        .unwrap();
    let notes = String::from_utf8_lossy(&created.stderr);
    assert!(notes.contains("acl create --principal shop"), "{notes}");
    assert_eq!(
        fs::metadata(&file).unwrap().permissions().mode() & 0o777,
        0o600
    );
    let settings = fs::read_to_string(&file).unwrap();
    assert!(settings.starts_with(&format!("bootstrap.servers={}\n", broker.address())));

    let produce = || with_settings(&broker, &file, "produce orders-eu --value 1");
    assert_eq!(produce().code, Some(1));
    broker.ok(&words(
        "acl create --principal shop --produce --topic-prefix orders",
    ));
    assert_eq!(produce().code, Some(0));
    assert!(
        broker
            .fails(&words("user create shop"))
            .contains("already exists")
    );
    let refusal = |line| broker.fails(&words(line));
    assert!(refusal("user delete shop --yes").contains("--delete-acls"));
    assert!(refusal("user delete shop --keep-acls").contains("--yes"));
    assert_eq!(produce().code, Some(0));

    let deleted = run(&broker, "user delete shop --keep-acls --yes");
    assert!(deleted.stdout.contains("prefixed  orders"), "{deleted:?}");
    assert!(
        deleted.stderr.contains("acl delete --principal shop"),
        "{deleted:?}"
    );
    assert_eq!(produce().code, Some(1));
    assert_eq!(json_of(&broker, "user list").as_array().unwrap().len(), 1);
    assert!(
        broker
            .fails(&words("user password shop"))
            .contains("no user `shop`")
    );
    let password = settings.split('"').nth(3).unwrap();
    assert!(!notes.contains(password) && !broker.stop().1.contains(password));
}

#[test]
fn any_name_and_password_survive_their_settings() {
    let broker = Secured::start(&[]);
    let (name, password) = ("CN=a\"b\\,ö c", " p\\\"';#$=ä😀 ");
    let new = broker
        .machine
        .write("new", format!("\u{feff}{password}\r\n"));
    let set = |verb, more: &[&str]| {
        said(
            broker
                .command(&["user", verb, name, "--new-password-file", &new])
                .args(more),
        )
    };
    assert_eq!(set("create", &["--for", "kcat"]).code, Some(2));
    let created = set("create", &[]);
    assert_eq!(
        created.stdout,
        format!("created user `{name}`\n"),
        "{created:?}"
    );
    let old = broker
        .machine
        .write("old", set("password", &["--for", "java"]).stdout);
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let line = format!("topic list --sasl-mechanism {mechanism}");
        let listed = said(&mut broker.as_user(name, &new, &words(&line)));
        assert_eq!(listed.code, Some(0), "{listed:?}");
    }
    assert_eq!(with_settings(&broker, &old, "topic list").code, Some(0));
    broker.ok(&["user", "password", name]);
    assert_eq!(with_settings(&broker, &old, "topic list").code, Some(1));

    let mistaken = broker.fails(&["user", "create", "other", "--password-file", &new]);
    assert!(mistaken.contains("--new-password-file"), "{mistaken}");
    assert!(
        !broker
            .fails(&words("user create other hunter2"))
            .contains("hunter2")
    );
}

#[test]
fn acls_are_explained_listed_and_deleted() {
    let broker = Secured::start(&[]);
    let create = "acl create --principal User:shop --consume --topic";
    let rejected = broker.fails(&words(&format!("{create} orders*")));
    for advice in ["can never match", "--topic-prefix orders "] {
        assert!(rejected.contains(advice), "{rejected}");
    }
    let created = run(&broker, &format!("{create} payments"));
    assert_eq!(created.code, Some(0), "{created:?}");
    for warning in ["--group", "no user `shop`"] {
        assert!(created.stderr.contains(warning), "{created:?}");
    }
    let explain = || {
        json_of(
            &broker,
            "acl explain --principal shop --operation read --topic orders",
        )
    };
    let command = explain()["command"].as_str().unwrap().to_owned();
    broker.ok(&words(&command)[1..]);
    assert_eq!(
        (&explain()["allowed"], &explain()["acl"]["name"]),
        (&json!(true), &json!("orders"))
    );
    broker.ok(&words(
        "acl create --principal shop --operation all --topic-prefix o --host 127.0.0.0/8 --deny",
    ));
    assert_eq!(
        (&explain()["allowed"], &explain()["acl"]["host"]),
        (&json!(false), &json!("127.0.0.0/8"))
    );

    let count = |flags: &str| {
        json_of(&broker, &format!("acl list{flags}"))
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!(
        ["", " --topic orders", " --topic orders --exact", " --deny"].map(count),
        [4, 2, 1, 1]
    );
    for line in [
        "acl delete --yes",
        "acl delete --principal shop",
        "acl delete --topic other --yes",
    ] {
        broker.fails(&words(line));
    }
    broker.ok(&words("acl delete --all --dry-run"));
    assert_eq!(count(""), 4);
    broker.ok(&words("acl delete --principal shop --yes"));
    assert_eq!(["", " --deny"].map(count), [1, 1]);
    broker.ok(&words("acl delete --principal shop --deny --yes"));
    assert_eq!(count(""), 0);
}

#[test]
fn users_can_be_prepared_without_logins() {
    let broker = Machine::new().serve(&[]);
    let created = run(&broker, "user create shop --for python");
    assert!(
        created.stdout.contains(r#""sasl.username": "shop""#),
        "{created:?}"
    );
    assert!(
        created.stderr.contains("listener without passwords"),
        "{created:?}"
    );
    assert_eq!(json_of(&broker, "user list")[0]["user"], "shop");
    let rejected = broker.fails(&words("acl create --principal shop --produce --topic t"));
    assert!(rejected.contains("--secure"), "{rejected}");
}
