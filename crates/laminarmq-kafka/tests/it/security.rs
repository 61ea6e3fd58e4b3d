//! What logins and quotas need of the codec: hidden secrets, and throttle times.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::Encodable;
use laminarmq_kafka::generate::{self, Source};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, FetchResponse, SaslAuthenticateRequest,
    SaslAuthenticateResponse,
};
use laminarmq_kafka::schema::Wire;
use laminarmq_kafka::{Message, Writer, supported_apis};

fn decoded<M: Message>(theirs: &impl Encodable) -> M {
    let mut bytes = BytesMut::new();
    theirs.encode(&mut bytes, 0).expect("a valid message");
    M::decode_exact(bytes.freeze(), 0).expect("the same format")
}

#[test]
fn secrets_are_decoded_and_not_shown() {
    let (token, salt) = (Bytes::from("hunter2"), Bytes::from("pepper"));
    let request: SaslAuthenticateRequest =
        decoded(&theirs::SaslAuthenticateRequest::default().with_auth_bytes(token.clone()));
    assert_eq!(request.auth_bytes.0, token);
    let response: SaslAuthenticateResponse =
        decoded(&theirs::SaslAuthenticateResponse::default().with_auth_bytes(token.clone()));
    assert_eq!(response.auth_bytes.0, token);

    let upsertion =
        theirs::alter_user_scram_credentials_request::ScramCredentialUpsertion::default()
            .with_salt(salt.clone())
            .with_salted_password(token.clone());
    let alter: AlterUserScramCredentialsRequest = decoded(
        &theirs::AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]),
    );
    assert_eq!(alter.upsertions[0].salt.0, salt);
    assert_eq!(alter.upsertions[0].salted_password.0, token);

    let shown = format!("{request:?} {response:#?} {alter:?}");
    assert_eq!(shown.matches("<secret>").count(), 4, "{shown}");
    assert!(!shown.contains("hunter2") && !shown.contains("pepper"));
}

#[test]
fn throttle_time_is_read_from_its_field() {
    let response = FetchResponse {
        throttle_time_ms: 250,
        session_id: 7,
        ..FetchResponse::default()
    };
    assert_eq!(response.throttle_time_ms(), 250);
    assert_eq!(SaslAuthenticateResponse::default().throttle_time_ms(), 0);
}

#[test]
fn throttle_time_can_be_set_in_every_version() {
    for range in supported_apis() {
        for version in range.min_served..=range.max {
            let mut response = generate::response(range.api, version, &mut Source::new(&[]))
                .expect("a version of the table");
            let expected =
                format!("{response:?}").replace("throttle_time_ms: 0", "throttle_time_ms: 250");
            response.set_throttle_time_ms(250);
            assert_eq!(format!("{response:?}"), expected);
            let encoded = response.encode(&mut Writer::new(), version);
            assert_eq!(encoded, Ok(()), "{} {version}", range.api);
        }
    }
}
