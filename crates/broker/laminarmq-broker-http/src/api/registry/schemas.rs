//! Schemas by their ids.

use super::failure::Failure;
use super::query::{self, Query};
use super::view::{Reply, SchemaView, reply};
use crate::api::call::Call;
use axum::body::Body;
use laminarmq_broker_services::schemas::{change, may_read, resource};
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_schema::SchemaId;
use laminarmq_schema::registry::{Deleted, Error};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;

/// As in Confluent's registry, a list of schemas has at most this many. It also ends after this many bytes.
const LISTED_MAX: usize = 1000;
const LISTED_BYTES_MAX: usize = 8 << 20;

pub(super) async fn list(call: &Call, query: &Query) -> Reply {
    let deleted = query.deleted();
    let mut bytes = 0;
    reply(
        &call
            .registry(|registry| {
                let versions = registry
                    .subjects(query.prefix(), deleted)
                    .filter(|subject| call.may_list(subject))
                    .flat_map(|subject| {
                        let all = registry.versions(subject, deleted).unwrap_or_default();
                        let older = if query.flag("latestOnly") {
                            all.len().saturating_sub(1)
                        } else {
                            0
                        };
                        all.into_iter()
                            .skip(older)
                            .map(move |version| (subject, version))
                    });
                let views = query.page(versions).filter_map(|place| {
                    Some(SchemaView::new(
                        registry.schema(SchemaId::Number(place.1.id)).ok()?.clone(),
                        Some(place),
                    ))
                });
                Ok(Vec::from_iter(views.take(LISTED_MAX).take_while(|view| {
                    let fits = bytes < LISTED_BYTES_MAX;
                    bytes += view.definition.text.len();
                    fits
                })))
            })
            .await?,
    )
}

pub(super) async fn get(
    call: &Call,
    (kind, text): (&str, &str),
    rest: &[&str],
    query: &Query,
) -> Reply {
    let id = match kind {
        "ids" => text.parse().ok().map(SchemaId::Number),
        _ => text.parse().ok().map(SchemaId::Guid),
    };
    let id = readable(call, id.ok_or(Error::UnknownSchema)?).await?;
    if query.flag("fetchMaxId") {
        call.registry(|_| Ok(())).await?;
    }
    let uses = async || {
        call.registry(|registry| {
            Ok(Vec::from_iter(
                registry
                    .uses(id, query.deleted())
                    .filter(|(subject, _)| call.may_list(subject))
                    .map(|(subject, version)| (subject.to_owned(), version)),
            ))
        })
        .await
    };
    let subjects = async || {
        let names = uses().await?.into_iter().map(|(subject, _)| subject);
        Ok::<_, Failure>(BTreeSet::from_iter(names))
    };
    match rest {
        // A parameter of Karapace.
        [] if query.flag("includeSubjects") => {
            let mut view = json!(call.view(id, None, query).await?);
            view["subjects"] = json!(subjects().await?);
            reply(&view)
        }
        [] => reply(&call.view(id, None, query).await?),
        ["schema"] => Ok(call
            .view(id, None, query)
            .await?
            .definition
            .text
            .clone()
            .into_bytes()),
        ["subjects"] => reply(&Vec::from_iter(query.page(subjects().await?.into_iter()))),
        ["versions"] => {
            reply(&Vec::from_iter(query.page(uses().await?.into_iter()).map(
                |(subject, version)| json!({ "subject": subject, "version": version }),
            )))
        }
        _ => Err(Failure::unknown_path()),
    }
}

/// An id never changes its schema, so one that this node knows needs no leader.
async fn readable(call: &Call, id: SchemaId) -> Result<u32, Failure> {
    let is_known = {
        let registry = call.catalog().read();
        registry
            .schema(id)
            .is_ok_and(|stored| may_read(call.context(), &registry, stored.id))
    };
    if !is_known {
        call.registry(|_| Ok(())).await?;
    }
    let registry = call.catalog().read();
    let id = registry.schema(id)?.id;
    let subjects = || {
        registry
            .uses(id, Deleted::Include)
            .map(|(subject, _)| subject)
    };
    let has_right =
        subjects().any(|subject| call.context().has_right(op::Describe, resource(subject)));
    if let Some(subject) = subjects().next().filter(|_| !has_right) {
        // The usual message has the name of the topic.
        call.permit_subject(op::Describe, subject)
            .map_err(|_| Failure::hidden_schema())?;
    }
    Ok(id)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reservation {
    max_id: u32,
}

/// Not a part of Confluent's API: keeps the ids of schemas that an import had to leave out.
pub(super) async fn reserve(call: &Call, body: Body) -> Reply {
    call.context().permit(op::AlterConfigs, Cluster)?;
    let (Reservation { max_id }, _) = query::json(call, body).await?;
    let action = format!("reserve the ids up to {max_id}");
    change(call.context(), None, &action, move |catalog| {
        catalog.read().plan_reservation(max_id)
    })
    .await?;
    reply(&json!({ "maxId": max_id }))
}
