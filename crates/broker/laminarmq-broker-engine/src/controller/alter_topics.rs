//! Executes AlterConfigs, IncrementalAlterConfigs and CreatePartitions requests.
//!
//! - Changed configs are in effect on all local partitions before the image contains them, and the image
//!   contains them before the response is sent.
//! - New partitions appear in the image once all of the topic's new partitions are open and have a leader. If
//!   that fails, those of this node are closed again. They stay in the state, and a repeated request for the
//!   same number of partitions opens them.

use super::service::Controller;
use laminarmq_metadata::{
    AlterError, AlterPlan, Alteration, Applied, Command, GrowError, GrowPlan, Growth, Topic,
    plan_alter, plan_grow,
};
use std::collections::BTreeMap;
use std::sync::Arc;

impl Controller {
    pub(super) async fn alter(
        &mut self,
        requests: Vec<Alteration>,
        validate_only: bool,
    ) -> Vec<Result<(), AlterError>> {
        let plans = self.plan_alterations(requests);
        if validate_only {
            return plans.into_iter().map(|plan| plan.map(|_| ())).collect();
        }
        let commands = plans.iter().flatten().map(|plan| plan.command.clone());
        let mut outcomes = self.propose(commands.collect()).await.into_iter();
        self.publish_changes().await;
        let mut outcome = |_| match outcomes.next().expect("one per command")? {
            Applied::TopicAltered(_) => Ok(()),
            Applied::Rejected(reason) => Err(AlterError::Outdated(reason)),
            _ => Err(AlterError::Unknown),
        };
        plans
            .into_iter()
            .map(|plan| plan.and_then(&mut outcome))
            .collect()
    }

    fn plan_alterations(&self, requests: Vec<Alteration>) -> Vec<Result<AlterPlan, AlterError>> {
        let seen = count(requests.iter().map(|requested| requested.topic.as_str()));
        let mut tiers = self.tier_capacity();
        let plan = |requested: Alteration| {
            if seen[&requested.topic] > 1 {
                return Err(AlterError::Twice);
            }
            let name = requested.topic.clone();
            let plan = plan_alter(self.metadata.state(), &self.wiring.policy, requested)?;
            tiers.admit_change(&name, &plan.command)?;
            Ok(plan)
        };
        requests.into_iter().map(plan).collect()
    }

    /// Returns the topic with only those partitions that are in the image. The others are not open.
    pub(super) fn published(&self, topic: &Arc<Topic>) -> Arc<Topic> {
        let open = self.open_partitions(&topic.name);
        if open == topic.partitions.len() {
            return Arc::clone(topic);
        }
        let mut published = Topic::clone(topic);
        published.partitions.truncate(open);
        Arc::new(published)
    }

    pub(super) fn open_partitions(&self, topic: &str) -> usize {
        let image = self.wiring.image.borrow();
        image
            .topic(topic)
            .map_or(0, |image| image.topic.partitions.len())
    }

    pub(super) async fn grow(
        &mut self,
        requests: Vec<Growth>,
        validate_only: bool,
    ) -> Vec<Result<(), GrowError>> {
        let mut results = self.grow_once(requests.clone(), validate_only).await;
        // Another command may have come first. The next plan avoids the node that has left, or has the exact error.
        let is_outdated = |it: &Result<_, _>| matches!(it, Err(GrowError::Assignment(_)));
        let outdated = requests.into_iter().zip(&mut results);
        let (again, slots): (Vec<_>, Vec<_>) = outdated.filter(|(_, it)| is_outdated(it)).unzip();
        if !again.is_empty() {
            let repeated = self.grow_once(again, validate_only).await;
            for (slot, result) in slots.into_iter().zip(repeated) {
                *slot = result;
            }
        }
        results
    }

    async fn grow_once(
        &mut self,
        requests: Vec<Growth>,
        validate_only: bool,
    ) -> Vec<Result<(), GrowError>> {
        self.update_policy();
        let plans = self.plan_growths(&requests);
        if validate_only {
            return plans.into_iter().map(|plan| plan.map(|_| ())).collect();
        }
        let commands = plans.iter().flatten().filter_map(|plan| match plan {
            GrowPlan::Add(command) => Some(command.clone()),
            GrowPlan::Open(_) => None,
        });
        let commands: Vec<Command> = commands.collect();
        let mut outcomes = self.propose(commands).await.into_iter();
        let mut failed = self.publish_changes().await;
        let mut grown = Vec::with_capacity(plans.len());
        for plan in plans {
            grown.push(match plan {
                Err(error) => Err(error),
                Ok(GrowPlan::Open(topic)) => {
                    self.open_more(vec![Arc::clone(&topic)], &mut failed).await;
                    Ok(topic)
                }
                Ok(GrowPlan::Add(_)) => match outcomes.next().expect("one per command") {
                    Ok(Applied::PartitionsAdded(topic)) => Ok(topic),
                    Ok(Applied::Rejected(reason)) => Err(GrowError::Assignment(reason.to_string())),
                    Ok(Applied::OtherPartitions) => Err(GrowError::Assignment(
                        "another request has added partitions at the same time; try again"
                            .to_owned(),
                    )),
                    Ok(_) => Err(GrowError::Unknown),
                    Err(error) => Err(error.into()),
                },
            });
        }
        // The response for a topic that could not be opened is an error, whether or not it gets leaders.
        let partitions = grown
            .iter()
            .flatten()
            .filter(|topic| !failed.contains_key(&topic.id))
            .flat_map(|topic| &topic.partitions);
        self.wiring
            .local
            .wait_for_leaders(partitions.map(|p| p.group))
            .await;
        let result = |topic: Arc<Topic>| match failed.get(&topic.id) {
            None => Ok(()),
            Some(reason) => Err(GrowError::Open(reason.clone())),
        };
        grown
            .into_iter()
            .map(|grown| grown.and_then(result))
            .collect()
    }

    fn plan_growths(&self, requests: &[Growth]) -> Vec<Result<GrowPlan, GrowError>> {
        let seen = count(requests.iter().map(|requested| requested.topic.as_str()));
        let mut reserved = 0;
        let mut tiers = self.tier_capacity();
        let plan = |requested: &Growth| {
            if seen[&requested.topic] > 1 {
                return Err(GrowError::Twice);
            }
            self.check_room(&requested.topic)?;
            let open = self.open_partitions(&requested.topic);
            let policy = &self.wiring.policy;
            let (plan, added) =
                plan_grow(self.metadata.state(), policy, requested, open, reserved)?;
            if let GrowPlan::Add(command) = &plan {
                tiers.admit_change(&requested.topic, command)?;
            }
            reserved += added;
            Ok(plan)
        };
        requests.iter().map(plan).collect()
    }
}

/// Counts the occurrences of each name.
fn count<'a>(names: impl Iterator<Item = &'a str>) -> BTreeMap<String, usize> {
    let mut seen = BTreeMap::new();
    for name in names {
        *seen.entry(name.to_owned()).or_default() += 1;
    }
    seen
}
