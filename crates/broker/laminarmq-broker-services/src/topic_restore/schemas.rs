//! Restores the missing schemas of a topic's keys and values.

use super::archive::Archive;
use super::error::RestoreError;
use crate::RequestContext;
use crate::schemas::{ChangeError, catch_up, change};
use crate::topic_restore::limits::WARNINGS_MAX;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::restores::{NewRestore, RestorePlan};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_schema::registry::{Deleted, Deletion, SavedVersion, Which};

/// Counts the versions in the plan. If the registry rejects one, its id may belong to another schema, so the user must accept that.
pub(super) async fn restore(
    context: RequestContext<'_>,
    archive: &Archive,
    new: &NewRestore,
    plan: &mut RestorePlan,
) -> Result<(), RestoreError> {
    let registry = archive.schemas().await?;
    let versions = ["key", "value"]
        .map(|part| {
            registry.saved_versions(
                &format!("{}-{part}", new.source),
                &format!("{}-{part}", new.target),
            )
        })
        .concat();
    if registry.subjects("", Deleted::Include).next().is_none() {
        return Ok(());
    }
    catch_up(context.node, LEADER_WAIT_MAX)
        .await
        .map_err(ChangeError::from)?;
    if versions.is_empty()
        && let Some(subject) = registry.lost_shared_subject(&context.node.schemas.catalog.read())
    {
        let doubt = TopicPart::Schemas.doubt(format_args!(
            "the topic has no subject of its own, and the registry lacks a schema of the subject {subject:?}, which its records may name"
        ));
        plan.warnings
            .push(doubt.resolve(new.without.contains(&TopicPart::Schemas))?);
    }
    for saved in versions {
        let is_missing = context.node.schemas.catalog.read().lacks(&saved);
        let result = match is_missing {
            Ok(false) => continue,
            Ok(true) if new.dry_run => Ok(()),
            Ok(true) => register(context, &saved).await,
            Err(error) => Err(error.into()),
        };
        match result {
            Ok(()) => plan.schemas += 1,
            Err(ChangeError::Rejected(why)) => {
                let doubt = TopicPart::Schemas.doubt(format_args!(
                    "version {} of the subject {:?} is not restored, so records with the schema id {} may be unreadable or misread: {why}",
                    saved.version.number, saved.subject, saved.version.id
                ));
                plan.warnings
                    .push(doubt.resolve(new.without.contains(&TopicPart::Schemas))?);
            }
            Err(error) => return Err(error.into()),
        }
        plan.warnings.truncate(WARNINGS_MAX);
    }
    Ok(())
}

async fn register(context: RequestContext<'_>, saved: &SavedVersion) -> Result<(), ChangeError> {
    let subject = Some(saved.subject.as_str());
    let owned = saved.clone();
    change(context, subject, "restore", move |registry| {
        registry.plan_restoration(&owned)
    })
    .await?;
    if saved.version.is_deleted {
        let name = saved.subject.clone();
        let which = Which::Number(saved.version.number);
        change(context, subject, "restore as deleted", move |registry| {
            registry
                .read()
                .plan_deletion(&name, Some(which), Deletion::Soft)
        })
        .await?;
    }
    Ok(())
}
