//! The keys of nodes: joins, founders, lost disks, removals, and the adoption by a running cluster.

mod cluster;

use crate::common::pause;
use crate::common::{self, Client, in_time};
use cluster::{Nodes, SECRET, With, host_port, refusal, try_produce};
use laminarmq_broker::control::tokens::{Adoption, TokenInfo, TokenRequest};
use laminarmq_broker::control::{self, ControlError, NodeState, Request};
use laminarmq_broker::{Broker, BrokerConfig, Env, Member, NodeId, RecoveryPlan, RecoveryTarget};
use laminarmq_kafka::ErrorCode;
use laminarmq_security::node::{Greeting, NodeKey, Pass, Verdict};
use laminarmq_security::{Secret, Stream};
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::os::unix::fs::PermissionsExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

fn id(node: i32) -> control::NodeId {
    control::NodeId::new(node).unwrap()
}

fn joining(mut config: BrokerConfig, contact: SocketAddr, node: Option<i32>) -> BrokerConfig {
    let join = config.join.as_mut().unwrap();
    join.contacts = vec![host_port(contact)];
    join.node = node.map(|it| NodeId::new(it).unwrap());
    config
}

async fn plaintext(address: SocketAddr, request: &Request) -> Result<Value, ControlError> {
    let response = control::call(&host_port(address), request).await;
    response.map(|(value, _)| value)
}

async fn assert_closed_to_plaintext(address: SocketAddr) {
    let response = plaintext(address, &Request::Locate).await;
    assert!(
        matches!(response, Err(ControlError::Denied(_))),
        "{response:?}"
    );
}

async fn send_short(stream: &mut Stream, message: &[u8]) {
    stream
        .write_u8(message.len().try_into().unwrap())
        .await
        .unwrap();
    stream.write_all(message).await.unwrap();
    stream.flush().await.unwrap();
}

async fn read_short(stream: &mut Stream) -> Vec<u8> {
    let mut message = vec![0; stream.read_u8().await.unwrap().into()];
    stream.read_exact(&mut message).await.unwrap();
    message
}

async fn read_rest(stream: &mut Stream) -> String {
    let mut rest = Vec::new();
    let _ = in_time("the end", stream.read_to_end(&mut rest)).await;
    String::from_utf8_lossy(&rest).into_owned()
}

/// Connects to the port for nodes, for a link of node `link_from`, or for a request if that is 0.
async fn greet(
    address: SocketAddr,
    key: &NodeKey,
    link_from: u32,
    token: Option<&Secret>,
) -> (Verdict, Stream) {
    let socket = TcpStream::connect(address).await.unwrap();
    let mut channel = key.connect(socket).await.unwrap();
    let prove = |it| Pass::from_token(it).unwrap().prove(&channel.binding);
    let greeting = Greeting {
        link_from: NonZeroU32::new(link_from),
        proofs: token.map(prove).into_iter().collect(),
    };
    send_short(&mut channel.stream, &greeting.encode()).await;
    let verdict = Verdict::decode(&read_short(&mut channel.stream).await);
    (verdict.unwrap(), channel.stream)
}

fn key_of(nodes: &Nodes, node: i32) -> NodeKey {
    let path = nodes.directory(node).join("security/node.key");
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
    NodeKey::from_text(&Secret::read(&path).unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_valid_token_admits_a_node() {
    let mut nodes = Nodes::founded(1, With::NoPass).await;
    let (token, foreign) = (nodes.token().await, Pass::generate().1);
    let (revoked, revoked_id) = nodes.token_for(3_600_000).await;
    nodes.revoke(revoked_id).await;
    let (expired, _) = nodes.token_for(1).await;
    let valid = || nodes.config(2, With::Token(&token));
    for (with, contact, error) in [
        (With::NoPass, nodes.node_port(1), "cluster token"),
        (With::Plaintext, nodes.node_port(1), "--secure"),
        (With::Plaintext, nodes.tls_port(1), "--secure"),
        (With::Token(&foreign), nodes.node_port(1), "does not know"),
        (With::Token(&revoked), nodes.node_port(1), "revoked"),
        (With::Token(&expired), nodes.node_port(1), "has expired"),
        (With::Token(&token), nodes.client_port(1), "port for nodes"),
        (With::Token(&token), nodes.tls_port(1), "port for nodes"),
    ] {
        let config = joining(nodes.config(2, with), contact, None);
        assert_has(&refusal(config).await, error);
    }
    nodes.start_configs(vec![valid()]).await;
    assert_eq!(Vec::from_iter(nodes.running.keys()), [&1, &2]);
    nodes.assert_linked("t").await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_port_for_nodes_serves_nothing_before_the_proof() {
    let mut nodes = Nodes::founded(1, With::NoPass).await;
    let (port, token, key) = (nodes.node_port(1), nodes.token().await, NodeKey::generate());
    let cluster_id = nodes.running[&1].cluster_id().to_owned();
    let join = Request::Join {
        node: None,
        address: "127.0.0.1:1".to_owned(),
        directory: "d".to_owned(),
        level: None,
    };
    for request in [Request::Locate, Request::Describe, Request::Health, join] {
        match plaintext(port, &request).await {
            Err(ControlError::Denied(text)) => assert!(!text.contains(&cluster_id)),
            other => panic!("{request:?}: {other:?}"),
        }
    }
    for (link_from, token) in [(0, None), (2, None), (2, Some(&token))] {
        let (verdict, mut stream) = greet(port, &key, link_from, token).await;
        assert_eq!(verdict, Verdict::Unknown);
        assert_eq!(read_rest(&mut stream).await, "");
    }
    for (request, response) in [("Describe", cluster_id.as_str()), ("Disk", "Denied")] {
        let (_, mut stream) = greet(port, &key, 0, Some(&token)).await;
        let request = format!(r#"{{"Control":"{request}"}}"#);
        stream
            .write_u32(request.len().try_into().unwrap())
            .await
            .unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        assert_has(&read_rest(&mut stream).await, response);
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_sends_nothing_to_a_cluster_that_does_not_know_its_token() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (nodes, token) = (Nodes::new(0), Pass::generate().1);
    let config = nodes.config(2, With::Token(&token));
    let config = joining(config, listener.local_addr().unwrap(), None);
    let impostor = async {
        loop {
            let socket = listener.accept().await.unwrap().0;
            let mut stream = NodeKey::generate().accept(socket).await.unwrap().stream;
            read_short(&mut stream).await;
            send_short(&mut stream, &Verdict::Accepted(None).encode()).await;
            assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0);
        }
    };
    tokio::select! {
        error = refusal(config) => assert_has(&error, "neither a registered key"),
        () = impostor => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn founders_need_the_same_secret_and_only_once() {
    let mut nodes = Nodes::new(3);
    assert_has(
        &refusal(nodes.config(1, With::NoPass)).await,
        "--cluster-secret-file",
    );
    assert_has(
        &refusal(nodes.config(1, With::Secret("short"))).await,
        "24 characters",
    );
    let waiting = [1, 2].map(|it| tokio::spawn(Broker::start(nodes.config(it, SECRET))));
    let other = With::Secret("another secret of 24 characters or more");
    assert_has(
        &refusal(nodes.config(3, other)).await,
        "same --cluster-secret-file",
    );
    assert_has(
        &refusal(nodes.config(3, With::Plaintext)).await,
        "the cluster is secured",
    );
    nodes.start(&[3], SECRET).await;
    for (node, started) in (1..).zip(waiting) {
        let started = in_time("the start", started).await.unwrap();
        nodes.running.insert(node, started.unwrap());
    }
    nodes.until_adoption(Adoption::Complete).await;
    nodes.assert_linked("t").await;

    nodes.stop_all().await;
    nodes.start(&[1, 2, 3], With::NoPass).await;
    nodes.assert_linked("u").await;
    nodes.stop_all().await;
}

/// Node 3 has a list of three, and starts while the two founders are down.
async fn join_cluster_that_is_down(with: With<'_>, cluster_id: impl Fn(&Nodes) -> Option<String>) {
    let mut nodes = Nodes::founded(2, with).await;
    nodes.assert_linked("t").await;
    nodes.stop_all().await;

    let mut config = nodes.config(3, with);
    let mut list = nodes.config(1, with).cluster.unwrap();
    list.node = NodeId::new(3).unwrap();
    list.members.push(Member {
        node: list.node,
        peer: host_port(nodes.node_port(3)),
    });
    list.cluster_id = cluster_id(&nodes);
    config.join = None;
    config.cluster = Some(list);
    let waiting = tokio::spawn(Broker::start(config));
    in_time("the port of node 3", async {
        while TcpStream::connect(nodes.node_port(3)).await.is_err() {
            pause().await;
        }
    })
    .await;

    nodes.start(&[1, 2], with).await;
    let joined = in_time("the start", waiting).await.unwrap().unwrap();
    assert_eq!(joined.cluster_id(), nodes.cluster_id);
    nodes.running.insert(3, joined);
    nodes.assert_linked("u").await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_joins_a_cluster_that_was_down_at_its_start() {
    tokio::join!(
        join_cluster_that_is_down(With::Plaintext, |_| None),
        join_cluster_that_is_down(With::Plaintext, |it| Some(it.cluster_id.clone())),
        join_cluster_that_is_down(SECRET, |_| None),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_does_not_take_the_id_of_a_running_node() {
    let mut nodes = Nodes::founded(3, SECRET).await;
    let token = nodes.token().await;
    let leader = nodes.metadata_leader().await;
    let (follower, contact) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let rival = |process, node| {
        let config = nodes.config(process, With::Token(&token));
        refusal(joining(config, nodes.node_port(contact), Some(node)))
    };
    let (of_leader, of_follower) = tokio::join!(rival(4, leader), rival(5, follower));
    assert_has(&of_leader, "another process");
    assert_has(&of_follower, "another process");
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_disk_needs_a_pass_and_ends_the_old_key() {
    let mut nodes = Nodes::founded(3, SECRET).await;
    let token = nodes.token().await;
    nodes.stop(&[3]).await;
    let (old_key, old) = (key_of(&nodes, 3), nodes.home.path().join("old"));
    fs::rename(nodes.directory(3), &old).unwrap();
    nodes.start(&[3], With::Token(&token)).await;
    nodes.assert_linked("t").await;
    let (verdict, _) = greet(nodes.node_port(1), &old_key, 3, None).await;
    assert!(matches!(verdict, Verdict::Replaced(_)), "{verdict:?}");

    nodes.stop(&[3]).await;
    fs::remove_dir_all(nodes.directory(3)).unwrap();
    fs::rename(&old, nodes.directory(3)).unwrap();
    assert_has(&refusal(nodes.config(3, With::NoPass)).await, "another key");
    nodes.start(&[3], SECRET).await;
    nodes.assert_linked("u").await;

    nodes.stop(&[3]).await;
    fs::remove_dir_all(nodes.directory(3)).unwrap();
    let passes: Vec<TokenInfo> = nodes.call(Request::Token(TokenRequest::List)).await;
    nodes.revoke(passes[1].id.clone()).await;
    assert_has(&refusal(nodes.config(3, SECRET)).await, "revoked");
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_stops_and_does_not_return() {
    let mut nodes = Nodes::founded(1, SECRET).await;
    nodes.start(&[2], SECRET).await;
    let (key, state) = (key_of(&nodes, 2), NodeState::Leaving);
    nodes
        .call::<()>(Request::SetState { node: id(2), state })
        .await;
    let removed = nodes.running.remove(&2).unwrap();
    assert_has(
        &in_time("the removal", removed.failed()).await.to_string(),
        "was removed",
    );
    removed.shutdown().await.unwrap_err();
    assert_has(&refusal(nodes.config(2, SECRET)).await, "was removed");
    fs::remove_dir_all(nodes.directory(2)).unwrap();
    let again = joining(nodes.config(2, SECRET), nodes.node_port(1), Some(2));
    assert_has(&refusal(again).await, "was removed");
    for link_from in [0, 2] {
        assert_eq!(
            greet(nodes.node_port(1), &key, link_from, None).await.0,
            Verdict::Removed
        );
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_down_learns_the_new_keys() {
    let mut nodes = Nodes::founded(3, SECRET).await;
    nodes.until_adoption(Adoption::Complete).await;
    nodes.stop(&[3]).await;
    let token = nodes.token().await;
    nodes.start(&[4], With::Token(&token)).await;
    nodes.start(&[3], With::NoPass).await;
    nodes.assert_linked("t").await;

    // As if each other node had lost its disk meanwhile.
    nodes.stop(&[3]).await;
    let path = nodes.directory(3).join("security/node-keys.json");
    let mut saved: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    saved["keys"]["book"]["revision"] = 1.into();
    for node in ["1", "2", "4"] {
        saved["keys"]["book"]["keys"][node] = node.repeat(64).into();
    }
    fs::write(&path, saved.to_string()).unwrap();
    nodes.start(&[3], With::Token(&token)).await;
    nodes.assert_linked("u").await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_gets_new_keys_with_the_secret() {
    let mut old = Nodes::founded(1, With::NoPass).await;
    old.stop_all().await;
    let mut nodes = Nodes::new(2);
    let target = RecoveryTarget {
        directory: old.home.path().join("recovered"),
        nodes: [1, 2].map(|it| NodeId::new(it).unwrap()).into(),
    };
    let directories = target.directories();
    let plan = RecoveryPlan::prepare(&[old.directory(1)], target, Env::system(), &|_| {}).unwrap();
    plan.write(&|_| {}).unwrap();
    for (node, path) in directories {
        fs::rename(path, nodes.directory(node.get())).unwrap();
    }
    nodes.cluster_id = plan.cluster_id().to_owned();
    assert_has(
        &refusal(nodes.config(1, With::NoPass)).await,
        "--cluster-secret-file",
    );
    let first = tokio::spawn(Broker::start(nodes.config(1, SECRET)));
    while TcpStream::connect(nodes.node_port(1)).await.is_err() && !first.is_finished() {
        pause().await;
    }
    assert_closed_to_plaintext(nodes.node_port(1)).await;
    nodes.start(&[2], SECRET).await;
    nodes
        .running
        .insert(1, in_time("the start", first).await.unwrap().unwrap());
    nodes.until_adoption(Adoption::Complete).await;
    nodes.stop_all().await;
}

/// Produces until the receiver is dropped, and publishes the acknowledged values.
async fn keep_producing(addresses: [SocketAddr; 3], acknowledged: watch::Sender<Vec<String>>) {
    let mut at = 0;
    for number in (0..).take_while(|_| !acknowledged.is_closed()) {
        if try_produce(addresses[at], number.to_string()).await {
            acknowledged.send_modify(|it| it.push(number.to_string()));
        } else {
            at = (at + 1) % addresses.len();
        }
        pause().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_adopts_keys_and_no_restart_undoes_it() {
    let mut nodes = Nodes::founded(3, With::Plaintext).await;
    nodes.assert_linked("t").await;
    nodes.call::<Value>(Request::Describe).await;
    let foreign = Pass::generate().1;
    assert_has(
        &refusal(nodes.config(4, With::Token(&foreign))).await,
        "is not secured",
    );
    let token = nodes.token().await;
    let (sender, mut acknowledged) = watch::channel(Vec::new());
    let producer = tokio::spawn(keep_producing(
        [1, 2, 3].map(|it| nodes.client_port(it)),
        sender,
    ));
    for node in 1..=3 {
        nodes.stop(&[node]).await;
        nodes.start(&[node], With::Token(&token)).await;
        let before = acknowledged.borrow().len();
        in_time("writes", acknowledged.wait_for(|it| it.len() > before + 2))
            .await
            .unwrap();
        nodes.assert_linked(&format!("after-{node}")).await;
        if node < 3 {
            nodes
                .until_adoption(Adoption::Incomplete((node + 1..=3).map(id).collect()))
                .await;
            plaintext(nodes.node_port(node), &Request::Describe)
                .await
                .unwrap();
            let denied = plaintext(nodes.node_port(node), &Request::Health).await;
            assert!(matches!(denied, Err(ControlError::Denied(_))), "{denied:?}");
        }
    }
    nodes.until_adoption(Adoption::Complete).await;
    let written = acknowledged.borrow().clone();
    drop(acknowledged);
    producer.await.unwrap();

    nodes.stop_all().await;
    nodes.start(&[1, 2, 3], With::Plaintext).await;
    nodes.assert_linked("plain").await;
    for node in 1..=3 {
        assert_closed_to_plaintext(nodes.node_port(node)).await;
    }
    in_time("the records", async {
        for node in (1..=3).cycle() {
            let mut client = Client::connect(nodes.client_port(node)).await;
            let read = client.fetch("t", 0, 0).await;
            if read.error_code == ErrorCode::NONE {
                let values = common::values(&read);
                if written.iter().all(|it| values.contains(it)) {
                    return;
                }
            }
            pause().await;
        }
    })
    .await;
    nodes.stop(&[3]).await;
    fs::remove_dir_all(nodes.directory(3).join("security")).unwrap();
    assert_has(
        &refusal(nodes.config(3, With::Plaintext)).await,
        "the cluster is secured",
    );
    nodes.start(&[3], With::Token(&token)).await;
    nodes.stop_all().await;
}
