//! Tests with nodes that are slow, unresponsive or misconfigured.

use super::super::addresses::Dialer;
use super::super::handshake::{HandshakeError, Reason};
use super::super::outgoing::{LinkError, Outgoing};
use super::super::runs_older_program;
use super::*;
use crate::limits::{PEER_CONNECT_WAIT_MAX, PEER_HELLO_WAIT_MAX};
use tokio::time::Instant;

async fn open(
    address: &HostPort,
    us: &Identity,
    to: NodeId,
    lane: Lane,
) -> Result<Outgoing, LinkError> {
    Dialer::default().open(address, us, to, lane).await
}

#[tokio::test]
async fn wrong_cluster_or_node_is_rejected_with_a_hint() {
    let b = node(2).await;
    let refused =
        async |us: Identity, to: i32| match open(&b.address, &us, id(to), Lane::Live).await {
            Err(LinkError::Refused(refusal)) => (refusal.reason, refusal.text),
            other => panic!("{other:?}"),
        };
    let (reason, text) = refused(identity(1, "another-cluster"), 2).await;
    assert_eq!(reason, Reason::Cluster);
    assert!(
        text.contains("another-cluster") && text.contains(CLUSTER),
        "{text}"
    );
    assert!(text.contains("correct the address"), "{text}");
    let (reason, text) = refused(identity(1, CLUSTER), 3).await;
    assert_eq!(reason, Reason::Node);
    assert!(
        text.starts_with("this is node 2, not node 3: correct"),
        "{text}"
    );
    let (reason, text) = refused(identity(2, CLUSTER), 2).await;
    assert_eq!(reason, Reason::SameNode);
    assert!(text.contains("copies of one data directory"), "{text}");
    assert_eq!(b.counts(id(1)).links_accepted, 0);
    open(&b.address, &identity(1, CLUSTER), id(2), Lane::Live)
        .await
        .unwrap();

    // A misconfigured node keeps retrying, and delivers no messages to the other.
    let a = node_with(1, 0, "another-cluster", quick()).await;
    a.peers.set_nodes([(b.id, b.address.clone())].into());
    until(|| a.counts(b.id).dials_failed > 4).await;
    assert_eq!(a.counts(b.id).links_opened, 0);
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    until(|| a.unreachable_reports() >= 1).await;
    assert_eq!(b.received_len(), 0);
}

#[tokio::test]
async fn incompatible_protocol_versions_are_rejected() {
    let b = node(2).await;
    let answer = async |versions| {
        let mut raw = Raw::connect(&b).await;
        let mut hello = Hello::new(&identity(1, CLUSTER), b.id, Lane::Live);
        hello.versions = versions;
        raw.write(&hello_frame(&hello)).await;
        raw.next().await.expect("an answer")
    };
    for versions in [(2, 3), (0, 0), (2, 1)] {
        let frame = answer(versions).await;
        assert_eq!(frame.kind, FrameKind::Refusal, "{versions:?}");
        let refusal = HandshakeError::decode(frame.body).unwrap();
        assert_eq!(refusal.reason, Reason::Version);
        assert!(refusal.text.ends_with("upgrade the older one"), "{refusal}");
    }
    for versions in [(1, 1), (0, 1), (1, 9)] {
        assert_eq!(
            answer(versions).await.kind,
            FrameKind::Hello,
            "{versions:?}"
        );
    }
}

/// Nodes with an older program would stop at data that the cluster may have written.
#[tokio::test]
async fn a_node_below_the_feature_level_of_the_cluster_is_rejected() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let supported = FeatureLevel::SUPPORTED.0;
    assert_eq!(a.peers.feature_level(b.id), Some(supported));
    a.peers.require_level(supported);
    a.peers.require_level(99);
    until(|| a.counts(b.id).dials_failed > 1).await;
    until(|| !a.peers.is_connected(b.id)).await;
    b.peers.set_nodes([(a.id, a.address.clone())].into());
    until(|| !b.peers.rejections().is_empty()).await;
    let rejection = b.peers.rejections().remove(0);
    assert!(rejection.by == a.id && !rejection.was_accepted);
    let text = rejection.reason;
    assert!(
        text.contains("level 99") && text.contains(&format!("up to {supported}")),
        "{text}"
    );
}

#[test]
fn old_program_is_rejected_permanently_only_if_the_cluster_is_known_to_be_newer() {
    let old = Identity {
        feature_level: FeatureLevel::PREVIOUS.0 - 1,
        ..identity(2, CLUSTER)
    };
    let hello = Hello::new(&old, id(1), Lane::Live);
    for (level, reason, older) in [
        (0, Reason::Busy, Some(&old.node)),
        (old.feature_level, Reason::Busy, Some(&old.node)),
        (FeatureLevel::PREVIOUS.0, Reason::Version, None),
    ] {
        let us = Identity {
            required_level: Arc::new(level.into()),
            ..identity(1, CLUSTER)
        };
        assert_eq!(hello.check(&us).unwrap_err().reason, reason);
        assert_eq!(us.older_node.get(), older);
    }
}

/// It passes the handshake, and yet its data may be below its highest level.
#[tokio::test]
async fn previous_release_counts_as_an_older_program() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let meta = serde_json::json!({ "version": 1, "cluster_id": CLUSTER, "node_id": 1 });
    let meta = serde_json::from_value(meta).unwrap();
    let env = Env::system();
    let trust = Arc::new(Trust::plain(env.clone()));
    let asking = runs_older_program(&meta, &trust, &env, (id(2), &address));
    let (is_older, _raw) = tokio::join!(asking, Raw::accept(&listener, 2));
    assert!(is_older);
}

#[tokio::test]
async fn connecting_node_verifies_node_id() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let us = identity(1, CLUSTER);
    let opening = open(&address, &us, id(2), Lane::Live);
    let (opened, _raw) = tokio::join!(opening, Raw::accept(&listener, 3));
    let error = opened.unwrap_err().to_string();
    assert_eq!(error, "wrong node: it is node 3, not node 2");
}

/// An address that accepts connections and never responds, like a firewall or a host that hangs.
#[tokio::test(start_paused = true)]
async fn unresponsive_address_delays_connections_only_once() {
    let bind = || TcpListener::bind("127.0.0.1:0");
    let (silent, listener) = (bind().await.unwrap(), bind().await.unwrap());
    let found = [&silent, &listener].map(|socket| socket.local_addr().unwrap());
    let us = identity(1, CLUSTER);
    let mut dialer = Dialer::default();
    let began = Instant::now();
    for _ in 0..3 {
        let opening = dialer.open_one_of(found.to_vec(), &us, id(2), Lane::Live);
        let (opened, _raw) = tokio::join!(opening, Raw::accept(&listener, 2));
        opened.unwrap();
        assert!(began.elapsed() <= PEER_HELLO_WAIT_MAX + PEER_CONNECT_WAIT_MAX);
    }
    assert!(began.elapsed() >= PEER_HELLO_WAIT_MAX);
    let opening = dialer.open_one_of(vec![found[0]; 2], &us, id(2), Lane::Live);
    let error = opening.await.unwrap_err().to_string();
    assert_eq!(error.matches(&found[0].to_string()).count(), 2, "{error}");
}

/// The fields of the handshake message have the same position in all versions.
#[test]
fn handshake_encoding_is_stable() {
    let mut body = GatherWriter::new();
    let us = Identity {
        feature_level: 25,
        ..identity(258, "abc")
    };
    Hello::new(&us, id(3), Lane::Bulk).encode(&mut body);
    let bytes = body.take().concat();
    #[rustfmt::skip]
    let golden = [
        b'L', b'M', b'Q', b'-', b'P', b'E', b'E', b'R', 1, 0, 1, 0, 25, 0,
        2, 1, 0, 0, 3, 0, 0, 0, 1, 3, 0, b'a', b'b', b'c',
        9, 0, 0, 0, 0, 0, 0, 0, 1, 0, b'd',
    ];
    assert_eq!(bytes, golden);
    let hello = Hello::decode(bytes.clone().into()).unwrap();
    let process = identity(258, "abc").process.lock().unwrap().clone();
    assert_eq!(hello.process, Some(process));
    // The first version ended after the cluster id.
    const FIRST_VERSION: usize = 28;
    for end in 0..bytes.len() {
        let read = Hello::decode(bytes[..end].to_vec().into());
        let first = Hello {
            process: None,
            ..hello.clone()
        };
        assert_eq!(read, (end >= FIRST_VERSION).then_some(first), "{end}");
    }
    // Additional fields of a later version.
    let later = [&bytes[..], b"more"].concat();
    assert_eq!(Hello::decode(later.into()), Some(hello));
}

#[tokio::test]
async fn stalled_node_does_not_delay_others() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let limits = PeerLimits {
        queue_len: 100,
        queue_bytes: 1 << 20,
        stall: Duration::from_millis(300),
        ..quick()
    };
    let a = node_with(1, 0, CLUSTER, limits).await;
    let b = node(2).await;
    a.peers
        .set_nodes([(id(9), address), (b.id, b.address.clone())].into());
    let silent = (
        Raw::accept(&listener, 9).await,
        Raw::accept(&listener, 9).await,
    );
    until(|| a.counts(id(9)).links_opened == 2 && a.counts(b.id).links_opened == 2).await;
    // Fills the window, then the queue.
    let mut index = 0;
    while a.counts(id(9)).messages_dropped < 50 {
        for _ in 0..10 {
            index += 1;
            a.peers.send(id(9), append(Lane::Live, index, 100_000));
        }
        tokio::task::yield_now().await;
        assert!(index < 10_000, "the queue has no bound");
    }
    until(|| a.unreachable_reports() >= 1).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    until(|| b.received_len() == 1).await;
    // The connection times out, its queued messages are dropped, and a new one is opened.
    let again = Raw::accept(&listener, 9).await;
    until(|| a.counts(id(9)).links_opened == 3).await;
    let counts = a.counts(id(9));
    assert!(counts.messages_dropped > 50 && counts.messages_dropped < index);
    drop((silent, again));
}

#[tokio::test]
async fn node_is_reported_down_once_if_it_cannot_be_reached_again() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let a = node(1).await;
    a.peers.set_nodes([(id(9), address)].into());
    let links = async || {
        (
            Raw::accept(&listener, 9).await,
            Raw::accept(&listener, 9).await,
        )
    };
    drop(links().await);
    let second = links().await;
    until(|| a.counts(id(9)).links_opened == 4).await;
    assert_eq!(*a.inbox.down.lock().unwrap(), []);
    drop(listener);
    drop(second);
    until(|| !a.inbox.down.lock().unwrap().is_empty()).await;
    let failed = a.counts(id(9)).dials_failed;
    until(|| a.counts(id(9)).dials_failed > failed + 4).await;
    assert_eq!(*a.inbox.down.lock().unwrap(), [id(9)]);
}

/// A host that has failed: the socket buffers accept data, and no ping is answered.
#[tokio::test]
async fn connection_with_unanswered_pings_is_closed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let limits = PeerLimits {
        ping_interval: Duration::from_millis(20),
        ..quick()
    };
    let a = node_with(1, 0, CLUSTER, limits).await;
    let b = node(2).await;
    a.peers
        .set_nodes([(id(9), address), (b.id, b.address.clone())].into());
    let silent = (
        Raw::accept(&listener, 9).await,
        Raw::accept(&listener, 9).await,
    );
    let again = (
        Raw::accept(&listener, 9).await,
        Raw::accept(&listener, 9).await,
    );
    until(|| a.counts(id(9)).links_opened == 4).await;
    // The connection to a node that responds is kept.
    assert_eq!(a.counts(b.id).links_opened, 2);
    assert!(b.counts(a.id).frames_received > 4);
    drop((silent, again));
}

#[tokio::test]
async fn idle_connection_is_closed() {
    let limits = PeerLimits {
        idle: Duration::from_millis(30),
        ..quick()
    };
    let b = node_with(2, 0, CLUSTER, limits).await;
    let mut raw = Raw::link(&b, Lane::Live).await;
    assert!(raw.next().await.is_none());
}

#[tokio::test]
async fn new_connection_replaces_old_one_of_same_lane() {
    let b = node(2).await;
    let mut first = Raw::link(&b, Lane::Live).await;
    let mut bulk = Raw::link(&b, Lane::Bulk).await;
    let mut second = Raw::link(&b, Lane::Live).await;
    assert!(first.next().await.is_none());
    let ping = frame(FrameKind::Ping, GatherWriter::new());
    for link in [&mut bulk, &mut second] {
        link.write(&ping).await;
        assert_eq!(link.next().await.unwrap().kind, FrameKind::Pong);
    }
}

/// A shard that makes no progress loses its own messages, and delays those of others by some milliseconds.
#[tokio::test]
async fn messages_to_full_mailbox_are_dropped_after_timeout() {
    let limits = PeerLimits {
        deliver_wait: Duration::from_millis(20),
        ..quick()
    };
    let (a, b) = (node(1).await, node_with(2, 0, CLUSTER, limits).await);
    a.link(&[&b]).await;
    *b.inbox.full.lock().unwrap() = Some(GroupId(3));
    for group in (1..=5).cycle().take(1000) {
        a.peers.send(b.id, heartbeat(Lane::Live, group, 1));
    }
    until(|| b.received_len() == 800).await;
    until(|| b.counts(a.id).messages_refused == 200).await;
    // Messages are not dropped before the timeout.
    a.peers.send(b.id, heartbeat(Lane::Live, 3, 2));
    *b.inbox.full.lock().unwrap() = None;
    until(|| b.received_len() == 801).await;
}

#[tokio::test]
async fn heartbeats_and_other_groups_pass_the_messages_for_a_full_mailbox() {
    let limits = PeerLimits {
        deliver_wait: LONG * 10,
        ..quick()
    };
    let (a, b) = (node(1).await, node_with(2, 0, CLUSTER, limits).await);
    a.link(&[&b]).await;
    *b.inbox.full.lock().unwrap() = Some(GroupId(3));
    let message = |(group, number)| heartbeat(Lane::Live, group, number);
    for it in [(3, 1), (3, 2), (4, 1)] {
        a.peers.send(b.id, message(it));
    }
    until(|| b.received_len() == 1).await;
    a.peers.send_heartbeats();
    until(|| *b.inbox.heartbeats.lock().unwrap() == [a.id]).await;
    *b.inbox.full.lock().unwrap() = None;
    a.peers.send(b.id, message((3, 3)));
    until(|| b.received_len() == 4).await;
    let received = Vec::from_iter(b.received().into_iter().map(|(_, it)| it));
    assert_eq!(received, [(4, 1), (3, 1), (3, 2), (3, 3)].map(message));
}
