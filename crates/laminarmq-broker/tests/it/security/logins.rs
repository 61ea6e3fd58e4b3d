//! TLS and SASL on the connections of Kafka clients.

mod floods;
mod sessions;
mod tokens;

use super::common::{ADMIN_PASSWORD, SCRAM, Secured, connect_tls};
use crate::common::{Client, batch, fetch_request, in_time, produce_request, records, values};
use laminarmq_broker::SecurityProtocol::{Plaintext, SaslPlaintext, Ssl};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, ApiVersionsRequest, FetchRequest, MetadataRequest,
    ProduceRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use laminarmq_kafka::{ErrorCode, Request, encode_request};
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::Hash;
use laminarmq_security::sasl::{self, Mechanism, plain};
use laminarmq_security::tls::testing::Ca;
use tokio::io::AsyncWriteExt;

const PLAIN: Mechanism = Mechanism::Plain;
const FAILED: ErrorCode = ErrorCode::SASL_AUTHENTICATION_FAILED;

fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    encode_request(version, 0, None, request).unwrap().concat()
}

fn bare(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap();
    [&length.to_be_bytes()[..], message].concat()
}

/// Whether a request that needs a login, but no right, gets a response.
async fn is_served(client: &mut Client) -> bool {
    let request = frame(9, &MetadataRequest::default());
    let _ = client.stream.write_all(&request).await;
    let _ = client.stream.flush().await;
    client.receive_frame().await.is_some()
}

/// Logs in with version 0 of the handshake.
async fn log_in_bare(client: &mut Client, mechanism: Mechanism, password: &str) -> bool {
    let selected = client.handshake(0, mechanism.name()).await;
    assert_eq!(selected.error_code, ErrorCode::NONE);
    let (mut sasl, first) = sasl::Client::start(mechanism, "admin", &Secret::new(password));
    let mut next = Some(first);
    while let Some(message) = next {
        client.write(&bare(&message)).await;
        let Some(response) = client.receive_frame().await else {
            return false;
        };
        next = sasl.step(&response).unwrap();
    }
    true
}

#[tokio::test]
async fn each_mechanism_accepts_only_the_password() {
    let node = Secured::start().await;
    for mechanism in [PLAIN, SCRAM, Mechanism::Scram(Hash::Sha256)] {
        let mut client = node.connect().await;
        let lifetime = client.log_in(mechanism, "admin", ADMIN_PASSWORD).await;
        assert_eq!(lifetime, Ok(0));
        assert!(is_served(&mut client).await);

        let mut errors = Vec::new();
        for (user, password) in [("admin", "wrong"), ("nobody", ADMIN_PASSWORD)] {
            let mut client = node.connect().await;
            errors.push(client.log_in(mechanism, user, password).await.unwrap_err());
            assert!(client.receive_frame().await.is_none());
        }
        assert_eq!((errors[0].0, &errors[0]), (FAILED, &errors[1]));

        let mut client = node.connect().await;
        assert!(log_in_bare(&mut client, mechanism, ADMIN_PASSWORD).await);
        assert!(is_served(&mut client).await);
        assert!(!log_in_bare(&mut node.connect().await, mechanism, "wrong").await);
    }
    node.stop().await;
}

#[tokio::test]
async fn nothing_else_is_served_before_a_login() {
    let node = Secured::start_with(SaslPlaintext, |_| {}).await;
    let mut admin = node.admin().await;
    admin.create("orders", 1, &[]).await;
    let produce = produce_request("orders", &[(0, batch(&["early"]))], -1);
    for request in [
        frame(9, &produce),
        frame(9, &MetadataRequest::default()),
        bare(br#"LMQC"Describe""#),
        // Only the length of a frame that is too long.
        40_000u32.to_be_bytes().to_vec(),
    ] {
        for has_handshake in [false, true] {
            let mut client = node.connect().await;
            let versions = client.ask(3, &ApiVersionsRequest::default()).await;
            assert!(!versions.api_keys.is_empty());
            if has_handshake {
                client.handshake(1, "PLAIN").await;
            }
            client.write(&request).await;
            assert!(client.receive_frame().await.is_none());
        }
    }
    assert_eq!(admin.offset("orders", 0, -1).await, (ErrorCode::NONE, 0));
    node.stop().await;
}

#[tokio::test]
async fn a_login_out_of_order_gets_the_errors_of_kafka() {
    let node = Secured::start_with(SaslPlaintext, |_| {}).await;
    for name in ["GSSAPI", "OAUTHBEARER"] {
        let mut client = node.connect().await;
        let response = client.handshake(1, name).await;
        assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
        assert_eq!(
            response.mechanisms,
            ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
        );
        assert!(client.receive_frame().await.is_none());
    }
    let early = node.connect().await.authenticate(Vec::new()).await;
    assert_eq!(early.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    let mut client = node.connect().await;
    client.handshake(1, "PLAIN").await;
    let twice = client.handshake(1, "PLAIN").await;
    assert_eq!(twice.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    let late = node.admin().await.handshake(1, SCRAM.name()).await;
    assert_eq!(late.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    node.stop().await;
}

#[tokio::test]
async fn requests_behind_a_login_are_served_only_if_it_succeeds() {
    let node = Secured::start().await;
    let mut admin = node.admin().await;
    admin.create("orders", 1, &[]).await;
    for password in ["wrong", ADMIN_PASSWORD] {
        let mechanism = "PLAIN".to_owned();
        let auth_bytes = plain::encode("admin", &Secret::new(password)).into();
        let all = [
            frame(1, &SaslHandshakeRequest { mechanism }),
            frame(0, &SaslAuthenticateRequest { auth_bytes }),
            frame(
                9,
                &produce_request("orders", &[(0, batch(&[password]))], -1),
            ),
        ];
        let mut client = node.connect().await;
        client.write(&all.concat()).await;
        client.receive::<SaslHandshakeRequest>(1).await;
        if password == ADMIN_PASSWORD {
            client.receive::<SaslAuthenticateRequest>(0).await;
            client.receive::<ProduceRequest>(9).await;
        } else {
            while client.receive_frame().await.is_some() {}
        }
    }
    assert_eq!(values(&admin.fetch("orders", 0, 0).await), [ADMIN_PASSWORD]);
    node.stop().await;
}

#[tokio::test]
async fn a_remembered_password_ends_with_its_credential() {
    let node = Secured::start_with(SaslPlaintext, |_| {}).await;
    let mut admin = node.admin().await;
    let plain = async |password| node.connect().await.log_in(PLAIN, "shop", password).await;
    admin.set_password("shop", "old").await;
    assert!(plain("old").await.is_ok() && plain("old").await.is_ok());
    admin.set_password("shop", "new").await;
    assert_eq!(plain("old").await.unwrap_err().0, FAILED);
    assert!(plain("new").await.is_ok());
    node.stop().await;
}

#[tokio::test]
async fn a_certificate_names_the_user() {
    let (clients, dir) = (Ca::new("clients"), tempfile::tempdir().unwrap());
    let node = Secured::start_with(Ssl, |config| {
        config.security.client_ca = Some(clients.write(dir.path(), "clients"));
        config.security.principal_rules = "RULE:^CN=(.*)$/$1/".to_owned();
        config.security.external_admin = true;
    })
    .await;
    let with = async |certificate| connect_tls(node.address(), &node.connector(certificate)).await;
    let [admin, shop, operator] =
        ["CN=admin", "CN=shop", "CN=laminarmq-node-1"].map(|it| clients.client(it));
    with(Some(&admin))
        .await
        .unwrap()
        .create("orders", 1, &[])
        .await;
    let denied = with(Some(&shop)).await.unwrap().fetch("orders", 0, 0).await;
    assert_eq!(denied.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let (foreign, expired) = (
        node.ca.client("CN=admin"),
        clients.expired_client("CN=admin"),
    );
    for certificate in [None, Some(&operator), Some(&foreign), Some(&expired)] {
        if let Ok(mut client) = with(certificate).await {
            assert!(!is_served(&mut client).await);
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn a_client_with_the_wrong_protocol_is_disconnected() {
    for protocol in [Plaintext, SaslPlaintext] {
        let node = Secured::start_with(protocol, |_| {}).await;
        assert!(
            connect_tls(node.address(), &node.connector(None))
                .await
                .is_err()
        );
        node.stop().await;
    }
}

/// The responses are larger than the buffers of the sockets, and their batches are in files.
#[tokio::test]
async fn large_responses_arrive_whole_with_tls() {
    let node = Secured::start_with(Ssl, |config| config.limits.tail_cache_bytes = 0).await;
    let mut client = node.connect().await;
    client.create("orders", 1, &[]).await;
    let value = |length: usize| (0..length / 8).map(|it| format!("{it:8}")).collect();
    let all: Vec<String> = [900_000, 16, 65_536, 200_008, 40_000].map(value).into();
    for value in &all {
        client.produce("orders", 0, batch(&[value])).await;
    }
    let mut request = fetch_request("orders", &[(0, 0)]);
    request.topics[0].partitions[0].partition_max_bytes = 2 << 20;
    for _ in 0..8 {
        client.send(12, &request).await;
    }
    for _ in 0..8 {
        let (_, response) = client.receive::<FetchRequest>(12).await;
        let found = records(&response.responses[0].partitions[0]);
        assert!(found.iter().map(|(_, value)| value).eq(&all));
    }
    in_time("the end", client.stream.shutdown()).await.unwrap();
    node.stop().await;
}

#[tokio::test]
async fn a_user_of_the_settings_logs_in_only_where_they_name_it() {
    let nodes = Secured::trio(SaslPlaintext, |config| {
        let node = config.cluster.as_ref().unwrap().node.get();
        if node < 3 {
            let password = format!("of node {node}");
            config.security.users.add("shop", &password).unwrap();
        }
    })
    .await;
    for (node, accepted) in nodes.iter().zip(["of node 1", "of node 2", "none"]) {
        // It returns once the node has applied the changes of the other nodes.
        let nothing = AlterUserScramCredentialsRequest::default();
        node.admin().await.ask(0, &nothing).await;
        for password in ["of node 1", "of node 2"] {
            let login = node.connect().await.log_in(SCRAM, "shop", password).await;
            assert_eq!(login.is_ok(), password == accepted, "{password}");
        }
    }
    Secured::stop_all(nodes).await;
}
