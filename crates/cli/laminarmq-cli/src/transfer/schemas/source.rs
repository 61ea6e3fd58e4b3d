//! Reads the schemas that a topic needs. The requests block.

use std::collections::{BTreeSet, HashSet};

use laminarmq_admin::Doubt;
use laminarmq_client::Client;
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_schema::limits::IMPORTS_MAX;
use laminarmq_schema::{Part, SchemaId};
use laminarmq_text::failure::Failure;
use serde_json::Value;

use super::{
    CHECKED_MAX, Named, Role, SavedSchema, has_other_registry, may_have_own_schemas, named_ids,
};
use crate::BrokerArgs;
use crate::registry::{Registry, RegistryArgs, RegistryError, or_empty, segment};
use crate::transfer::PartArgs;

const REMEDY: &str = "name the registry of the source with --registry URL";

pub(crate) struct SourceSchemas {
    topic: String,
    registry: Lookup,
    /// The ids that were returned, or that belong to no schema.
    checked: HashSet<Named>,
    /// The references that were returned.
    references: HashSet<(String, i32)>,
}

enum Lookup {
    /// The source has no known registry, or schemas are left out.
    None,
    Registry(Registry),
    /// With the reason.
    Unreachable(String),
    /// The cluster has the registry of another product, whose address matters only if a record names a schema.
    Unnamed,
}

impl SourceSchemas {
    /// Also returns the schemas of the subjects of the topic, if the registry is known.
    pub(crate) async fn open(
        client: &Client,
        topic: &str,
        (args, brokers): (&RegistryArgs, &BrokerArgs),
        parts: &PartArgs,
    ) -> Result<(Self, Option<Vec<SavedSchema>>), Failure> {
        let registry = if !parts.has(TopicPart::Schemas) {
            Lookup::None
        } else if args.url().is_some() {
            Lookup::Registry(args.connect(brokers).await?)
        } else if may_have_own_schemas(client).await? {
            match args.connect(brokers).await {
                Ok(registry) => Lookup::Registry(registry),
                Err(failure) => Lookup::Unreachable(failure.into_text()),
            }
        } else if has_other_registry(client).await {
            Lookup::Unnamed
        } else {
            Lookup::None
        };
        let mut schemas = Self {
            topic: topic.to_owned(),
            registry,
            checked: HashSet::new(),
            references: HashSet::new(),
        };
        let own = schemas.of_topic().unwrap_or_else(|error| {
            schemas.checked.clear();
            schemas.registry = Lookup::Unreachable(error.to_string());
            None
        });
        Ok((schemas, own))
    }

    /// Fails if the topic may have subjects that could not be read.
    pub(crate) fn check_reached(&self) -> Result<(), Doubt> {
        let Lookup::Unreachable(reason) = &self.registry else {
            return Ok(());
        };
        let what = format_args!("cannot read the schemas of `{}`: {reason}", self.topic);
        Err(TopicPart::Schemas.doubt(what).remedy(REMEDY))
    }

    /// For a target with the same registry, in which each id has its meaning already.
    pub(crate) fn ignore_records(&mut self) {
        self.registry = Lookup::None;
    }

    fn of_topic(&mut self) -> Result<Option<Vec<SavedSchema>>, RegistryError> {
        let Lookup::Registry(registry) = &self.registry else {
            return Ok(None);
        };
        let registry = registry.pinned();
        let mut found = Vec::new();
        for (part, role) in [(Part::Key, Role::Key), (Part::Value, Role::Value)] {
            let subject = part.subject(&self.topic);
            for version in live_versions(&registry, &subject)? {
                self.add(&registry, (&subject, version), role, 0, &mut found)?;
            }
            if let Some(latest) = found.last_mut().filter(|last| last.role == role) {
                let config: Value =
                    or_empty(registry.get(&format!("config/{}", segment(&subject))))?;
                latest.compatibility = config["compatibilityLevel"].as_str().map(str::to_owned);
            }
        }
        Ok(Some(found))
    }

    /// The schemas that this record needs, unless they were returned before.
    #[inline]
    pub(crate) fn of_record(
        &mut self,
        record: &NewRecord<'_>,
    ) -> Result<Vec<SavedSchema>, Failure> {
        let mut found = Vec::new();
        if matches!(self.registry, Lookup::None) {
            return Ok(found);
        }
        for named in named_ids(record) {
            if !self.checked.contains(&named) {
                self.add_named(named, &mut found).map_err(|reason| {
                    let what = format_args!(
                        "records of `{}` name the schema {}, which cannot be read: {reason}",
                        self.topic, named.id
                    );
                    TopicPart::Schemas.doubt(what).remedy(REMEDY)
                })?;
            }
        }
        Ok(found)
    }

    fn add_named(&mut self, named: Named, found: &mut Vec<SavedSchema>) -> Result<(), String> {
        let (uses, registry) = match &mut self.registry {
            Lookup::None => return Ok(()),
            Lookup::Unreachable(reason) => return Err(reason.clone()),
            Lookup::Unnamed => return Err(String::from("the address of the registry is unknown")),
            Lookup::Registry(registry) => {
                let uses = registry.on_any_node(|registry| named.uses(registry, &self.topic));
                (uses.map_err(|error| error.to_string())?, registry.pinned())
            }
        };
        if self.checked.len() >= CHECKED_MAX {
            self.checked.clear();
        }
        self.checked.insert(named);
        let Some(first) = uses.first() else {
            return match named.id {
                SchemaId::Number(_) => Ok(()),
                SchemaId::Guid(_) => Err(String::from("the registry lists no subject for it")),
            };
        };
        let added = self.add(
            &registry,
            (&first.subject, first.version),
            Role::Named,
            0,
            found,
        );
        added.map_err(|error| error.to_string())
    }

    /// Adds a version after those that it refers to.
    fn add(
        &mut self,
        registry: &Registry,
        (subject, version): (&str, i32),
        role: Role,
        depth: usize,
        found: &mut Vec<SavedSchema>,
    ) -> Result<(), RegistryError> {
        let registered = registry.version(subject, Some(version))?;
        for reference in &registered.definition.references {
            if depth < IMPORTS_MAX
                && self
                    .references
                    .insert((reference.subject.clone(), reference.version))
            {
                self.add(
                    registry,
                    (&reference.subject, reference.version),
                    Role::Reference,
                    depth + 1,
                    found,
                )?;
            }
        }
        let ids = (registered.guid.map(SchemaId::Guid).into_iter())
            .chain([SchemaId::Number(registered.id)]);
        self.checked.extend(
            ids.flat_map(|id| [false, true].map(|may_be_integer| Named { id, may_be_integer })),
        );
        found.push(SavedSchema {
            is_deleted: role == Role::Named
                && !live_versions(registry, subject)?.contains(&version),
            compatibility: None,
            role,
            subject: subject.to_owned(),
            version,
            id: registered.id,
            guid: registered.guid,
            definition: registered.definition,
        });
        Ok(())
    }
}

fn live_versions(registry: &Registry, subject: &str) -> Result<BTreeSet<i32>, RegistryError> {
    or_empty(registry.list(&format!(
        "subjects/{}/versions?deleted=false",
        segment(subject)
    )))
}
