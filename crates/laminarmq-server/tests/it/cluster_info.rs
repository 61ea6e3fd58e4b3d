//! `cluster info` and `cluster connections`.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use laminarmq_kafka::encode_request;
use laminarmq_kafka::messages::ApiVersionsRequest;
use serde_json::{Value, json};

use laminarmq_testkit::commands::broker::Broker;

fn query(broker: &Broker, arguments: &[&str]) -> Value {
    serde_json::from_str(&broker.ok(&[arguments, &["--json"]].concat())).expect("JSON")
}

/// Sends ApiVersions. Returns the bytes of the request and of the response.
fn introduce(stream: &mut TcpStream, client_id: &str) -> [usize; 2] {
    let request = ApiVersionsRequest {
        client_software_name: String::from("library"),
        client_software_version: String::from("1.2"),
    };
    let request = encode_request(3, 1, Some(client_id), &request)
        .expect("a valid request")
        .concat();
    stream.write_all(&request).expect("written");
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a length");
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response).expect("a response");
    [request.len(), length.len() + response.len()]
}

#[test]
fn info_has_the_size_of_the_partitions_and_of_the_disk() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.produce(&["t"], b"one\ntwo\n");
    let node = &query(&broker, &["cluster", "info"])["nodes"][0];
    assert_eq!(
        node["bytes"],
        query(&broker, &["topic", "list"])[0]["bytes"]
    );
    assert!(node["bytes"].as_u64() > Some(0), "{node}");
    let space = rustix::fs::statvfs(dir.path()).unwrap();
    let total = space.f_blocks * space.f_frsize;
    assert_eq!(node["disk_total_bytes"], total);
    assert!(
        (1..=total).contains(&node["disk_free_bytes"].as_u64().unwrap()),
        "{node}"
    );
    let text = broker.ok(&["cluster", "info"]);
    assert!(text.contains(&format!(" {} B ", node["bytes"])), "{text}");
}

#[test]
fn connections_are_listed_with_their_names_and_traffic() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    let mut stream = TcpStream::connect(&broker.address).unwrap();
    let client_id = format!("a\n\x1b[1m{}", "\u{e9}".repeat(10_000));
    introduce(&mut stream, &client_id);
    let [sent, received] = introduce(&mut stream, &client_id);
    let listed = query(&broker, &["cluster", "connections"]);
    let [first, own] = &listed.as_array().unwrap()[..] else {
        panic!("want this connection and that of the command: {listed}");
    };
    let want = json!({
        "node": query(&broker, &["cluster", "info"])["nodes"][0]["node"],
        "peer": stream.local_addr().unwrap(),
        "local": broker.address,
        "listener": null,
        "protocol": first["protocol"],
        "principal": first["principal"],
        "client_id": format!("{}...", &client_id[..252]),
        "software_name": "library",
        "software_version": "1.2",
        "age_seconds": first["age_seconds"].as_u64().unwrap(),
        "idle_seconds": first["idle_seconds"].as_u64().unwrap(),
        "requests": 2,
        "bytes_in": 2 * sent,
        "bytes_out": 2 * received,
    });
    assert_eq!(first, &want);
    assert_eq!(own["client_id"], "laminarmq");
    let text = broker.ok(&["cluster", "connections"]);
    assert!(text.contains(r"a\n\x1b[1m"), "{text}");
}

#[test]
fn a_list_of_several_pages_has_each_connection_once() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    let connect = |number: usize| {
        let mut stream = TcpStream::connect(&broker.address).unwrap();
        introduce(&mut stream, &number.to_string());
        stream
    };
    // A page has 500.
    let streams: Vec<_> = (0..510).map(connect).collect();
    let listed = query(&broker, &["cluster", "connections"]);
    let ids = listed
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["client_id"].as_str().unwrap());
    let numbers: Vec<usize> = ids.filter_map(|id| id.parse().ok()).collect();
    assert_eq!(numbers, (0..streams.len()).collect::<Vec<_>>());
}

#[test]
fn health_names_advertised_addresses_if_only_the_bootstrap_broker_responds() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let closed = laminarmq_testkit::free_addresses(1)[0].to_string();
    let mut serve = laminarmq_testkit::commands::laminarmq(dir.path());
    let broker = Broker::start_with(serve.args(["serve", "--advertise", &closed]), "127.0.0.1:0");
    let error = broker.fails(&["cluster", "health"]);
    assert!(
        error.contains("advertise") && !error.contains("recover"),
        "{error}"
    );
}
