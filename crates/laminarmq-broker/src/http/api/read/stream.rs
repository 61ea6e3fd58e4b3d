//! Sends records as server-sent events. The next page is read only when the client has accepted the last one.

use super::page::{Format, Page};
use super::reader::Reader;
use crate::base::env::pause;
use crate::http::api::Problem;
use crate::http::api::operation::encode;
use crate::limits::api::{PAGE_RECORDS_MAX, STREAM_HEARTBEAT};
use axum::body::Body;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use laminarmq_core::metadata::QuotaKey;
use std::convert::Infallible;
use std::time::Duration;

struct Events {
    reader: Reader,
    verified_at: Duration,
}

/// An error is the last event. The client then connects again, after a second.
pub(super) fn events(reader: Reader) -> Body {
    let first = Bytes::from(format!("retry: 1000\nid: {}\n\n", reader.cursor));
    let events = Box::new(Events {
        verified_at: reader.call.node().env.monotonic(),
        reader,
    });
    let rest = stream::unfold(Some(events), |events| async {
        let mut events = events?;
        Some(match events.next().await {
            Ok(page) => (page, Some(events)),
            Err(problem) => (
                [b"event: problem\ndata: ", &*encode(&problem), b"\n\n"]
                    .concat()
                    .into(),
                None,
            ),
        })
    });
    Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>))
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
        page.finish(&self.reader.call, &self.reader.cursor, false)
            .await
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
