//! ACLs for commands, for forwarded requests, and on the port for nodes.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;

use laminarmq_broker::control::tokens::TokenRequest;
use laminarmq_broker::control::{ControlError, NodeId, NodeState, Request};
use laminarmq_testkit::free_port_block;
use serde_json::Value;

use laminarmq_testkit::commands::secured::{Machine, Secured};
use laminarmq_testkit::commands::{ok, said, words};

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
        level: None,
    };
    let others = [
        join,
        Request::SetState { node, state },
        Request::Health,
        Request::Token(TokenRequest::List),
    ];
    for request in others {
        assert!(is_denied(&second_port, &request), "{request:?}");
    }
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
