//! `consume --decode`: replaces keys and values by their JSON, before they are searched and printed.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use laminarmq_client::{ClientError, Delivery};
use laminarmq_kafka::batch::Record;
use laminarmq_schema::{Part, Schema, SchemaId, TopLevelBytes};
use laminarmq_text::output::{self, Harmless};

use crate::registry::{Registry, RegistryError};

/// The cache is emptied at this number of ids.
const SCHEMAS_MAX: usize = 1000;

/// The default changes no record. Clones share their schemas.
#[derive(Clone, Default)]
pub(super) struct Decoding(Option<Arc<Mutex<Decoder>>>);

impl std::fmt::Debug for Decoding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Decoding")
    }
}

struct Decoder {
    registry: Registry,
    form: TopLevelBytes,
    /// Or why there is none.
    schemas: HashMap<SchemaId, Result<Schema, String>>,
    has_warned: bool,
}

impl Decoding {
    pub(super) fn with(registry: Registry, form: TopLevelBytes) -> Self {
        Self(Some(Arc::new(Mutex::new(Decoder {
            registry,
            form,
            schemas: HashMap::new(),
            has_warned: false,
        }))))
    }

    /// It blocks while it fetches a schema.
    pub(super) fn records<'a>(
        &self,
        delivery: &'a Delivery,
    ) -> impl Iterator<Item = Result<Record, ClientError>> + use<'a> {
        let decoding = self.clone();
        delivery
            .records()
            .map(move |record| decoding.record(delivery.partition, record?))
    }

    #[inline]
    pub(super) fn record(&self, partition: i32, record: Record) -> Result<Record, ClientError> {
        let Some(decoder) = &self.0 else {
            return Ok(record);
        };
        let mut decoder = decoder.lock().expect("a panic ends the command");
        let decoded = decoder.decode(partition, record);
        decoded.map_err(|error| ClientError::NoRecord(error.to_string()))
    }
}

impl Decoder {
    fn decode(&mut self, partition: i32, mut record: Record) -> Result<Record, RegistryError> {
        let form = self.form;
        for part in [Part::Key, Part::Value] {
            let Some((id, pieces)) = SchemaId::of(&record, part) else {
                continue;
            };
            match (
                self.schema(id)?
                    .as_ref()
                    .map_err(String::clone)
                    .and_then(|it| it.decode(pieces, form)),
                part,
            ) {
                (Ok(json), Part::Key) => record.key = Some(json.into()),
                (Ok(json), Part::Value) => record.value = Some(json.into()),
                (Err(why), _) if !std::mem::replace(&mut self.has_warned, true) => {
                    output::warn(
                        Harmless::Cautious,
                        format_args!(
                            "cannot decode the {} at {partition}/{} with the schema {id}: {why}; such records are printed unchanged",
                            part.name(),
                            record.offset
                        ),
                    );
                }
                (Err(_), _) => {}
            }
        }
        Ok(record)
    }

    fn schema(&mut self, id: SchemaId) -> Result<&Result<Schema, String>, RegistryError> {
        if !self.schemas.contains_key(&id) {
            let path = match id {
                SchemaId::Number(id) => format!("schemas/ids/{id}"),
                SchemaId::Guid(guid) => format!("schemas/guids/{guid}"),
            };
            let parsed = self
                .registry
                .on_any_node(|registry| match registry.get(&path) {
                    Err(error) if error.is_not_found() => Ok(Err(error.to_string())),
                    found => registry.parse(found?),
                })?;
            if self.schemas.len() == SCHEMAS_MAX {
                self.schemas.clear();
            }
            self.schemas.insert(id, parsed);
        }
        Ok(&self.schemas[&id])
    }
}
