//! Reads records: as a page, as a stream of events, or one by its offset.

mod cursor;
mod decoding;
mod epochs;
pub(super) mod fetch;
mod large;
pub(super) mod listed;
mod ordered;
mod page;
mod parameters;
mod reader;
pub(super) mod recent;
mod record;
mod stream;
mod tails;

pub(super) use self::record::{KeyField, RecordView, ValueField};
pub(crate) use self::stream::{keep_reconnecting, wants_events};

use self::fetch::{Source, Wanted};
use self::page::{Format, Page, RecordPage};
use self::parameters::Parameters;
use self::reader::Reader;
use self::record::{Found, size};
use self::stream::EVENTS;
use super::call::{Call, check_partition};
use super::operation::{Input, JSON, Output, Reply, encode, json_response};
use super::problem::Problem;
use crate::api::operation::Concurrency;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_admin::Isolation;
use laminarmq_broker_services::security::access::op;
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::QuotaKey;
use laminarmq_query::merge::Order;

use schemars::{JsonSchema, SchemaGenerator};
use serde::Deserialize;
use serde_json::{Value, json};
use std::marker::PhantomData;
use std::sync::Arc;

const BYTES: &str = "application/octet-stream";
/// How often a read without a cursor begins again. Each repetition needs a further deletion.
const REPEATS_MAX: u32 = 3;

pub(super) struct Headers {
    wants_events: bool,
    last_event: Option<String>,
}

impl Input for Headers {
    const CONCURRENCY: Concurrency = Concurrency::Budgeted;

    async fn read(_: &Call, request: Request) -> Result<Self, Problem> {
        let last_event = request
            .headers()
            .get("last-event-id")
            .filter(|id| !id.is_empty());
        Ok(Self {
            wants_events: wants_events(request.headers()),
            last_event: last_event.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned()),
        })
    }
}

/// A response whose form is described by `T`.
pub(super) struct Read<T>(Response, PhantomData<T>);

impl<T> Read<T> {
    pub(super) fn new(media_type: &'static str, body: impl IntoResponse) -> Self {
        Self(
            ([(header::CONTENT_TYPE, media_type)], body).into_response(),
            PhantomData,
        )
    }
}

pub(super) trait Form: Send + 'static {
    fn describe(generator: &mut SchemaGenerator) -> Value;
}

impl<T: Form> Output for Read<T> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        T::describe(generator)
    }

    fn respond(self) -> Reply {
        Reply::Complete(self.0)
    }
}

impl Form for RecordPage {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        let mut response = json_response::<Self>(generator);
        response["description"] = json!(
            "A page. With `Accept: text/event-stream`, an event for each record, whose id is a cursor for `Last-Event-ID`."
        );
        response["content"][EVENTS] = json!({});
        json!({ "200": response })
    }
}

impl Form for RecordView<'static> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "200": json_response::<Self>(generator) })
    }
}

impl Form for Vec<u8> {
    fn describe(_: &mut SchemaGenerator) -> Value {
        json!({ "200": { "description": "The value", "content": { BYTES: {} } }, "204": { "description": "The value is null" } })
    }
}

pub(super) async fn records(
    mut call: Call,
    parameters: Parameters,
    headers: Headers,
) -> Result<Read<RecordPage>, Problem> {
    let topic = call.topic_for(op::Read, &parameters.topic)?;
    if headers.wants_events && !parameters.can_follow() {
        return Err(Problem::invalid(
            "a stream cannot have order=newest or until; use offset=-N, or read pages",
        ));
    }
    if !headers.wants_events {
        call.quota(QuotaKey::Consume).admit(0).await?;
    }
    call.leader_wait = parameters.leader_wait();
    let last_event = headers.last_event.as_deref();
    let read = || async {
        let cursor = parameters.cursor(&topic, last_event)?;
        let source = parameters.source(Arc::clone(&topic));
        let filter = parameters.filter()?;
        let beginning = parameters.beginning();
        let reader = Reader::open(call.clone(), source, cursor, filter, beginning).await?;
        if headers.wants_events {
            return Ok(Read(stream::events(reader), PhantomData));
        }
        page(reader, &parameters).await
    };
    // The offsets that a read has just found may be deleted before it fetches them. A cursor would miss those records, so it fails.
    let mut repeats = parameters
        .given_cursor(last_event)
        .map_or(REPEATS_MAX, |_| 0);
    loop {
        match read().await {
            Err(problem) if repeats > 0 && problem.is_kafka(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                repeats -= 1;
            }
            result => return result,
        }
    }
}

async fn page(mut reader: Reader, parameters: &Parameters) -> Result<Read<RecordPage>, Problem> {
    let mut page = Page::new(&reader.call, Format::Json, parameters.limit());
    let wait = parameters.wait();
    let mut is_at_end = match parameters.order() {
        Some(order) => {
            Box::pin(ordered::fill(
                &mut reader,
                &mut page,
                order,
                parameters.until(),
            ))
            .await?
        }
        None => reader.poll(&mut page, wait).await?,
    };
    // New records come as they arrive.
    let waits = parameters.order() == Some(Order::OldestFirst)
        && parameters.can_follow()
        && !wait.is_zero();
    if waits && is_at_end && page.is_empty() {
        reader.status.remaining = None;
        is_at_end = reader.poll(&mut page, wait).await?;
    }
    reader.status.end = is_at_end && reader.status.unavailable_partitions.is_empty();
    let bytes = page.finish(&reader.call, &reader.cursor, &reader.status);
    Ok(Read::new(JSON, bytes?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RecordParameters {
    topic: String,
    partition: i32,
    offset: i64,
    isolation: Option<Isolation>,
    decode: Option<bool>,
}

async fn find(call: &Call, at: RecordParameters) -> Result<Found, Problem> {
    let topic = call.topic_for(op::Read, &at.topic)?;
    check_partition(&topic, at.partition)?;
    let quota = call.quota(QuotaKey::Consume);
    quota.admit(0).await?;
    let source = Source {
        decodes: at.decode == Some(true),
        ..Source::new(topic, at.isolation.unwrap_or_default())
    };
    let found = match source
        .read(call, at.partition, Wanted::one(at.offset), None)
        .await
    {
        Err(problem) if problem.status() == StatusCode::GONE => None,
        chunk => chunk?.run.into_records().next(),
    };
    call.check_login()?;
    quota.charge(found.as_ref().map_or(0, size));
    found.ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "unknown_record",
            "there is no record at this offset: it is not written or committed yet, or was deleted",
        )
    })
}

pub(super) async fn record(
    call: Call,
    at: RecordParameters,
    (): (),
) -> Result<Read<RecordView<'static>>, Problem> {
    let partition = at.partition;
    // It keeps its memory until the response has its own.
    let found = find(&call, at).await?;
    let json = encode(&RecordView::of(partition, &found));
    Ok(Read::new(JSON, call.hold(json)))
}

pub(super) async fn value(
    call: Call,
    at: RecordParameters,
    (): (),
) -> Result<Read<Vec<u8>>, Problem> {
    let found = find(&call, at).await?;
    Ok(match found.record.value {
        Some(value) => Read::new(BYTES, call.hold(value.into())),
        None => Read(StatusCode::NO_CONTENT.into_response(), PhantomData),
    })
}
