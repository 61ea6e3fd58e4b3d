//! Subjects and their versions.

use super::failure::Failure;
use super::query::{self, Query, SchemaBody};
use super::view::{Reply, reply};
use crate::api::body::Received;
use crate::api::call::Call;
use crate::api::problem::Problem;
use axum::body::Body;
use laminarmq_broker_services::schemas::{change, job};
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_metadata::access::Op;
use laminarmq_schema::registry::{Against, Applied, Deleted, Deletion, Registration, Version};
use serde_json::json;

/// Returns the subject that serves the request. An alias needs the right on both subjects.
/// Afterwards, the copy of this node has all acknowledged changes.
async fn permitted(call: &Call, operation: impl Op, given: &str) -> Result<String, Failure> {
    let subject = query::subject(given)?;
    call.permit_subject(operation, subject)?;
    let alias = call.registry(|registry| Ok(registry.alias(subject).map(str::to_owned)));
    let Some(target) = alias.await? else {
        return Ok(subject.to_owned());
    };
    call.permit_subject(operation, &target)
        .map_err(|_| Failure::hidden_alias())?;
    Ok(target)
}

async fn registration(
    call: &Call,
    subject: &str,
    query: &Query,
    body: Body,
) -> Result<(Registration, Received), Failure> {
    let (body, memory) = query::json::<SchemaBody>(call, body).await?;
    call.check_login()?;
    let request = body.into_registration(subject, query)?;
    // Errors and decoded records would show what they contain.
    request
        .definition
        .references
        .iter()
        .try_for_each(|reference| call.permit_subject(op::Describe, &reference.subject))?;
    Ok((request, memory))
}

pub(super) async fn list(call: &Call, query: &Query) -> Reply {
    call.registry(|registry| {
        Ok(reply(&Vec::from_iter(
            query.page(
                registry
                    .subjects(query.prefix(), query.deleted())
                    .filter(|subject| call.may_list(subject)),
            ),
        )))
    })
    .await?
}

pub(super) async fn versions(call: &Call, subject: &str, query: &Query) -> Reply {
    let subject = &permitted(call, op::Describe, subject).await?;
    let versions = call.catalog().read().versions(subject, query.deleted())?;
    reply(&Vec::from_iter(
        query.page(versions.iter().map(|version| version.number)),
    ))
}

pub(super) async fn get(
    call: &Call,
    subject: &str,
    which: &str,
    rest: &[&str],
    query: &Query,
) -> Reply {
    let subject = &permitted(call, op::Describe, subject).await?;
    let which = query::version(which)?;
    let version = call
        .catalog()
        .read()
        .version(subject, which, query.deleted())?;
    match rest {
        [] => reply(
            &call
                .view(version.id, Some((subject, version)), query)
                .await?,
        ),
        ["schema"] => Ok(call
            .view(version.id, None, query)
            .await?
            .definition
            .text
            .clone()
            .into_bytes()),
        ["referencedby"] => {
            let registry = call.catalog().read();
            reply(&Vec::from_iter(
                query.page(
                    registry
                        .referrers(subject, version.number)
                        .filter(|id| registry.uses(*id, Deleted::Hide).next().is_some()),
                ),
            ))
        }
        _ => Err(Failure::unknown_path()),
    }
}

/// The latest version with the properties of the query, which has a `key` and a `value` for each.
pub(super) async fn with_metadata(call: &Call, subject: &str, query: &Query) -> Reply {
    let subject = &permitted(call, op::Describe, subject).await?;
    if query.all("key").count() != query.all("value").count() {
        return Err(Problem::invalid("each key needs one value").into());
    }
    let properties = Vec::from_iter(query.all("key").zip(query.all("value")));
    let version = call
        .catalog()
        .read()
        .with_properties(subject, &properties, query.deleted())?;
    let view = call.view(version.id, Some((subject, version)), query);
    reply(&view.await?)
}

pub(super) async fn look_up(call: &Call, subject: &str, query: &Query, body: Body) -> Reply {
    let subject = &permitted(call, op::Describe, subject).await?;
    let deleted = query.deleted();
    let (request, _memory) = registration(call, subject, query, body).await?;

    let version = job(call.node(), move |catalog| {
        catalog.look_up(&request, deleted)
    })
    .await??;
    reply(
        &call
            .view(version.id, Some((subject, version)), query)
            .await?,
    )
}

pub(super) async fn register(call: &Call, subject: &str, query: &Query, body: Body) -> Reply {
    let subject = &permitted(call, op::Write, subject).await?;
    let (request, _memory) = registration(call, subject, query, body).await?;
    if request.id.is_some() {
        // Ids belong to the whole registry, and a high one would leave none for others.
        call.context()
            .permit_for(op::AlterConfigs, Cluster, &format!("subject {subject}"))?;
    }
    let action = if request.id.is_some() {
        "import"
    } else {
        "register"
    };
    let Applied::Registered { id, version } =
        change(call.context(), Some(subject), action, move |catalog| {
            catalog.plan_registration(&request)
        })
        .await?
    else {
        unreachable!("the outcome of a registration")
    };
    reply(
        &call
            .view(
                id,
                Some((
                    subject,
                    Version {
                        number: version,
                        id,
                        is_deleted: false,
                    },
                )),
                query,
            )
            .await?,
    )
}

pub(super) async fn check(
    call: &Call,
    subject: &str,
    which: Option<&str>,
    query: &Query,
    body: Body,
) -> Reply {
    let subject = &permitted(call, op::Describe, subject).await?;
    let against = which
        .map(query::version)
        .transpose()?
        .map_or(Against::Level, Against::Version);
    let (request, _memory) = registration(call, subject, query, body).await?;

    let messages = job(call.node(), move |catalog| catalog.check(&request, against)).await??;
    reply(&if query.flag("verbose") || !messages.is_empty() {
        json!({ "is_compatible": messages.is_empty(), "messages": messages })
    } else {
        json!({ "is_compatible": messages.is_empty() })
    })
}

pub(super) async fn delete(
    call: &Call,
    subject: &str,
    which: Option<&str>,
    query: &Query,
) -> Reply {
    let subject = &permitted(call, op::DeleteRecords, subject).await?;
    let which = which.map(query::version).transpose()?;
    let name = subject.clone();
    let (deletion, action) = if query.flag("permanent") {
        (Deletion::Permanent, "permanent delete")
    } else {
        (Deletion::Soft, "soft delete")
    };
    let Applied::Deleted(versions) =
        change(call.context(), Some(subject), action, move |catalog| {
            catalog.read().plan_deletion(&name, which, deletion)
        })
        .await?
    else {
        unreachable!("the outcome of a deletion")
    };
    if which.is_some() {
        reply(&versions.first())
    } else {
        reply(&versions)
    }
}
