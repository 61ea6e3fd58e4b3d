//! The steps from what a cluster has to what the files declare.
//!
//! [`topics`] and [`access`] compare without a request. Then [`check`] validates each step and counts its losses, so that a run
//! without changes sends nothing for a single resource.

mod access;
mod caller;
mod capacity;
mod check;
mod names;
mod passwords;
mod protected;
mod schedules;
mod schemas;
mod topics;
mod unprotected;

use std::collections::BTreeMap;

use laminarmq_admin::acls::Acl;
use laminarmq_admin::configs::ConfigPlan;
use laminarmq_admin::quotas::Entity;
use laminarmq_admin::topics::PartitionsPlan;
use laminarmq_admin::{Admin, NewTopic, SettingChange, users};
use laminarmq_client::Client;
use laminarmq_control::queues::NewQueue;
use laminarmq_schema::Definition;
use laminarmq_security::Secret;
use laminarmq_text::failure::Failure;
use serde::Serialize;

use self::protected::Protected;
use super::file::Declared;
use super::state::State;
use crate::queues::schedules::bulk::ScheduleRequest;
use crate::registry::Registry;

pub(super) use check::{alter_replicas, count_losses, is_limit};

pub(super) struct Session {
    /// Reads records.
    pub(super) client: Client,
    pub(super) admin: Admin,
    /// `None`: the files have no schemas, or no registry was found.
    pub(super) registry: Option<Registry>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options {
    pub(super) prunes: bool,
    pub(super) sets_passwords: bool,
    /// The plan will not be applied, so it needs neither passwords nor the rights to change anything.
    pub(super) only_compares: bool,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Plan {
    /// In the order of their application.
    #[serde(rename = "changes")]
    pub(super) steps: Vec<Step>,
    /// What the files declare and the cluster cannot get.
    pub(super) conflicts: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Names by their kind of resource.
    pub(super) undeclared: BTreeMap<&'static str, Vec<String>>,
    /// Whether new denials are among the conflicts.
    #[serde(skip)]
    pub(super) lacks_denials: bool,
}

/// An interrupted run never leaves a user with a right that neither the earlier state nor the files have. So denials come first
/// and go last, and a user gets a password once the old rights of its name are gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// Those of the caller on a cluster that is open to all until it has an ACL.
    OwnRights,
    NewDenials,
    /// Before a topic requires them. They are also the likeliest to fail, because not every registry can check a right in advance.
    Schemas,
    /// Otherwise the creation of their queues would create them, without their declared configs.
    DeadLetters,
    Topics,
    /// Before the new ones, which may need their space.
    OldSchedules,
    NewSchedules,
    Quotas,
    /// Before the old ones go, because a single rejection ends a producer whose right is only being reworded.
    NewRights,
    OldRights,
    Users,
    OldDenials,
    /// The caller cannot log in again afterwards.
    OwnPassword,
}

#[derive(Debug, Serialize)]
pub(super) struct Step {
    #[serde(skip)]
    pub(super) stage: Stage,
    #[serde(rename = "action")]
    pub(super) verb: Verb,
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) details: Vec<Detail>,
    /// Sentences about the records that it deletes.
    pub(super) losses: Vec<String>,
    /// Why it needs a confirmation, although it loses no records.
    pub(super) risk: Option<&'static str>,
    /// The file and line of its table.
    #[serde(skip)]
    place: Option<String>,
    #[serde(skip)]
    pub(super) action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verb {
    Create,
    Alter,
    Delete,
}

/// `None`: it is not set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Detail {
    pub(super) key: String,
    pub(super) old: Option<String>,
    pub(super) new: Option<String>,
}

/// Each can be repeated without harm.
#[derive(Debug)]
pub(super) enum Action {
    CreateTopic(NewTopic),
    CreateQueue(Box<NewQueue>),
    Partitions(PartitionsPlan),
    Replicas(u16),
    Configs {
        changes: Vec<SettingChange>,
        /// Whether the last change is a consent to the end of tiering, which is withdrawn afterwards.
        has_consent: bool,
        /// `None`: it changes no limit.
        counted: Option<Box<ConfigPlan>>,
    },
    GroupConfigs(Vec<SettingChange>),
    Schema(Definition),
    Schedule(ScheduleRequest),
    Quota(Entity, Vec<(&'static str, Option<f64>)>),
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<Acl>),
    /// `None`: the plan only compares.
    Password(Option<Secret>),
    DeleteUser(users::DeletePlan),
}

impl Detail {
    fn new(key: &str, old: Option<String>, new: Option<String>) -> Self {
        let key = key.to_owned();
        Self { key, old, new }
    }
}

impl Step {
    fn new(stage: Stage, verb: Verb, kind: &'static str, name: &str, action: Action) -> Self {
        Self {
            stage,
            verb,
            kind,
            name: name.to_owned(),
            details: Vec::new(),
            losses: Vec::new(),
            risk: None,
            place: None,
            action,
        }
    }

    fn with(mut self, details: Vec<Detail>) -> Self {
        self.details = details;
        self
    }

    /// Such as "create topic `orders`".
    pub(super) fn title(&self) -> String {
        let verb = match self.verb {
            Verb::Create => "create",
            Verb::Alter => "alter",
            Verb::Delete => "delete",
        };
        let name = &self.name;
        match self.kind {
            "acl" => format!("{verb} ACLs of `{name}`"),
            "quota" => format!("{verb} the quota of {name}"),
            kind => format!("{verb} {kind} `{name}`"),
        }
    }

    pub(super) fn schedule_request(&self) -> Option<&ScheduleRequest> {
        match &self.action {
            Action::Schedule(request) => Some(request),
            _ => None,
        }
    }

    /// Whether it can be applied at the same time as the next step.
    pub(super) fn is_concurrent_with(&self, next: &Self) -> bool {
        self.schedule_request().is_some() && self.stage == next.stage
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.title() == other.title() && self.details == other.details
    }
}

impl Plan {
    pub(super) async fn make(
        session: &mut Session,
        declared: &Declared,
        options: Options,
    ) -> Result<Self, Failure> {
        let state = State::read(&session.admin).await?;
        let protected = Protected::read(session, &state, declared, options).await?;
        let mut plan = Self::default();
        topics::compare(&mut plan, &state, declared);
        schedules::compare(&mut plan, &state, declared, options);
        access::compare(&mut plan, &state, &declared.access, &protected, options);
        if options.sets_passwords {
            passwords::skip_unchanged(&mut plan, &session.admin, &state, &declared.access).await;
        } else {
            passwords::compare(&mut plan, &session.admin, &state, &declared.access, options).await;
        }
        if let Some(file) = &declared.unread {
            let what = format!(
                "{} is not read, because it is in a subdirectory",
                file.display()
            );
            if options.prunes {
                plan.conflicts.push(format!(
                    "{what}, so --prune would remove what it declares; name that directory too, or name single files"
                ));
            } else {
                plan.warnings.push(what);
            }
        }
        if let Some(registry) = &mut session.registry {
            schemas::compare(&mut plan, registry, declared, options);
        }
        plan.steps.sort_by_key(|step| step.stage);
        check::all(&mut plan, &session.admin, &state, declared, options).await?;
        schedules::check(&mut plan, &session.admin, options).await?;
        names::check(&mut plan, &state);
        capacity::check(&mut plan, &session.admin, &state).await?;
        unprotected::doubt_removals(&mut plan, &session.admin, &state).await?;
        if declared.access.is_empty() {
            plan.doubt_deletions(declared);
        }
        Ok(plan)
    }

    /// Files without users, ACLs and quotas may be the wrong ones, or the output of a command that has failed.
    fn doubt_deletions(&mut self, declared: &Declared) {
        if declared.topics.is_empty() {
            self.warnings.push("the files declare nothing".to_owned());
        }
        for step in &mut self.steps {
            // The files declare the queue of a schedule that goes.
            if step.verb == Verb::Delete && step.risk.is_none() && step.stage != Stage::OldSchedules
            {
                step.risk = Some("the files declare no users, ACLs or quotas at all");
            }
        }
    }

    fn leave(&mut self, kind: &'static str, name: impl Into<String>) {
        self.undeclared.entry(kind).or_default().push(name.into());
    }
}

/// The message and the hint, for a list of conflicts.
pub(super) fn reason(failure: impl Into<Failure>) -> String {
    failure.into().into_text()
}
