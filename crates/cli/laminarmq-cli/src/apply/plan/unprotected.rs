//! With `--acl-mode allow-if-none`, a resource is open to all users once its last ACL is removed.

use std::collections::BTreeSet;

use laminarmq_admin::acls::{
    self, Acl, CLUSTER, CLUSTER_NAME, GROUP, Operation, Pattern, TOPIC, TRANSACTIONAL_ID, principal,
};
use laminarmq_admin::{Admin, ClientError};
use laminarmq_control::explain::Reason;

use super::{Action, Plan};
use crate::apply::state::{State, question};

const RISK: &str = "with --acl-mode allow-if-none, the removal of the last ACL of a resource opens it to all users";
/// Any name serves that is not that of a super user.
const ORDINARY_USER: &str = "any ordinary user";

/// Gives a risk to each step that removes such an ACL. Kafka does not tell its mode.
pub(super) async fn doubt_removals(
    plan: &mut Plan,
    admin: &Admin,
    state: &State,
) -> Result<(), ClientError> {
    let Ok(Some(present)) = &state.acls else {
        return Ok(());
    };
    let mut steps = plan.steps.iter();
    let removes = steps.any(|step| matches!(step.action, Action::DeleteAcls(_)));
    if !removes || !state.has_control || !may_allow_if_none(admin, present).await? {
        return Ok(());
    }
    let remaining = remaining_patterns(plan, present);
    let is_last = |acl: &Acl| !remaining.iter().any(|pattern| pattern.covers(&acl.pattern));
    for step in &mut plan.steps {
        if let Action::DeleteAcls(old) = &step.action
            && old.iter().any(is_last)
        {
            step.risk = step.risk.or(Some(RISK));
        }
    }
    Ok(())
}

fn remaining_patterns(plan: &Plan, present: &[Acl]) -> BTreeSet<Pattern> {
    let mut remaining: BTreeSet<&Acl> = present.iter().collect();
    for step in &plan.steps {
        match &step.action {
            Action::CreateAcls(new) => remaining.extend(new),
            Action::DeleteAcls(old) => {
                for acl in old {
                    remaining.remove(acl);
                }
            }
            _ => {}
        }
    }
    remaining.iter().map(|acl| acl.pattern.clone()).collect()
}

/// Only the decision about a resource without an ACL shows the mode. If every resource has one, the mode is unknown.
async fn may_allow_if_none(admin: &Admin, present: &[Acl]) -> Result<bool, ClientError> {
    // Only a pattern for all resources of a type matches the empty name.
    let candidates = [
        Pattern::literal(TRANSACTIONAL_ID, ""),
        Pattern::literal(GROUP, ""),
        Pattern::literal(TOPIC, ""),
        Pattern::literal(CLUSTER, CLUSTER_NAME),
    ];
    let lacks_acl = |resource: &&Pattern| !present.iter().any(|acl| acl.pattern.covers(resource));
    let Some(resource) = candidates.iter().find(lacks_acl) else {
        return Ok(true);
    };
    let mut question = question(Operation::Describe, resource.resource_type, &resource.name);
    question.principal = Some(principal(ORDINARY_USER));
    let mut attempts = admin.attempts(admin.options().delivery_timeout);
    loop {
        match acls::explain(admin, question.clone()).await {
            Ok(decision) => return Ok(decision.is_allowed && decision.reason == Reason::NoRule),
            Err(error) => attempts.after(error).await?,
        }
    }
}
