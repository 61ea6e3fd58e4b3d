//! Subjects and their versions.

use super::Failure;
use super::query::{self, Query, SchemaBody};
use super::view::{Reply, reply};
use crate::http::api::Call;
use crate::http::api::body::Received;
use crate::services::schemas::{change, job};
use crate::services::security::access::{Cluster, op};
use axum::body::Body;
use laminarmq_core::access::Op;
use laminarmq_schema::registry::{Against, Applied, Deleted, Deletion, Registration, Version};
use serde_json::json;

fn permitted<'a>(call: &Call, operation: impl Op, given: &'a str) -> Result<&'a str, Failure> {
    let subject = query::subject(given)?;
    call.permit_subject(operation, subject)?;
    Ok(subject)
}

async fn registration(
    call: &Call,
    subject: &str,
    query: &Query,
    body: Body,
) -> Result<(Registration, Received), Failure> {
    let (body, memory) = query::json::<SchemaBody>(call, body).await?;
    let request = body.into_registration(subject, query)?;
    // Errors and decoded records would show what they contain.
    request
        .definition
        .references
        .iter()
        .try_for_each(|it| permitted(call, op::Describe, &it.subject).map(drop))?;
    Ok((request, memory))
}

pub(super) async fn list(call: &Call, query: &Query) -> Reply {
    call.registry(|it| {
        Ok(reply(&Vec::from_iter(
            query.page(
                it.subjects(query.prefix(), query.deleted())
                    .filter(|it| call.may_list(it)),
            ),
        )))
    })
    .await?
}

pub(super) async fn versions(call: &Call, subject: &str, query: &Query) -> Reply {
    let subject = permitted(call, op::Describe, subject)?;
    let versions = call
        .registry(|it| it.versions(subject, query.deleted()))
        .await?;
    reply(&Vec::from_iter(
        query.page(versions.iter().map(|it| it.number)),
    ))
}

pub(super) async fn get(
    call: &Call,
    subject: &str,
    which: &str,
    rest: &[&str],
    query: &Query,
) -> Reply {
    let (subject, which) = (
        permitted(call, op::Describe, subject)?,
        query::version(which)?,
    );
    let version = call
        .registry(|it| it.version(subject, which, query.deleted()))
        .await?;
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
            let registry = call.node().schemas.catalog.read();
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

pub(super) async fn look_up(call: &Call, subject: &str, query: &Query, body: Body) -> Reply {
    let (subject, deleted) = (permitted(call, op::Describe, subject)?, query.deleted());
    let (request, _memory) = registration(call, subject, query, body).await?;
    call.registry(|_| Ok(())).await?;
    let version = job(call.node(), move |it| it.look_up(&request, deleted)).await??;
    reply(
        &call
            .view(version.id, Some((subject, version)), query)
            .await?,
    )
}

pub(super) async fn register(call: &Call, subject: &str, query: &Query, body: Body) -> Reply {
    let subject = permitted(call, op::Write, subject)?;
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
        change(call.context(), Some(subject), action, move |it| {
            it.plan_registration(&request)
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
    let (subject, against) = (
        permitted(call, op::Describe, subject)?,
        which
            .map(query::version)
            .transpose()?
            .map_or(Against::Level, Against::Version),
    );
    let (request, _memory) = registration(call, subject, query, body).await?;
    call.registry(|_| Ok(())).await?;
    let messages = job(call.node(), move |it| it.check(&request, against)).await??;
    reply(&match query.flag("verbose") {
        true => json!({ "is_compatible": messages.is_empty(), "messages": messages }),
        false => json!({ "is_compatible": messages.is_empty() }),
    })
}

pub(super) async fn delete(
    call: &Call,
    subject: &str,
    which: Option<&str>,
    query: &Query,
) -> Reply {
    let (subject, which) = (
        permitted(call, op::DeleteRecords, subject)?,
        which.map(query::version).transpose()?,
    );
    let name = subject.to_owned();
    let (deletion, action) = match query.flag("permanent") {
        true => (Deletion::Permanent, "permanent delete"),
        false => (Deletion::Soft, "soft delete"),
    };
    let Applied::Deleted(versions) = change(call.context(), Some(subject), action, move |it| {
        it.read().plan_deletion(&name, which, deletion)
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
