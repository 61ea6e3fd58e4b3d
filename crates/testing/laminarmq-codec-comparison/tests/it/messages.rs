//! Compares every message in every version with another implementation, in both directions: it decodes our
//! bytes to the same fields, and encodes them to the same bytes.
//!
//! The list of messages and versions is repeated here, and every test counts its comparisons, so that none can
//! be omitted unnoticed.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiKey as TheirKey, RequestHeader as TheirRequestHeader, RequestKind,
    ResponseHeader as TheirResponseHeader, ResponseKind,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use laminarmq_kafka::{
    AnyRequest, AnyResponse, ApiKey, EncodeError, EncodeReason, ErrorCode, Reader, RequestHeader,
    ResponseHeader, Writer, api, generate,
};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use fields::Fields;
use promised::{NEWER, PROMISED, every_version, last_version};
use tree::Tree;

mod fields;
mod later;
mod promised;
mod tree;

/// Number of generated values per message and version.
const CASES: u32 = 128;

fn joined(w: Writer) -> Bytes {
    w.finish().concat().into()
}

fn their_key(key: ApiKey) -> TheirKey {
    TheirKey::try_from(key.number()).expect("they know the API")
}

fn assert_same(ours: &impl std::fmt::Debug, theirs: &impl std::fmt::Debug, context: &str) {
    Tree::of(ours).assert_in(&Tree::of(theirs), later::FIELDS, context);
}

fn check_request(key: ApiKey, version: i16, entropy: &[u8]) {
    let ours = generate::request(key, version, &mut generate::Source::new(entropy))
        .expect("a version of the table");
    let mut w = Writer::new();
    ours.encode(&mut w, version).expect("generated for it");
    let bytes = joined(w);
    let context = format!("{key} v{version} {bytes:?}");

    let mut rest = bytes.clone();
    let theirs = RequestKind::decode(their_key(key), &mut rest, version).expect(&context);
    assert!(rest.is_empty(), "they left {rest:?} of {context}");

    let header = RequestHeader {
        api_key: key,
        api_version: version,
        correlation_id: 0,
        client_id: None,
    };
    let again = AnyRequest::decode(&header, &mut Reader::new(bytes.clone())).expect(&context);
    assert_eq!(again, ours, "{context}");
    assert_same(&again, &theirs, &context);

    let mut back = BytesMut::new();
    theirs.encode(&mut back, version).expect(&context);
    assert_eq!(back.freeze(), bytes, "{context}");

    let longer = later::request(theirs, version);
    let has_tags = their_key(key).request_header_version(version) >= 2;
    assert_eq!(longer.len() > bytes.len(), has_tags, "{context}");
    let longer = AnyRequest::decode(&header, &mut Reader::new(longer)).expect(&context);
    assert_eq!(longer, ours, "{context}");
}

fn check_response(key: ApiKey, version: i16, entropy: &[u8]) {
    let ours = generate::response(key, version, &mut generate::Source::new(entropy))
        .expect("a version of the table");
    let mut w = Writer::new();
    ours.encode(&mut w, version).expect("generated for it");
    let bytes = joined(w);
    let context = format!("{key} v{version} {bytes:?}");

    let mut rest = bytes.clone();
    let theirs = ResponseKind::decode(their_key(key), &mut rest, version).expect(&context);
    assert!(rest.is_empty(), "they left {rest:?} of {context}");

    let again = AnyResponse::decode(key, version, &mut Reader::new(bytes.clone())).expect(&context);
    assert_eq!(again, ours, "{context}");
    assert_same(&again, &theirs, &context);

    let mut back = BytesMut::new();
    theirs.encode(&mut back, version).expect(&context);
    assert_eq!(back.freeze(), bytes, "{context}");

    let longer = later::response(theirs, version);
    let has_tags = their_key(key).request_header_version(version) >= 2;
    assert_eq!(longer.len() > bytes.len(), has_tags, "{context}");
    let longer = AnyResponse::decode(key, version, &mut Reader::new(longer)).expect(&context);
    assert_eq!(longer, ours, "{context}");
}

fn check_request_header(key: ApiKey, version: i16, correlation_id: i32, client_id: Option<&str>) {
    let ours = RequestHeader {
        api_key: key,
        api_version: version,
        correlation_id,
        client_id: client_id.map(str::to_owned),
    };
    let mut w = Writer::new();
    ours.encode(&mut w).expect("a short client id");
    let bytes = joined(w);

    let form = their_key(key).request_header_version(version);
    let mut rest = bytes.clone();
    let theirs = TheirRequestHeader::decode(&mut rest, form).expect("theirs too");
    assert!(rest.is_empty());
    assert_eq!(theirs.request_api_key, key.number());
    assert_eq!(theirs.request_api_version, version);
    assert_eq!(theirs.correlation_id, correlation_id);
    assert_eq!(theirs.client_id.as_deref(), client_id);
    let mut back = BytesMut::new();
    theirs.encode(&mut back, form).expect("it came from bytes");
    assert_eq!(back.freeze(), bytes);

    let mut r = Reader::new(bytes);
    assert_eq!(RequestHeader::decode(&mut r).as_ref(), Ok(&ours));
    assert_eq!(r.remaining(), 0);

    if form >= 2 {
        // Additions of a later client are skipped.
        let mut longer = BytesMut::new();
        let theirs = theirs.with_unknown_tagged_fields(later::unknown_tags());
        theirs.encode(&mut longer, form).expect("it has tags");
        let mut r = Reader::new(longer.freeze());
        assert_eq!(RequestHeader::decode(&mut r), Ok(ours));
        assert_eq!(r.remaining(), 0);
    }
}

fn check_response_header(key: ApiKey, version: i16, correlation_id: i32) {
    let ours = ResponseHeader { correlation_id };
    let mut w = Writer::new();
    ours.encode(&mut w, key, version);
    let bytes = joined(w);

    let form = their_key(key).response_header_version(version);
    let mut rest = bytes.clone();
    let theirs = TheirResponseHeader::decode(&mut rest, form).expect("theirs too");
    assert!(rest.is_empty());
    assert_eq!(theirs.correlation_id, correlation_id);
    let mut back = BytesMut::new();
    theirs.encode(&mut back, form).expect("it came from bytes");
    assert_eq!(back.freeze(), bytes);

    let mut r = Reader::new(bytes);
    assert_eq!(ResponseHeader::decode(&mut r, key, version), Ok(ours));
    assert_eq!(r.remaining(), 0);

    if form >= 1 {
        let mut longer = BytesMut::new();
        let theirs = theirs.with_unknown_tagged_fields(later::unknown_tags());
        theirs.encode(&mut longer, form).expect("it has tags");
        let mut r = Reader::new(longer.freeze());
        assert_eq!(ResponseHeader::decode(&mut r, key, version), Ok(ours));
        assert_eq!(r.remaining(), 0);
    }
}

/// Encodes a message of the last version in an older one. If that fails because the version does not have a
/// field, it must fail in both implementations; otherwise the bytes must be the same. (Only this codec rejects
/// null in a version that does not allow it.)
fn check_downgrade(key: ApiKey, version: i16, entropy: &[u8]) {
    let source = &mut generate::Source::new(entropy);
    let last = last_version(key);
    let same =
        |ours: Result<Bytes, EncodeError>, theirs: Option<BytesMut>, context: &str| match ours
            .map_err(|e| e.reason)
        {
            Ok(bytes) => assert_eq!(Some(bytes), theirs.map(BytesMut::freeze), "{context}"),
            Err(EncodeReason::Null(_)) => {}
            Err(reason) => assert!(theirs.is_none(), "{reason:?}: {context}"),
        };
    let ours = |encode: &dyn Fn(&mut Writer, i16) -> Result<(), EncodeError>, version| {
        let mut w = Writer::new();
        encode(&mut w, version).map(|()| joined(w))
    };

    let request = generate::request(key, last, source).expect("a version of the table");
    let encode = |w: &mut Writer, version| request.encode(w, version);
    let mut bytes = ours(&encode, last).expect("generated for it");
    let context = format!("request {key} v{version} of {bytes:?}");
    let theirs = RequestKind::decode(their_key(key), &mut bytes, last).expect(&context);
    let mut out = BytesMut::new();
    let theirs = theirs.encode(&mut out, version).is_ok().then_some(out);
    same(ours(&encode, version), theirs, &context);

    let response = generate::response(key, last, source).expect("a version of the table");
    let encode = |w: &mut Writer, version| response.encode(w, version);
    let mut bytes = ours(&encode, last).expect("generated for it");
    let context = format!("response {key} v{version} of {bytes:?}");
    let theirs = ResponseKind::decode(their_key(key), &mut bytes, last).expect(&context);
    let mut out = BytesMut::new();
    let theirs = theirs.encode(&mut out, version).is_ok().then_some(out);
    same(ours(&encode, version), theirs, &context);
}

/// Runs a check with generated values for every promised API and version, and counts them.
fn for_every_version<V: std::fmt::Debug>(
    values: impl Strategy<Value = V>,
    check: impl Fn(ApiKey, i16, &V),
) {
    let counts = RefCell::new(BTreeMap::new());
    let config = ProptestConfig {
        cases: CASES,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    TestRunner::new(config)
        .run(&values, |value| {
            for (key, version) in every_version() {
                check(key, version, &value);
                *counts.borrow_mut().entry((key, version)).or_insert(0) += 1;
            }
            Ok(())
        })
        .unwrap_or_else(|e| panic!("{e}"));
    let counts = counts.into_inner();
    assert_eq!(counts.len(), every_version().count());
    assert!(counts.values().all(|&count| count >= CASES), "{counts:?}");
}

fn entropy() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..400)
}

#[test]
fn codec_covers_exactly_the_promised_versions() {
    let has = |key: ApiKey| {
        api::codec_versions(key).map(|v| (key, v.min, v.max - i16::from(NEWER.contains(&key))))
    };
    let codec: Vec<_> = ApiKey::ALL.iter().filter_map(|&key| has(key)).collect();
    let mut promised = PROMISED.to_vec();
    promised.sort_by_key(|(key, ..)| key.number());
    assert_eq!(codec, promised);
    for range in laminarmq_kafka::supported_apis() {
        for version in range.min_served..=range.max - i16::from(NEWER.contains(&range.api)) {
            let promised = every_version().any(|one| one == (range.api, version));
            assert!(promised, "{} v{version}", range.api);
        }
    }
}

#[test]
fn requests_are_the_same_bytes() {
    for_every_version(entropy(), |key, version, entropy| {
        check_request(key, version, entropy);
    });
}

#[test]
fn responses_are_the_same_bytes() {
    for_every_version(entropy(), |key, version, entropy| {
        check_response(key, version, entropy);
    });
}

#[test]
fn older_versions_refuse_the_same() {
    for_every_version(entropy(), |key, version, entropy| {
        check_downgrade(key, version, entropy);
    });
}

#[test]
fn headers_are_the_same_bytes() {
    let client_id = proptest::option::of("[a-zé]{0,40}");
    for_every_version((any::<i32>(), client_id), |key, version, value| {
        let (correlation_id, client_id) = value;
        check_request_header(key, version, *correlation_id, client_id.as_deref());
        check_response_header(key, version, *correlation_id);
    });
}

#[test]
fn the_values_reach_every_field() {
    let fields = RefCell::new(Fields::default());
    for_every_version(entropy(), |key, version, entropy| {
        let source = &mut generate::Source::new(entropy);
        let request = generate::request(key, version, source).expect("a version of the table");
        let response = generate::response(key, version, source).expect("a version of the table");
        let mut fields = fields.borrow_mut();
        fields.note(&format!("{key} request"), &Tree::of(&request));
        fields.note(&format!("{key} response"), &Tree::of(&response));
    });
    let fields = fields.into_inner();
    assert!(fields.len() > 400, "{}", fields.len());
    let mut constant = fields.constant();
    constant.retain(|field| !later::OWN_FIELDS.iter().any(|own| field.ends_with(own)));
    assert_eq!(constant, [""; 0]);
}

#[test]
fn newer_versions_append_their_fields() {
    use laminarmq_kafka::Message;
    use laminarmq_kafka::messages::{self, describe_log_dirs, write_txn_markers};

    fn assert_adds<M: Message>(message: &M, version: i16, added: &[u8]) {
        let [before, after] = [version - 1, version].map(|version| {
            let mut w = Writer::new();
            message.encode(&mut w, version).expect("it has the version");
            joined(w)
        });
        // The empty lists of tagged fields of the last structure and of the message.
        let (fields, tags) = before.split_at(before.len() - 2);
        assert_eq!(after, [fields, added, tags].concat(), "{}", M::NAME);
    }

    assert_adds(&messages::ListOffsetsRequest::default(), 11, &[]);
    let marker = write_txn_markers::WritableTxnMarker {
        transaction_version: 2,
        ..Default::default()
    };
    assert_adds(
        &messages::WriteTxnMarkersRequest {
            markers: vec![marker],
        },
        2,
        &[2],
    );
    let directory = describe_log_dirs::DescribeLogDirsResult {
        is_cordoned: true,
        ..Default::default()
    };
    assert_adds(
        &messages::DescribeLogDirsResponse {
            results: vec![directory],
            ..Default::default()
        },
        5,
        &[1],
    );
}

#[test]
fn newer_versions_of_the_offset_apis_have_ids_in_place_of_names() {
    use laminarmq_kafka::messages::{self, offset_commit as commit, offset_fetch as fetch};
    use laminarmq_kafka::{Message, Uuid};
    // The id has the bytes of the name with its length, so both versions must be equal.
    let (name, topic_id) = (
        || "fifteen-letters".to_owned(),
        Uuid(*b"\x10fifteen-letters"),
    );
    fn assert_equal<M: Message>(message: &M) {
        let [named, identified] = [9, 10].map(|version| {
            let mut w = Writer::new();
            message.encode(&mut w, version).expect("it has the version");
            joined(w)
        });
        assert_eq!(named, identified, "{}", M::NAME);
    }
    let topics = vec![commit::OffsetCommitRequestTopic {
        name: name(),
        topic_id,
        ..Default::default()
    }];
    assert_equal(&messages::OffsetCommitRequest {
        topics,
        ..Default::default()
    });
    let topics = vec![commit::OffsetCommitResponseTopic {
        name: name(),
        topic_id,
        ..Default::default()
    }];
    assert_equal(&messages::OffsetCommitResponse {
        topics,
        ..Default::default()
    });
    let topics = Some(vec![fetch::OffsetFetchRequestTopics {
        name: name(),
        topic_id,
        ..Default::default()
    }]);
    let groups = vec![fetch::OffsetFetchRequestGroup {
        topics,
        ..Default::default()
    }];
    assert_equal(&messages::OffsetFetchRequest {
        groups,
        ..Default::default()
    });
    let topics = vec![fetch::OffsetFetchResponseTopics {
        name: name(),
        topic_id,
        ..Default::default()
    }];
    let groups = vec![fetch::OffsetFetchResponseGroup {
        topics,
        ..Default::default()
    }];
    assert_equal(&messages::OffsetFetchResponse {
        groups,
        ..Default::default()
    });
}

#[test]
fn newer_versions_of_the_share_apis_insert_their_fields() {
    use laminarmq_kafka::Message;
    use laminarmq_kafka::messages::{self, describe_share_group_offsets as offsets};

    /// `following` is the number of bytes after the new fields.
    fn assert_inserts<M: Message + Clone>(
        old: &M,
        change: fn(&mut M),
        added: &[u8],
        following: usize,
    ) {
        let (mut new, last) = (old.clone(), M::VERSIONS.max);
        change(&mut new);
        let [before, after] = [(old, last - 1), (&new, last)].map(|(message, version)| {
            let mut w = Writer::new();
            message.encode(&mut w, version).expect("it has the version");
            joined(w)
        });
        let (head, tail) = before.split_at(before.len() - following);
        assert_eq!(after, [head, added, tail].concat(), "{}", M::NAME);
    }

    let fetch = messages::ShareFetchRequest::default();
    assert_inserts(&fetch, |it| it.share_acquire_mode = 7, &[7, 0], 3);
    assert_inserts(&fetch, |it| it.is_renew_ack = true, &[0, 1], 3);
    assert_inserts(&messages::ShareFetchResponse::default(), |_| (), &[], 0);
    let request = messages::ShareAcknowledgeRequest::default();
    assert_inserts(&request, |_| (), &[0], 2);
    assert_inserts(&request, |it| it.is_renew_ack = true, &[1], 2);
    let response = messages::ShareAcknowledgeResponse::default();
    assert_inserts(
        &response,
        |it| it.acquisition_lock_timeout_ms = 7,
        &7i32.to_be_bytes(),
        3,
    );

    let partitions = vec![offsets::DescribeShareGroupOffsetsResponsePartition::default()];
    let topics = vec![offsets::DescribeShareGroupOffsetsResponseTopic {
        partitions,
        ..Default::default()
    }];
    let groups = vec![offsets::DescribeShareGroupOffsetsResponseGroup {
        topics,
        ..Default::default()
    }];
    let response = messages::DescribeShareGroupOffsetsResponse {
        groups,
        ..Default::default()
    };
    assert_inserts(
        &response,
        |it| it.groups[0].topics[0].partitions[0].lag = 7,
        &7i64.to_be_bytes(),
        10,
    );
}

#[test]
fn error_codes_are_the_same() {
    for code in (i16::MIN..=i16::MAX).map(ErrorCode) {
        let theirs = ResponseError::try_from_code(code.0)
            .filter(|theirs| !matches!(theirs, ResponseError::Unknown(_)));
        let Some(theirs) = theirs else {
            assert!(code.is_none() || code.name().is_none(), "{code:?}");
            assert!(!code.retriable());
            continue;
        };
        let Some(name) = code.name() else {
            // These belong to versions of requests that this codec does not support.
            assert!((134..=136).contains(&code.0), "{theirs:?}");
            continue;
        };
        assert_eq!(
            name.replace('_', "").to_lowercase(),
            format!("{theirs:?}").to_lowercase()
        );
        assert_eq!(code.retriable(), theirs.is_retriable(), "{code:?}");
    }
}
