//! The bodies of responses.

use super::failure::Failure;
use super::query::Query;
use crate::api::call::Call;
use crate::api::operation::encode;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_broker_services::schemas::{catch_up, job, resource};
use laminarmq_broker_services::security::access::{Denied, op};
use laminarmq_metadata::access::Op;
use laminarmq_schema::registry::{Catalog, Error, Registry, Stored, Version};
use laminarmq_schema::{Definition, Fingerprint, Format, SchemaId};
use serde::Serialize;
use std::sync::Arc;

pub(super) type Reply = Result<Vec<u8>, Failure>;

pub(super) fn reply(value: &impl Serialize) -> Reply {
    Ok(encode(value))
}

#[derive(Serialize)]
pub(super) struct SchemaView {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    id: u32,
    guid: Fingerprint,
    #[serde(flatten)]
    pub(super) definition: Arc<Definition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
    #[serde(rename = "maxId", skip_serializing_if = "Option::is_none")]
    max_id: Option<u32>,
}

impl SchemaView {
    pub(super) fn new(stored: Stored, place: Option<(&str, Version)>) -> Self {
        Self {
            subject: place.map(|(subject, _)| subject.to_owned()),
            version: place.map(|(_, version)| version.number),
            id: stored.id,
            guid: stored.guid,
            definition: stored.definition,
            deleted: place.map(|(_, version)| version.is_deleted),
            max_id: None,
        }
    }
}

impl Call {
    /// The copy of this node, which may lack the latest changes.
    pub(super) fn catalog(&self) -> &Catalog {
        &self.node().schemas.catalog
    }

    /// Queries a copy that has all acknowledged changes.
    pub(super) async fn registry<T>(
        &self,
        query: impl FnOnce(&Registry) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        catch_up(self.node(), LEADER_WAIT_MAX).await?;
        self.check_login()?;
        Ok(query(&self.catalog().read())?)
    }

    pub(super) fn may_list(&self, subject: &str) -> bool {
        self.context()
            .may(op::Describe, resource(subject))
            .is_some()
    }

    /// The audit log gets the subject beside the topic whose ACLs apply.
    pub(super) fn permit_subject(&self, operation: impl Op, subject: &str) -> Result<(), Denied> {
        self.context()
            .permit_for(operation, resource(subject), &format!("subject {subject}"))
            .map(drop)
    }

    /// In the `format` of the query.
    pub(super) async fn view(
        &self,
        id: u32,
        place: Option<(&str, Version)>,
        query: &Query,
    ) -> Result<SchemaView, Failure> {
        let mut stored = self.catalog().stored(SchemaId::Number(id))?;
        if stored.definition.format == Format::Protobuf && query.text("format") == "serialized" {
            let original = stored.clone();
            let text = job(self.node(), move |catalog| {
                catalog
                    .parsed(&original)
                    .map(|(schema, _)| schema.serialized())
            })
            .await??;
            Arc::make_mut(&mut stored.definition).text = text.unwrap_or_default();
        }
        let max_id = || self.catalog().read().max_id();
        Ok(SchemaView {
            max_id: query.flag("fetchMaxId").then(max_id),
            ..SchemaView::new(stored, place)
        })
    }
}
