//! The parts of a request. Unknown parameters and fields are ignored, because clients send those of later versions.

use super::Failure;
use crate::http::api::operation::parse_object;
use crate::http::api::{Call, Problem, body};
use crate::limits::api::REGISTRY_BODY_BYTES_MAX;
use axum::body::Body;
use laminarmq_schema::limits::{ANNEX_BYTES_MAX, NAME_BYTES_MAX};
use laminarmq_schema::registry::{Deleted, Error, Registration, Which};
use laminarmq_schema::{Definition, Fingerprint, Format, Reference};
use serde::Deserialize;
use serde::de::DeserializeOwned;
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

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.iter().find(|it| it.0 == name).map_or("", |it| &it.1)
    }

    pub(super) fn flag(&self, name: &str) -> bool {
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
        _ => Err(Error::InvalidVersion),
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
    schema: String,
    schema_type: Option<Format>,
    references: Option<Vec<Reference>>,
    metadata: Option<Box<RawValue>>,
    rule_set: Option<Box<RawValue>>,
    /// Clients send 0 or -1 for none.
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<Fingerprint>,
}

impl SchemaBody {
    pub(super) fn into_registration(
        self,
        subject: &str,
        query: &Query,
    ) -> Result<Registration, Error> {
        let mut references = self.references.unwrap_or_default();
        for it in &mut references {
            it.subject = self::subject(&it.subject)?.to_owned();
        }
        Ok(Registration {
            subject: subject.to_owned(),
            definition: Definition {
                format: self.schema_type.unwrap_or_default(),
                text: self.schema,
                references,
                metadata: annex(self.metadata)?,
                rule_set: annex(self.rule_set)?,
            },
            normalize: query.flag("normalize"),
            id: self.id.filter(|it| *it > 0).map(i32::unsigned_abs),
            version: self.version.filter(|it| *it > 0),
            guid: self.guid,
        })
    }
}

/// Checks the size first, because parsed JSON takes much more memory.
fn annex(text: Option<Box<RawValue>>) -> Result<Option<Box<Value>>, Error> {
    let invalid = || {
        Error::InvalidSchema(format!(
            "its metadata and its rule set must be objects of at most {ANNEX_BYTES_MAX} bytes"
        ))
    };
    text.map(|it| {
        Some(it.get())
            .filter(|it| it.len() <= ANNEX_BYTES_MAX && it.starts_with('{'))
            .and_then(|it| serde_json::from_str(it).ok())
            .ok_or_else(invalid)
    })
    .transpose()
}
