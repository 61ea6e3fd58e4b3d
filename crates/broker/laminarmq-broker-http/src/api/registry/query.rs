//! The parts of a request. Unknown parameters, and unknown fields beside a schema, are ignored,
//! because clients send those of later versions.

use super::failure::Failure;
use crate::api::body;
use crate::api::call::Call;
use crate::api::operation::parse_object;
use crate::api::problem::Problem;
use axum::body::Body;
use laminarmq_broker_node::limits::api::REGISTRY_BODY_BYTES_MAX;
use laminarmq_schema::limits::NAME_BYTES_MAX;
use laminarmq_schema::registry::{Annex, Deleted, Error, Registration, Which};
use laminarmq_schema::{Definition, Fingerprint, Format, Reference};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use serde_json::value::RawValue;

pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub(super) fn of(text: Option<&str>) -> Self {
        Self(
            form_urlencoded::parse(text.unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
        )
    }

    pub(super) fn text(&self, name: &'static str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(move |(given, _)| given == name)
            .map(|(_, value)| value.as_str())
    }

    pub(super) fn flag(&self, name: &'static str) -> bool {
        self.text(name).eq_ignore_ascii_case("true")
    }

    pub(super) fn deleted(&self) -> Deleted {
        match (self.flag("deletedOnly"), self.flag("deleted")) {
            (true, _) => Deleted::Only,
            (false, true) => Deleted::Include,
            (false, false) => Deleted::Hide,
        }
    }

    pub(super) fn prefix(&self) -> &str {
        let prefix = self.text("subjectPrefix");
        prefix
            .strip_prefix(":*:")
            .or_else(|| prefix.strip_prefix(":.:"))
            .unwrap_or(prefix)
    }

    /// Applies `offset` and `limit`. A negative limit is none.
    pub(super) fn page<T>(&self, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        items
            .skip(self.text("offset").parse().unwrap_or(0))
            .take(self.text("limit").parse().unwrap_or(usize::MAX))
    }
}

/// Removes the name of the default context, which is the only one.
pub(super) fn subject(given: &str) -> Result<&str, Error> {
    let name = given.strip_prefix(":.:").unwrap_or(given);
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.starts_with(":.")
        && !name.contains(char::is_control);
    is_valid.then_some(name).ok_or(Error::InvalidSubject)
}

pub(super) fn version(given: &str) -> Result<Which, Error> {
    match given.trim().parse() {
        Ok(number @ 1..) => Ok(Which::Number(number)),
        Ok(-1) => Ok(Which::Latest),
        _ if given.trim().eq_ignore_ascii_case("latest") => Ok(Which::Latest),
        _ => Err(Error::InvalidVersion(given.to_owned())),
    }
}

/// The second result holds the memory of the first.
pub(super) async fn json<T: DeserializeOwned>(
    call: &Call,
    body: Body,
) -> Result<(T, body::Received), Failure> {
    let received = body::receive(call, body, REGISTRY_BODY_BYTES_MAX).await?;
    Ok((
        parse_object(received.text())
            .map_err(|why| Problem::invalid(format!("invalid body: {why}")))?,
        received,
    ))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaBody {
    schema: Option<String>,
    schema_type: Option<Format>,
    references: Option<Vec<Reference>>,
    metadata: Option<Box<RawValue>>,
    rule_set: Option<Box<RawValue>>,
    /// Clients send 0 or -1 for none.
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<Fingerprint>,
    /// These three edit the text of the schema, which is not implemented.
    schema_tags_to_add: Option<Vec<IgnoredAny>>,
    schema_tags_to_remove: Option<Vec<IgnoredAny>>,
    propagate_schema_tags: Option<bool>,
}

impl SchemaBody {
    pub(super) fn into_registration(
        self,
        subject: &str,
        query: &Query,
    ) -> Result<Registration, Error> {
        self.check_no_tags()?;
        let mut references = self.references.unwrap_or_default();
        for reference in &mut references {
            reference.subject = self::subject(&reference.subject)?.to_owned();
        }
        Ok(Registration {
            subject: subject.to_owned(),
            definition: Definition {
                format: self.schema_type.unwrap_or_default(),
                text: self.schema.unwrap_or_default(),
                references,
                metadata: annex("metadata", self.metadata.as_deref())?,
                rule_set: annex("ruleSet", self.rule_set.as_deref())?,
            },
            normalize: query.flag("normalize"),
            id: self.id.filter(|id| *id > 0).map(i32::unsigned_abs),
            version: self.version.filter(|number| *number > 0),
            guid: self.guid,
        })
    }

    fn check_no_tags(&self) -> Result<(), Error> {
        let has_any = |tags: &Option<Vec<IgnoredAny>>| tags.iter().flatten().next().is_some();
        let name = if has_any(&self.schema_tags_to_add) {
            "schemaTagsToAdd"
        } else if has_any(&self.schema_tags_to_remove) {
            "schemaTagsToRemove"
        } else if self.propagate_schema_tags == Some(true) {
            "propagateSchemaTags"
        } else {
            return Ok(());
        };
        Err(Error::InvalidSetting(format!(
            "{name} is not supported; write the tags into the schema or its metadata"
        )))
    }
}

fn annex(name: &str, raw: Option<&RawValue>) -> Result<Option<Box<Value>>, Error> {
    raw.map(|raw| Annex::parse(raw.get()).map(Box::new))
        .transpose()
        .map_err(|why| Error::InvalidSchema(format!("{name}: {why}")))
}
