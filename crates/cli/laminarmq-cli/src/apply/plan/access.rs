//! Compares the declared users, ACLs and quotas with those of the cluster.

use std::collections::BTreeMap;

use laminarmq_admin::ClientError;
use laminarmq_admin::acls::{Acl, CreatePlan};
use laminarmq_admin::quotas::{Entity, Name, Quota};
use laminarmq_admin::users::{DeletePlan, Users};

use super::protected::Protected;
use super::{Action, Detail, Options, Plan, Stage, Step, Verb, reason};
use crate::apply::file::access::{Access, Limits, is_expressible, is_expressible_entity};
use crate::apply::state::State;
use crate::quota::LIMITS;

const DENIAL_RISK: &str = "the removal of a denial can grant rights";
const KAFKA_USER_RISK: &str = "Kafka does not say which users its brokers need";

pub(super) fn compare(
    plan: &mut Plan,
    state: &State,
    declared: &Access,
    protected: &Protected,
    options: Options,
) {
    let mut comparison = Comparison {
        plan,
        state,
        declared,
        protected,
        options,
    };
    let has_users = !declared.users.is_empty();
    match &state.users {
        Ok(users) => comparison.users(users),
        Err(error) => comparison.unread(
            error,
            declared.users.values().any(|user| user.password.is_some()),
        ),
    }
    match &state.acls {
        Ok(Some(acls)) => comparison.acls(acls),
        Ok(None) => comparison.without_authorizer(),
        Err(error) => comparison.unread(error, has_users || !declared.acls().is_empty()),
    }
    match &state.quotas {
        Ok(quotas) => comparison.quotas(quotas),
        Err(error) => comparison.unread(error, !declared.quotas.is_empty()),
    }
}

struct Comparison<'a> {
    plan: &'a mut Plan,
    state: &'a State,
    declared: &'a Access,
    protected: &'a Protected,
    options: Options,
}

impl Comparison<'_> {
    /// What cannot be read never counts as empty.
    fn unread(&mut self, error: &ClientError, is_declared: bool) {
        if is_declared || self.options.prunes {
            self.plan.conflicts.push(reason(error.clone()));
        }
    }

    fn prunes(&self, user: Option<&str>) -> bool {
        self.options.prunes && user.is_none_or(|user| !self.protected.users.contains(user))
    }

    fn is_caller(&self, user: &str) -> bool {
        let caller = self.protected.caller.as_ref();
        caller.is_some_and(|caller| caller.name == user)
    }

    fn users(&mut self, present: &Users) {
        let declared = self.declared;
        for (name, user) in &declared.users {
            let exists = present.contains_key(name);
            let Some(source) = user
                .password
                .as_ref()
                .filter(|_| !exists || self.options.sets_passwords)
            else {
                continue;
            };
            let password = match (!self.options.only_compares)
                .then(|| source.read())
                .transpose()
            {
                Ok(password) => password,
                Err(failure) => {
                    let why = reason(failure);
                    self.plan
                        .conflicts
                        .push(format!("{why}, so user `{name}` has no password"));
                    continue;
                }
            };
            let stage = if self.is_caller(name) {
                Stage::OwnPassword
            } else {
                Stage::Users
            };
            let verb = if exists { Verb::Alter } else { Verb::Create };
            let detail = Detail::new("password", None, Some("(not shown)".to_owned()));
            let step = Step::new(stage, verb, "user", name, Action::Password(password));
            self.plan.steps.push(step.with(vec![detail]));
        }
        let mut others = present.clone();
        others
            .retain(|name, _| !declared.users.contains_key(name) && !self.state.is_of_broker(name));
        for deletion in DeletePlan::of(others, &[]) {
            let name = deletion.name.clone();
            if self.prunes(Some(&name)) {
                let mut step = Step::new(
                    Stage::Users,
                    Verb::Delete,
                    "user",
                    &name,
                    Action::DeleteUser(deletion),
                );
                step.risk = (!self.state.has_control).then_some(KAFKA_USER_RISK);
                self.plan.steps.push(step);
            } else {
                self.plan.leave("users", name);
            }
        }
    }

    /// The same files serve tests without logins. Each right exists there, but no denial can.
    fn without_authorizer(&mut self) {
        let wanted = self.declared.acls();
        if let Some(denial) = wanted.iter().find(|acl| acl.denies()) {
            let text = format!("the cluster has no ACLs, so it cannot {}", denial.text());
            self.plan.conflicts.push(text);
        } else if !wanted.is_empty() {
            let text = "the declared rights are not stored: the cluster has no ACLs, and allows everything to every client";
            self.plan.warnings.push(text.to_owned());
        }
    }

    fn acls(&mut self, present: &[Acl]) {
        let mut wanted = self.declared.acls();
        if !self.state.has_control {
            wanted = wanted.into_iter().map(Acl::for_kafka).collect();
        }
        let mut removed = Vec::new();
        for acl in present.iter().filter(|acl| !wanted.contains(*acl)) {
            let user = acl.user().unwrap_or_default();
            let is_removed = (self.declared.users.contains_key(user) || self.prunes(Some(user)))
                && is_expressible(acl)
                && !self.protected.mirrored.has_acl(acl);
            if is_removed {
                removed.push(acl.clone());
            } else {
                self.plan.leave("acls", acl.text());
            }
        }
        let added = CreatePlan::of(wanted, present).new;
        let caller = self.protected.caller.as_ref();
        if let Some(caller) = caller
            && caller.is_locked_out(present, &added, &removed)
        {
            self.plan.conflicts.push(format!(
                "`{}` would lose the right to change ACLs: declare the operation alter on the cluster for it, or log in as another user",
                caller.name
            ));
        }
        let mut changed = BTreeMap::<(Stage, String), Vec<Acl>>::new();
        let mut add = |stage: Stage, acl: Acl| {
            let user = acl.user().unwrap_or_default().to_owned();
            changed.entry((stage, user)).or_default().push(acl);
        };
        for acl in removed {
            let stage = if acl.denies() {
                Stage::OldDenials
            } else {
                Stage::OldRights
            };
            add(stage, acl);
        }
        for acl in added {
            let stage = if acl.denies() {
                Stage::NewDenials
            } else if caller.is_some_and(|caller| caller.needs_first(&acl)) {
                Stage::OwnRights
            } else {
                Stage::NewRights
            };
            add(stage, acl);
        }
        for ((stage, user), acls) in changed {
            self.plan.steps.push(acl_step(stage, &user, acls));
        }
    }

    fn quotas(&mut self, present: &[Quota]) {
        let declared = self.declared;
        let by_entity = BTreeMap::from_iter(present.iter().map(|quota| (&quota.entity, quota)));
        for (entity, limits) in &declared.quotas {
            self.quota(entity, by_entity.get(entity).copied(), limits);
        }
        for quota in present
            .iter()
            .filter(|quota| !declared.quotas.contains_key(&quota.entity))
        {
            let user = quota.entity.user.as_ref().and_then(Name::exact);
            if self.prunes(user.as_deref()) && is_expressible_entity(&quota.entity) {
                self.quota(&quota.entity, Some(quota), &Limits::new());
            } else {
                self.plan.leave("quotas", quota.entity.to_string());
            }
        }
    }

    fn quota(&mut self, entity: &Entity, present: Option<&Quota>, wanted: &Limits) {
        let mut changes = Vec::new();
        let mut details = Vec::new();
        for limit in LIMITS {
            let old = present
                .and_then(|quota| quota.values.get(limit.name))
                .copied();
            let new = wanted.get(limit.name).copied();
            if old != new
                && (new.is_some() || !self.protected.mirrored.has_limit(entity, limit.name))
            {
                changes.push((limit.name, new));
                details.push(Detail::new(
                    limit.flag,
                    old.map(limit.print),
                    new.map(limit.print),
                ));
            }
        }
        if changes.is_empty() {
            return;
        }
        let verb = match present {
            None => Verb::Create,
            Some(_) if wanted.is_empty() => Verb::Delete,
            Some(_) => Verb::Alter,
        };
        let action = Action::Quota(entity.clone(), changes);
        let step = Step::new(Stage::Quotas, verb, "quota", &entity.to_string(), action);
        self.plan.steps.push(step.with(details));
    }
}

fn acl_step(stage: Stage, user: &str, acls: Vec<Acl>) -> Step {
    let texts = Vec::from_iter(acls.iter().map(Acl::text));
    if matches!(
        stage,
        Stage::OwnRights | Stage::NewDenials | Stage::NewRights
    ) {
        let details = texts
            .into_iter()
            .map(|text| Detail::new("acl", None, Some(text)));
        return Step::new(stage, Verb::Create, "acl", user, Action::CreateAcls(acls))
            .with(details.collect());
    }
    let risk = acls.iter().any(Acl::denies).then_some(DENIAL_RISK);
    let details = texts
        .into_iter()
        .map(|text| Detail::new("acl", Some(text), None));
    let mut step = Step::new(stage, Verb::Delete, "acl", user, Action::DeleteAcls(acls));
    step.risk = risk;
    step.with(details.collect())
}
