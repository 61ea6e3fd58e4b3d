//! Reads the body of a request, within limits of size, time and memory.

use super::budget::Share;
use super::{Call, Problem};
use crate::limits::api::{BODY_PAUSE_MAX, BODY_WAIT_MAX};
use axum::body::{Body, HttpBody};
use axum::http::StatusCode;
use futures_util::StreamExt;
use tokio::time::timeout;

/// A body is parsed or built into batches, and these are copied into a request.
const COPIES: usize = 3;

pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    pub(super) _share: Share,
}

impl Received {
    /// Without the byte order mark that some editors write.
    pub(super) fn text(&self) -> &[u8] {
        self.bytes
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&self.bytes)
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
    Ok(Received {
        bytes,
        _share: share,
    })
}
