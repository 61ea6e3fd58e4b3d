//! Compares the schedules of the declared queues with those of the cluster, and has the cluster validate the changes. No step changes
//! a pause.

use std::collections::BTreeMap;

use laminarmq_admin::Admin;
use laminarmq_admin::queues::schedules::ALL_JOBS_BYTES_MAX;
use laminarmq_control::queues::QueueError;
use laminarmq_control::queues::schedules::{
    SCHEDULES_MAX, ScheduleAction, ScheduleDescription, ScheduleSpec,
};
use laminarmq_text::failure::Failure;

use super::{Action, Detail, Options, Plan, Stage, Step, Verb};
use crate::apply::file::Declared;
use crate::apply::file::schedules::{DeclaredSchedule, inexpressible_header};
use crate::apply::state::State;
use crate::queues::schedules::bulk::{self, ScheduleRequest};
use crate::queues::schedules::spec;
use crate::values::quantity;

pub(super) fn compare(plan: &mut Plan, state: &State, declared: &Declared, options: Options) {
    let none = BTreeMap::new();
    for (queue, topic) in &declared.topics {
        // Kafka has a conflict for the queue itself.
        if topic.queue.is_none() || !state.has_control {
            continue;
        }
        let present = state.schedules.get(queue).unwrap_or(&none);
        for (name, wanted) in &topic.schedules {
            compare_one(plan, queue, name, wanted, present.get(name));
        }
        let undeclared = (present.iter()).filter(|(name, _)| !topic.schedules.contains_key(*name));
        for (name, description) in undeclared {
            if options.prunes && inexpressible_header(&description.schedule.spec).is_none() {
                let deletion = step(Verb::Delete, queue, name, ScheduleAction::Delete);
                plan.steps.push(deletion);
            } else {
                plan.leave("schedules", full_name(queue, name));
            }
        }
    }
    check_capacity(plan, state);
}

/// Neither name can have a slash.
fn full_name(queue: &str, name: &str) -> String {
    format!("{queue}/{name}")
}

fn step(verb: Verb, queue: &str, name: &str, action: ScheduleAction) -> Step {
    let stage = match verb {
        Verb::Delete => Stage::OldSchedules,
        Verb::Create | Verb::Alter => Stage::NewSchedules,
    };
    let action = Action::Schedule(ScheduleRequest {
        queue: queue.to_owned(),
        name: name.to_owned(),
        action,
    });
    Step::new(stage, verb, "schedule", &full_name(queue, name), action)
}

fn compare_one(
    plan: &mut Plan,
    queue: &str,
    name: &str,
    wanted: &DeclaredSchedule,
    present: Option<&ScheduleDescription>,
) {
    if present.is_some_and(|description| !description.has_job) {
        return plan.conflicts.push(format!(
            "{}: schedule `{}`: comparing it needs the right to read or write its queue",
            wanted.place,
            full_name(queue, name)
        ));
    }
    let old = present.map(|description| &description.schedule.spec);
    let verb = match old {
        Some(old) if *old == wanted.spec => return,
        Some(_) => Verb::Alter,
        None => Verb::Create,
    };
    let action = ScheduleAction::Set(Box::new(wanted.spec.clone()));
    let mut step = step(verb, queue, name, action).with(differences(old, &wanted.spec));
    step.place = Some(wanted.place.to_string());
    plan.steps.push(step);
}

fn differences(old: Option<&ScheduleSpec>, new: &ScheduleSpec) -> Vec<Detail> {
    let old_flags = old.map(spec::flags_of).unwrap_or_default();
    let mut old_values = BTreeMap::from_iter(old_flags);
    let mut details = Vec::new();
    let text = |values: Vec<String>| values.join(", ");
    for (key, values) in spec::flags_of(new) {
        let before = old_values.remove(key);
        if before.as_ref() != Some(&values) {
            details.push(Detail::new(key, before.map(text), Some(text(values))));
        }
    }
    for (key, values) in old_values {
        details.push(Detail::new(key, Some(text(values)), None));
    }
    details
}

/// New schedules can exceed the limits of the cluster together, although each of them fits. Those that the caller cannot see do not count.
fn check_capacity(plan: &mut Plan, state: &State) {
    let mut sizes = BTreeMap::new();
    for present in state.schedules.values().flat_map(BTreeMap::values) {
        let size = present.schedule.spec.job_bytes();
        sizes.insert((&present.queue, &present.name), size);
    }
    for request in plan.steps.iter().filter_map(Step::schedule_request) {
        let key = (&request.queue, &request.name);
        match &request.action {
            ScheduleAction::Set(spec) => sizes.insert(key, spec.job_bytes()),
            _ => sizes.remove(&key),
        };
    }
    let count = sizes.len();
    let bytes: usize = sizes.values().sum();
    if count > SCHEDULES_MAX {
        plan.conflicts.push(format!(
            "the cluster would have {count} schedules, and may have {SCHEDULES_MAX}; declare fewer, or delete others"
        ));
    } else if bytes > ALL_JOBS_BYTES_MAX {
        plan.conflicts.push(format!(
            "the values and headers of all schedules would have {bytes} bytes, and may have {}; send references to the data instead",
            quantity::exact_bytes(ALL_JOBS_BYTES_MAX as u64)
        ));
    }
}

/// A step that the cluster would reject becomes a conflict.
pub(super) async fn check(plan: &mut Plan, admin: &Admin, options: Options) -> Result<(), Failure> {
    let requests = Vec::from_iter(plan.steps.iter().filter_map(validation));
    let mut results = bulk::send(admin, &requests).await.into_iter();
    for step in std::mem::take(&mut plan.steps) {
        if step.stage != Stage::NewSchedules {
            plan.steps.push(step);
            continue;
        }
        match results.next().expect("each of these steps has a result") {
            Ok(()) => plan.steps.push(step),
            Err(QueueError::Denied(_)) if options.only_compares => plan.steps.push(step),
            Err(error) if error.is_transient() => {
                let what = format_args!("cannot check schedule `{}`: {error}", step.name);
                return Err(Failure::failed(what).hint("nothing was changed"));
            }
            Err(error) => {
                let place = step.place.unwrap_or_default();
                let conflict = format!("{place}: schedule `{}`: {error}", step.name);
                plan.conflicts.push(conflict);
            }
        }
    }
    Ok(())
}

/// `None`: the step sets no schedule.
fn validation(step: &Step) -> Option<ScheduleRequest> {
    let request = step.schedule_request()?;
    let ScheduleAction::Set(spec) = &request.action else {
        return None;
    };
    Some(ScheduleRequest {
        queue: request.queue.clone(),
        name: request.name.clone(),
        action: ScheduleAction::Validate(spec.clone()),
    })
}
