//! The fast path for produce requests with one batch has the same results as the schemas, in every
//! version.

use bytes::Bytes;
use laminarmq_kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, TopicProduceData, TopicProduceResponse,
};
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};
use laminarmq_kafka::single_produce::SingleProduce;
use laminarmq_kafka::{
    AnyRequest, ApiKey, Reader, RequestHeader, Uuid, encode_request, encode_response,
    supported_apis,
};

fn versions() -> std::ops::RangeInclusive<i16> {
    let produce = supported_apis()
        .iter()
        .find(|range| range.api == ApiKey::Produce);
    let range = produce.expect("produce is served");
    range.min_served..=range.max
}

/// Topics with their partitions, each with its records.
type Topics<'a> = [(&'a str, &'a [(i32, &'a [u8])])];

fn request(topics: &Topics<'_>, transactional: bool) -> ProduceRequest {
    let partition = |(index, records): &(i32, &[u8])| PartitionProduceData {
        index: *index,
        records: Some(Bytes::copy_from_slice(records)),
    };
    let topic = |(name, partitions): &(&str, &[(i32, &[u8])])| TopicProduceData {
        name: (*name).to_owned(),
        topic_id: Uuid([0xf7; 16]),
        partition_data: partitions.iter().map(partition).collect(),
    };
    ProduceRequest {
        transactional_id: transactional.then(|| "t".to_owned()),
        acks: -1,
        timeout_ms: 1234,
        topic_data: topics.iter().map(topic).collect(),
    }
}

/// A frame without its length.
fn frame(version: i16, client_id: Option<&str>, request: &ProduceRequest) -> Bytes {
    let pieces = encode_request(version, 77, client_id, request).expect("a valid request");
    Bytes::from(pieces.concat()).slice(4..)
}

/// Decodes the request with the schemas; returns it if it has one batch.
fn by_schemas(frame: &Bytes) -> Option<(RequestHeader, ProduceRequest)> {
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader).ok()?;
    if !versions().contains(&header.api_version) {
        return None;
    }
    let Ok(AnyRequest::Produce(request)) = AnyRequest::decode(&header, &mut reader) else {
        return None;
    };
    let [topic] = &request.topic_data[..] else {
        return None;
    };
    let [partition] = &topic.partition_data[..] else {
        return None;
    };
    let is_single = request.transactional_id.is_none() && partition.records.is_some();
    is_single.then_some((header, request))
}

/// Checks that both decoders have the same result; returns whether the request has one batch.
fn agree(frame: &Bytes) -> bool {
    let single = SingleProduce::parse(frame);
    let Some((header, request)) = by_schemas(frame) else {
        assert_eq!(single, None, "{frame:?}");
        return false;
    };
    let single = single.unwrap_or_else(|| panic!("not parsed: {frame:?}"));
    let topic = &request.topic_data[0];
    let partition = &topic.partition_data[0];
    assert_eq!(single.acks, request.acks);
    assert_eq!(single.timeout_ms, request.timeout_ms);
    assert_eq!(single.to.topic(), topic.name);
    assert_eq!(
        single.to.topic_id(),
        (header.api_version >= 13).then_some(topic.topic_id)
    );
    assert_eq!(single.to.partition(), partition.index);
    assert_eq!(single.topic_name, topic.name);
    assert_eq!(Some(single.records), partition.records.as_deref());
    assert_eq!(single.client_id, header.client_id.as_deref());
    let without_client = RequestHeader {
        client_id: None,
        ..header
    };
    assert_eq!(single.to.header(), without_client);

    let response = ProduceResponse {
        responses: vec![TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: vec![PartitionProduceResponse {
                index: partition.index,
                base_offset: 0x0102_0304_0506,
                log_append_time_ms: -1,
                log_start_offset: 99,
                ..PartitionProduceResponse::default()
            }],
        }],
        ..ProduceResponse::default()
    };
    let want = encode_response(&header, &response).expect("a valid response");
    let mut out = b"before".to_vec();
    single.to.put_appended(&mut out, 0x0102_0304_0506, -1, 99);
    assert_eq!(out, [b"before".to_vec(), want.concat()].concat());
    true
}

#[test]
fn requests_with_one_batch_are_read_and_answered_as_by_the_schemas() {
    let long = "n".repeat(300);
    for version in versions() {
        for topic in ["", "t", "\u{e9}t\u{e9}", &long] {
            for records in [&[][..], b"batch", &[7; 3000]] {
                for client_id in [None, Some(""), Some("client")] {
                    let request = request(&[(topic, &[(3, records)])], false);
                    assert!(agree(&frame(version, client_id, &request)), "{version}");
                }
            }
        }
    }
}

#[test]
fn other_requests_take_the_usual_way() {
    let one: &[(i32, &[u8])] = &[(0, b"b")];
    for version in versions() {
        let others = [
            request(&[], false),
            request(&[("t", &[])], false),
            request(&[("t", &[(0, b"a"), (1, b"b")])], false),
            request(&[("t", one), ("u", one)], false),
            request(&[("t", one)], true),
        ];
        for other in &others {
            assert!(!agree(&frame(version, None, other)), "{version} {other:?}");
        }
    }
}

#[test]
fn damaged_requests_are_read_by_both_or_by_neither() {
    let request = request(&[("topic", &[(1, b"records")])], false);
    for version in versions() {
        let whole = frame(version, Some("c"), &request);
        for at in 0..whole.len() {
            agree(&whole.slice(..at));
            for value in [0, 1, 2, 3, 8, 0x7f, 0x80, 0xc3, 0xff, whole[at] ^ 1] {
                let mut bytes = whole.to_vec();
                bytes[at] = value;
                agree(&bytes.into());
            }
        }
        let longer = [&whole[..], &[0]].concat();
        assert!(agree(&longer.into()));
    }
}
