//! Decodes keys and values by the schemas that they name.

use laminarmq_broker_services::schemas::may_read;
use laminarmq_broker_services::{Caller, NodeContext, RequestContext};
use laminarmq_kafka::batch::Record;
use laminarmq_schema::limits::DECODED_BYTES_MAX;
use laminarmq_schema::registry::{Error, Stored};
use laminarmq_schema::{Choices, Format, Part, Schema, SchemaId, TopLevelBytes};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// A key or a value that has the id of a registered schema.
#[derive(Serialize, JsonSchema)]
pub(super) struct Decoded {
    schema_id: u32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[schemars(with = "String")]
    format: Format,
    /// Its content, as the text of a JSON value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) json: Option<String>,
    /// The same with the branches of Avro's unions, if there is a choice. Encoding it keeps them.
    #[serde(skip_serializing_if = "Option::is_none")]
    json_with_branches: Option<String>,
    /// The message of Protobuf, unless it is the first of the schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// Why there is no `json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Decoded {
    fn new(stored: &Stored, schema: &Parsed, pieces: [&[u8]; 2]) -> Self {
        let mut decoded = Self {
            schema_id: stored.id,
            format: stored.definition.format,
            json: None,
            json_with_branches: None,
            message: None,
            error: None,
        };
        decoded.error = schema
            .clone()
            .and_then(|schema| decoded.fill(&schema, pieces))
            .err();
        decoded
    }

    fn fill(&mut self, schema: &Schema, pieces: [&[u8]; 2]) -> Result<(), String> {
        let json = schema.decode(pieces, TopLevelBytes::Raw);
        self.json = Some(json.map_err(|why| format!("it does not match its schema: {why}"))?);
        match schema.choices(pieces) {
            Some(Choices::JsonWithBranches(json)) => self.json_with_branches = Some(json),
            Some(Choices::Message(name)) => self.message = Some(name),
            None => {}
        }
        Ok(())
    }

    /// Its size apart from `json`.
    pub(super) fn further_bytes(&self) -> usize {
        self.json_with_branches
            .iter()
            .chain(&self.message)
            .map(String::len)
            .sum()
    }
}

/// Of the key and of the value.
pub(super) type Parts = [Option<Box<Decoded>>; 2];

pub(super) fn has_schema_id(record: &Record) -> bool {
    [Part::Key, Part::Value]
        .iter()
        .any(|part| SchemaId::of(record, *part).is_some())
}

type Parsed = Result<Arc<Schema>, String>;

/// It must run as a [job](laminarmq_broker_services::schemas::job).
pub(super) struct Decoder {
    node: Arc<NodeContext>,
    caller: Caller,
    /// The last schema of keys and that of values, which may be too large for the cache.
    last: [Option<(u32, Parsed)>; 2],
    pub(super) has_unknown_id: bool,
}

impl Decoder {
    pub(super) fn new(node: Arc<NodeContext>, caller: Caller) -> Self {
        Self {
            node,
            caller,
            last: [None, None],
            has_unknown_id: false,
        }
    }

    /// Adds its work to `scanned_bytes`.
    pub(super) fn decode(&mut self, record: &Record, scanned_bytes: &mut usize) -> Parts {
        [Part::Key, Part::Value].map(|part| self.part(record, part, scanned_bytes).map(Box::new))
    }

    fn part(&mut self, record: &Record, part: Part, scanned_bytes: &mut usize) -> Option<Decoded> {
        let (id, pieces) = SchemaId::of(record, part)?;
        let catalog = &self.node.schemas.catalog;
        let stored = catalog
            .stored(id)
            .inspect_err(|_| self.has_unknown_id = true)
            .ok()?;
        let last = &mut self.last[part as usize];
        if last.as_ref().is_none_or(|(id, _)| *id != stored.id) {
            let is_readable = may_read(
                RequestContext::new(&self.node, &self.caller),
                &catalog.read(),
                stored.id,
            );
            let parsed = if is_readable {
                catalog.parsed(&stored)
            } else {
                Err(Error::NotPermitted(
                    "the user may not describe a subject of this schema",
                ))
            };
            *scanned_bytes += parsed.as_ref().map_or(0, |(_, bytes)| *bytes);
            *last = Some((
                stored.id,
                parsed
                    .map(|(schema, _)| schema)
                    .map_err(|error| error.to_string()),
            ));
        }
        let (_, schema) = last.as_ref()?;
        let decoded = Decoded::new(&stored, schema, pieces);
        // An attempt may have failed at the limit.
        *scanned_bytes += decoded
            .json
            .as_ref()
            .map_or(DECODED_BYTES_MAX / 64, String::len)
            + decoded.further_bytes();
        Some(decoded)
    }
}
