//! Connections: order of responses, limits, and invalid requests.

#![allow(clippy::cast_possible_truncation, reason = "this is test code")]

use crate::common::*;
use laminarmq_kafka::api::supported_range;
use laminarmq_kafka::messages::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, InitProducerIdRequest,
    ListOffsetsRequest, MetadataRequest, ProduceRequest,
};
use laminarmq_kafka::{ApiKey, ErrorCode, Message, Reader, encode_request, supported_apis};
use tokio::io::AsyncWriteExt;

fn last_version(api: ApiKey) -> i16 {
    supported_range(api).expect("a supported API").max
}

fn raw(request: &[u8]) -> Vec<u8> {
    let mut frame = i32::try_from(request.len()).unwrap().to_be_bytes().to_vec();
    frame.extend_from_slice(request);
    frame
}

/// Api key, version, correlation id, null client id, body.
fn request(api: i16, version: i16, id: i32, body: &[u8]) -> Vec<u8> {
    let mut bytes = api.to_be_bytes().to_vec();
    bytes.extend_from_slice(&version.to_be_bytes());
    bytes.extend_from_slice(&id.to_be_bytes());
    bytes.extend_from_slice(&[0xff, 0xff]);
    bytes.extend_from_slice(body);
    raw(&bytes)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_in_one_write_are_answered_in_order() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let produce = produce_request("t", &[(0, batch(&["a"]))], -1);
    let mut waiting = fetch_request("t", &[(0, 20)]);
    waiting.max_wait_ms = 50;
    let mut all = Vec::new();
    for round in 0..20 {
        let id = |n| Some(round * 10 + n);
        let pieces = [
            encode_request(9, id(0).unwrap(), None, &produce).unwrap(),
            encode_request(7, id(1).unwrap(), None, &offsets_request("t", 0, -1)).unwrap(),
            encode_request(3, id(2).unwrap(), None, &ApiVersionsRequest::default()).unwrap(),
            encode_request(
                12,
                id(3).unwrap(),
                None,
                &fetch_request("t", &[(0, round.into())]),
            )
            .unwrap(),
            encode_request(12, id(4).unwrap(), None, &MetadataRequest::default()).unwrap(),
            encode_request(4, id(5).unwrap(), None, &InitProducerIdRequest::default()).unwrap(),
        ];
        all.extend(pieces.concat().concat());
    }
    client.write(&all).await;
    for round in 0..20 {
        let (id, produced) = client.receive::<ProduceRequest>(9).await;
        let offset = produced.responses[0].partition_responses[0].base_offset;
        assert_eq!((id, offset), (round * 10, round.into()));
        let (id, offsets) = client.receive::<ListOffsetsRequest>(7).await;
        // A request sees the effects of those before it.
        assert!(offsets.topics[0].partitions[0].offset > round.into());
        assert_eq!(id, round * 10 + 1);
        assert_eq!(
            client.receive::<ApiVersionsRequest>(3).await.0,
            round * 10 + 2
        );
        let (id, fetched) = client.receive::<FetchRequest>(12).await;
        assert_eq!(id, round * 10 + 3);
        assert!(!values(&fetched.responses[0].partitions[0]).is_empty());
        assert_eq!(
            client.receive::<MetadataRequest>(12).await.0,
            round * 10 + 4
        );
        assert_eq!(
            client.receive::<InitProducerIdRequest>(4).await.0,
            round * 10 + 5
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_batches_keep_their_order() {
    let mut fixture = fixture_with(|config| config.default_flush = Default::default()).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let address = fixture.broker.kafka_addr();
    // Far more than may be in flight: the sender is throttled, and nothing is lost or reordered.
    const COUNT: usize = 500;
    let (mut read, mut write) = tokio::net::TcpStream::connect(address)
        .await
        .unwrap()
        .into_split();
    let sending = tokio::spawn(async move {
        for n in 0..COUNT {
            let records = batch(&[&n.to_string()]);
            let request = produce_request("t", &[(0, records)], -1);
            let frame = encode_request(9, n as i32, None, &request)
                .unwrap()
                .concat();
            write.write_all(&frame).await.unwrap();
        }
        write
    });
    use tokio::io::AsyncReadExt;
    for n in 0..COUNT {
        let length = in_time("an answer", read.read_u32()).await.unwrap();
        let mut frame = vec![0; length as usize];
        in_time("an answer", read.read_exact(&mut frame))
            .await
            .unwrap();
        let (id, produced) =
            laminarmq_kafka::decode_response::<ProduceRequest>(frame.into(), 9).unwrap();
        let result = &produced.responses[0].partition_responses[0];
        assert_eq!((id, result.base_offset), (n as i32, n as i64));
    }
    sending.await.unwrap();
    let mut got = Vec::new();
    while got.len() < COUNT {
        got.extend(values(&client.fetch("t", 0, got.len() as i64).await));
    }
    let want: Vec<_> = (0..COUNT).map(|n| n.to_string()).collect();
    assert_eq!(got, want);
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_of_one_write_have_their_own_results_before_an_invalid_request() {
    for limit in [1, 3, 128] {
        let mut fixture = fixture_with(|config| config.limits.requests_in_flight = limit).await;
        let client = &mut fixture.client;
        client.create("t", 3, &[]).await;
        // The fourth partition does not exist.
        let partitions = || (0..20).map(|id| (id, id % 4));
        let frames = partitions().flat_map(|(id, partition)| {
            let produce = produce_request("t", &[(partition, batch(&["a"]))], -1);
            encode_request(9, id, None, &produce).unwrap().concat()
        });
        let bytes = Vec::from_iter(frames.chain(request(999, 0, 20, &[])));
        client.write(&bytes).await;
        for (id, partition) in partitions() {
            let (answered, produced) = client.receive::<ProduceRequest>(9).await;
            let result = &produced.responses[0].partition_responses[0];
            let want = match partition {
                3 => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, -1),
                _ => (ErrorCode::NONE, i64::from(id / 4)),
            };
            assert_eq!(answered, id, "{limit}");
            assert_eq!((result.error_code, result.base_offset), want, "{limit}");
        }
        assert_eq!(client.receive_frame().await, None, "{limit}");
        stop(fixture.broker).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_api_versions_request_is_answered_in_version_0() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.write(&request(18, 99, 7, &[0])).await;
    let frame = client.receive_frame().await.unwrap();
    let mut reader = Reader::new(frame);
    assert_eq!(reader.i32(), Ok(7));
    let response = ApiVersionsResponse::decode(&mut reader, 0).unwrap();
    assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
    assert!(
        response
            .api_keys
            .iter()
            .any(|api| api.api_key == 18 && api.max_version == last_version(ApiKey::ApiVersions))
    );
    // The connection stays open.
    let response = client.ask(4, &ApiVersionsRequest::default()).await;
    assert_eq!(response.api_keys.len(), supported_apis().len());
    let produce = response
        .api_keys
        .iter()
        .find(|api| api.api_key == 0)
        .unwrap();
    assert_eq!(produce.min_version, 0);
    assert_eq!(produce.max_version, last_version(ApiKey::Produce));
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_produce_versions_are_listed_and_rejected() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    // acks 1, timeout 100, one topic "t", one partition 0, four bytes of records
    let body = b"\0\x01\0\0\0\x64\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\0\0\0\x04aaaa";
    let answer = |version: i16| {
        let mut want = b"\0\0\0\x05\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\0\x23".to_vec();
        want.extend([0xff; 8]);
        want.extend(vec![0xff; if version >= 2 { 8 } else { 0 }]);
        want.extend(vec![0; if version >= 1 { 4 } else { 0 }]);
        want
    };
    for version in 0..=2 {
        client.write(&request(0, version, 5, body)).await;
        assert_eq!(
            client.receive_frame().await.unwrap(),
            answer(version),
            "{version}"
        );
    }
    assert_eq!(client.offset("t", 0, -1).await, (ErrorCode::NONE, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_supported_api_version_has_a_handler() {
    let fixture = fixture().await;
    for range in supported_apis() {
        for version in range.min_served..=range.max {
            let mut client = Client::connect(fixture.broker.kafka_addr()).await;
            let mut writer = laminarmq_kafka::Writer::frame();
            let header = laminarmq_kafka::RequestHeader {
                api_key: range.api,
                api_version: version,
                correlation_id: 3,
                client_id: None,
            };
            header.encode(&mut writer).unwrap();
            default_request(range.api.number())
                .encode(&mut writer, version)
                .unwrap();
            client.write(&writer.finish_frame().unwrap().concat()).await;
            if range.api.number() == 0 {
                continue; // The default produce request has acks=0: no response.
            }
            let frame = client.receive_frame().await;
            let frame = frame.unwrap_or_else(|| panic!("{} {version}", range.api.name()));
            assert_eq!(frame[..4], [0, 0, 0, 3], "{} {version}", range.api.name());
        }
    }
}

fn default_request(api: i16) -> laminarmq_kafka::AnyRequest {
    use laminarmq_kafka::messages::*;
    match api {
        0 => ProduceRequest::default().into(),
        1 => FetchRequest::default().into(),
        2 => ListOffsetsRequest::default().into(),
        3 => MetadataRequest::default().into(),
        8 => OffsetCommitRequest::default().into(),
        9 => OffsetFetchRequest::default().into(),
        11 => JoinGroupRequest::default().into(),
        12 => HeartbeatRequest::default().into(),
        13 => LeaveGroupRequest::default().into(),
        14 => SyncGroupRequest::default().into(),
        15 => DescribeGroupsRequest::default().into(),
        16 => ListGroupsRequest::default().into(),
        42 => DeleteGroupsRequest::default().into(),
        47 => OffsetDeleteRequest::default().into(),
        18 => ApiVersionsRequest::default().into(),
        19 => CreateTopicsRequest::default().into(),
        20 => DeleteTopicsRequest::default().into(),
        10 => FindCoordinatorRequest::default().into(),
        21 => DeleteRecordsRequest::default().into(),
        22 => InitProducerIdRequest::default().into(),
        23 => OffsetForLeaderEpochRequest::default().into(),
        32 => DescribeConfigsRequest::default().into(),
        33 => AlterConfigsRequest::default().into(),
        35 => DescribeLogDirsRequest::default().into(),
        37 => CreatePartitionsRequest::default().into(),
        44 => IncrementalAlterConfigsRequest::default().into(),
        57 => UpdateFeaturesRequest::default().into(),
        60 => DescribeClusterRequest::default().into(),
        17 => SaslHandshakeRequest::default().into(),
        29 => DescribeAclsRequest::default().into(),
        30 => CreateAclsRequest::default().into(),
        31 => DeleteAclsRequest::default().into(),
        34 => AlterReplicaLogDirsRequest::default().into(),
        38 => CreateDelegationTokenRequest::default().into(),
        39 => RenewDelegationTokenRequest::default().into(),
        40 => ExpireDelegationTokenRequest::default().into(),
        41 => DescribeDelegationTokenRequest::default().into(),
        43 => ElectLeadersRequest::default().into(),
        45 => AlterPartitionReassignmentsRequest::default().into(),
        46 => ListPartitionReassignmentsRequest::default().into(),
        48 => DescribeClientQuotasRequest::default().into(),
        50 => DescribeUserScramCredentialsRequest::default().into(),
        36 => SaslAuthenticateRequest::default().into(),
        49 => AlterClientQuotasRequest::default().into(),
        51 => AlterUserScramCredentialsRequest::default().into(),
        55 => DescribeQuorumRequest::default().into(),
        61 => DescribeProducersRequest::default().into(),
        24 => AddPartitionsToTxnRequest::default().into(),
        25 => AddOffsetsToTxnRequest::default().into(),
        26 => EndTxnRequest::default().into(),
        27 => WriteTxnMarkersRequest::default().into(),
        28 => TxnOffsetCommitRequest::default().into(),
        65 => DescribeTransactionsRequest::default().into(),
        66 => ListTransactionsRequest::default().into(),
        68 => ConsumerGroupHeartbeatRequest::default().into(),
        69 => ConsumerGroupDescribeRequest::default().into(),
        74 => ListConfigResourcesRequest::default().into(),
        75 => DescribeTopicPartitionsRequest::default().into(),
        76 => ShareGroupHeartbeatRequest::default().into(),
        77 => ShareGroupDescribeRequest::default().into(),
        78 => ShareFetchRequest::default().into(),
        79 => ShareAcknowledgeRequest::default().into(),
        90 => DescribeShareGroupOffsetsRequest::default().into(),
        91 => AlterShareGroupOffsetsRequest::default().into(),
        92 => DeleteShareGroupOffsetsRequest::default().into(),
        other => panic!("api {other} is served: give it a request here"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn librdkafka_metadata_request_for_all_topics_works() {
    use laminarmq_kafka::messages::MetadataRequest;
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    // A header without tags, then a body with three extra bytes.
    client
        .write(&request(3, 12, 9, &[0, 0, 0, 0, 0, 1, 0, 0]))
        .await;
    let (id, response) = client.receive::<MetadataRequest>(12).await;
    assert_eq!((id, response.topics.len()), (9, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_close_only_their_connection() {
    let mut fixture = fixture().await;
    fixture.client.create("t", 1, &[]).await;
    let cases: Vec<(&str, Vec<u8>)> = vec![
        ("negative length", (-5i32).to_be_bytes().to_vec()),
        ("enormous length", i32::MAX.to_be_bytes().to_vec()),
        ("length 0", vec![0; 4]),
        ("too short for a header", raw(&[0; 8])),
        ("unknown api", request(999, 0, 1, &[])),
        ("an api that is not served", request(4, 0, 1, &[0; 16])),
        ("a later version of metadata", request(3, 99, 1, &[0; 16])),
        ("an earlier version of fetch", request(1, 0, 1, &[0; 16])),
        (
            "metadata with a wrong count",
            request(3, 1, 1, &[0x7f, 0xff, 0xff, 0xff]),
        ),
        ("http", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
        ("tls", b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03".to_vec()),
    ];
    for (what, bytes) in cases {
        let mut hostile = Client::connect(fixture.broker.kafka_addr()).await;
        // A valid request before the invalid one still gets its response.
        let id = hostile.send(3, &ApiVersionsRequest::default()).await;
        hostile.write(&bytes).await;
        assert_eq!(
            hostile.receive::<ApiVersionsRequest>(3).await.0,
            id,
            "{what}"
        );
        hostile.stream.shutdown().await.ok();
        assert_eq!(hostile.receive_frame().await, None, "{what}");
        let produced = fixture.client.produce("t", 0, batch(&["fine"])).await;
        assert_eq!(produced.error_code, ErrorCode::NONE, "{what}");
    }
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_beyond_limit_wait() {
    let mut fixture = fixture_with(|config| config.limits.connections = 1).await;
    fixture.client.create("t", 1, &[]).await;
    let mut second = Client::connect(fixture.broker.kafka_addr()).await;
    second.send(3, &ApiVersionsRequest::default()).await;
    assert_eq!(
        fixture.client.offset("t", 0, -1).await,
        (ErrorCode::NONE, 0)
    );
    drop(fixture.client);
    assert_eq!(
        second.receive::<ApiVersionsRequest>(3).await.1.error_code,
        ErrorCode::NONE
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_disconnects_during_fetch_frees_its_connection() {
    let mut fixture = fixture_with(|config| config.limits.connections = 2).await;
    fixture.client.create("t", 1, &[]).await;
    let mut waiting = Client::connect(fixture.broker.kafka_addr()).await;
    let mut request = fetch_request("t", &[(0, 0)]);
    request.max_wait_ms = i32::MAX;
    waiting.send(12, &request).await;
    drop(waiting);
    let mut third = Client::connect(fixture.broker.kafka_addr()).await;
    assert_eq!(third.offset("t", 0, -1).await, (ErrorCode::NONE, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_do_not_wait_for_later_fetch() {
    let mut fixture = fixture().await;
    fixture.client.create("t", 1, &[]).await;
    let mut client = Client::connect(fixture.broker.kafka_addr()).await;
    let mut slow = fetch_request("t", &[(0, 1)]);
    // Long enough for the requests that follow, and short enough to detect a broken broker soon.
    slow.max_wait_ms = 10_000;
    let produce = produce_request("t", &[(0, batch(&["a"]))], -1);
    let requests = [
        encode_request(3, 1, None, &ApiVersionsRequest::default()).unwrap(),
        encode_request(9, 2, None, &produce).unwrap(),
        encode_request(12, 3, None, &slow).unwrap(),
    ];
    client.write(&requests.concat().concat()).await;
    assert_eq!(client.receive::<ApiVersionsRequest>(3).await.0, 1);
    assert_eq!(client.receive::<ProduceRequest>(9).await.0, 2);
    fixture.client.produce("t", 0, batch(&["b"])).await;
    let (id, fetched) = client.receive::<FetchRequest>(12).await;
    assert_eq!(
        (id, values(&fetched.responses[0].partitions[0])),
        (3, vec!["b".to_owned()])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_in_single_bytes_and_half_closed_connections_work() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 2, &[]).await;
    let mut all = Vec::new();
    for (id, version) in (3..=12).enumerate() {
        // One batch and several batches: produce requests have two code paths.
        for partitions in [&[0][..], &[0, 1]] {
            let batches = partitions.iter().map(|p| (*p, batch(&["a"])));
            let produce = produce_request("t", &batches.collect::<Vec<_>>(), 1);
            let id = 10 * id as i32 + partitions.len() as i32;
            all.extend(
                encode_request(version, id, Some("c"), &produce)
                    .unwrap()
                    .concat(),
            );
        }
    }
    for byte in all {
        client.write(&[byte]).await;
    }
    client.stream.shutdown().await.unwrap();
    for (n, version) in (3..=12).enumerate() {
        for partitions in 1..=2 {
            let (id, produced) = client.receive::<ProduceRequest>(version).await;
            assert_eq!(id, 10 * n as i32 + partitions);
            let results = &produced.responses[0].partition_responses;
            assert_eq!(results.len(), usize::try_from(partitions).unwrap());
            assert_eq!(results[0].error_code, ErrorCode::NONE);
            assert_eq!(
                results[0].base_offset,
                2 * n as i64 + i64::from(partitions) - 1
            );
        }
    }
    assert_eq!(client.receive_frame().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_reads_late_receives_all_responses_in_order() {
    const ROUNDS: i32 = 40;
    let mut fixture = fixture().await;
    fixture.client.create("t", 1, &[]).await;
    let large = "x".repeat(900_000);
    fixture.client.produce("t", 0, batch(&[&large])).await;
    let mut late = Client::connect(fixture.broker.kafka_addr()).await;
    // More than the socket buffers hold: the broker has to delay most of the responses.
    for round in 0..ROUNDS {
        let produce = produce_request("t", &[(0, batch(&["a"]))], -1);
        let requests = [
            encode_request(12, 2 * round, None, &fetch_request("t", &[(0, 0)])).unwrap(),
            encode_request(9, 2 * round + 1, None, &produce).unwrap(),
        ];
        late.write(&requests.concat().concat()).await;
    }
    // Other clients are not delayed.
    let produced = fixture.client.produce("t", 0, batch(&["b"])).await;
    assert_eq!(produced.error_code, ErrorCode::NONE);
    for round in 0..ROUNDS {
        let (id, fetched) = late.receive::<FetchRequest>(12).await;
        assert_eq!(id, 2 * round);
        assert_eq!(
            values(&fetched.responses[0].partitions[0])[0].len(),
            large.len()
        );
        let (id, produced) = late.receive::<ProduceRequest>(9).await;
        assert_eq!(id, 2 * round + 1);
        assert_eq!(
            produced.responses[0].partition_responses[0].error_code,
            ErrorCode::NONE
        );
    }
}
