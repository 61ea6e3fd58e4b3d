//! ACLs for commands, for forwarded requests, and on the port for nodes.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use laminarmq_broker::control::tokens::TokenRequest;
use laminarmq_broker::control::{ControlError, NodeId, NodeState, Request};
use laminarmq_testkit::{Deadline, eventually, free_port_block};
use serde_json::Value;

use super::common::{Machine, Secured};
use crate::common::broker::Broker;
use crate::common::{Said, said};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[track_caller]
fn ok(command: &mut Command) -> String {
    let Said {
        code,
        stdout,
        stderr,
    } = said(command);
    assert_eq!(code, Some(0), "{command:?}: {stderr}");
    stdout
}

#[test]
fn everyday_commands_need_only_acls_for_topics_and_groups() {
    let broker = Secured::start(&[]);
    let password = broker.machine.write("shop", "the password of shop");
    broker.ok(&["user", "create", "shop", "--new-password-file", &password]);
    broker.ok(&words(
        "acl create --principal shop --produce --consume --topic orders --group g",
    ));
    broker.ok(&words("topic create secret"));
    let shop = |line| broker.as_user("shop", &password, &words(line));
    let input = || File::open(broker.machine.write("input", "x\n")).expect("written");

    ok(&mut shop("topic create orders"));
    ok(shop("produce orders").stdin(input()));
    assert_eq!(ok(&mut shop("consume orders -o start -e")), "x\n");
    assert_eq!(ok(&mut shop("consume orders -g g -o start -e")), "x\n");
    for line in ["topic list", "topic describe orders", "group describe g"] {
        let output = ok(&mut shop(line));
        assert!(
            output.contains("orders") && !output.contains("secret"),
            "{output}"
        );
    }
    assert!(ok(&mut shop("group list")).contains('g'));
    for line in ["produce secret", "consume secret -e", "cluster connections"] {
        let failed = said(shop(line).stdin(input()));
        assert_eq!((failed.code, &*failed.stdout), (Some(1), ""), "{failed:?}");
    }
}

fn is_denied(node_port: &str, request: &Request) -> bool {
    let mut stream = TcpStream::connect(node_port).expect("the port is open");
    stream.write_all(&request.encode()).expect("it reads");
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a response");
    let frame = stream.take(u32::from_be_bytes(length).into());
    let response: Result<Value, ControlError> = serde_json::from_reader(frame).expect("JSON");
    matches!(response, Err(ControlError::Denied(_)))
}

#[test]
fn secured_node_serves_plain_nodes_only_locate_and_describe() {
    let port = free_port_block(2);
    let [first_port, second_port] = [port, port + 1].map(|it| format!("127.0.0.1:{it}"));
    let first = Machine::new().serve(&["--cluster-listen", &first_port]);
    let flags = ["--cluster-listen", &second_port, "--join", &first_port];
    let second = Machine::new().serve(&flags);
    let token = first.ok(&["cluster", "token"]);
    let (machine, _) = second.stop();
    let token = machine.write("token", token);
    // Not even this mode opens the port.
    let secure = words("--security sasl_plaintext --acl-mode log --join-token-file");
    let _second = machine.serve(&[&flags[..], &secure, &[&token]].concat());

    for request in [Request::Locate, Request::Describe] {
        assert!(!is_denied(&second_port, &request), "{request:?}");
    }
    let (node, state) = (NodeId::new(1).expect("positive"), NodeState::Leaving);
    let join = Request::Join {
        node: None,
        address: "127.0.0.1:1".to_owned(),
        directory: "d".to_owned(),
    };
    let others = [
        join,
        Request::SetState { node, state },
        Request::Disk,
        Request::Token(TokenRequest::List),
    ];
    for request in others {
        assert!(is_denied(&second_port, &request), "{request:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn node_with_a_hung_disk_forwards_requests_for_their_users() {
    use crate::hung_disk::{Fault, traced};

    let machine = Machine::new();
    let password = machine.write("password", "the password of both");
    let node_port = format!("127.0.0.1:{}", free_port_block(1));
    let flags = words("--security sasl_plaintext --flush-threads 1 --rebalance-delay none");
    let mut serve = traced(machine.path(), "fdatasync");
    serve.env("XDG_STATE_HOME", "/dev/null");
    serve
        .args(words("serve --http off --shards 2"))
        .args(&flags);
    serve.args([
        "--cluster-listen",
        &node_port,
        "--admin-password-file",
        &password,
    ]);
    let first = Broker::start_with(&mut serve, "127.0.0.1:0");
    let _fault = Fault::of(&first);
    let command = |user: &str, line: &str| {
        let mut command = first.command(&words(line));
        command.args(["--security", "sasl_plaintext", "--user", user]);
        command.args(["--password-file", &password]);
        command
    };
    let admin = |line| ok(&mut command("admin", line));
    let token = machine.write("token", admin("cluster token"));
    let joining = [
        "--cluster-listen",
        "127.0.0.1:0",
        "--join",
        &node_port,
        "--join-token-file",
        &token,
    ];
    let _others = [(); 2].map(|()| Machine::new().serve(&[&flags[..], &joining].concat()));
    let health = || {
        let output = said(&mut command("admin", "cluster health --json")).stdout;
        serde_json::from_str::<Value>(&output).unwrap_or_default()
    };
    let until = |what, condition: &dyn Fn() -> bool| {
        eventually(what, Deadline::seconds(90), || condition().then_some(()));
    };
    until("three voters", &|| health()["nodes_that_may_stop"][2] == 3);
    ok(command("admin", "user create shop").args(["--new-password-file", &password]));
    admin("acl create --principal shop --produce --topic mine --host 127.0.0.1");
    admin("topic create t -p 1 -r 3");
    let input = machine.write("input", "x\n");
    until("the report", &|| {
        said(command("admin", "produce t").stdin(File::open(&input).expect("written")));
        health()["slow_disks"][0]["state"] == "hung"
    });

    until("a new topic", &|| {
        said(&mut command("shop", "topic create mine -r 2"));
        said(&mut command("shop", "topic list"))
            .stdout
            .contains("mine")
    });
    assert_eq!(
        said(&mut command("shop", "topic create other")).code,
        Some(1)
    );
    let count = |user| {
        let topics: Value =
            serde_json::from_str(&ok(&mut command(user, "topic list --json"))).expect("JSON");
        topics.as_array().expect("a list").len()
    };
    assert_eq!((count("shop"), count("admin")), (1, 2));
}

#[test]
fn senders_and_workers_of_a_queue_need_the_acls_of_producers_and_consumers() {
    let broker = Secured::start(&[]);
    let password = broker.machine.write("both", "the password of both");
    for user in ["shop", "mailer"] {
        broker.ok(&["user", "create", user, "--new-password-file", &password]);
    }
    broker.ok(&words(
        "acl create --principal shop --produce --topic mails",
    ));
    broker.ok(&words(
        "acl create --principal mailer --consume --topic mails --group mails",
    ));
    let as_user = |user, line| broker.as_user(user, &password, &words(line));
    let (send, work) = ("queue send mails --value x", "queue work mails -e");
    // This user may create the topic.
    let missing = said(&mut as_user("shop", send));
    assert!(missing.stderr.contains("there is no queue"), "{missing:?}");
    broker.ok(&words("queue create mails"));

    ok(&mut as_user("shop", send));
    for denied in [
        &mut as_user("mailer", send),
        &mut as_user("mailer", "queue purge mails --yes"),
        &mut as_user("shop", "queue peek mails"),
        as_user("shop", work).args(["--", "cat"]),
    ] {
        assert_eq!(said(denied).code, Some(1), "{denied:?}");
    }
    assert_eq!(ok(as_user("mailer", work).args(["--", "cat"])), "x");
}
