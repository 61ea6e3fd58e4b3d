//! The end of a login: by time, because its password is replaced, or because its user is deleted.

use super::*;
use std::time::Duration;

fn waiting_fetch() -> FetchRequest {
    FetchRequest {
        max_wait_ms: 60_000,
        ..fetch_request("orders", &[(0, 0)])
    }
}

async fn with_sessions_of(seconds: u64) -> Secured {
    let lifetime = Some(Duration::from_secs(seconds));
    Secured::start_with(SaslPlaintext, |it| it.security.session_max = lifetime).await
}

#[tokio::test]
async fn after_its_session_a_connection_can_only_log_in_again() {
    let node = with_sessions_of(3).await;
    let (mut old, mut idle) = (node.connect().await, node.admin().await);
    assert!(log_in_bare(&mut old, PLAIN, ADMIN_PASSWORD).await);
    let mut waiting = node.admin().await;
    waiting
        .send(7, &crate::common::create_request("orders", 1, &[]))
        .await;
    waiting.send(12, &waiting_fetch()).await;
    waiting.send(12, &waiting_fetch()).await;
    assert!(waiting.receive_frame().await.is_some());
    // The first fetch ends with the session, unless the creation took that long. The second one comes too late.
    if waiting.receive_frame().await.is_some() {
        assert!(waiting.receive_frame().await.is_none());
    }
    assert!(!is_served(&mut old).await);
    assert_eq!(idle.log_in(SCRAM, "admin", ADMIN_PASSWORD).await, Ok(3000));
    assert!(is_served(&mut idle).await);
    node.stop().await;
}

#[tokio::test]
async fn a_client_logs_in_again_while_a_fetch_waits() {
    let node = with_sessions_of(3600).await;
    let mut client = node.admin().await;
    client.create("orders", 1, &[]).await;
    client.send(12, &waiting_fetch()).await;
    let mechanism = SCRAM.name().to_owned();
    client.send(1, &SaslHandshakeRequest { mechanism }).await;
    client.receive::<FetchRequest>(12).await;
    client.receive::<SaslHandshakeRequest>(1).await;
    let (mut sasl, first) = sasl::Client::start(SCRAM, "admin", &Secret::new(ADMIN_PASSWORD));
    let challenge = client.authenticate(first).await.auth_bytes.0;
    let last = client
        .authenticate(sasl.step(&challenge).unwrap().unwrap())
        .await;
    assert_eq!(last.session_lifetime_ms, 3_600_000);
    assert!(is_served(&mut client).await);
    node.stop().await;
}

#[tokio::test]
async fn a_second_login_changes_neither_the_user_nor_the_mechanism() {
    let node = with_sessions_of(3600).await;
    node.user("shop").await;
    for (mechanism, user, password, error) in [
        (SCRAM, "admin", ADMIN_PASSWORD, FAILED),
        (SCRAM, "shop", "wrong", FAILED),
        (PLAIN, "shop", "shop", ErrorCode::UNSUPPORTED_SASL_MECHANISM),
    ] {
        let mut client = node.log_in("shop", "shop").await;
        let rejected = client.log_in(mechanism, user, password).await;
        assert_eq!(rejected.unwrap_err().0, error);
        assert!(!is_served(&mut client).await);
    }
    let mut client = node.log_in("shop", "shop").await;
    let old = client.handshake(0, SCRAM.name()).await;
    assert_eq!(old.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_password_or_deletion_closes_the_connections_of_a_user_on_all_nodes() {
    let nodes = Secured::trio(SaslPlaintext, |_| {}).await;
    let mut admin = nodes[0].admin().await;
    admin.set_password("shop", "old").await;
    let (mut clients, mut challenges) = (Vec::new(), Vec::new());
    for node in &nodes {
        clients.push(node.log_in("shop", "old").await);
        let mut stranger = node.connect().await;
        stranger.handshake(1, SCRAM.name()).await;
        let challenge = stranger.authenticate(b"n,,n=nobody,r=x".to_vec()).await;
        let challenge = String::from_utf8(challenge.auth_bytes.0.to_vec()).unwrap();
        challenges.push(challenge.split_once(",s=").unwrap().1.to_owned());
    }
    assert!(
        challenges.iter().all(|it| *it == challenges[0]),
        "{challenges:?}"
    );

    admin.set_password("shop", "new").await;
    for (node, client) in nodes.iter().zip(&mut clients) {
        assert!(client.receive_frame().await.is_none());
        *client = node.log_in("shop", "new").await;
        assert!(is_served(client).await);
    }
    admin.delete_user("shop").await;
    admin.set_password("shop", "new").await;
    for client in &mut clients {
        assert!(client.receive_frame().await.is_none());
    }
    assert!(is_served(&mut admin).await);
    Secured::stop_all(nodes).await;
}
