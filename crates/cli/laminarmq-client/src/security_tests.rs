//! TLS, logins and throttling, against the fake broker.

use std::io::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use laminarmq_kafka::messages::{MetadataRequest, MetadataResponse};
use laminarmq_kafka::{ApiKey, ErrorCode, Message as _, encode_request};
use laminarmq_security::Secret;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::sasl::scram::Hash;
use laminarmq_security::tls::testing::Ca;
use laminarmq_security::tls::{ClientSettings, Pem};

use crate::connection::Connection;
use crate::fake_broker::{FakeBroker, Fault};
use crate::{Client, ClientError, ClientOptions, Login, Missing, SecretSource, Security, Tls};
use crate::{blocking, clock, fake_logins};

const SECRET: &str = "correct-horse";
const SHA_256: Mechanism = Mechanism::Scram(Hash::Sha256);
const SHA_512: Mechanism = Mechanism::Scram(Hash::Sha512);

async fn start(ca: Option<&Ca>, mechanisms: &[Mechanism]) -> FakeBroker {
    let broker = FakeBroker::start(&[("orders", 1)]).await;
    broker.guard(|guard| {
        guard.tls = ca.map(fake_logins::acceptor);
        guard.mechanisms = mechanisms.to_vec();
        guard.secret = SECRET.to_owned();
    });
    broker
}

fn tls(ca: &Ca, verify_host: bool) -> Tls {
    let settings = ClientSettings {
        ca: Some(Pem::Text(Secret::new(ca.pem()))),
        verify_host,
        ..ClientSettings::default()
    };
    Tls::new(&settings).unwrap()
}

fn login(secret: &str, mechanism: Option<Mechanism>) -> Login {
    let secret = SecretSource::Fixed(Secret::new(secret));
    match mechanism {
        Some(Mechanism::OAuthBearer) => Login::token(secret),
        _ => Login::password(String::from("shop"), secret, mechanism),
    }
}

fn options(tls: Option<Tls>, login: Option<Login>) -> ClientOptions {
    let login = login.map(Arc::new);
    ClientOptions {
        security: Security { tls, login },
        connect_timeout: Duration::from_secs(60),
        ..ClientOptions::default()
    }
}

/// Returns the error with its hint. It must be final.
async fn list(broker: &FakeBroker, options: ClientOptions) -> Result<(), String> {
    let listing = async {
        Client::connect(&[broker.address()], options)
            .await?
            .topics()
            .await
    };
    listing.await.map(drop).map_err(|error: ClientError| {
        assert!(!error.retriable(), "{error}");
        format!("{error}: {}", error.hint().unwrap_or_default())
    })
}

#[tokio::test]
async fn each_mechanism_logs_in_and_a_wrong_secret_is_tried_once() {
    let ca = Ca::new("ca");
    for mechanism in Mechanism::ALL {
        let broker = start(Some(&ca), &Mechanism::ALL).await;
        let with = |secret| options(Some(tls(&ca, true)), Some(login(secret, Some(mechanism))));
        let error = list(&broker, with("wrong-horse")).await.unwrap_err();
        assert!(
            error.contains("rejected the login") && !error.contains("horse"),
            "{error}"
        );
        assert_eq!(broker.count(ApiKey::SaslHandshake), 1);
        assert_eq!(broker.count(ApiKey::Metadata), 0);
        list(&broker, with(SECRET)).await.unwrap();
        assert_eq!(broker.guard(|it| it.logins.clone()), [mechanism]);
        assert!(!format!("{:?}", with(SECRET)).contains(SECRET));
    }
}

#[tokio::test]
async fn plain_is_chosen_only_within_verified_tls() {
    let ca = Ca::new("ca");
    for (verifies, offered, chosen) in [
        (
            Some(true),
            &[Mechanism::Plain, SHA_256, SHA_512][..],
            Some(SHA_512),
        ),
        (Some(true), &[Mechanism::Plain, SHA_256], Some(SHA_256)),
        (Some(true), &[Mechanism::Plain], Some(Mechanism::Plain)),
        (Some(false), &[Mechanism::Plain], None),
        (None, &[Mechanism::Plain], None),
        (None, &[SHA_256], Some(SHA_256)),
    ] {
        let broker = start(verifies.map(|_| &ca), offered).await;
        let options = options(verifies.map(|it| tls(&ca, it)), Some(login(SECRET, None)));
        let listed = list(&broker, options).await;
        assert_eq!(
            broker.guard(|it| it.logins.first().copied()),
            chosen,
            "{verifies:?} {offered:?}"
        );
        if chosen.is_none() {
            assert!(
                listed
                    .unwrap_err()
                    .contains("only with PLAIN: select one with --sasl-mechanism")
            );
            assert_eq!(broker.count(ApiKey::SaslAuthenticate), 0);
        }
    }
}

#[tokio::test]
async fn a_port_with_another_protocol_is_explained() {
    let (ca, other) = (Ca::new("ca"), Ca::new("other"));
    let (trusting, shop) = (|ca| Some(tls(ca, true)), || Some(login(SECRET, None)));
    for (port_ca, mechanisms, options, says) in [
        (
            Some(&ca),
            &[][..],
            options(None, None),
            "requires TLS: add --tls-ca",
        ),
        (
            None,
            &[SHA_512],
            options(trusting(&ca), shop()),
            "does not speak TLS",
        ),
        (
            None,
            &[SHA_256],
            options(None, None),
            "requires a login (with SCRAM-SHA-256): add --user",
        ),
        (
            Some(&ca),
            &[SHA_512],
            options(trusting(&ca), None),
            "requires a login",
        ),
        (
            Some(&ca),
            &[],
            options(trusting(&ca), shop()),
            "takes no logins",
        ),
        (
            Some(&ca),
            &[SHA_512],
            options(trusting(&other), shop()),
            "not from a trusted authority",
        ),
    ] {
        let broker = start(port_ca, mechanisms).await;
        let error = list(&broker, options).await.unwrap_err();
        assert!(error.contains(says), "{error}");
        assert_eq!(broker.count(ApiKey::SaslAuthenticate), 0, "{says}");
    }
}

#[tokio::test]
async fn a_connection_outlives_its_session_with_the_current_token() {
    let broker = start(None, &[Mechanism::OAuthBearer]).await;
    broker.guard(|it| it.lifetime = Some(Duration::from_secs(6)));
    let token = Arc::new(Mutex::new(SECRET));
    let current = Arc::clone(&token);
    let source = SecretSource::Current(Arc::new(move || Secret::new(*current.lock().unwrap())));
    let options = options(None, Some(Login::token(source)));
    let connection = Connection::open(&broker.address(), &options).await.unwrap();
    *token.lock().unwrap() = "next";
    broker.guard(|it| it.secret = String::from("next"));
    let request = MetadataRequest::default();
    while broker.guard(|it| it.logins.len()) < 2 {
        let (first, second) = tokio::join!(connection.call(&request), connection.call(&request));
        first.and(second).expect("no request fails");
        clock::pause(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_connection_for_frames_outlives_its_session() {
    let broker = start(None, &[SHA_512]).await;
    broker.guard(|it| it.lifetime = Some(Duration::from_secs(6)));
    let options = options(None, Some(login(SECRET, None)));
    let mut connection = crate::FrameConnection::open(&broker.address(), &options)
        .await
        .unwrap();
    let frame = encode_request(4, 0, None, &MetadataRequest::default()).unwrap();
    while broker.guard(|it| it.logins.len()) < 2 {
        let exchanged = connection
            .exchange(frame.concat().into(), options.request_timeout)
            .await;
        (connection, _) = exchanged.expect("no request fails");
        clock::pause(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocking_stream_logs_in_again_and_carries_large_frames() {
    let ca = Ca::new("ca");
    let broker = start(Some(&ca), &[SHA_512]).await;
    let options = options(Some(tls(&ca, true)), Some(login(SECRET, None)));
    let topic = |number| laminarmq_kafka::messages::metadata::MetadataRequestTopic {
        name: Some(format!("{number:0200}")),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: Some((0..5000).map(topic).collect()),
        ..MetadataRequest::default()
    };
    let (address, request) = (
        broker.address(),
        encode_request(9, 0, None, &request).unwrap(),
    );
    let exchange = move || {
        let mut frames =
            blocking::FrameReader::new(blocking::Stream::connect(&address, &options).unwrap());
        frames.get_mut().renew_session().unwrap();
        frames.get_mut().write_all(&request.concat()).unwrap();
        frames.get_mut().flush().unwrap();
        frames.read_frame().unwrap()
    };
    let frame = tokio::task::spawn_blocking(exchange).await.unwrap();
    let (_, response) = laminarmq_kafka::decode_response::<MetadataRequest>(frame, 9).unwrap();
    assert_eq!(response.topics.len(), 5000);
    assert_eq!(broker.guard(|it| it.logins.len()), 2);
}

#[tokio::test]
async fn a_timeout_starts_after_the_throttle_time() {
    let broker = start(None, &[]).await;
    let response = MetadataResponse {
        throttle_time_ms: 600_000,
        ..MetadataResponse::default()
    };
    let version = MetadataRequest::VERSIONS.max;
    let frame = laminarmq_kafka::frame::encode_response_as(1, version, &response).unwrap();
    broker.fault(ApiKey::Metadata, Fault::Answer(frame.concat()));
    let query_timeout = Duration::from_secs(1);
    let options = ClientOptions {
        query_timeout,
        ..options(None, None)
    };
    let connection = Connection::open(&broker.address(), &options).await.unwrap();
    let request = MetadataRequest::default();
    connection.call(&request).await.unwrap();
    broker.freeze(1);
    let waited = tokio::time::timeout(query_timeout * 2, connection.call(&request)).await;
    assert!(waited.is_err(), "{waited:?}");
}

#[tokio::test]
async fn a_denial_names_the_acl_and_is_not_retried() {
    let broker = start(None, &[SHA_512]).await;
    let options = options(None, Some(login(SECRET, None)));
    let client = Client::connect(&[broker.address()], options).await.unwrap();
    broker.fault(
        ApiKey::Metadata,
        Fault::Refuse(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
    );
    let error = client.topic("orders", Missing::Create).await.unwrap_err();
    let hint = error.hint().unwrap();
    assert!(
        hint.ends_with("`laminarmq acl create --principal shop --produce --topic orders`"),
        "{hint}"
    );
}
