//! The frames of a client that has not logged in. They must follow the order of a login, and no other request gets a response.
//!
//! Input: frames, each after one byte with its length.

use bytes::Bytes;
use laminarmq_broker::test_util::login_steps;
use laminarmq_kafka::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use laminarmq_kafka::{Request, encode_request};

use crate::memory;

const API_VERSIONS: [u8; 2] = [0, 18];
const HANDSHAKE: [u8; 2] = [0, 17];
const AUTHENTICATE: [u8; 2] = [0, 36];

fn frames(mut input: &[u8]) -> Vec<Bytes> {
    let mut frames = Vec::new();
    while let [length, rest @ ..] = input {
        let (frame, rest) = rest.split_at(usize::from(*length).min(rest.len()));
        frames.push(Bytes::copy_from_slice(frame));
        input = rest;
    }
    frames
}

/// Compares what each frame has led to with its API key, and with the frames before it.
pub fn check(input: &[u8]) {
    let frames = frames(input);
    let steps = memory::peak_within(1 << 20, || login_steps(frames.iter().cloned()));
    // Set by the handshake: whether further frames have no header.
    let mut is_bare = None;
    for (step, frame) in steps.into_iter().zip(&frames) {
        match (step, is_bare) {
            ("versions", None) => assert!(frame.starts_with(&API_VERSIONS)),
            ("selected", None) => {
                assert!(frame.starts_with(&HANDSHAKE));
                is_bare = Some(frame[2..4] == [0, 0]);
            }
            ("message", Some(true)) => {}
            ("message", Some(false)) => assert!(frame.starts_with(&AUTHENTICATE)),
            ("refused", None | Some(false)) => {
                assert!(frame.starts_with(&HANDSHAKE) || frame.starts_with(&AUTHENTICATE));
            }
            other => panic!("out of order: {other:?}"),
        }
    }
}

fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let pieces = encode_request(version, 7, Some("fuzz"), request).expect("it is valid");
    // Kafka's length has four bytes, of which the first three are zero.
    pieces.concat().split_off(3)
}

/// Logins with each version of the handshake, and requests out of order.
pub fn seeds() -> Vec<Vec<u8>> {
    let handshake = |version, name: &str| {
        let mechanism = name.to_owned();
        frame(version, &SaslHandshakeRequest { mechanism })
    };
    let message = |version| {
        let auth_bytes = b"\0user\0password".to_vec().into();
        frame(version, &SaslAuthenticateRequest { auth_bytes })
    };
    let versions = |version| frame(version, &ApiVersionsRequest::default());
    let metadata = frame(9, &MetadataRequest::default());
    vec![
        [versions(3), handshake(1, "PLAIN"), message(2)].concat(),
        [handshake(1, "SCRAM-SHA-512"), message(0), message(1)].concat(),
        [versions(0), handshake(0, "OAUTHBEARER"), vec![2, 1, 1]].concat(),
        [handshake(1, "PLAIN"), handshake(0, "PLAIN")].concat(),
        [handshake(1, "SCRAM-SHA-256"), metadata].concat(),
        handshake(1, "GSSAPI"),
        message(2),
    ]
}
