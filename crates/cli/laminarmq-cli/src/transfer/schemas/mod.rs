//! Lets the records of a move mean the same in the target.
//!
//! Records are not changed, so each schema needs the same id in the target. It gets that id if the id is free there, and otherwise the
//! move stops before the first record that names it.

mod source;
mod target;

use laminarmq_client::{Client, ClientError, Missing};
use laminarmq_control::mirrors::SCHEMAS_TOPIC;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_schema::{Definition, Fingerprint, Part, SchemaId};
use serde::{Deserialize, Serialize};

use crate::registry::{Registry, RegistryError, or_empty};

pub(crate) use source::SourceSchemas;
pub(crate) use target::{Locator, TargetSchemas};

/// Binary data can begin like a record with a schema. A number above this is taken for such data.
const ID_MAX: u32 = 1 << 24;
/// The ids that were checked are forgotten at this number.
const CHECKED_MAX: usize = 100_000;
/// The topic of Confluent's Schema Registry and of Karapace.
const OTHER_REGISTRY_TOPIC: &str = "_schemas";

/// A version of a subject, as an export stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedSchema {
    role: Role,
    subject: String,
    version: i32,
    id: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    guid: Option<Fingerprint>,
    definition: Definition,
    /// Deleted softly, so that only records name it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_deleted: bool,
    /// The compatibility level that is set for its subject, if that is named after the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    compatibility: Option<String>,
}

/// Why a topic needs a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Role {
    /// The subject is named after the topic, and so gets the name of the target.
    Key,
    Value,
    /// Another schema refers to it by its subject and version.
    Reference,
    /// A record names it.
    Named,
}

/// A schema that a key or a value appears to name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Named {
    id: SchemaId,
    /// The data has eight bytes. Most 64-bit integers then begin like the id of a schema.
    may_be_integer: bool,
}

impl Named {
    /// The versions that have the schema. What may be an integer does not name the schema of a topic, unless that is `topic`.
    fn uses(self, registry: &Registry, topic: &str) -> Result<Vec<Use>, RegistryError> {
        let path = match self.id {
            SchemaId::Number(id) => format!("schemas/ids/{id}/versions?deleted=true"),
            SchemaId::Guid(guid) => format!("schemas/guids/{guid}/versions?deleted=true"),
        };
        let mut uses: Vec<Use> = or_empty(registry.get(&path))?;
        if self.may_be_integer {
            uses.retain(|it| Part::topic_of(&it.subject).is_none_or(|owner| owner == topic));
        }
        Ok(uses)
    }
}

#[inline]
fn named_ids(record: &NewRecord<'_>) -> impl Iterator<Item = Named> + use<> {
    let ids = [(Part::Key, record.key), (Part::Value, record.value)].map(|(part, data)| {
        let header = (record.headers.iter()).rfind(|(name, _)| name.as_bytes() == part.header());
        let (header, data) = (header.and_then(|(_, value)| *value), data?);
        let (id, _) = SchemaId::find(header, data)?;
        matches!(id, SchemaId::Number(1..=ID_MAX) | SchemaId::Guid(_)).then_some(Named {
            id,
            may_be_integer: header.is_none() && data.len() == size_of::<i64>(),
        })
    });
    ids.into_iter().flatten()
}

/// Whether a registry of another product stores its schemas in this cluster.
pub(crate) async fn has_other_registry(client: &Client) -> bool {
    client
        .topic(OTHER_REGISTRY_TOPIC, Missing::Refuse)
        .await
        .is_ok()
}

/// False if the cluster is one of Kafka, or nobody has written to its registry.
pub(crate) async fn may_have_own_schemas(client: &Client) -> Result<bool, ClientError> {
    if client.feature_levels().await?.is_none() {
        return Ok(false);
    }
    if let Err(error) = client.topic(SCHEMAS_TOPIC, Missing::Refuse).await {
        return Ok(!matches!(error, ClientError::NoSuchTopic(_)));
    }
    // The first read of the registry creates its topic.
    let bounds = client.bounds(SCHEMAS_TOPIC, &[0]).await;
    Ok(!bounds.is_ok_and(|bounds| bounds.values().all(|(_, end)| *end == 0)))
}

/// The additional field of the line of an export whose record is the first to need some schemas.
#[derive(Serialize, Deserialize)]
struct Field {
    versions: Vec<SavedSchema>,
}

/// Adds schemas to the object that `lines` ends with.
pub(crate) fn add_to_line(versions: Vec<SavedSchema>, lines: &mut Vec<u8>) {
    super::add_field("schemas", &Field { versions }, lines);
}

/// The schemas that a line of an export has.
pub(crate) fn of_line(line: &[u8]) -> Vec<SavedSchema> {
    #[derive(Deserialize)]
    struct Line {
        schemas: Field,
    }
    // Nearly all lines end with their headers.
    if line.trim_ascii_end().ends_with(b"]}") {
        return Vec::new();
    }
    serde_json::from_slice(line).map_or_else(|_| Vec::new(), |line: Line| line.schemas.versions)
}

/// An entry of `schemas/ids/ID/versions`.
#[derive(Deserialize)]
struct Use {
    subject: String,
    version: i32,
}
