//! Gives the target of a move its schemas. The requests block.

use std::collections::HashSet;
use std::fmt::Display;

use laminarmq_admin::Doubt;
use laminarmq_client::Client;
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_schema::{Definition, Part, SchemaId};
use laminarmq_text::failure::Failure;
use serde_json::{Value, json};

use super::{CHECKED_MAX, Named, Role, SavedSchema, may_have_own_schemas, named_ids};
use crate::BrokerArgs;
use crate::registry::{
    Registry, RegistryArgs, RegistryError, TargetRegistryArgs, or_empty, segment,
};

/// The HTTP status with which a registry rejects a version that is not compatible.
const INCOMPATIBLE: u16 = 409;

/// The flags that name the registry of the target.
#[derive(Clone, Copy)]
pub(crate) enum Locator<'a> {
    /// The target is in the cluster of the command.
    Own(&'a RegistryArgs, &'a BrokerArgs),
    Other(&'a TargetRegistryArgs),
}

impl Locator<'_> {
    fn has_url(self) -> bool {
        match self {
            Self::Own(args, _) => args.url().is_some(),
            Self::Other(args) => args.has_url(),
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::Own(..) => "name the registry of the target with --registry URL",
            Self::Other(_) => "name the registry of the target with --to-registry URL",
        }
    }
}

pub(crate) struct TargetSchemas<'a> {
    client: &'a Client,
    locator: Locator<'a>,
    topic: &'a str,
    /// It is found when a schema needs it.
    registry: Option<Registry>,
    /// Whether the source does not say what its ids mean.
    is_undescribed: bool,
    checked: HashSet<Named>,
}

impl<'a> TargetSchemas<'a> {
    pub(crate) fn new(
        client: &'a Client,
        locator: Locator<'a>,
        topic: &'a str,
        is_undescribed: bool,
    ) -> Self {
        Self {
            client,
            locator,
            topic,
            registry: None,
            is_undescribed,
            checked: HashSet::new(),
        }
    }

    async fn registry(&mut self) -> Result<Registry, Failure> {
        if let Some(registry) = &self.registry {
            return Ok(registry.pinned());
        }
        let unreachable = |reason: &dyn Display| {
            let what = format_args!(
                "the records need their schemas in the registry of the target: {reason}"
            );
            TopicPart::Schemas.doubt(what).remedy(self.locator.remedy())
        };
        if !self.locator.has_url() && !self.client.has_control().await? {
            return Err(unreachable(&"its address is unknown").into());
        }
        let connected = match self.locator {
            Locator::Own(args, brokers) => args.connect(brokers).await,
            Locator::Other(args) => args.connect(self.client).await,
        };
        let registry = connected.map_err(|failure| unreachable(&failure.into_text()))?;
        Ok(self.registry.insert(registry).pinned())
    }

    /// Changes nothing if one of the ids belongs to another schema in the target.
    pub(crate) async fn carry(&mut self, schemas: &[SavedSchema]) -> Result<(), Failure> {
        if schemas.is_empty() {
            return Ok(());
        }
        let registry = self.registry().await?;
        let mut are_present = Vec::new();
        for schema in schemas {
            are_present.push(is_present(&registry, schema)?);
        }
        for (schema, is_present) in schemas.iter().zip(are_present) {
            let subject = match schema.role {
                Role::Key => Part::Key.subject(self.topic),
                Role::Value => Part::Value.subject(self.topic),
                Role::Reference | Role::Named => schema.subject.clone(),
            };
            let carried = match schema.role {
                Role::Named if is_present => Ok(()),
                Role::Key | Role::Value if is_present => {
                    add_to_subject(&registry, &subject, schema, schemas)
                }
                _ => import(&registry, &subject, schema),
            };
            carried
                .and_then(|()| set_compatibility(&registry, &subject, schema))
                .map_err(|error| rejected(schema, &error))?;
        }
        Ok(())
    }

    /// Carries the schemas that the source has returned for `record`, or else checks the ids in it.
    pub(crate) async fn provide(
        &mut self,
        schemas: &[SavedSchema],
        record: &NewRecord<'_>,
    ) -> Result<(), Failure> {
        self.carry(schemas).await?;
        if self.must_check(record) {
            self.check(record).await?;
        }
        Ok(())
    }

    /// Whether [`Self::provide`] is needed for this record even without schemas.
    #[inline]
    pub(crate) fn must_check(&self, record: &NewRecord<'_>) -> bool {
        self.is_undescribed && named_ids(record).any(|named| !self.checked.contains(&named))
    }

    /// Without the schemas of the source, an id that the target knows may mean another schema, even in a subject of the same name.
    async fn check(&mut self, record: &NewRecord<'_>) -> Result<(), Failure> {
        if !self.locator.has_url() && !may_have_own_schemas(self.client).await? {
            self.is_undescribed = false;
            return Ok(());
        }
        let registry = self.registry().await?;
        for named in named_ids(record) {
            let id = named.id;
            let uses = named.uses(&registry, self.topic).map_err(|error| {
                TopicPart::Schemas.doubt(format_args!(
                    "cannot look up the schema {id} in the target: {error}"
                ))
            })?;
            // A GUID means the same in each registry.
            if let (SchemaId::Number(_), Some(other)) = (id, uses.first()) {
                let what = format_args!(
                    "records name the schema {id}, which is one of `{}` in the target, and may be another one in the source",
                    other.subject
                );
                let remedy =
                    "name the registry of the source with --registry URL when you copy or export";
                return Err(TopicPart::Schemas.doubt(what).remedy(remedy).into());
            }
            if self.checked.len() >= CHECKED_MAX {
                self.checked.clear();
            }
            self.checked.insert(named);
        }
        Ok(())
    }
}

fn rejected(schema: &SavedSchema, error: &RegistryError) -> Doubt {
    TopicPart::Schemas.doubt(format_args!(
        "cannot give the target version {} of `{}` with its id {}: {error}",
        schema.version, schema.subject, schema.id
    ))
}

/// Whether the target has the schema under its id. Fails if it has another one there.
fn is_present(registry: &Registry, schema: &SavedSchema) -> Result<bool, Doubt> {
    let found = or_empty(
        registry
            .get::<Definition>(&format!("schemas/ids/{}", schema.id))
            .map(Some),
    );
    match found.map_err(|error| rejected(schema, &error))? {
        None => Ok(false),
        Some(present) if is_same(&present, &schema.definition) => Ok(true),
        Some(_) => {
            let what = format_args!(
                "the id {} of version {} of `{}` belongs to another schema in the target, with which the records would be misread",
                schema.id, schema.version, schema.subject
            );
            let remedy = "write the records again, with `laminarmq consume --decode` and `laminarmq produce --schema`";
            Err(TopicPart::Schemas.doubt(what).remedy(remedy))
        }
    }
}

/// Registries of other products may add or remove white space.
fn is_same(left: &Definition, right: &Definition) -> bool {
    let json = |definition: &Definition| serde_json::from_str::<Value>(&definition.text).ok();
    let has_same_text = match (json(left), json(right)) {
        (Some(left), Some(right)) => left == right,
        _ => left
            .text
            .split_whitespace()
            .eq(right.text.split_whitespace()),
    };
    has_same_text && left.format == right.format && left.references == right.references
}

/// Registers a schema that the registry has already, which takes only the right to write if it is compatible. A subject whose latest
/// version is not among `all` has a history of its own, and stays as it is.
fn add_to_subject(
    registry: &Registry,
    subject: &str,
    schema: &SavedSchema,
    all: &[SavedSchema],
) -> Result<(), RegistryError> {
    let body = json!(schema.definition);
    if registry.look_up(subject, &body).is_ok() {
        return Ok(());
    }
    let is_earlier =
        |id| (all.iter()).any(|other| other.id == id && other.version < schema.version);
    match or_empty(registry.version(subject, None).map(Some))? {
        Some(latest) if !is_earlier(latest.id) => Ok(()),
        _ => match registry.register(subject, &body) {
            Err(error) if error.status == Some(INCOMPATIBLE) => import(registry, subject, schema),
            registered => registered.map(drop),
        },
    }
}

/// A subject that has a level of its own keeps it.
fn set_compatibility(
    registry: &Registry,
    subject: &str,
    schema: &SavedSchema,
) -> Result<(), RegistryError> {
    let Some(level) = &schema.compatibility else {
        return Ok(());
    };
    let path = format!("config/{}", segment(subject));
    let present: Value = or_empty(registry.get(&path))?;
    if present["compatibilityLevel"].is_null() {
        registry.send::<Value>("PUT", &path, Some(&json!({ "compatibility": level })))?;
    }
    Ok(())
}

/// Registers a schema with its id and its version, for which the subject is in the mode IMPORT meanwhile.
fn import(registry: &Registry, subject: &str, schema: &SavedSchema) -> Result<(), RegistryError> {
    let present = or_empty(registry.version(subject, Some(schema.version)).map(Some))?;
    if present.is_some_and(|present| present.id == schema.id) {
        return Ok(());
    }
    let mode_path = format!("mode/{}", segment(subject));
    let set_mode = |mode: &str| {
        registry.send::<Value>(
            "PUT",
            &format!("{mode_path}?force=true"),
            Some(&json!({ "mode": mode })),
        )
    };
    let before: Value = or_empty(registry.get(&mode_path))?;
    set_mode("IMPORT")?;
    let mut body = json!(schema.definition);
    body["id"] = schema.id.into();
    body["version"] = schema.version.into();
    if let Some(guid) = schema.guid {
        body["guid"] = json!(guid);
    }
    let versions = format!("subjects/{}/versions", segment(subject));
    let mut imported = registry.send::<Value>("POST", &versions, Some(&body));
    if schema.is_deleted && imported.is_ok() {
        imported = registry.send("DELETE", &format!("{versions}/{}", schema.version), None);
    }
    // A run that was killed here has left the mode IMPORT.
    let restored = match before["mode"].as_str().filter(|mode| *mode != "IMPORT") {
        Some(mode) => set_mode(mode),
        None => registry.send("DELETE", &mode_path, None),
    };
    imported.and(restored).map(drop)
}
