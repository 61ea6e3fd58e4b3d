//! One connection of a producer, with its batches in flight. The socket never blocks.
//!
//! Small requests are sent with one write, and responses that arrive together are read with one read. Otherwise the generator
//! would need more CPU time than the broker that it measures.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::time::Instant;

use bytes::{Buf as _, Bytes, BytesMut};
use laminarmq_client::BrokerAddress;
use laminarmq_client::blocking::{FrameReader, Stream};
use laminarmq_client::{CLIENT_ID, ClientError, ClientOptions, FRAME_BYTES_MAX, Throttle};
use laminarmq_kafka::frame::{LEN_BYTES, parse_len};
use laminarmq_kafka::messages::{ApiVersionsRequest, ProduceRequest};
use laminarmq_kafka::{decode_response, encode_request};
use laminarmq_text::failure::Failure;
use rustix::event::{PollFd, PollFlags};

use super::acks::AckPattern;
use super::frames::{Frames, Shape};
use super::leaders::Stop;
use super::leaders::connect;
use super::values::Mark;

/// Small requests are joined until they reach this size. A larger request is not copied.
const JOINED_BYTES_MAX: usize = 32 << 10;

/// The response to a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    /// A produce response of this version.
    Kafka { version: i16 },
    /// None (`acks=0`). A final request with a response confirms that all earlier ones were read.
    Silent,
    /// The length of the frame, in four bytes (from a plain sink).
    Lengths,
}

/// A batch that is not acknowledged yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Batch {
    pub(super) first: Mark,
    /// The start of its latency.
    pub(super) since: Instant,
}

pub(super) struct Pipeline {
    stream: Stream,
    frames: Frames,
    /// `None`: all responses are decoded.
    ack: Option<AckPattern>,
    /// The partitions to write to, the next one first.
    partitions: VecDeque<i32>,
    pub(super) answers: Answers,
    correlation_id: i32,
    /// Oldest first, with their correlation ids.
    in_flight: VecDeque<(i32, Batch)>,
    /// Small requests. Empty if the requests are large.
    joined: Vec<u8>,
    /// Number of bytes at the end of `joined`, or of the current frame, that the socket has not accepted yet.
    unsent: usize,
    /// The beginning of a response.
    received: BytesMut,
    /// No batch is added until the session is renewed.
    is_draining: bool,
    pub(super) throttle: Throttle,
}

impl Pipeline {
    pub(super) fn connect(
        address: &BrokerAddress,
        options: &ClientOptions,
        shape: &Shape<'_>,
        partitions: Vec<i32>,
        answers: Answers,
    ) -> Result<Self, Stop> {
        let stream = connect(address, options)?;
        let unusable = |error| Stop::lost("cannot use the socket", &error);
        stream.set_nonblocking(true).map_err(unusable)?;
        let frames = Frames::new(shape).map_err(ClientError::Encode)?;
        Ok(Self {
            stream,
            ack: AckPattern::of(frames.current()),
            frames,
            partitions: partitions.into(),
            answers,
            correlation_id: 0,
            in_flight: VecDeque::new(),
            joined: Vec::new(),
            unsent: 0,
            received: BytesMut::new(),
            is_draining: false,
            throttle: Throttle::default(),
        })
    }

    /// Whether [`Self::push`] may be called.
    pub(super) fn has_room(&self, in_flight_max: usize) -> bool {
        let fits = self.joined.len() + self.frames.current().len() <= JOINED_BYTES_MAX;
        self.in_flight.len() < in_flight_max && (self.unsent == 0 || fits) && !self.is_draining
    }

    /// Whether all batches are sent and acknowledged.
    pub(super) fn is_idle(&self) -> bool {
        !self.has_unsent() && self.in_flight.is_empty()
    }

    fn has_unsent(&self) -> bool {
        self.unsent > 0 || self.stream.has_unsent()
    }

    /// Logs in again before the session ends, once the batches in flight are acknowledged.
    pub(super) fn keep_session(&mut self) -> Result<(), Stop> {
        self.is_draining = self.stream.is_renewal_due();
        if self.is_draining && self.is_idle() {
            let unusable = |error| Stop::lost("cannot use the socket", &error);
            self.stream.set_nonblocking(false).map_err(unusable)?;
            self.stream.renew_session()?;
            self.stream.set_nonblocking(true).map_err(unusable)?;
            self.is_draining = false;
        }
        Ok(())
    }

    /// Generates the request for a batch, and returns its size in bytes. [`Self::flush`] sends it.
    pub(super) fn push(&mut self, batch: Batch, timestamp: i64) -> usize {
        let partition = self.partitions[0];
        let id = self.correlation_id;
        self.partitions.rotate_left(1);
        self.correlation_id = id.wrapping_add(1);
        if self.answers != Answers::Silent {
            self.in_flight.push_back((id, batch));
        }
        let frame = self.frames.next(partition, id, timestamp, batch.first);
        if frame.len() <= JOINED_BYTES_MAX {
            self.joined.extend_from_slice(frame);
        }
        self.unsent += frame.len();
        frame.len()
    }

    /// Sends as much as the socket accepts.
    pub(super) fn flush(&mut self) -> Result<(), Stop> {
        if self.unsent == 0 {
            return match self.stream.flush() {
                Err(error) if !is_temporary(&error) => {
                    Err(Stop::lost("cannot send a batch", &error))
                }
                _ => Ok(()),
            };
        }
        let bytes = if self.joined.is_empty() {
            self.frames.current()
        } else {
            &self.joined
        };
        match self.stream.write(&bytes[bytes.len() - self.unsent..]) {
            Ok(count) => self.unsent -= count,
            Err(error) if is_temporary(&error) => {}
            Err(error) => return Err(Stop::lost("cannot send a batch", &error)),
        }
        if self.unsent == 0 {
            self.joined.clear();
        }
        Ok(())
    }

    /// The events to wait for.
    pub(super) fn interest(&self) -> PollFd<'_> {
        let mut events = PollFlags::IN;
        events.set(PollFlags::OUT, self.has_unsent());
        PollFd::new(&self.stream, events)
    }

    /// Reads the responses that have arrived, and calls `acknowledged` with their batches.
    pub(super) fn receive(
        &mut self,
        buffer: &mut [u8],
        mut acknowledged: impl FnMut(Batch),
    ) -> Result<(), Stop> {
        let no_answer = |error| Stop::lost("no response to a batch", &error);
        // After a read that fills the buffer, TLS may hold more, which `poll` would not report.
        let mut count = buffer.len();
        while count == buffer.len() && self.received.len() <= FRAME_BYTES_MAX {
            count = match self.stream.read(buffer) {
                Ok(0) => return Err(no_answer(ErrorKind::UnexpectedEof.into())),
                Ok(count) => count,
                Err(error) if is_temporary(&error) => 0,
                Err(error) => return Err(no_answer(error)),
            };
            self.received.extend_from_slice(&buffer[..count]);
        }
        while let Some(prefix) = self.received.first_chunk::<LEN_BYTES>() {
            let Some(&(id, batch)) = self.in_flight.front() else {
                return Err(Failure::failed("a response without a request").into());
            };
            if let Answers::Kafka { version } = self.answers {
                let length = parse_len(*prefix, FRAME_BYTES_MAX).map_err(undecodable)?;
                if self.received.len() < LEN_BYTES + length {
                    break;
                }
                let response = &self.received[LEN_BYTES..][..length];
                if !self
                    .ack
                    .as_ref()
                    .is_some_and(|ack| ack.matches(response, id))
                {
                    let response = Bytes::copy_from_slice(response);
                    self.throttle.extend(check(response, version, id)?);
                }
                self.received.advance(LEN_BYTES + length);
            } else {
                self.received.advance(LEN_BYTES);
            }
            self.in_flight.pop_front();
            acknowledged(batch);
        }
        Ok(())
    }

    /// Waits until the broker has read all requests. It processes them in order, so any response confirms that.
    pub(super) fn confirm(&mut self) -> Result<(), Stop> {
        let request = ApiVersionsRequest::default();
        let pieces =
            encode_request(0, 0, Some(CLIENT_ID), &request).map_err(ClientError::Encode)?;
        let lost = |error| Stop::lost("cannot confirm that all batches were read", &error);
        self.stream.set_nonblocking(false).map_err(lost)?;
        self.stream.write_all(&pieces.concat()).map_err(lost)?;
        self.stream.flush().map_err(lost)?;
        FrameReader::new(&mut self.stream)
            .read_frame()
            .map_err(lost)?;
        Ok(())
    }

    /// Closes the connection. Returns the batches in flight, which may or may not be stored.
    pub(super) fn close(self) -> impl Iterator<Item = Batch> {
        self.in_flight.into_iter().map(|(_, batch)| batch)
    }
}

fn is_temporary(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}

fn undecodable(error: impl std::fmt::Display) -> Failure {
    Failure::failed(format_args!("a response cannot be decoded: {error}"))
}

/// Checks that a response is the expected one and has no error. Returns its throttle time.
fn check(frame: Bytes, version: i16, correlation_id: i32) -> Result<i32, Stop> {
    let (answered, response) =
        decode_response::<ProduceRequest>(frame, version).map_err(undecodable)?;
    if answered != correlation_id {
        let what = format!("a response to request {answered} instead of {correlation_id}");
        return Err(Failure::failed(what).into());
    }
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    let Some(rejected) = partitions.find(|partition| !partition.error_code.is_none()) else {
        return Ok(response.throttle_time_ms);
    };
    let code = rejected.error_code;
    let why = rejected.error_message.as_deref().unwrap_or_default();
    Err(Stop::rejected(
        code,
        format_args!("a batch was rejected: {code} {why}"),
        "try smaller batches (--batch-size), or check the log of the broker",
    ))
}
