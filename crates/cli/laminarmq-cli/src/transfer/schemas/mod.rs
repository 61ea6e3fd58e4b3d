//! Lets the records of a move mean the same in the target.
//!
//! Records are not changed, so each schema needs the same id in the target. It gets that id if the id is free there, and otherwise the
//! move stops before the first record that names it. A schema that records name by its GUID cannot be mistaken for another.

mod source;
mod target;

use laminarmq_client::{Client, ClientError, Missing};
use laminarmq_control::mirrors::SCHEMAS_TOPIC;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_schema::{Definition, Fingerprint, Part, SchemaId};
use serde::{Deserialize, Serialize};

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

/// The numbers of the schemas that a record names.
#[inline]
fn named_ids(record: &NewRecord<'_>) -> impl Iterator<Item = u32> + use<> {
    let ids = [(Part::Key, record.key), (Part::Value, record.value)].map(|(part, data)| {
        let header = (record.headers.iter()).rfind(|(name, _)| name.as_bytes() == part.header());
        match SchemaId::find(header.and_then(|(_, value)| *value), data?)? {
            (SchemaId::Number(id @ 1..=ID_MAX), _) => Some(id),
            _ => None,
        }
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

/// The versions that have the schema `id`.
fn uses(
    registry: &crate::registry::Registry,
    id: u32,
) -> Result<Vec<Use>, crate::registry::RegistryError> {
    crate::registry::or_empty(registry.get(&format!("schemas/ids/{id}/versions?deleted=true")))
}
