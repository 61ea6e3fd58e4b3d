use laminarmq_kafka::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
use laminarmq_kafka::messages::{DeleteTopicsResponse, ProduceResponse};
use laminarmq_kafka::{ApiKey, RequestHeader, encode_response};

use super::*;
use crate::strace::parse;

const LISTENER: &str = "127.0.0.1:9092";
const PEER: &str = "127.0.0.1:555";

fn send(bytes: &[u8], result: &str) -> String {
    let data: String = bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect();
    format!(
        "7 sendto(4<TCP:[{LISTENER}->{PEER}]>, \"{data}\", {}, MSG_NOSIGNAL, NULL, 0) = {result}\n",
        bytes.len()
    )
}

fn header(api_key: ApiKey, api_version: i16, correlation_id: i32) -> RequestHeader {
    RequestHeader {
        api_key,
        api_version,
        correlation_id,
        client_id: None,
    }
}

fn ack(correlation: i32, base_offset: i64) -> Vec<u8> {
    let partition = PartitionProduceResponse {
        base_offset,
        ..Default::default()
    };
    let topic = TopicProduceResponse {
        name: "t".to_owned(),
        partition_responses: vec![partition],
        ..TopicProduceResponse::default()
    };
    let response = ProduceResponse {
        responses: vec![topic],
        ..Default::default()
    };
    let request = header(ApiKey::Produce, PRODUCE_VERSION, correlation);
    let buffers = encode_response(&request, &response);
    buffers.expect("an encoded response").concat()
}

fn deleted(correlation: i32) -> Vec<u8> {
    let response = DeleteTopicsResponse {
        responses: vec![Default::default()],
        ..Default::default()
    };
    let request = header(ApiKey::DeleteTopics, DELETE_TOPICS_VERSION, correlation);
    let buffers = encode_response(&request, &response);
    buffers.expect("an encoded response").concat()
}

fn request(correlation: i32, operation: Operation) -> Request {
    Request {
        run: 0,
        peer: PEER.to_owned(),
        correlation,
        operation,
        answered: true,
    }
}

fn create() -> Request {
    let operation = Operation::CreateTopic {
        topic: "t".to_owned(),
        incarnation: 0,
        partitions: 1,
    };
    Request {
        answered: false,
        ..request(0, operation)
    }
}

fn produce(correlation: i32, number: u32) -> Request {
    let stream = Stream {
        run: 0,
        topic: "t".to_owned(),
        incarnation: 0,
        partition: 0,
    };
    request(correlation, Operation::Produce { stream, number })
}

fn read(trace: &str, requests: &[Request]) -> Result<ExpectedState, String> {
    let trace = parse(trace).expect("a trace");
    ExpectedState::read(&[trace], &[LISTENER.to_owned()], requests)
}

fn acks(expected: &ExpectedState) -> Vec<(usize, u32, i64)> {
    let acks = expected.topics["t"][&0].acks.values().flatten();
    acks.map(|ack| (ack.at.step, ack.number, ack.base_offset))
        .collect()
}

#[test]
fn an_ack_counts_from_the_send_that_completes_it() {
    let (first, second) = (ack(1, 0), ack(2, 5));
    let both = [first, second].concat();
    let (a, rest) = both.split_at(3);
    let (b, c) = rest.split_at(rest.len() - 2);
    // The second send accepts fewer bytes than it was given; the third one begins with the remaining bytes.
    let taken = b.len() - 4;
    let third = [&b[taken..], c].concat();
    let trace = send(a, "3") + &send(b, &taken.to_string()) + &send(&third, "6");
    let expected = read(&trace, &[create(), produce(1, 0), produce(2, 1)]).expect("expected");
    assert_eq!(acks(&expected), [(2, 0, 0), (4, 1, 5)]);
    let at = |step| expected.made_until(Moment { run: 0, step });
    assert_eq!([at(1), at(2), at(3), at(4)], [0, 1, 1, 2]);
}

#[test]
fn an_answer_in_a_send_that_never_returned_counts() {
    let expected = read(&send(&ack(1, 7), "?"), &[create(), produce(1, 0)]);
    assert_eq!(acks(&expected.expect("expected")), [(0, 0, 7)]);
    // The connection was closed: the client received no response.
    let broken = send(&ack(1, 7), "-1 EPIPE (Broken pipe)");
    let in_flight = Request {
        answered: false,
        ..produce(1, 0)
    };
    let expected = read(&broken, &[create(), in_flight]);
    assert_eq!(acks(&expected.expect("expected")), []);
}

#[test]
fn an_answer_that_only_the_client_saw_is_an_error() {
    let error = read("", &[create(), produce(1, 0)]).expect_err("no answer");
    assert!(error.contains("not in the trace"), "{error}");
    let elsewhere = send(&ack(1, 0), "99").replace("9092->", "9093->");
    assert!(read(&elsewhere, &[create(), produce(1, 0)]).is_err());
}

#[test]
fn a_topic_is_doomed_from_the_answer_before_its_end_was_asked_for() {
    let trace = send(&ack(1, 0), "99") + &send(&deleted(2), "99");
    let delete = Operation::DeleteTopic {
        topic: "t".to_owned(),
        incarnation: 3,
    };
    let requests = [create(), produce(1, 0), request(2, delete)];
    let expected = read(&trace, &requests).expect("expected");
    let topic = &expected.topics["t"][&0];
    let at = |step| Some(Moment { run: 0, step });
    assert_eq!((topic.delete_requested, topic.deleted), (at(0), at(2)));
}
