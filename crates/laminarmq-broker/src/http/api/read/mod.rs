//! Reads records: as a page, as a stream of events, or one by its offset.

mod cursor;
mod decoding;
mod fetch;
mod newest;
mod page;
mod reader;
mod recent;
mod record;
mod stream;
mod tails;

pub(super) use self::recent::Tails;
pub(super) use self::record::either;

use self::cursor::Cursor;
use self::fetch::{Source, Wanted};
use self::page::{Format, Page, RecordPage};
use self::reader::Reader;
use self::record::{Filter, Found, RecordView, size};
use super::call::partitions;
use super::isolation::Isolation;
use super::operation::{Input, JSON, Output, Reply, encode, json_response};
use super::positions::Position;
use super::{Call, Problem};
use crate::limits::api::{PAGE_RECORDS_MAX, POLL_WAIT_MAX, READ_MEMORY_BYTES, READ_PARTITIONS_MAX};
use crate::services::security::access::op;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_core::metadata::{QuotaKey, TopicImage};

use schemars::{JsonSchema, SchemaGenerator};
use serde::Deserialize;
use serde_json::{Value, json};
use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::time::Duration;

const EVENTS: &str = "text/event-stream";
const BYTES: &str = "application/octet-stream";
const LIMIT_DEFAULT: usize = 100;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Parameters {
    topic: String,
    partition: Option<i32>,
    /// Where to begin: `start`, `end`, an offset, `-N` for N before the end, or `@` and a time. The default is `start`, and `end`
    /// with `order=newest`.
    offset: Option<Position>,
    /// Begins at the committed offsets of this group, in the partitions that have one. It commits nothing.
    group: Option<String>,
    /// Continues after an earlier page. It takes precedence over `offset` and `group`.
    cursor: Option<String>,
    order: Option<Order>,
    /// The most records of a page: by default 100, and never more than 10,000.
    limit: Option<NonZeroU32>,
    /// Only records with this key.
    key: Option<String>,
    key_base64: Option<String>,
    /// Only records with this text in their key, value or headers.
    contains: Option<String>,
    /// Seconds to wait for a first record, up to 60.
    wait: Option<u32>,
    /// Adds the content of keys and values that have a registered schema, as JSON. `key` and `contains` then search that too.
    decode: Option<bool>,
    isolation: Option<Isolation>,
}

/// `newest` reads backwards from the position, and sorts the partitions together by time.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Order {
    Oldest,
    Newest,
}

pub(super) struct Headers {
    wants_events: bool,
    last_event: Option<String>,
}

impl Input for Headers {
    const IS_BUDGETED: bool = true;

    async fn read(_: &Call, request: Request) -> Result<Self, Problem> {
        let text = |name| {
            request
                .headers()
                .get(name)
                .map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned())
        };
        Ok(Self {
            wants_events: text("accept").is_some_and(|it| it.contains(EVENTS)),
            last_event: text("last-event-id").filter(|it| !it.is_empty()),
        })
    }
}

/// A response whose form is described by `T`.
pub(super) struct Read<T>(Response, PhantomData<T>);

impl<T> Read<T> {
    fn new(media_type: &'static str, body: impl IntoResponse) -> Self {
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
    call: Call,
    mut parameters: Parameters,
    headers: Headers,
) -> Result<Read<RecordPage>, Problem> {
    let topic = call.topic_for(op::Read, &parameters.topic)?;
    let is_backwards = parameters.order == Some(Order::Newest);
    if is_backwards && headers.wants_events {
        return Err(Problem::invalid(
            "a stream cannot have order=newest; use offset=-N",
        ));
    }
    parameters.cursor = headers.last_event.or(parameters.cursor);
    let cursor = first_cursor(&call, &topic, &parameters).await?;
    let key = either(
        "key",
        parameters.key.map(String::into_bytes),
        parameters.key_base64.as_deref(),
    )
    .map_err(Problem::invalid)?;
    let filter = Filter::new(key, parameters.contains.as_deref());
    let mut reader = Reader::new(
        call,
        Source {
            topic,
            isolation: parameters.isolation.unwrap_or_default(),
            decodes: parameters.decode == Some(true),
        },
        cursor,
        filter,
    );
    if headers.wants_events {
        return Ok(Read::new(EVENTS, stream::events(reader)));
    }
    reader.call.quota(QuotaKey::Consume).admit(0).await?;
    let mut page = Page::new(
        &reader.call,
        Format::Json,
        parameters
            .limit
            .map_or(LIMIT_DEFAULT, |it| it.get() as usize)
            .min(PAGE_RECORDS_MAX),
    );
    let is_at_end = match is_backwards {
        true => newest::fill(&mut reader, &mut page).await?,
        false => {
            reader
                .poll(
                    &mut page,
                    Duration::from_secs(parameters.wait.unwrap_or(0).into()).min(POLL_WAIT_MAX),
                )
                .await?
        }
    };
    Ok(Read::new(
        JSON,
        page.finish(&reader.call, &reader.cursor, is_at_end).await?,
    ))
}

async fn first_cursor(
    call: &Call,
    topic: &TopicImage,
    parameters: &Parameters,
) -> Result<Cursor, Problem> {
    let partitions = partitions(topic, parameters.partition)?;
    if partitions.len() > READ_PARTITIONS_MAX {
        return Err(Problem::invalid(format!(
            "the topic has more than {READ_PARTITIONS_MAX} partitions; read each by itself"
        )));
    }
    if let Some(text) = &parameters.cursor {
        return Cursor::parse(text, topic, parameters.partition);
    }
    let position = parameters
        .offset
        .unwrap_or(if parameters.order == Some(Order::Newest) {
            Position::End
        } else {
            Position::Start
        });
    let mut offsets = call
        .resolve(
            topic,
            &partitions,
            position,
            parameters.isolation.unwrap_or_default(),
        )
        .await?;
    if let Some(group) = &parameters.group {
        let committed = call
            .committed(group)
            .await?
            .remove(&parameters.topic)
            .unwrap_or_default();
        let starts = call
            .resolve(
                topic,
                &partitions,
                Position::Start,
                Isolation::ReadUncommitted,
            )
            .await?;
        offsets.extend(committed.into_iter().filter_map(|(partition, offset)| {
            Some((partition, offset.max(*starts.get(&partition)?)))
        }));
    }
    Ok(Cursor::new(
        topic,
        parameters.partition,
        offsets.into_values().collect(),
    ))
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
    partitions(&topic, Some(at.partition))?;
    let quota = call.quota(QuotaKey::Consume);
    quota.admit(0).await?;
    let source = Source {
        topic,
        isolation: at.isolation.unwrap_or_default(),
        decodes: at.decode == Some(true),
    };
    let _share = call.shared.responses.take(READ_MEMORY_BYTES).await?;
    let found = match source
        .read(
            call,
            at.partition,
            Wanted::range(at.offset..at.offset.saturating_add(1), &Filter::default()),
        )
        .await
    {
        Err(problem) if problem.status() == StatusCode::GONE => None,
        chunk => chunk?.records.pop(),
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
    let json = encode(&RecordView::of(at.partition, &find(&call, at).await?));
    Ok(Read::new(
        JSON,
        call.shared.responses.hold(json, None).await?,
    ))
}

pub(super) async fn value(
    call: Call,
    at: RecordParameters,
    (): (),
) -> Result<Read<Vec<u8>>, Problem> {
    Ok(match find(&call, at).await?.record.value {
        Some(value) => Read::new(BYTES, call.shared.responses.hold(value.into(), None).await?),
        None => Read(StatusCode::NO_CONTENT.into_response(), PhantomData),
    })
}
