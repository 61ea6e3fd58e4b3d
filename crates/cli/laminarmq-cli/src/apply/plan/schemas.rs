//! Compares the declared schemas with the latest versions of their subjects.

use std::collections::BTreeSet;

use laminarmq_schema::Definition;
use serde_json::{Value, json};

use super::{Action, Detail, Options, Plan, Stage, Step, Verb};
use crate::apply::file::Declared;
use crate::registry::{EXPLANATION_PATH, Registry, RegistryError, segment};
use crate::schema::file::normal_form;

pub(super) fn compare(
    plan: &mut Plan,
    registry: &mut Registry,
    declared: &Declared,
    options: Options,
) {
    let latest = match registry.on_any_node(Registry::latest_versions) {
        Ok(latest) => latest,
        Err(error) => {
            return plan
                .conflicts
                .push(format!("cannot list the schemas: {error}"));
        }
    };
    let topics = declared.topics.values();
    let subjects = BTreeSet::from_iter(topics.flat_map(|topic| topic.schemas.keys()));
    for subject in latest.keys().filter(|subject| !subjects.contains(subject)) {
        plan.leave("schemas", subject);
    }
    for (name, topic) in &declared.topics {
        for (subject, wanted) in &topic.schemas {
            let present = latest.get(subject);
            if present.is_some_and(|present| is_same(present, wanted)) {
                continue;
            }
            let place = &topic.place;
            let verb = present.map_or(Verb::Create, |_| Verb::Alter);
            match registry.on_any_node(|registry| judge(registry, subject, wanted)) {
                Ok(Verdict::Known(version)) => plan.warnings.push(format!(
                    "the declared schema is version {version} of `{subject}`, which may not be the latest"
                )),
                Ok(Verdict::Compatible) if is_read_only(registry, subject) => plan.conflicts.push(format!(
                    "{place}: the subject `{subject}` or its registry is read-only: set the mode READWRITE with `laminarmq schema config`"
                )),
                Ok(Verdict::Compatible) if !options.only_compares && is_write_denied(registry, name) => plan.conflicts.push(format!(
                    "{place}: to register `{subject}`, the login of the registry needs the right write on topic `{name}`"
                )),
                Ok(Verdict::Compatible) => {
                    let detail = Detail::new("format", None, Some(wanted.format.to_string()));
                    let action = Action::Schema(wanted.clone());
                    let step = Step::new(Stage::Schemas, verb, "schema", subject, action);
                    plan.steps.push(step.with(vec![detail]));
                }
                Ok(Verdict::Incompatible(why)) => {
                    plan.conflicts.push(format!("{place}: the schema is incompatible with `{subject}`: {why}"));
                }
                Err(error) => plan.conflicts.push(format!("{place}: schema `{subject}`: {error}")),
            }
        }
    }
}

/// False if the registry does not tell.
fn is_read_only(registry: &Registry, subject: &str) -> bool {
    let path = format!("mode/{}?defaultToGlobal=true", segment(subject));
    let response = registry.get::<Value>(&path).unwrap_or_default();
    response["mode"]
        .as_str()
        .is_some_and(|mode| mode.starts_with("READONLY"))
}

/// It asks the API on the port of the registry, whose login may differ from that for the brokers. Other registries do not tell.
fn is_write_denied(registry: &Registry, topic: &str) -> bool {
    let path = format!(
        "{EXPLANATION_PATH}?operation=write&resource_type=topic&name={}",
        segment(topic)
    );
    let decision = registry.get::<Value>(&path).unwrap_or_default();
    decision["enforced"] == true && decision["allowed"] == false
}

fn is_same(one: &Definition, other: &Definition) -> bool {
    let are_spellings = || normal_form(one).is_ok_and(|form| Ok(form) == normal_form(other));
    one.format == other.format && (one.text == other.text || are_spellings())
}

enum Verdict {
    /// To register it would change nothing.
    Known(i32),
    Compatible,
    Incompatible(String),
}

fn judge(
    registry: &Registry,
    subject: &str,
    schema: &Definition,
) -> Result<Verdict, RegistryError> {
    let body = json!(schema);
    match registry.look_up(subject, &body) {
        Err(error) if error.is_not_found() => {}
        found => return Ok(Verdict::Known(found?.version)),
    }
    let result = match registry.check(subject, &body) {
        Err(error) if error.is_not_found() => return Ok(Verdict::Compatible),
        result => result?,
    };
    if result["is_compatible"] == true {
        return Ok(Verdict::Compatible);
    }
    let messages = result["messages"].as_array().into_iter().flatten();
    let mut messages = messages.filter_map(|message| message.as_str());
    Ok(Verdict::Incompatible(
        messages
            .next()
            .unwrap_or("the registry gives no reason")
            .to_owned(),
    ))
}
