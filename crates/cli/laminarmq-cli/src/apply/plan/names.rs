//! Finds the new names that a cluster would reject only in the middle of a run, because it validates neither users, nor one new
//! topic against another.

use std::collections::BTreeMap;

use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::user_name_flaw;

use super::{Action, Plan, Step};
use crate::apply::state::State;

/// A step with such a name becomes a conflict.
pub(super) fn check(plan: &mut Plan, state: &State) {
    let mut new_topics = BTreeMap::new();
    for step in std::mem::take(&mut plan.steps) {
        let flaw = match step.action {
            Action::CreateTopic(_) | Action::CreateQueue(_) => reserve(&step, &mut new_topics),
            Action::Password(_) if state.has_control => user_name_flaw(&step.name),
            _ => None,
        };
        match flaw {
            Some(flaw) => {
                let place = step.place.clone().unwrap_or_else(|| step.title());
                plan.conflicts.push(format!("{place}: {flaw}"));
            }
            None => plan.steps.push(step),
        }
    }
}

/// Adds the topics that `step` creates to `taken`, or says why they cannot exist. Its keys have underscores in place of dots.
fn reserve(step: &Step, taken: &mut BTreeMap<String, String>) -> Option<String> {
    let mut names = vec![step.name.clone()];
    if matches!(step.action, Action::CreateQueue(_)) && !step.name.starts_with(DEAD_LETTER_PREFIX) {
        names.push(format!("{DEAD_LETTER_PREFIX}{}", step.name));
    }
    let flat = |name: &str| name.replace('.', "_");
    for name in &names {
        if let Some(other) = taken.get(&flat(name)).filter(|other| *other != name) {
            return Some(format!(
                "`{name}` and `{other}` differ only in dots and underscores, so a cluster cannot have both"
            ));
        }
    }
    taken.extend(names.into_iter().map(|name| (flat(&name), name)));
    None
}
