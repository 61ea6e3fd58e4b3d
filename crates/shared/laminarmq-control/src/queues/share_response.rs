//! The response to a [`ShareRequest`](super::shares::ShareRequest). The keys, values and headers of
//! [`ShareAnswer::Jobs`] are empty in its JSON, and follow in an attachment:
//!
//! ```text
//! a zero byte; the length of each field that is not null, as an unsigned varint; the bytes of these fields
//! ```
//!
//! The fields of a job are in this order: key, value, and the key and the value of each header. The response stays within
//! [`Job::json_bytes`](super::Job::json_bytes) for each job.

use super::shares::{LeaderError, ShareAnswer};
use crate::messages::{ControlError, attach, frame};
use bytes::Bytes;
use laminarmq_kafka::{Reader, Writer};

/// Encodes a response with its length.
pub fn encode(mut result: Result<ShareAnswer, LeaderError>) -> Bytes {
    let taken: Vec<_> = match &mut result {
        Ok(answer) => fields(answer).map(std::mem::take).collect(),
        Err(_) => Vec::new(),
    };
    let json = frame(&[], &Ok::<_, ControlError>(result));
    if taken.is_empty() {
        return json;
    }
    let mut lengths = Writer::new();
    for field in &taken {
        lengths.uvarint(u32::try_from(field.len()).expect("the size of a job is limited"));
    }
    attach(&json, &[lengths.finish(), taken].concat())
}

/// Decodes a response without its length. After an invalid one, the effect of the request is unknown.
pub fn decode(response: &Bytes) -> Result<ShareAnswer, LeaderError> {
    let separator = response.iter().position(|byte| *byte == 0);
    let json = &response[..separator.unwrap_or(response.len())];
    let result: Result<Result<ShareAnswer, LeaderError>, ControlError> =
        serde_json::from_slice(json).map_err(|_| LeaderError::Unconfirmed)?;
    let mut answer = result.map_err(|error| LeaderError::Refused(error.to_string()))??;
    if let Some(separator) = separator {
        fill(&mut answer, response.slice(separator + 1..)).ok_or(LeaderError::Unconfirmed)?;
    }
    Ok(answer)
}

/// `None`: the attachment does not match the fields.
fn fill(answer: &mut ShareAnswer, attachment: Bytes) -> Option<()> {
    let mut reader = Reader::new(attachment);
    let lengths = fields(answer)
        .map(|_| usize::try_from(reader.uvarint().ok()?).ok())
        .collect::<Option<Vec<_>>>()?;
    let mut rest = reader.rest();
    for (field, length) in fields(answer).zip(lengths) {
        if length > rest.len() {
            return None;
        }
        *field = rest.split_to(length);
    }
    rest.is_empty().then_some(())
}

/// The fields that an attachment has, in its order.
fn fields(answer: &mut ShareAnswer) -> impl Iterator<Item = &mut Bytes> {
    let jobs = match answer {
        ShareAnswer::Jobs(jobs) => jobs.as_mut_slice(),
        _ => &mut [],
    };
    jobs.iter_mut().flat_map(|job| {
        let record = &mut job.record;
        let headers = record
            .headers
            .iter_mut()
            .flat_map(|header| std::iter::once(&mut header.key).chain(&mut header.value));
        record
            .key
            .iter_mut()
            .chain(&mut record.value)
            .chain(headers)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queues::{Job, JobState};
    use laminarmq_kafka::batch::{Header, Record};

    fn job(key: Option<Bytes>, value: Option<Bytes>, header_count: usize) -> Job {
        let header = Header {
            key: Bytes::from_static(b"id"),
            value: key.clone(),
        };
        Job {
            partition: 1,
            deliveries: 2,
            state: JobState::Held,
            due_ms: None,
            last_error: Some("a\0b".to_owned()),
            record: Record {
                offset: 3,
                timestamp: 4,
                key,
                value,
                headers: vec![header; header_count],
            },
        }
    }

    fn response(jobs: &[Job]) -> Bytes {
        encode(Ok(ShareAnswer::Jobs(jobs.to_vec()))).slice(4..)
    }

    #[test]
    fn jobs_arrive_unchanged_and_within_their_bound() {
        let jobs = [
            job(None, Some(vec![0; 300].into()), 1),
            job(Some(Bytes::new()), None, 2),
            job(
                Some(Bytes::from_static(b"\0\xff")),
                Some(Bytes::new()),
                1000,
            ),
            job(None, None, 0),
        ];
        let response = response(&jobs);
        assert!(response.len() <= jobs.iter().map(Job::json_bytes).sum::<usize>());
        let Ok(ShareAnswer::Jobs(decoded)) = decode(&response) else {
            panic!("the response has no jobs");
        };
        assert_eq!(decoded, jobs);
    }

    #[test]
    fn an_attachment_of_another_size_is_invalid() {
        let jobs = [job(Some("k".into()), Some("value".into()), 1)];
        let whole = response(&jobs);
        assert!(whole.ends_with(b"}\0\x01\x05\x02\x01kvalueidk"));
        let longer = Bytes::from([whole.to_vec(), vec![1]].concat());
        let shorter = (1..=13).map(|missing| whole.slice(..whole.len() - missing));
        for invalid in shorter.chain([longer]) {
            assert_eq!(decode(&invalid).err(), Some(LeaderError::Unconfirmed));
        }
    }
}
