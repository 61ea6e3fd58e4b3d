//! Recognises the usual response to a batch without decoding it, which would take a third of the generator's own processor time.

use laminarmq_kafka::frame::LEN_BYTES;
use laminarmq_kafka::single_produce::SingleProduce;

const CORRELATION_ID_BYTES: usize = 4;
/// The partition (4 bytes) and the error code (2) precede the base offset.
const PARTITION_TO_OFFSET: usize = 6;
const ERROR_CODE_TO_OFFSET: usize = 2;
/// The end of a response: its throttle time, or the low bytes of that and an empty list of tags.
const THROTTLE_BYTES: usize = 4;

/// The response that acknowledges a batch of one topic.
#[derive(Debug)]
pub(super) struct AckPattern {
    /// Without its length field.
    response: Vec<u8>,
    /// Position of the base offset in it.
    offset_at: usize,
}

impl AckPattern {
    /// `request` is a frame of the generator, with its length field.
    pub(super) fn of(request: &[u8]) -> Option<Self> {
        let to = SingleProduce::parse(&request[LEN_BYTES..])?.to;
        // Two base offsets that differ in every byte reveal its position.
        let [response, other] = [0, -1].map(|base_offset| {
            let mut frame = Vec::new();
            to.put_appended(&mut frame, base_offset, 0, 0);
            frame.split_off(LEN_BYTES)
        });
        let offset_at = response.iter().zip(&other).position(|(a, b)| a != b)?;
        Some(Self {
            response,
            offset_at,
        })
    }

    /// Whether a response (without its length field) acknowledges this request. Others must be decoded.
    pub(super) fn matches(&self, response: &[u8], correlation_id: i32) -> bool {
        let topic = CORRELATION_ID_BYTES..self.offset_at - PARTITION_TO_OFFSET;
        let error_code = self.offset_at - ERROR_CODE_TO_OFFSET..self.offset_at;
        response.len() == self.response.len()
            && response.starts_with(&correlation_id.to_be_bytes())
            && response[topic.clone()] == self.response[topic]
            && response[error_code] == [0, 0]
            && response.ends_with(&[0; THROTTLE_BYTES])
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::messages::ProduceResponse;
    use laminarmq_kafka::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
    use laminarmq_kafka::{ApiKey, ErrorCode, RequestHeader, encode_response};

    use super::super::frames::{Frames, Shape};
    use super::*;
    use laminarmq_client::Acks;

    fn response(api_version: i16, topic: &str, error_code: ErrorCode) -> Vec<u8> {
        let header = RequestHeader {
            api_key: ApiKey::Produce,
            api_version,
            correlation_id: 77,
            client_id: None,
        };
        let response = ProduceResponse {
            responses: vec![TopicProduceResponse {
                name: topic.to_owned(),
                partition_responses: vec![PartitionProduceResponse {
                    index: 300,
                    error_code,
                    base_offset: 123_456,
                    ..PartitionProduceResponse::default()
                }],
                ..TopicProduceResponse::default()
            }],
            ..ProduceResponse::default()
        };
        let pieces = encode_response(&header, &response).expect("a valid response");
        pieces.concat().split_off(LEN_BYTES)
    }

    #[test]
    fn only_the_acknowledgement_of_the_request_matches() {
        for version in 3..=12 {
            let shape = Shape {
                topic: "t",
                acks: Acks::All,
                version,
                batch_records: 1,
                record_bytes: 24,
            };
            let frames = Frames::new(&shape).expect("a version of ours");
            let pattern = AckPattern::of(frames.current()).expect("a request with one batch");
            let ack = response(version, "t", ErrorCode::NONE);
            assert!(pattern.matches(&ack, 77), "{version}");
            assert!(!pattern.matches(&ack, 78), "{version}");
            assert!(!pattern.matches(&ack[..8], 77), "{version}");
            for other in [
                response(version, "u", ErrorCode::NONE),
                response(version, "t", ErrorCode::NOT_LEADER_OR_FOLLOWER),
            ] {
                assert!(!pattern.matches(&other, 77), "{version}");
            }
        }
    }
}
