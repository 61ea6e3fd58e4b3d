//! Reads the body of a request, within limits of size, time and memory.

use std::io::{self, Read};
use std::sync::Arc;

use super::budget::{Budget, Share};
use super::call::Call;
use super::problem::Problem;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, StatusCode, header};
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use futures_util::StreamExt;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::api::{BODY_PAUSE_MAX, BODY_WAIT_MAX};
use tokio::time::timeout;

/// A body is parsed or built into batches, and these are copied into a request.
pub(super) const COPIES: usize = 3;
/// Decompressed bytes take their memory in steps of this size.
const STEP_BYTES: usize = 64 << 10;
/// The largest window of zstd in HTTP is 8 MiB (RFC 9659).
const WINDOW_LOG_MAX: u32 = 23;

pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    share: Share,
}

impl Received {
    /// Without the byte order mark that some editors write.
    pub(super) fn text(&self) -> &[u8] {
        self.bytes
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&self.bytes)
    }

    /// Sets the memory that the body and the work on it take.
    pub(super) fn reserve(&mut self, budget: &Budget, bytes: usize) -> Result<(), Problem> {
        budget.resize(&mut self.share, bytes)
    }
}

/// Memory is taken as the bytes arrive, so that a slow sender holds no more than it has sent.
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
    let budget = &call.shared.requests;
    let mut parts = body.into_data_stream();
    let mut bytes = Vec::new();
    let mut share = budget.try_take(0)?;
    let receiving = async {
        while let Some(part) = timeout(BODY_PAUSE_MAX, parts.next()).await.map_err(slow)? {
            let part =
                part.map_err(|error| Problem::malformed(format!("cannot read the body: {error}")))?;
            if bytes.len() + part.len() > bytes_max {
                return Err(too_large());
            }
            budget.resize(&mut share, COPIES * (bytes.len() + part.len()))?;
            bytes.extend_from_slice(&part);
        }
        Ok(())
    };
    timeout(BODY_WAIT_MAX, receiving).await.map_err(slow)??;
    call.check_login()?;
    Ok(Received { bytes, share })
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
    let received = receive(call, body, bytes_max).await?;
    let Some(coding) = coding else {
        return Ok(received);
    };
    let work = move |budget: &Budget| decompress(budget, coding, received, bytes_max);
    unpack(call, work).await
}

/// Runs work on a body outside the runtime, and few at a time: even input that expands to nothing can take long.
pub(super) async fn unpack<T: Send + 'static>(
    call: &Call,
    work: impl FnOnce(&Budget) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let permit = Arc::clone(&call.shared.decompressions)
        .acquire_owned()
        .await;
    let shared = Arc::clone(&call.shared);
    let done = blocking(move || {
        let _permit = permit;
        work(&shared.requests)
    });
    done.await
        .ok_or_else(|| Problem::unavailable("the node is stopping"))?
}

fn decompress(
    budget: &Budget,
    coding: Coding,
    received: Received,
    bytes_max: usize,
) -> Result<Received, Problem> {
    let Received {
        bytes: input,
        mut share,
    } = received;
    let invalid = |error| {
        Problem::malformed(format!(
            "cannot decompress the body: {error}; check its Content-Encoding"
        ))
    };
    let mut decoder = coding.decoder(&input).map_err(invalid)?;
    let mut bytes = Vec::new();
    while bytes.len() <= bytes_max {
        let mut step = decoder.by_ref().take(STEP_BYTES as u64);
        if step.read_to_end(&mut bytes).map_err(invalid)? == 0 {
            budget.resize(&mut share, COPIES * bytes.len())?;
            return Ok(Received { bytes, share });
        }
        budget.resize(&mut share, input.len() + bytes.len())?;
    }
    Err(Problem::too_large(format!(
        "the decompressed body is larger than {bytes_max} bytes; send less in one request"
    )))
}
