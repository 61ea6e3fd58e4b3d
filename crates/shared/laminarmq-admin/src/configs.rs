//! Changes the configs of a topic, or the defaults of the nodes. The plan counts the records that the new limits delete.

use std::hash::{DefaultHasher, Hash, Hasher};

use laminarmq_control::losses::{ConfigChange, ConfigLoss, ConfigLosses, ConfigTarget};
use laminarmq_control::messages::Request;
use laminarmq_control::usage::UsageRequest;
use serde::{Deserialize, Serialize};

use crate::{Admin, ClientError, Resource, SettingChange};

/// A limit deletes more records with each second and each write, so the count of a topic in use never stays the same. It may exceed the
/// confirmed one by this fraction of it.
const GROWTH_DIVISOR: u64 = 100;

#[derive(Debug, Clone)]
pub struct ConfigPlan {
    pub target: ConfigTarget,
    pub changes: Vec<SettingChange>,
    /// Empty for a Kafka, which does not count.
    pub losses: ConfigLosses,
    /// Set if no node has counted, for example because the changes are invalid.
    pub uncounted: Option<ClientError>,
}

/// All that a plan deletes. Its size does not depend on the number of topics.
#[derive(Debug, Serialize, Deserialize)]
pub struct ConfigExtent {
    /// Of the topics, their causes, and their numbers of uncounted partitions.
    digest: u64,
    records: u64,
}

pub async fn plan_configs(
    admin: &Admin,
    target: ConfigTarget,
    changes: Vec<SettingChange>,
) -> ConfigPlan {
    let values = changes.iter().map(|change| match change {
        SettingChange::Set { name, value } => (name.clone(), Some(value.clone())),
        SettingChange::Unset { name } => (name.clone(), None),
    });
    let request = Request::Usage(UsageRequest::LostBy(ConfigChange {
        target: target.clone(),
        values: values.collect(),
    }));
    let mut counts = Vec::new();
    let mut errors = Vec::new();
    match admin.control_all::<ConfigLosses>(&request).await {
        Ok(responses) => {
            for response in responses.into_values() {
                match response {
                    Ok(losses) => counts.push(losses),
                    Err(error) => errors.push(error),
                }
            }
        }
        Err(error) if error.is_unsupported() => {}
        Err(error) => errors.push(error),
    }
    // Each node names all affected topics, so the partitions of a node that fails appear as uncounted.
    let error = errors.into_iter().min_by_key(ClientError::retriable);
    ConfigPlan {
        target,
        changes,
        uncounted: error.filter(|_| counts.is_empty()),
        losses: ConfigLoss::sum(counts),
    }
}

/// Applies changes without a count. With `dry_run` the broker only validates them.
pub async fn alter(
    admin: &Admin,
    target: &ConfigTarget,
    changes: &[SettingChange],
    dry_run: bool,
) -> Result<(), ClientError> {
    match target {
        ConfigTarget::Topic(topic) => admin.alter_topic(topic, changes, dry_run).await,
        ConfigTarget::Defaults(node) => {
            let name = node.map(|id| id.to_string()).unwrap_or_default();
            admin.alter(Resource::Nodes(&name), changes, dry_run).await
        }
    }
}

impl ConfigPlan {
    pub fn extent(&self) -> ConfigExtent {
        // Another release may hash differently, which only makes a plan outdated.
        let mut hasher = DefaultHasher::new();
        let mut records = 0_u64;
        for (topic, loss) in &self.losses {
            (topic, &loss.causes, loss.uncounted_partitions()).hash(&mut hasher);
            records = records.saturating_add(loss.records);
        }
        ConfigExtent {
            digest: hasher.finish(),
            records,
        }
    }

    /// Fails if this plan may delete more than an earlier one has shown.
    pub fn check_within(&self, shown: &ConfigExtent) -> Result<(), ClientError> {
        if let Some(error) = &self.uncounted {
            let what = format!("the records cannot be counted again ({error})");
            return Err(ClientError::PlanOutdated { what });
        }
        let ConfigExtent { digest, records } = self.extent();
        let allowed = shown.records.saturating_add(shown.records / GROWTH_DIVISOR);
        if self.losses.is_empty() || (digest == shown.digest && records <= allowed) {
            return Ok(());
        }
        let what = String::from("the configs would delete other records than were counted");
        Err(ClientError::PlanOutdated { what })
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        alter(admin, &self.target, &self.changes, false).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(losses: &[(&str, u64)]) -> ConfigPlan {
        let losses = losses.iter().map(|&(topic, records)| {
            let loss = ConfigLoss {
                records,
                ..ConfigLoss::default()
            };
            (topic.to_owned(), loss)
        });
        ConfigPlan {
            target: ConfigTarget::Defaults(None),
            changes: Vec::new(),
            losses: losses.collect(),
            uncounted: None,
        }
    }

    #[test]
    fn count_may_grow_by_a_hundredth_in_the_same_topics() {
        let shown = plan(&[("a", 1000)]).extent();
        let is_within = |losses: &[(&str, u64)]| plan(losses).check_within(&shown).is_ok();
        assert!(is_within(&[]) && is_within(&[("a", 5)]) && is_within(&[("a", 1010)]));
        assert!(!is_within(&[("a", 1011)]));
        assert!(!is_within(&[("a", 5), ("b", 1)]));
    }

    #[test]
    fn a_failed_count_is_not_a_count_of_zero() {
        let failed = ConfigPlan {
            uncounted: Some(ClientError::NoSuchTopic(String::from("a"))),
            ..plan(&[])
        };
        let checked = failed.check_within(&plan(&[("a", 1000)]).extent());
        assert!(matches!(checked, Err(ClientError::PlanOutdated { .. })));
    }
}
