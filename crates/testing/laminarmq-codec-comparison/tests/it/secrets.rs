//! Passwords and tokens that the other codec has written are decoded, and are not shown.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::Encodable;
use laminarmq_kafka::Message;
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
};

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
