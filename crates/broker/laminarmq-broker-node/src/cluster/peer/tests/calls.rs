//! Tests of calls between nodes.

use super::*;
use crate::limits::PEER_CALL_BYTES_MAX;

#[tokio::test]
async fn concurrent_calls_get_their_own_responses() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let mut calls = tokio::task::JoinSet::new();
    for n in 0..20u8 {
        let (peers, to) = (a.peers.clone(), b.id);
        calls.spawn(async move {
            let bytes = Bytes::from(vec![n; usize::from(n) * 1000]);
            let answer = peers.call(to, ECHO, bytes.clone(), LONG).await;
            assert_eq!(answer, Ok(bytes));
        });
    }
    while let Some(done) = calls.join_next().await {
        done.unwrap();
    }
    let largest = Bytes::from(vec![7; PEER_CALL_BYTES_MAX]);
    let answer = a.peers.call(b.id, ECHO, largest.clone(), LONG).await;
    assert!(answer == Ok(largest));
    assert_eq!(
        (a.counts(b.id).calls_sent, b.counts(a.id).calls_received),
        (21, 21)
    );
}

#[tokio::test]
async fn unanswered_call_times_out_on_both_sides() {
    let (a, b) = (node(1).await, node(2).await);
    a.link(&[&b]).await;
    let wait = Duration::from_millis(30);
    let answer = a.peers.call(b.id, NEVER, Bytes::new(), wait).await;
    assert_eq!(answer, Err(CallError::TimedOut));
    until(|| b.inbox.at_work.load(Ordering::Relaxed) == 0).await;
    // The caller cancels the call, so its slot is free again.
    let call = a.peers.call(b.id, NEVER, Bytes::new(), LONG);
    assert!(timeout(wait, call).await.is_err());
    let answer = a.peers.call(b.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(answer, Ok(Bytes::new()));
}

#[tokio::test]
async fn calls_are_limited_on_both_sides() {
    let few = |calls| PeerLimits { calls, ..quick() };
    let one = node_with(1, 0, CLUSTER, few(2)).await;
    let two = node_with(2, 0, CLUSTER, few(1)).await;
    one.link(&[&two]).await;
    two.link(&[&one]).await;
    let start = |from: &TestNode, to: &TestNode| {
        let (peers, to) = (from.peers.clone(), to.id);
        tokio::spawn(async move { peers.call(to, NEVER, Bytes::new(), LONG).await })
    };
    let waiting = start(&one, &two);
    until(|| two.inbox.at_work.load(Ordering::Relaxed) == 1).await;
    // The called node accepts only one call at a time.
    let answer = one.peers.call(two.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(answer, Err(CallError::Busy));
    assert_eq!(two.counts(one.id).calls_received, 2);
    // A caller that is at its own limit does not send the call.
    let other = start(&two, &one);
    until(|| one.inbox.at_work.load(Ordering::Relaxed) == 1).await;
    let answer = two.peers.call(one.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(answer, Err(CallError::Busy));
    assert_eq!(one.counts(two.id).calls_received, 1);
    // The number of bytes is limited, too.
    let many = node_with(3, 0, CLUSTER, few(100)).await;
    many.link(&[&two]).await;
    let bytes = Bytes::from(vec![0; PEER_CALL_BYTES_MAX]);
    let mut held = Vec::new();
    for _ in 0..4 {
        let (peers, to, bytes) = (many.peers.clone(), two.id, bytes.clone());
        held.push(tokio::spawn(async move {
            let _ = peers.call(to, NEVER, bytes, LONG).await;
        }));
    }
    until(|| many.counts(two.id).calls_sent == 4).await;
    let answer = many
        .peers
        .call(two.id, ECHO, Bytes::from_static(b"x"), LONG)
        .await;
    assert_eq!(answer, Err(CallError::Busy));
    for task in held {
        task.abort();
    }
    waiting.abort();
    other.abort();
}

#[tokio::test]
async fn each_call_failure_has_its_own_error() {
    let (a, b) = (node(1).await, node(2).await);
    let call = |kind, length| {
        let (peers, to) = (a.peers.clone(), b.id);
        async move { peers.call(to, kind, vec![0; length].into(), LONG).await }
    };
    assert_eq!(call(ECHO, 0).await, Err(CallError::UnknownNode));
    // No process listens on this port.
    a.peers.set_nodes([(b.id, local(1))].into());
    assert_eq!(call(ECHO, 0).await, Err(CallError::NotConnected));
    a.link(&[&b]).await;
    assert_eq!(
        call(ECHO, PEER_CALL_BYTES_MAX + 1).await,
        Err(CallError::TooLarge)
    );
    assert_eq!(call(HUGE, 0).await, Err(CallError::TooLarge));
    let lost = tokio::spawn(call(NEVER, 0));
    until(|| b.inbox.at_work.load(Ordering::Relaxed) == 1).await;
    b.peers.stop().await;
    assert_eq!(lost.await.unwrap(), Err(CallError::Lost));
    assert_eq!(b.inbox.at_work.load(Ordering::Relaxed), 0);
}

/// Waits until `to` has accepted the three lanes of `from`, and `from` has opened them.
async fn connected(from: &TestNode, to: &TestNode) {
    // Each connection starts with a ping, which is sent after its queue is opened.
    until(|| to.counts(from.id).frames_received >= 3).await;
    assert_eq!(to.counts(from.id).links_accepted, 3);
}

#[tokio::test]
async fn forwarded_requests_take_the_live_lane_while_their_own_has_no_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = local(listener.local_addr().unwrap().port());
    let a = node(1).await;
    a.peers.set_nodes([(id(9), address)].into());
    let _silent = (
        Raw::accept(&listener, 9).await,
        Raw::accept(&listener, 9).await,
    );
    until(|| a.counts(id(9)).links_opened == 2).await;
    let call = a.peers.forward(id(9), ECHO, Bytes::new(), Duration::ZERO);
    assert_eq!(call.await, Err(CallError::TimedOut));
    assert_eq!(a.counts(id(9)).calls_sent, 1);
}

#[tokio::test]
async fn forwarded_requests_do_not_take_the_places_of_other_calls() {
    let one_call = || PeerLimits {
        calls: 1,
        forwards: 1,
        ..quick()
    };
    let a = node_with(1, 0, CLUSTER, one_call()).await;
    let b = node_with(2, 0, CLUSTER, one_call()).await;
    a.link(&[&b]).await;
    connected(&a, &b).await;
    assert_eq!(a.counts(b.id).links_opened, 2, "alerts rely on this metric");
    let (peers, to) = (a.peers.clone(), b.id);
    let waiting = tokio::spawn(async move { peers.forward(to, NEVER, Bytes::new(), LONG).await });
    until(|| b.inbox.at_work.load(Ordering::Relaxed) == 1).await;
    let answer = a.peers.forward(b.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(answer, Err(CallError::Busy));
    let answer = a.peers.call(b.id, ECHO, Bytes::new(), LONG).await;
    assert_eq!(answer, Ok(Bytes::new()));
    b.peers.stop().await;
    assert_eq!(waiting.await.unwrap(), Err(CallError::Lost));
}

#[tokio::test]
async fn forwarded_requests_pass_a_blocked_live_lane() {
    let limits = PeerLimits {
        deliver_wait: LONG,
        ..quick()
    };
    let (a, b) = (node(1).await, node_with(2, 0, CLUSTER, limits).await);
    a.link(&[&b]).await;
    connected(&a, &b).await;
    *b.inbox.full.lock().unwrap() = Some(GroupId(5));
    a.peers.send(b.id, append(Lane::Live, 1, 10));
    until(|| b.counts(a.id).frames_received == 4).await;
    let answer = a.peers.forward(b.id, ECHO, "x".into(), LONG / 6).await;
    assert_eq!((answer, b.received_len()), (Ok("x".into()), 0));
}
