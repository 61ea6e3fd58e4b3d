//! Divides the body of an append into records.

use std::fmt;

use axum::http::{HeaderMap, header};
use schemars::JsonSchema;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use super::draft::{Common, Draft, Number, blame};
use super::lines;
use crate::api::body::Received;
use crate::api::problem::Problem;
use laminarmq_broker_node::limits::api::APPEND_RECORDS_MAX;

/// The subtypes of JSON Lines under `application/` or `text/`, with or without `x-`.
const JSON_LINES: [&str; 7] = [
    "jsonl",
    "ndjson",
    "jsonlines",
    "json-lines",
    "ldjson",
    "json-stream",
    "stream+json",
];
/// One more than an append may have, so that the rest of a longer body is not parsed.
const PARSED_MAX: usize = APPEND_RECORDS_MAX + 1;

/// `value`: the body is one value. `records`: each line describes a record. `events`: each JSON
/// document, or each element of an array, is a value. `lines`: each line of text is a value.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Format {
    Value,
    Records,
    Events,
    Lines,
}

impl Format {
    /// For a request that names none.
    pub(super) fn detect(headers: &HeaderMap, body: &Received) -> Self {
        if !is_json_lines(headers) {
            return Self::Value;
        }
        let mut lines = lines_of(body.text()).peekable();
        if lines.peek().is_some() && lines.all(|(_, line)| lines::is_event(line)) {
            Self::Events
        } else {
            Self::Records
        }
    }

    pub(super) fn split<'a>(
        self,
        body: &'a Received,
        common: &'a Common,
    ) -> Result<Vec<Draft<'a>>, Problem> {
        let draft =
            |(number, value): (Number, &'a [u8])| common.draft(Some(number), Some(value.into()));
        match self {
            Self::Value => Ok(vec![common.draft(None, Some(body.bytes.as_slice().into()))]),
            Self::Lines => Ok(lines_of(body.text()).map(draft).collect()),
            Self::Events => Ok((1..)
                .map(Number::Event)
                .zip(events(body.text())?)
                .map(draft)
                .collect()),
            Self::Records => records(body.text(), common),
        }
    }
}

/// Whether the body must be text. A single value may be any bytes.
pub(super) fn is_text(format: Option<Format>, headers: &HeaderMap) -> bool {
    match format {
        Some(Format::Value) => false,
        Some(Format::Lines | Format::Records | Format::Events) => true,
        None => is_json_lines(headers),
    }
}

fn is_json_lines(headers: &HeaderMap) -> bool {
    let media_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok()?.split(';').next());
    match media_type
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase()
        .split_once('/')
    {
        Some(("application" | "text", subtype)) => {
            JSON_LINES.contains(&subtype.trim_start_matches("x-"))
        }
        _ => false,
    }
}

/// Without the empty ones.
fn lines_of(text: &[u8]) -> impl Iterator<Item = (Number, &[u8])> {
    let lines = text
        .split(|byte| *byte == b'\n')
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    (1..)
        .map(Number::Line)
        .zip(lines)
        .filter(|(_, line)| !line.trim_ascii().is_empty())
        .take(PARSED_MAX)
}

fn records<'a>(text: &[u8], common: &'a Common) -> Result<Vec<Draft<'a>>, Problem> {
    if text.trim_ascii().is_empty() {
        return Err(Problem::invalid("the body has no lines"));
    }
    let parse = |(number, line)| {
        lines::parse(line, number, common).map_err(|why| {
            let detail = format!("{why}; to store each line as it is, add format=events");
            blame(Some(number), Problem::invalid(detail))
        })
    };
    lines_of(text).map(parse).collect()
}

/// Each is as it was written.
fn events(text: &[u8]) -> Result<Vec<&[u8]>, Problem> {
    let invalid = |why| {
        Problem::invalid(format!(
            "nothing was stored, because the body is not JSON: {why}"
        ))
    };
    let documents = serde_json::Deserializer::from_slice(text).into_iter::<&RawValue>();
    let mut events: Vec<_> = documents
        .take(PARSED_MAX)
        .collect::<Result<_, _>>()
        .map_err(invalid)?;
    if let [only] = events[..]
        && only.get().starts_with('[')
    {
        events = only.deserialize_seq(FirstElements).map_err(invalid)?;
    }
    Ok(events
        .into_iter()
        .map(|event| event.get().as_bytes())
        .collect())
}

/// Keeps no more than [`PARSED_MAX`], however short they are.
struct FirstElements;

impl<'a> Visitor<'a> for FirstElements {
    type Value = Vec<&'a RawValue>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = array.next_element()? {
            if elements.len() < PARSED_MAX {
                elements.push(element);
            }
        }
        Ok(elements)
    }
}
