//! Sends records as server-sent events. The next page is read only when the client has accepted the last one.

use super::page::{Format, Page};
use super::reader::Reader;
use crate::api::operation::encode;
use crate::api::problem::Problem;
use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{PAGE_RECORDS_MAX, STREAM_HEARTBEAT};
use laminarmq_metadata::QuotaKey;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

pub(super) const EVENTS: &str = "text/event-stream";
/// Without the second, nginx collects the events in a buffer.
const HEADERS: [(&str, &str); 2] = [("content-type", EVENTS), ("x-accel-buffering", "no")];

pub(crate) fn wants_events(headers: &HeaderMap) -> bool {
    headers
        .get(header::ACCEPT)
        .is_some_and(|accepted| String::from_utf8_lossy(accepted.as_bytes()).contains(EVENTS))
}

/// `EventSource` stops at any status but 200, so a temporary error becomes an event.
pub(crate) fn keep_reconnecting(response: Response) -> Response {
    match response.extensions().get::<Problem>() {
        Some(problem) if problem.retry_after.is_some() || problem.is_outage() => (
            HEADERS,
            [(header::CONNECTION, "close")],
            problem_event(problem),
        )
            .into_response(),
        _ => response,
    }
}

fn problem_event(problem: &Problem) -> Bytes {
    let retry_ms = problem.retry_after.unwrap_or(1).saturating_mul(1000);
    let head = format!("retry: {retry_ms}\nevent: problem\ndata: ");
    [head.as_bytes(), &encode(problem), b"\n\n"].concat().into()
}

struct Events {
    reader: Reader,
    verified_at: Duration,
    /// As the client was last told.
    unavailable: BTreeSet<i32>,
}

/// An error is the last event. The client then connects again, after a second.
pub(super) fn events(reader: Reader) -> Response {
    let first = Bytes::from(format!("retry: 1000\nid: {}\n\n", reader.cursor));
    let events = Box::new(Events {
        verified_at: reader.call.node().env.monotonic(),
        reader,
        unavailable: BTreeSet::new(),
    });
    let rest = stream::unfold(Some(events), |events| async {
        let mut events = events?;
        Some(match events.next().await {
            Ok(page) => (page, Some(events)),
            Err(problem) => (problem_event(&problem), None),
        })
    });
    let pieces = stream::iter([first]).chain(rest).map(Ok::<_, Infallible>);
    (HEADERS, Body::from_stream(pieces)).into_response()
}

impl Events {
    async fn next(&mut self) -> Result<Bytes, Problem> {
        self.renew_login().await?;
        let call = &self.reader.call;
        let mut page = Page::new(call, Format::Events, PAGE_RECORDS_MAX);
        // A stream is slowed down, because `EventSource` does not connect again after a status other than 200.
        let debt = call.quota(QuotaKey::Consume).debt();
        if !debt.is_zero() {
            call.wait_for(pause(debt.min(STREAM_HEARTBEAT))).await?;
        }
        if debt < STREAM_HEARTBEAT {
            self.reader.poll(&mut page, STREAM_HEARTBEAT - debt).await?;
        }
        let Reader {
            call,
            cursor,
            status,
            ..
        } = &self.reader;
        if self.unavailable != status.unavailable_partitions {
            self.unavailable.clone_from(&status.unavailable_partitions);
            page.announce(&self.unavailable);
        }
        page.finish(call, cursor, status)
    }

    async fn renew_login(&mut self) -> Result<(), Problem> {
        let call = &self.reader.call;
        let now = call.node().env.monotonic();
        if let Some(login) = &call.login
            && now >= self.verified_at + STREAM_HEARTBEAT
        {
            call.check_login()?;
            login.renew(call.node()).await?;
            self.verified_at = now;
        }
        Ok(())
    }
}
