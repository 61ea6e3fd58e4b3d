//! More connections without a login than the broker has space for.

use super::*;
use crate::common::pause;
use laminarmq_broker::limits::MEMORY_MIN;

/// The broker has less than 80 seats with the least memory.
const FLOOD: usize = 200;

#[tokio::test]
async fn connections_without_a_login_displace_only_each_other() {
    let node = Secured::start_with(SaslPlaintext, |config| {
        (config.limits.memory, config.limits.connections) = (MEMORY_MIN, 2);
    })
    .await;
    let mut idle = node.admin().await;
    let mechanism = SCRAM.name().to_owned();
    let handshake = frame(1, &SaslHandshakeRequest { mechanism });
    let auth_bytes = b"not SCRAM".to_vec().into();
    let failing = [
        handshake.clone(),
        frame(2, &SaslAuthenticateRequest { auth_bytes }),
    ]
    .concat();
    let mut flood = Vec::new();
    for bytes in [&[][..], &handshake[..6], &handshake, &failing]
        .iter()
        .cycle()
        .take(FLOOD)
    {
        let mut client = node.connect().await;
        client.write(bytes).await;
        flood.push(client);
    }
    let mut late = node.connect().await;
    assert!(late.log_in(PLAIN, "admin", ADMIN_PASSWORD).await.is_ok());
    assert!(is_served(&mut late).await && is_served(&mut idle).await);
    // The oldest has lost its seat, or it could still log in.
    let _ = flood[0].stream.write_all(&handshake).await;
    assert!(flood[0].receive_frame().await.is_none());
    node.stop().await;
}

#[tokio::test]
async fn an_address_has_a_limit_of_connections() {
    let node = Secured::start_with(Plaintext, |it| {
        it.security.connections_per_address = Some(2);
    });
    let node = node.await;
    let (mut first, mut second) = (node.connect().await, node.connect().await);
    assert!(!is_served(&mut node.connect().await).await);
    assert!(is_served(&mut first).await && is_served(&mut second).await);
    drop(first);
    let freeing = async {
        while !is_served(&mut node.connect().await).await {
            pause().await;
        }
    };
    in_time("a free place", freeing).await;
    node.stop().await;
}
