//! The topics that a broker creates at its start, and the defaults of their configs.

use crate::limits::{REPLICAS_MAX, TOPIC_PARTITIONS_MAX};
use laminarmq_metadata::NewTopic;
use laminarmq_metadata::topics::settings::{check_dynamic, default_of_topics};
use laminarmq_metadata::topics::{TopicDefaults, TopicSettings};
use laminarmq_types::topic_names::{NameError, check_name, is_internal};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Valid defaults for the configs of all topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DefaultConfigs(Arc<BTreeMap<String, String>>);

impl DefaultConfigs {
    /// Takes the name of a topic config, such as `max.message.bytes`, or that of its broker config.
    ///
    /// # Errors
    ///
    /// Says what is wrong with the name or the value. Nothing has changed then.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let name = default_of_topics(name).ok_or_else(|| {
            format!("{name:?} is no topic config that has a default for all topics")
        })?;
        let mut pairs = BTreeMap::clone(&self.0);
        pairs.insert(name.to_owned(), value.to_owned());
        check_dynamic(&pairs).map_err(|error| error.to_string())?;
        self.0 = Arc::new(pairs);
        Ok(())
    }

    /// The values, by the names of their broker configs.
    #[must_use]
    pub fn by_broker_names(&self) -> Arc<BTreeMap<String, String>> {
        Arc::clone(&self.0)
    }
}

/// A topic that each start creates if it is missing. One that exists is not changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitialTopic {
    /// Its name.
    pub name: String,
    /// `None`: the default of the broker.
    pub partitions: Option<u16>,
    /// `None`: the default of the broker.
    pub replicas: Option<u8>,
    /// Its topic configs.
    pub configs: BTreeMap<String, String>,
}

impl InitialTopic {
    /// Checks what does not depend on the cluster.
    ///
    /// # Errors
    ///
    /// Names the topic, and what is wrong with it.
    pub fn check(&self) -> Result<(), String> {
        self.check_values()
            .map_err(|why| format!("topic {:?}: {why}", self.name))
    }

    #[doc(hidden)]
    pub fn request(&self) -> NewTopic {
        let configs = self.configs.clone().into_iter();
        NewTopic {
            name: self.name.clone(),
            partitions: self.partitions.map(i32::from),
            replication_factor: self.replicas.map(i16::from),
            settings: configs.map(|(name, value)| (name, Some(value))).collect(),
            ..NewTopic::default()
        }
    }

    /// The `cleanup.policy` that the configs name, if `existing` has another one.
    #[doc(hidden)]
    pub fn unmet_policy(&self, existing: &TopicSettings) -> Option<&String> {
        let effect = |it: &TopicSettings| (it.cleanup.deletes(), it.cleanup.compacts());
        let wanted = TopicSettings::resolve(&self.configs, TopicDefaults::default()).ok()?;
        self.configs
            .get("cleanup.policy")
            .filter(|_| effect(&wanted) != effect(existing))
    }

    fn check_values(&self) -> Result<(), String> {
        check_name(&self.name).map_err(|error| error.to_string())?;
        if is_internal(&self.name) {
            return Err(NameError::Reserved.to_string());
        }
        if self
            .partitions
            .is_some_and(|it| !(1..=TOPIC_PARTITIONS_MAX).contains(&it.into()))
        {
            return Err(format!(
                "a topic has 1 to {TOPIC_PARTITIONS_MAX} partitions"
            ));
        }
        if self
            .replicas
            .is_some_and(|it| !(1..=REPLICAS_MAX).contains(&it.into()))
        {
            return Err(format!("a topic has 1 to {REPLICAS_MAX} replicas"));
        }
        let settings = TopicSettings::resolve(&self.configs, TopicDefaults::default())
            .map_err(|error| error.to_string())?;
        if settings.queue.is_declared || settings.restore.is_some() || settings.mirror.is_some() {
            return Err("a queue or a restored topic cannot be created at the start".to_owned());
        }
        Ok(())
    }
}
