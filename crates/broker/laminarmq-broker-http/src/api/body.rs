//! Reads the body of a request, within limits of size, time and memory.

use std::io::{self, Read};
use std::time::Duration;

use super::budget::{grow_to, in_time};
use super::call::Call;
use super::problem::Problem;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, StatusCode, header};
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use futures_util::StreamExt;
use laminarmq_broker_node::base::budget::{ALLOWANCE_BYTES, Reservation};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::api::{BODY_PAUSE_MAX, BODY_WAIT_MAX};
use tokio::time::{Instant, timeout_at};

/// A body is parsed or built into batches, and these are copied into a request.
pub(super) const COPIES: usize = 3;
/// Decompressed bytes take their memory in steps of this size.
const STEP_BYTES: usize = 64 << 10;
/// The largest window of zstd in HTTP is 8 MiB (RFC 9659).
const WINDOW_LOG_MAX: u32 = 23;

pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    memory: Reservation,
}

impl Received {
    /// Without the byte order mark that some editors write.
    pub(super) fn text(&self) -> &[u8] {
        self.bytes
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&self.bytes)
    }

    /// Waits for the memory that the body and the work on it take.
    pub(super) async fn reserve(&mut self, bytes: usize) -> Result<(), Problem> {
        grow_to(&mut self.memory, bytes).await
    }

    /// As [`Self::reserve`], for a thread that must not wait.
    pub(super) fn try_reserve(&mut self, bytes: usize) -> bool {
        bytes <= self.memory.bytes() || self.memory.try_resize(bytes)
    }
}

/// Takes memory as the bytes arrive.
pub(super) async fn receive(
    call: &Call,
    body: Body,
    bytes_max: usize,
) -> Result<Received, Problem> {
    let too_large = || {
        Problem::too_large(format!(
            "the body is larger than {bytes_max} bytes; send less in one request"
        ))
    };
    let slow = |_| {
        Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "slow_request",
            format!(
                "a body must arrive within {BODY_WAIT_MAX:?}, with no pause of {BODY_PAUSE_MAX:?}"
            ),
        )
    };
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    let announced = body
        .size_hint()
        .exact()
        .and_then(|it| usize::try_from(it).ok());
    let account = &call.accounts.requests;
    let mut parts = body.into_data_stream();
    let mut bytes = Vec::new();
    let mut memory = account.empty();
    let mut deadline = Instant::now() + BODY_WAIT_MAX;
    loop {
        let part_deadline = deadline.min(Instant::now() + BODY_PAUSE_MAX);
        let arriving = timeout_at(part_deadline, account.stalled_by(parts.next()));
        let Some(part) = arriving.await.map_err(slow)? else {
            break;
        };
        let part =
            part.map_err(|error| Problem::malformed(format!("cannot read the body: {error}")))?;
        if bytes.len() + part.len() > bytes_max {
            return Err(too_large());
        }
        account.record_progress(part.len() as u64);
        let length = bytes.len() + part.len();
        // A small body must not wait for the memory of a large one only because its length is unknown.
        let expected = announced.unwrap_or(bytes_max.min(2 * length));
        deadline += grow(&mut memory, COPIES * length, COPIES * expected).await?;
        bytes.extend_from_slice(&part);
    }
    if let Some(login) = &call.login {
        login.record_end_of_body();
    }
    memory.resize(COPIES * bytes.len());
    call.check_login()?;
    Ok(Received { bytes, memory })
}

/// Grows the memory of a body that is expected to need `most` bytes. Returns the time that it has waited.
async fn grow(memory: &mut Reservation, needed: usize, most: usize) -> Result<Duration, Problem> {
    if needed <= ALLOWANCE_BYTES {
        memory.resize(needed);
    }
    let began = Instant::now();
    while memory.bytes() < needed {
        in_time(memory.grow(most.max(needed) - memory.bytes())).await?;
    }
    Ok(began.elapsed())
}

#[derive(Clone, Copy)]
enum Coding {
    Gzip,
    Deflate,
    Zstd,
}

impl Coding {
    fn of(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let lines = headers
            .get_all(header::CONTENT_ENCODING)
            .iter()
            .map(|line| String::from_utf8_lossy(line.as_bytes()));
        match Vec::from_iter(lines)
            .join(",")
            .trim()
            .to_ascii_lowercase()
            .as_str()
        {
            // Some senders name their character set here.
            "" | "identity" | "utf-8" | "utf8" => Ok(None),
            "gzip" | "x-gzip" => Ok(Some(Self::Gzip)),
            "deflate" => Ok(Some(Self::Deflate)),
            "zstd" => Ok(Some(Self::Zstd)),
            other => Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "unsupported_encoding",
                format!("the Content-Encoding {other:?} is not supported; use gzip or zstd"),
            )),
        }
    }

    fn decoder(self, input: &[u8]) -> io::Result<Box<dyn Read + '_>> {
        Ok(match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(input)),
            Self::Deflate => Box::new(ZlibDecoder::new(input)),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(input)?;
                decoder.window_log_max(WINDOW_LOG_MAX)?;
                Box::new(decoder)
            }
        })
    }
}

/// Like [`receive`], and undoes the `Content-Encoding`. The limit applies before and after that.
pub(super) async fn receive_decoded(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<Received, Problem> {
    let coding = Coding::of(headers)?;
    let mut received = receive(call, body, bytes_max).await?;
    let Some(coding) = coding else {
        return Ok(received);
    };
    // The second attempt has its memory.
    loop {
        match unpack(call, move || decompress(coding, received, bytes_max)).await? {
            Decompression::Done(decoded) => return Ok(decoded),
            Decompression::Needs(input, bytes) => {
                received = input;
                received.reserve(bytes).await?;
            }
        }
    }
}

/// Runs work on a body outside the runtime, and few at a time: even input that expands to nothing can take long.
pub(super) async fn unpack<T: Send + 'static>(
    call: &Call,
    work: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let permit = call.node().budgets.decompressions.take().await;
    let done = blocking(move || {
        let _permit = permit;
        work()
    });
    done.await
        .ok_or_else(|| Problem::unavailable("the node is stopping"))?
}

enum Decompression {
    Done(Received),
    /// The compressed body, and the memory with which another attempt succeeds.
    Needs(Received, usize),
}

/// If the memory runs out, it only measures the rest.
fn decompress(
    coding: Coding,
    mut received: Received,
    bytes_max: usize,
) -> Result<Decompression, Problem> {
    let invalid = |error| {
        Problem::malformed(format!(
            "cannot decompress the body: {error}; check its Content-Encoding"
        ))
    };
    let input = std::mem::take(&mut received.bytes);
    let needed = |length: usize| (input.len() + length).max(COPIES * length);
    let mut decoder = coding.decoder(&input).map_err(invalid)?;
    let mut bytes = Vec::new();
    let mut length = 0;
    loop {
        let mut step = decoder.by_ref().take(STEP_BYTES as u64);
        match step.read_to_end(&mut bytes).map_err(invalid)? {
            0 => break,
            added => length += added,
        }
        if length > bytes_max {
            return Err(Problem::too_large(format!(
                "the decompressed body is larger than {bytes_max} bytes; send less in one request"
            )));
        }
        if bytes.len() < length || !received.try_reserve(needed(length)) {
            bytes = Vec::new();
        }
    }
    drop(decoder);
    if bytes.len() < length {
        let needed = needed(length);
        received.bytes = input;
        return Ok(Decompression::Needs(received, needed));
    }
    received.memory.resize(COPIES * length);
    received.bytes = bytes;
    Ok(Decompression::Done(received))
}
