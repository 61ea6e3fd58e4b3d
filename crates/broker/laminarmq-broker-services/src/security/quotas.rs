//! Lists and changes the quotas of users and client ids.

use super::access::{Cluster, Permit, op};
use super::throttles;
use crate::RequestContext;
use laminarmq_metadata::{
    Applied, Command, QuotaChanges, QuotaCommand, QuotaEntity, Quotas, SecurityCommand,
    SecurityRejection,
};
use laminarmq_types::ShardError;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum QuotaError {
    #[error(transparent)]
    Rejected(#[from] SecurityRejection),
    #[error("the change may or may not be applied: {0}")]
    Unconfirmed(#[from] ShardError),
}

/// What to do with valid changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    Validate,
    Apply,
}

pub fn list(context: RequestContext<'_>, _: Permit<op::DescribeConfigs, Cluster>) -> Arc<Quotas> {
    Arc::clone(&context.node.image().security().quotas)
}

/// Makes all changes or none, for at most `QUOTA_CHANGES_MAX` entities. They apply on this node when it returns.
pub async fn alter(
    context: RequestContext<'_>,
    _: Permit<op::AlterConfigs, Cluster>,
    changes: BTreeMap<QuotaEntity, QuotaChanges>,
    intent: Intent,
) -> Result<(), QuotaError> {
    let image = context.node.image();
    let command = QuotaCommand::Alter(changes);
    if intent == Intent::Validate {
        return Ok(Quotas::clone(&image.security().quotas).apply(command)?);
    }
    let command = Command::Security(SecurityCommand::Quotas(command));
    match context.node.controller.propose(command).await? {
        Applied::Security(result) => result?,
        other => unreachable!("a security command was applied as {other:?}"),
    }
    throttles::refresh(context.node);
    Ok(())
}
