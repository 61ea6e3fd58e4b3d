//! Compares the declared topics and queues with those of the cluster.

use laminarmq_admin::topics::{Partitions, plan_partitions};
use laminarmq_admin::{NewTopic, SettingChange, Topic};
use laminarmq_control::chosen::Chosen;
use laminarmq_control::queues::configs::{DEAD_LETTER_TOPIC, ENABLE};
use laminarmq_control::queues::{DEAD_LETTER_PREFIX, NewQueue, Rate};

use super::{Action, Detail, Plan, Stage, Step, Verb};
use crate::apply::file::Declared;
use crate::apply::file::topics::{DeclaredTopic, is_managed};
use crate::apply::state::State;
use crate::tiering::end;
use crate::topic::add_partitions::effect_on_queue;
use crate::topic::alter_config::effect_on_jobs;
use crate::topic::typed_setting::readable;
use crate::topic_config::Configs;

pub(super) const MESSAGE_BYTES: &str = "max.message.bytes";
/// An export of Kafka 3 has them. They concern formats of records that laminarmq and Kafka 4 lack.
const OBSOLETE: [&str; 2] = ["message.downconversion.enable", "message.format.version"];

pub(super) fn compare(plan: &mut Plan, state: &State, declared: &Declared) {
    for (name, wanted) in &declared.topics {
        let mut comparison = Comparison {
            plan: &mut *plan,
            state,
            name,
            wanted,
        };
        match (state.topics.get(name), state.chosen.get(name)) {
            (None, _) => comparison.create(),
            (Some(topic), Some(chosen)) => comparison.alter(topic, chosen),
            (Some(_), None) => comparison.conflict("you may not describe its configs"),
        }
        if wanted.queue.is_some() {
            warn_of_missing_letters(plan, state, declared, name);
        }
    }
    for name in state.topics.keys() {
        if !declared.topics.contains_key(name) && state.source_of(name).is_none() {
            let kind = if state.is_queue(name) {
                "queues"
            } else {
                "topics"
            };
            plan.leave(kind, name);
        }
    }
}

/// It is no step, because the list of topics also lacks those that the caller may not describe.
fn warn_of_missing_letters(plan: &mut Plan, state: &State, declared: &Declared, queue: &str) {
    let chosen = state.chosen.get(queue);
    let of_group = chosen.and_then(|chosen| chosen.of_group.as_ref());
    let letters = format!("{DEAD_LETTER_PREFIX}{queue}");
    if of_group.is_some_and(|configs| !configs.contains_key(DEAD_LETTER_TOPIC))
        && !state.holds_letters(queue)
        && !state.topics.contains_key(&letters)
        && !declared.topics.contains_key(&letters)
    {
        plan.warnings.push(format!(
            "queue `{queue}` lacks `{letters}` for its dead letters, or you may not describe that; declare [queues.\"{letters}\"] to create it"
        ));
    }
}

struct Comparison<'a> {
    plan: &'a mut Plan,
    state: &'a State,
    name: &'a str,
    wanted: &'a DeclaredTopic,
}

impl Comparison<'_> {
    fn kind(&self) -> &'static str {
        if self.wanted.queue.is_some() {
            "queue"
        } else {
            "topic"
        }
    }

    fn conflict(&mut self, why: &str) {
        let text = format!(
            "{}: {} `{}`: {why}",
            self.wanted.place,
            self.kind(),
            self.name
        );
        self.plan.conflicts.push(text);
    }

    fn push(&mut self, verb: Verb, action: Action, details: Vec<Detail>) {
        let stage = if self.name.starts_with(DEAD_LETTER_PREFIX) {
            Stage::DeadLetters
        } else {
            Stage::Topics
        };
        let mut step = Step::new(stage, verb, self.kind(), self.name, action).with(details);
        step.place = Some(self.wanted.place.to_string());
        self.plan.steps.push(step);
    }

    /// The declared configs, without the obsolete ones if the cluster is laminarmq.
    fn possible_configs(&mut self) -> Configs {
        let mut configs = self.wanted.configs.clone();
        for name in OBSOLETE {
            if self.state.has_control && configs.remove(name).is_some() {
                self.plan.warnings.push(format!(
                    "{}: the config {name} is left out: only Kafka before version 4 has it",
                    self.wanted.place
                ));
            }
        }
        configs
    }

    fn create(&mut self) {
        let wanted = self.wanted;
        let counts = [
            ("partitions", wanted.partitions),
            ("replicas", wanted.replicas.map(i32::from)),
        ];
        let mut details = Vec::new();
        for (key, count) in counts {
            details.extend(count.map(|count| Detail::new(key, None, Some(count.to_string()))));
        }
        let Some(queue) = &wanted.queue else {
            let configs = self.possible_configs();
            details.extend(differences(&Configs::new(), &configs).1);
            let topic = NewTopic {
                name: self.name.to_owned(),
                partitions: wanted.partitions,
                replicas: wanted.replicas,
                configs: configs.into_iter().collect(),
            };
            return self.push(Verb::Create, Action::CreateTopic(topic), details);
        };
        if !self.state.has_control {
            return self.conflict("only laminarmq has queues");
        }
        let usual = NewQueue::default().topic_configs(self.name);
        let mut special = wanted.configs.clone();
        special.retain(|name, value| usual.get(name) != Some(&*value));
        special.extend(group_configs(queue));
        details.extend(differences(&Configs::new(), &special).1);
        self.push(
            Verb::Create,
            Action::CreateQueue(Box::new(queue.clone())),
            details,
        );
    }

    fn alter(&mut self, topic: &Topic, chosen: &Chosen) {
        let wanted = self.wanted;
        match (&wanted.queue, self.state.is_queue(self.name)) {
            (None, true) => return self.conflict("it is a queue; declare it under [queues]"),
            (Some(_), false) => {
                return self.conflict(&format!(
                    "a topic has this name; delete it, or set its config {ENABLE}=true"
                ));
            }
            _ => {}
        }
        self.alter_counts(topic, chosen);
        if let Some(queue) = &wanted.queue {
            let declared = wanted.partitions.unwrap_or(0).unsigned_abs();
            let partitions = (topic.partitions.len() as u64).max(declared.into());
            let holds_letters = self.state.holds_letters(self.name);
            if let Err(error) = queue.options.check(partitions, holds_letters) {
                return self.conflict(&error.to_string());
            }
            // The cluster would accept either change alone.
            if queue.options.rate.is_some_and(Rate::is_limit) && partitions > 1 {
                return self.conflict(
                    "a rate needs a queue of one partition, because leaders do not coordinate",
                );
            }
            self.alter_group(queue, chosen);
        }
        self.alter_configs(chosen);
    }

    fn alter_counts(&mut self, topic: &Topic, chosen: &Chosen) {
        if let Some(total) = self.wanted.partitions {
            let growth = plan_partitions(topic, Partitions::Total(total));
            let before = growth.before;
            if total < before {
                self.conflict(&format!(
                    "it has {before} partitions, and partitions cannot be removed"
                ));
            } else if total > before {
                let detail = Detail::new(
                    "partitions",
                    Some(before.to_string()),
                    Some(total.to_string()),
                );
                self.push(Verb::Alter, Action::Partitions(growth), vec![detail]);
                if self.wanted.queue.is_some() {
                    self.plan.warnings.push(effect_on_queue(self.name));
                }
            }
        }
        let before = chosen.replicas;
        let replicas = self.wanted.replicas.map(i16::unsigned_abs);
        let Some(replicas) = replicas.filter(|count| usize::from(*count) != before) else {
            return;
        };
        if self.state.has_control {
            let detail = Detail::new(
                "replicas",
                Some(before.to_string()),
                Some(replicas.to_string()),
            );
            self.push(Verb::Alter, Action::Replicas(replicas), vec![detail]);
        } else {
            self.conflict(&format!(
                "its replication factor is {before}; in Kafka, only a reassignment changes that"
            ));
        }
    }

    fn alter_group(&mut self, queue: &NewQueue, chosen: &Chosen) {
        let Some(mut present) = chosen.of_group.clone() else {
            return self.conflict("you may not describe the configs of its group");
        };
        let options = queue.options.group_configs();
        present.retain(|name, _| options.iter().any(|(option, _)| *option == name.as_str()));
        let (changes, details) = differences(&present, &group_configs(queue));
        if !changes.is_empty() {
            self.push(Verb::Alter, Action::GroupConfigs(changes), details);
        }
    }

    fn alter_configs(&mut self, chosen: &Chosen) {
        let declared = self.wanted;
        let wanted = &self.possible_configs();
        // The broker stores these by itself.
        let is_of_broker = |name: &str| match name {
            "cleanup.policy" => chosen.has_default_cleanup,
            MESSAGE_BYTES => self.state.holds_letters(self.name),
            _ => false,
        };
        let mut present = chosen.configs.clone();
        present.retain(|name, _| {
            wanted.contains_key(name) || (is_managed(name) && !is_of_broker(name))
        });
        let (mut changes, details) = differences(&present, wanted);
        if changes.is_empty() {
            return;
        }
        let mut risk = None;
        for detail in details.iter().filter(|_| declared.queue.is_some()) {
            let before = detail.old.as_deref().unwrap_or("none");
            let effect = effect_on_jobs(&detail.key, before, detail.new.as_deref());
            risk = risk.or(effect);
        }
        let is_tiered = |configs: &Configs| {
            configs
                .get(end::ENABLE)
                .is_some_and(|value| is_same(value, "true"))
        };
        let has_consent = is_tiered(&present)
            && !is_tiered(wanted)
            && !wanted.contains_key(end::DELETE_ON_DISABLE);
        if has_consent {
            changes.retain(|change| change.name() != end::DELETE_ON_DISABLE);
            changes.push(SettingChange::Set {
                name: end::DELETE_ON_DISABLE.to_owned(),
                value: true.to_string(),
            });
        }
        let action = Action::Configs {
            changes,
            has_consent,
            counted: None,
        };
        self.push(Verb::Alter, action, details);
        if let Some(step) = self.plan.steps.last_mut() {
            step.risk = risk;
        }
    }
}

pub(super) fn group_configs(queue: &NewQueue) -> Configs {
    let options = queue.options.group_configs().into_iter();
    options
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

fn differences(present: &Configs, wanted: &Configs) -> (Vec<SettingChange>, Vec<Detail>) {
    let mut changes = Vec::new();
    for (name, value) in wanted {
        if !present.get(name).is_some_and(|old| is_same(old, value)) {
            changes.push(SettingChange::Set {
                name: name.clone(),
                value: value.clone(),
            });
        }
    }
    for name in present.keys().filter(|name| !wanted.contains_key(*name)) {
        changes.push(SettingChange::Unset { name: name.clone() });
    }
    let details = Vec::from_iter(changes.iter().map(|change| {
        let name = change.name();
        let value = |configs: &Configs| configs.get(name).map(|value| readable(name, value));
        Detail::new(name, value(present), value(wanted))
    }));
    (changes, details)
}

/// A broker may return a value in another spelling: `0.5` for `0.50`, `compact,delete` for `Delete, compact`.
fn is_same(one: &str, other: &str) -> bool {
    let items = |text: &str| {
        let mut items = Vec::from_iter(text.split(',').map(|item| item.trim().to_lowercase()));
        items.sort();
        items
    };
    // Floats would not tell large integers apart.
    let fraction = |text: &str| {
        text.parse::<f64>()
            .ok()
            .filter(|number| number.abs() <= 1.0)
    };
    one == other
        || items(one) == items(other)
        || (fraction(one).is_some() && fraction(one) == fraction(other))
}
