//! Finds the steps that open a resource to all users, under `--acl-mode allow-if-none`.

use std::collections::BTreeSet;

use laminarmq_admin::acls::{Acl, OPENING_RISK, Pattern, may_allow_if_none};
use laminarmq_admin::{Admin, ClientError};

use super::{Action, Plan};
use crate::apply::state::State;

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
            step.risk = step.risk.or(Some(OPENING_RISK));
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
