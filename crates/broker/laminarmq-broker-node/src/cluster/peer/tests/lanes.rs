//! Tests of the guarantees for valid traffic.

use super::*;
use crate::limits::BATCH_BYTES_MAX;
use laminarmq_shard::link::PEER_WINDOW_BYTES_MIN;

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn messages_arrive_unchanged_and_in_order_per_lane() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let mut sent = [Vec::new(), Vec::new()];
    for index in 1..=1000 {
        for (lane, sent) in [Lane::Live, Lane::Bulk].into_iter().zip(&mut sent) {
            let length = usize::try_from(index % 17 * 100).unwrap();
            let message = append(lane, index, length);
            a.peers.send(b.id, message.clone());
            sent.push((a.id, message));
        }
    }
    until(|| b.received_len() == 2000).await;
    for (lane, sent) in [Lane::Live, Lane::Bulk].into_iter().zip(sent) {
        let mut received = b.received();
        received.retain(|(_, envelope)| envelope.lane == lane);
        assert!(received == sent, "{lane:?}");
    }
    assert_eq!(b.counts(a.id).messages_received, 2000);
    assert_eq!(a.counts(b.id).messages_dropped, 0);
    assert_eq!(a.peers.feature_level(b.id), Some(FeatureLevel::SUPPORTED.0));
    assert_eq!(a.unreachable_reports(), 0);
}

#[tokio::test]
async fn largest_batch_is_delivered() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let length = BATCH_BYTES_MAX as usize;
    a.peers.send(b.id, append(Lane::Bulk, 1, length));
    until(|| b.received_len() == 1).await;
    assert_eq!(b.received()[0].1.message.payload_bytes(), length);
}

/// Compares the order of arrival, not times: the bulk lane is blocked until the heartbeat has arrived.
#[tokio::test]
async fn bulk_lane_does_not_delay_live_lane() {
    let limits = PeerLimits {
        deliver_wait: LONG,
        ..quick()
    };
    let (a, b) = (node(1).await, node_with(2, 0, CLUSTER, limits).await);
    b.inbox.live_first.store(true, Ordering::Relaxed);
    a.link(&[&b]).await;
    // The first pings of the three connections. A ping behind the blocked messages would never be counted.
    until(|| b.counts(a.id).frames_received == 3).await;
    for index in 1..=64 {
        a.peers.send(b.id, append(Lane::Bulk, index, 256 << 10));
    }
    until(|| b.counts(a.id).frames_received > 3).await;
    assert_eq!(b.received_len(), 0);
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    until(|| b.received_len() == 65).await;
    assert_eq!(b.received()[0].1, heartbeat(Lane::Live, 5, 1));
    assert_eq!(b.counts(a.id).messages_refused, 0);
}

/// The receiver confirms nothing, as behind a link that is full.
#[tokio::test]
async fn heartbeat_waits_behind_one_window_of_entries_at_most() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let limits = PeerLimits {
        stall: LONG,
        ..quick()
    };
    let a = node_with(1, 0, CLUSTER, limits).await;
    let address = local(listener.local_addr().unwrap().port());
    a.peers.set_nodes([(id(9), address)].into());
    let mut links = [
        Raw::accept(&listener, 9).await,
        Raw::accept(&listener, 9).await,
    ];
    until(|| a.counts(id(9)).links_opened == 2).await;
    for index in 1..=500 {
        a.peers.send(id(9), append(Lane::Live, index, 10_000));
    }
    until(|| a.counts(id(9)).bytes_sent > PEER_WINDOW_BYTES_MIN as u64).await;
    a.peers.send_heartbeats();
    let bytes_before_heartbeat = async |link: &mut Raw| {
        let mut bytes = 0;
        loop {
            match link.next().await.unwrap() {
                frame if frame.kind == FrameKind::Alive => return bytes,
                frame => bytes += frame.body.len(),
            }
        }
    };
    let [one, other] = &mut links;
    let bytes = tokio::select! {
        bytes = bytes_before_heartbeat(one) => bytes,
        bytes = bytes_before_heartbeat(other) => bytes,
    };
    assert!(bytes < 2 * PEER_WINDOW_BYTES_MIN, "{bytes}");
}

#[tokio::test]
async fn small_entry_passes_a_large_one_of_another_group() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let large = append(Lane::Live, 1, 8 << 20);
    a.peers.send(b.id, large.clone());
    // The slices need the pongs of a task that cannot run during this turn of the test.
    while a.counts(b.id).messages_sent == 0 {
        tokio::task::yield_now().await;
    }
    let mut small = append(Lane::Live, 1, 10);
    small.group = GroupId(6);
    a.peers.send(b.id, small.clone());
    until(|| b.received_len() == 2).await;
    assert!(b.received() == [(a.id, small), (a.id, large)]);
}

#[tokio::test]
async fn node_heartbeat_reaches_only_connected_nodes() {
    let (a, b, c) = (node(1).await, node(2).await, node(3).await);
    a.link(&[&b]).await;
    a.peers.send_heartbeats();
    until(|| *b.inbox.heartbeats.lock().unwrap() == [a.id]).await;
    assert_eq!(*c.inbox.heartbeats.lock().unwrap(), []);
    // Heartbeats of a node are not counted as messages. One that is lost for lack of a connection is not reported.
    assert_eq!(b.counts(a.id).messages_received, 0);
    assert_eq!(a.unreachable_reports(), 0);
}

#[tokio::test]
async fn heartbeats_of_many_groups_share_one_frame() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    // The first pings of the three connections.
    until(|| b.counts(a.id).frames_received == 3).await;
    let before = b.counts(a.id);
    for group in 0..1000 {
        let commit = LogIndex(1_000_000 + 977 * group);
        let body = if group % 2 == 0 {
            PeerBody::Heartbeat { commit }
        } else {
            PeerBody::HeartbeatReply { commit }
        };
        let mut message = envelope(Lane::Live, 100 + group, body);
        (message.from, message.to) = (ReplicaId(3 * group + 1), ReplicaId(3 * group + 2));
        a.peers.send(b.id, message);
        // Other messages in between do not split the frame of heartbeats.
        if group % 100 == 0 {
            a.peers
                .send(b.id, envelope(Lane::Live, group, PeerBody::TimeoutNow));
        }
    }
    until(|| b.received_len() == 1010).await;
    let after = b.counts(a.id);
    assert_eq!(after.frames_received - before.frames_received, 2);
    let bytes = after.bytes_received - before.bytes_received;
    assert!(
        bytes <= 10 * 40 + 1000 * 11,
        "{bytes} bytes for 1000 heartbeats"
    );
    let groups: std::collections::HashSet<_> = b
        .received()
        .iter()
        .map(|(_, envelope)| envelope.group)
        .collect();
    assert_eq!(groups.len(), 1000 + 1);
}

#[tokio::test]
async fn send_works_on_threads_without_runtime() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    // All connections are idle now.
    until(|| b.counts(a.id).frames_received == 3).await;
    let (peers, to) = (a.peers.clone(), b.id);
    let thread = std::thread::spawn(move || {
        for index in 1..=100 {
            peers.send(to, append(Lane::Live, index, 10));
        }
    });
    until(|| b.received_len() == 100).await;
    thread.join().unwrap();
}

#[tokio::test]
async fn stopped_node_does_not_affect_other_connections() {
    let nodes = [node(1).await, node(2).await, node(3).await];
    for from in &nodes {
        let others: Vec<_> = nodes.iter().filter(|to| to.id != from.id).collect();
        from.link(&others).await;
    }
    for from in &nodes {
        for to in nodes.iter().filter(|to| to.id != from.id) {
            let group = u64::try_from(from.id.get()).unwrap();
            from.peers.send(to.id, heartbeat(Lane::Live, group, 1));
        }
    }
    for to in &nodes {
        until(|| to.received_len() == 2).await;
        for (from, envelope) in to.received() {
            assert_eq!(u64::try_from(from.get()).unwrap(), envelope.group.get());
        }
    }
    let [a, b, c] = &nodes;
    c.peers.stop().await;
    until(|| a.unreachable_reports() > 0 && b.unreachable_reports() > 0).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 9, 9));
    until(|| b.received_len() == 3).await;
    assert_eq!(a.counts(b.id).links_opened, 2);
    assert_eq!(b.counts(a.id).links_opened, 2);
}

#[tokio::test]
async fn restarted_node_is_reconnected() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    until(|| b.received_len() == 1).await;
    b.peers.stop().await;
    until(|| a.counts(b.id).dials_failed > 2).await;
    // Reported once per lane, regardless of the number of failed attempts and messages.
    for commit in 0..10 {
        a.peers.send(b.id, heartbeat(Lane::Live, 5, commit));
    }
    until(|| a.counts(b.id).dials_failed > 6).await;
    assert!(
        (1..=2).contains(&a.unreachable_reports()),
        "{}",
        a.unreachable_reports()
    );
    assert_eq!(a.counts(b.id).messages_dropped, 10);

    let again = node_with(2, b.address.port, CLUSTER, quick()).await;
    until(|| a.counts(b.id).links_opened == 4).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 2));
    until(|| again.received_len() == 1).await;
    let reported = a.unreachable_reports();
    again.peers.stop().await;
    until(|| a.unreachable_reports() > reported).await;
}

#[tokio::test]
async fn nodes_can_be_changed_at_run_time() {
    let (a, b, c) = (node(1).await, node(2).await, node(3).await);
    a.link(&[&b]).await;
    // Setting the same nodes again, this node included, changes nothing.
    a.peers
        .set_nodes([(b.id, b.address.clone()), (a.id, local(1))].into());
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    until(|| b.received_len() == 1).await;
    assert_eq!(a.counts(b.id).links_opened, 2);

    // Node 2 has a new address, and node 3 is added.
    let moved = node(2).await;
    a.link(&[&moved, &c]).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 2));
    a.peers.send(c.id, heartbeat(Lane::Live, 5, 3));
    until(|| moved.received_len() == 1 && c.received_len() == 1).await;
    assert_eq!(b.received_len(), 1);

    // Node 2 is removed.
    a.peers.set_nodes([(c.id, c.address.clone())].into());
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 4));
    a.peers.send(c.id, heartbeat(Lane::Live, 5, 5));
    until(|| c.received_len() == 2).await;
    assert_eq!(a.counts(c.id).links_opened, 2);
    assert_eq!(a.counts(b.id).messages_dropped, 1);
    let call = a.peers.call(b.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(call, Err(CallError::UnknownNode));
}

/// A leadership transfer is the last message that a node sends before it stops.
#[tokio::test]
async fn queued_messages_are_written_at_shutdown() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    for index in 1..=100 {
        a.peers.send(b.id, append(Lane::Live, index, 50_000));
    }
    a.peers.stop().await;
    until(|| b.received_len() == 100).await;
    a.peers.send(b.id, heartbeat(Lane::Live, 5, 1));
    assert_eq!(a.counts(b.id).messages_dropped, 1);
}
