//! The guarantees that the broker gave, with their times, read from the responses that it sent.
//!
//! A guarantee holds from the moment at which the broker begins to send the last bytes of the response, which
//! may be before the client receives it. A response that a client received must be in the trace.

use std::collections::{BTreeMap, HashMap};

use bytes::{Buf, Bytes, BytesMut};
use laminarmq_kafka::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, ListOffsetsRequest, ProduceRequest,
};
use laminarmq_kafka::{ErrorCode, decode_response};

use super::content::Stream;
use super::journal::{Operation, Request};
use crate::client::{
    CREATE_TOPICS_VERSION, DELETE_TOPICS_VERSION, LIST_OFFSETS_VERSION, PRODUCE_VERSION,
};
use crate::strace::{Step, Trace};

/// A position in a recording: a run of the broker and a step of its trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    pub(crate) run: usize,
    pub(crate) step: usize,
}

/// An acknowledged batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ack {
    pub(crate) at: Moment,
    pub(crate) stream: Stream,
    pub(crate) number: u32,
    pub(crate) base_offset: i64,
}

/// An end offset that a client received: all records below it were readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) at: Moment,
    pub(crate) end_offset: i64,
}

/// The guarantees for one incarnation of a topic.
#[derive(Debug, Clone)]
pub(crate) struct Topic {
    pub(crate) partitions: i32,
    /// The topic cannot exist before this moment.
    pub(crate) requested: Moment,
    /// The CreateTopics response: from here on the topic must exist,
    pub(crate) created: Option<Moment>,
    /// until a DeleteTopics request may have been sent.
    pub(crate) delete_requested: Option<Moment>,
    /// The DeleteTopics response: from here on the topic must not exist.
    pub(crate) deleted: Option<Moment>,
    /// By partition.
    pub(crate) acks: BTreeMap<i32, Vec<Ack>>,
    pub(crate) seen: BTreeMap<i32, Vec<Seen>>,
    /// Number of batches sent, by partition and run.
    pub(crate) sent: BTreeMap<(i32, usize), u32>,
}

/// The guarantees for all topics, by name and incarnation.
#[derive(Debug, Clone, Default)]
pub(crate) struct ExpectedState {
    pub(crate) topics: BTreeMap<String, BTreeMap<u32, Topic>>,
    /// The time of each guarantee, in ascending order.
    moments: Vec<Moment>,
}

impl ExpectedState {
    /// Number of guarantees given up to a moment.
    pub(crate) fn made_until(&self, moment: Moment) -> usize {
        self.moments.partition_point(|&made| made <= moment)
    }

    /// Reads the guarantees of all runs. `listeners` has the address of the broker in each run.
    pub(crate) fn read(
        traces: &[Trace],
        listeners: &[String],
        requests: &[Request],
    ) -> Result<Self, String> {
        let mut responses = HashMap::new();
        for (run, (trace, listener)) in traces.iter().zip(listeners).enumerate() {
            for (peer, correlation, step, frame) in frames(trace, listener)? {
                responses.insert((run, peer, correlation), (Moment { run, step }, frame));
            }
        }
        let mut expected = Self::default();
        for request in requests {
            let key = |correlation| (request.run, request.peer.clone(), correlation);
            let response = responses.get(&key(request.correlation));
            if response.is_none() && request.answered {
                return Err(format!(
                    "a client received a response that is not in the trace: {request:?}"
                ));
            }
            // The client waits for each response before it creates or deletes a topic or reads an end offset.
            let earliest = match responses.get(&key(request.correlation - 1)) {
                Some((moment, _)) => *moment,
                None => Moment {
                    run: request.run,
                    step: 0,
                },
            };
            expected.add(request, earliest, response)?;
        }
        expected.moments.sort_unstable();
        Ok(expected)
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn add(
        &mut self,
        request: &Request,
        earliest: Moment,
        response: Option<&(Moment, Bytes)>,
    ) -> Result<(), String> {
        let wrong = |what: &dyn std::fmt::Debug| format!("{request:?} got the response {what:?}");
        let at = response.map(|(at, _)| *at);
        self.moments.extend(at);
        match &request.operation {
            Operation::CreateTopic {
                topic,
                incarnation,
                partitions,
            } => {
                if let Some((_, frame)) = response {
                    let response = decoded::<CreateTopicsRequest>(frame, CREATE_TOPICS_VERSION)?;
                    if response.topics[0].error_code != ErrorCode::NONE {
                        return Err(wrong(&response));
                    }
                }
                let topic = self.topics.entry(topic.clone()).or_default();
                topic.insert(
                    *incarnation,
                    Topic {
                        partitions: *partitions,
                        requested: earliest,
                        created: at,
                        delete_requested: None,
                        deleted: None,
                        acks: BTreeMap::new(),
                        seen: BTreeMap::new(),
                        sent: BTreeMap::new(),
                    },
                );
            }
            Operation::DeleteTopic { topic, incarnation } => {
                if let Some((_, frame)) = response {
                    let response = decoded::<DeleteTopicsRequest>(frame, DELETE_TOPICS_VERSION)?;
                    let error = response.responses[0].error_code;
                    if error != ErrorCode::NONE && error != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                        return Err(wrong(&response));
                    }
                }
                let topic = self.topics.entry(topic.clone()).or_default();
                for (_, topic) in topic.range_mut(..=*incarnation) {
                    if topic.deleted.is_none() {
                        topic.delete_requested.get_or_insert(earliest);
                        topic.deleted = at;
                    }
                }
            }
            Operation::Produce { stream, number } => {
                let topic = self.topic(&stream.topic, stream.incarnation)?;
                let sent = topic.sent.entry((stream.partition, stream.run));
                let sent = sent.or_default();
                *sent = (*sent).max(number + 1);
                if let Some((at, frame)) = response {
                    let response = decoded::<ProduceRequest>(frame, PRODUCE_VERSION)?;
                    let result = &response.responses[0].partition_responses[0];
                    if result.error_code != ErrorCode::NONE {
                        return Err(wrong(&response));
                    }
                    topic.acks.entry(stream.partition).or_default().push(Ack {
                        at: *at,
                        stream: stream.clone(),
                        number: *number,
                        base_offset: result.base_offset,
                    });
                }
            }
            Operation::EndOffset {
                topic,
                incarnation,
                partition,
            } => {
                let topic = self.topic(topic, *incarnation)?;
                if let Some((at, frame)) = response {
                    let response = decoded::<ListOffsetsRequest>(frame, LIST_OFFSETS_VERSION)?;
                    let result = &response.topics[0].partitions[0];
                    if result.error_code != ErrorCode::NONE {
                        return Err(wrong(&response));
                    }
                    topic.seen.entry(*partition).or_default().push(Seen {
                        at: *at,
                        end_offset: result.offset,
                    });
                }
            }
        }
        Ok(())
    }

    fn topic(&mut self, name: &str, incarnation: u32) -> Result<&mut Topic, String> {
        let topics = self.topics.get_mut(name);
        topics
            .and_then(|topics| topics.get_mut(&incarnation))
            .ok_or_else(|| format!("incarnation {incarnation} of {name} was never created"))
    }
}

fn decoded<R: laminarmq_kafka::Request>(
    frame: &Bytes,
    version: i16,
) -> Result<R::Response, String> {
    let (_, response) = decode_response::<R>(frame.clone(), version)
        .map_err(|error| format!("the broker sent an invalid response: {error}"))?;
    Ok(response)
}

/// The client address, correlation id and step of each response. The step is the call that sends its last
/// bytes.
fn frames(trace: &Trace, listener: &str) -> Result<Vec<(String, i32, usize, Bytes)>, String> {
    let mut found = Vec::new();
    let mut streams: HashMap<&str, BytesMut> = HashMap::new();
    for (step, at) in trace.steps.iter().enumerate() {
        let Step::Enter(number) = *at else { continue };
        let call = &trace.calls[number];
        let local = call.target().strip_prefix("TCP:[");
        let Some(rest) = local.and_then(|target| target.strip_prefix(listener)) else {
            continue;
        };
        let Some(peer) = rest
            .strip_prefix("->")
            .and_then(|peer| peer.strip_suffix(']'))
        else {
            continue;
        };
        let mut data = match call.name.as_str() {
            "write" | "writev" | "sendto" | "sendmsg" => call.data(),
            "sendmmsg" | "sendfile" | "splice" => {
                return Err(format!("responses sent by {} are not supported", call.name));
            }
            _ => continue,
        };
        // A call that never returned may have sent all its bytes.
        if let Some(result) = call.result {
            data.truncate(usize::try_from(result).unwrap_or(0));
        }
        let stream = streams.entry(peer).or_default();
        stream.extend_from_slice(&data);
        while let Some(length) = stream.first_chunk::<4>() {
            let length = usize::try_from(u32::from_be_bytes(*length)).expect("a usize has 32 bits");
            if stream.len() < 4 + length {
                break;
            }
            stream.advance(4);
            let frame = stream.split_to(length).freeze();
            let correlation = frame
                .first_chunk::<4>()
                .ok_or("a response without a correlation id")?;
            let correlation = i32::from_be_bytes(*correlation);
            found.push((peer.to_owned(), correlation, step, frame));
        }
    }
    Ok(found)
}

#[cfg(test)]
#[path = "expected_state_tests.rs"]
mod tests;
