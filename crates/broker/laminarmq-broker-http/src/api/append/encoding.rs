//! Encodes JSON with the latest schema of a topic, as `produce --schema` does.

use std::borrow::Cow;
use std::sync::Arc;

use laminarmq_schema::registry::{Catalog, Deleted, Stored, Which};
use laminarmq_schema::{DecimalMark, Encoder, Notation, Part, Schema, SchemaId};
use schemars::JsonSchema;
use serde::Deserialize;

use super::draft::{Draft, Number, blame};
use crate::api::call::Call;
use crate::api::problem::Problem;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::limits::api::{
    APPEND_BYTES_MAX, ENCODED_JSON_BYTES_MAX, ENCODING_WAIT_MAX, LEADER_WAIT_MAX,
};
use laminarmq_broker_services::schemas::{Unavailable, catch_up, job, resource};
use laminarmq_broker_services::security::access::op;

/// Encodes these parts, which are JSON, with the latest version of `TOPIC-key` or `TOPIC-value`.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Encoded {
    Key,
    Value,
    Both,
}

/// The parameters that apply only to the values.
#[derive(Clone, Copy)]
pub(super) struct Values<'a> {
    /// For Protobuf.
    pub(super) message: Option<&'a str>,
    /// Set if the values are rows of CSV.
    pub(super) rows: Option<Notation>,
}

/// The decimal mark of the numbers in rows of CSV. Without it, a cell must have only one reading.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum CsvDecimal {
    Point,
    Comma,
}

impl From<CsvDecimal> for DecimalMark {
    fn from(mark: CsvDecimal) -> Self {
        match mark {
            CsvDecimal::Point => Self::Point,
            CsvDecimal::Comma => Self::Comma,
        }
    }
}

/// One part of each record. Null stays null.
type Column = Vec<(Option<Number>, Option<Vec<u8>>)>;

pub(super) async fn encode(
    call: &Call,
    topic: &str,
    encoded: Encoded,
    values: Values<'_>,
    drafts: &mut [Draft<'_>],
) -> Result<(), Problem> {
    let unavailable = |error: Unavailable| Problem::unavailable(error.to_string());
    catch_up(call.node(), LEADER_WAIT_MAX)
        .await
        .map_err(unavailable)?;
    let parts: &[Part] = match encoded {
        Encoded::Key => &[Part::Key],
        Encoded::Value => &[Part::Value],
        Encoded::Both => &[Part::Key, Part::Value],
    };
    for &part in parts {
        let stored = latest(call, &part.subject(topic))?;
        let message = values
            .message
            .filter(|_| part == Part::Value)
            .map(str::to_owned);
        let rows = values.rows.filter(|_| part == Part::Value);
        let column = take_column(drafts, part)?;
        let env = call.node().env.clone();
        let encoding = job(call.node(), move |catalog| {
            let encoder = encoder(catalog, &stored, message.as_deref()).map_err(|why| {
                Problem::invalid(format!("cannot use the schema {}: {why}", stored.id))
            })?;
            encode_column(&encoder, rows, part, column, &env)
        });
        let column = encoding.await.map_err(unavailable)??;
        for (draft, (_, bytes)) in drafts.iter_mut().zip(column) {
            *part_of(draft, part) = bytes.map(Cow::Owned);
            // Readers would take the id from such a header, and the new prefix for data.
            draft
                .headers
                .retain(|(name, _)| name.as_bytes() != part.header());
        }
    }
    Ok(())
}

fn part_of<'d, 'a>(draft: &'d mut Draft<'a>, part: Part) -> &'d mut Option<Cow<'a, [u8]>> {
    match part {
        Part::Key => &mut draft.key,
        Part::Value => &mut draft.value,
    }
}

fn too_much() -> Problem {
    Problem::too_large("the records are too much to encode at once; send less")
}

fn take_column(drafts: &mut [Draft<'_>], part: Part) -> Result<Column, Problem> {
    // A key in the URL is repeated in each record.
    let sizes = drafts
        .iter_mut()
        .map(|draft| part_of(draft, part).as_deref().map_or(0, <[u8]>::len));
    if sizes.sum::<usize>() > APPEND_BYTES_MAX {
        return Err(too_much());
    }
    Ok(drafts
        .iter_mut()
        .map(|draft| {
            (
                draft.number,
                part_of(draft, part).take().map(Cow::into_owned),
            )
        })
        .collect())
}

fn latest(call: &Call, subject: &str) -> Result<Stored, Problem> {
    let registry = call.node().schemas.catalog.read();
    let subject = registry.alias(subject).unwrap_or(subject);
    call.context().permit(op::Describe, resource(subject))?;
    let version = registry.version(subject, Which::Latest, Deleted::Hide);
    let stored = version.and_then(|version| registry.schema(SchemaId::Number(version.id)));
    stored.cloned().map_err(|_| {
        Problem::invalid(format!(
            "the subject {subject} has no schema; register one, or leave out encode"
        ))
    })
}

fn encoder(catalog: &Catalog, stored: &Stored, message: Option<&str>) -> Result<Encoder, String> {
    let source = catalog.read().source(Arc::clone(&stored.definition));
    Schema::parse(&source.map_err(|error| error.to_string())?)?
        .into_guarded_encoder(stored.id, message)
}

fn encode_column(
    encoder: &Encoder,
    rows: Option<Notation>,
    part: Part,
    mut column: Column,
    env: &Env,
) -> Result<Column, Problem> {
    let deadline = env.monotonic() + ENCODING_WAIT_MAX;
    let mut total_bytes = 0;
    for (number, bytes) in &mut column {
        let Some(bytes) = bytes else { continue };
        *bytes =
            encode_one(encoder, rows, part, bytes).map_err(|problem| blame(*number, problem))?;
        total_bytes += bytes.len();
        if total_bytes > APPEND_BYTES_MAX || env.monotonic() > deadline {
            return Err(too_much());
        }
    }
    Ok(column)
}

fn encode_one(
    encoder: &Encoder,
    rows: Option<Notation>,
    part: Part,
    json: &[u8],
) -> Result<Vec<u8>, Problem> {
    let name = part.name();
    if json.len() > ENCODED_JSON_BYTES_MAX {
        return Err(Problem::too_large(format!(
            "a {name} to encode has at most {ENCODED_JSON_BYTES_MAX} bytes"
        )));
    }
    str::from_utf8(json)
        .map_err(|_| "it is not UTF-8".to_owned())
        .map(|text| text.trim_start_matches('\u{feff}'))
        .and_then(|text| match rows {
            Some(notation) => encoder.encode_row(text, notation),
            None => encoder.encode_json_or_text(text),
        })
        .map_err(|why| Problem::invalid(format!("the {name} does not match its schema: {why}")))
}
