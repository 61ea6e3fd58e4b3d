//! The HTTP API and the console.

use laminarmq_testkit::commands::http;
use serde_json::{Value, json};

use super::Node;

#[test]
fn records_are_the_same_over_http_and_kafkas_protocol() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::start(dir.path(), &[]);
    let stored = node.ok("POST /v1/topics/orders/records?key=a", &json!({"id": 7}));
    assert_eq!(stored, json!({"partition": 0, "offset": 0}));
    node.broker.produce(&["orders", "-k", "b"], b"paid\n");
    drop(node);

    let node = Node::start(dir.path(), &[]);
    assert_eq!(
        node.broker.all("orders", "%k %v\n"),
        "a {\"id\":7}\nb paid\n"
    );
    let page = node.ok("GET /v1/topics/orders/records?offset=start", &Value::Null);
    assert_eq!(page["records"][0]["key"], "a");
    assert_eq!(page["records"][1]["value"], "paid");
    assert_eq!(node.call("GET /v1/topics/missing", &Value::Null).0, 404);
}

#[test]
fn lease_of_a_job_outlasts_a_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::start(dir.path(), &[]);
    node.ok(
        "POST /v1/queues",
        &json!({"name": "mails", "partitions": 1, "lease": 600}),
    );
    node.run("queue send mails --value first");
    node.run("queue send mails --value second");
    let receive = "POST /v1/queues/mails/receive?limit=1&wait=50";
    let held = node.ok(receive, &Value::Null)["jobs"][0].take();
    assert_eq!(held["value"], "first");
    drop(node);

    let node = Node::start(dir.path(), &[]);
    assert_eq!(node.ok(receive, &Value::Null)["jobs"][0]["value"], "second");
    let outcomes = json!({"outcomes": [{"receipt": held["receipt"], "outcome": "accept"}]});
    assert_eq!(
        node.ok("POST /v1/queues/mails/outcomes", &outcomes),
        json!({"failures": []})
    );
}

#[test]
fn binary_has_the_console_and_the_description_of_the_api() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::start(dir.path(), &[]);
    for (request_line, content) in [("GET /", "<script"), ("GET /console/api.js", "fetch(")] {
        let response = http::send(node.http_port, request_line, None);
        assert!(
            response.status == 200 && response.body.contains(content),
            "{response:?}"
        );
    }
    let description = node.ok("GET /openapi.json", &Value::Null);
    assert!(
        description["paths"]["/v1/topics"].is_object(),
        "{description}"
    );
}
