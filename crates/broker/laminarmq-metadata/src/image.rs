//! The metadata as seen by the rest of the broker: an immutable snapshot that is replaced as a whole. Readers
//! need no lock and always see a consistent state.
//!
//! A topic is part of the image only while its partitions on this node are open.

use super::state::{ClientAddress, MetadataState, ResourceConfigs, Topic};
use super::{SecurityState, TopicPartition};
use crate::access::AclIndex;
use crate::queues::schedules::Schedules;
use crate::topics::{
    DeadLetterRoute, Described, DynamicConfigs, Resource, ShareConfigs, ShareSettings,
    TopicDefaults, TopicSettings, describe_group,
};
use laminarmq_kafka::Uuid;
use laminarmq_types::backup::BackupClaims;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::queues::{Kind, Policy};
use laminarmq_types::registry::Registry;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A snapshot of the metadata.
#[derive(Debug, Default, Clone)]
pub struct Image {
    topics: BTreeMap<String, Arc<TopicImage>>,
    names: BTreeMap<Uuid, String>,
    nodes: BTreeMap<u32, ClientAddress>,
    registry: Arc<Registry>,
    security: SecurityState,
    /// Always that of `security.acls`.
    acl_index: Arc<AclIndex>,
    backup: BackupClaims,
    schedules: Schedules,
    level: FeatureLevel,
    dynamic: DynamicConfigs,
    configs: Arc<ResourceConfigs>,
}

/// A topic with its effective settings.
#[derive(Debug)]
pub struct TopicImage {
    pub topic: Arc<Topic>,
    pub settings: TopicSettings,
}

impl Image {
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.topics.values()
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topic(self.names.get(&id)?)
    }

    /// Returns a partition by its number, which may be any value from a request.
    pub fn partition(&self, topic: &str, number: i32) -> Option<&TopicPartition> {
        self.topic(topic)?.topic.partition(number)
    }

    /// Returns the topic with this name, else the one with this id. Some clients know topics only by id, and
    /// send the id as the name in request versions that have only names.
    pub fn topic_by_name_or_id(&self, text: &str) -> Option<&Arc<TopicImage>> {
        self.topic(text)
            .or_else(|| self.topic_by_id(text.parse().ok()?))
    }

    /// Addresses of the nodes for Kafka clients, by node id. Empty on a single node.
    pub fn nodes(&self) -> &BTreeMap<u32, ClientAddress> {
        &self.nodes
    }

    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    pub fn set_nodes(&mut self, state: &MetadataState) {
        (self.nodes, self.registry) = (state.nodes().clone(), Arc::clone(state.registry()));
    }

    pub fn security(&self) -> &SecurityState {
        &self.security
    }

    pub fn acl_index(&self) -> &AclIndex {
        &self.acl_index
    }

    pub fn set_security(&mut self, state: &MetadataState) {
        let acls = &state.security().acls;
        if !Arc::ptr_eq(acls, &self.security.acls) {
            Arc::make_mut(&mut self.acl_index).update(&self.security.acls, acls);
        }
        self.security = state.security().clone();
    }

    pub fn backup(&self) -> &BackupClaims {
        &self.backup
    }

    pub fn set_backup(&mut self, state: &MetadataState) {
        self.backup = state.backup().clone();
    }

    pub fn schedules(&self) -> &Schedules {
        &self.schedules
    }

    /// Also takes the users and the ACLs, so that the image has no schedule without the right of its author.
    pub fn set_schedules(&mut self, state: &MetadataState) {
        self.set_security(state);
        self.schedules = state.schedules().clone();
    }

    /// The finalized feature level. It determines what may be written.
    pub fn level(&self) -> FeatureLevel {
        self.level
    }

    pub fn set_level(&mut self, level: FeatureLevel) {
        self.level = level;
    }

    /// The dynamic broker configs that apply to this node.
    pub fn dynamic_configs(&self) -> &DynamicConfigs {
        &self.dynamic
    }

    pub fn set_dynamic_configs(&mut self, of_node: DynamicConfigs, all: Arc<ResourceConfigs>) {
        (self.dynamic, self.configs) = (of_node, all);
    }

    /// The resources that have dynamic configs.
    pub fn configured(&self) -> impl Iterator<Item = &Resource> {
        self.configs.keys()
    }

    /// The dynamic configs that are set for a resource.
    pub fn configs_of(&self, resource: &Resource) -> Arc<BTreeMap<String, String>> {
        self.configs.get(resource).cloned().unwrap_or_default()
    }

    /// Returns all configs of a topic with their values and sources.
    pub fn describe_configs(&self, image: &TopicImage, defaults: TopicDefaults) -> Vec<Described> {
        let TopicImage { topic, settings } = image;
        let dynamic = self.dynamic.for_topic(&topic.name);
        settings.describe(&topic.settings, defaults, &dynamic)
    }

    /// Returns all configs of a group with the values in effect and their sources.
    pub fn describe_group_configs(&self, group: &str) -> Vec<Described> {
        describe_group(self.share_configs(self.queue(group).map(Arc::as_ref), group))
    }

    /// The declared queue with this name, which is also the name of its share group.
    pub fn queue(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topic(name).filter(|it| it.settings.queue.is_declared)
    }

    /// How the partitions of a topic treat the jobs of a share group.
    pub fn share_policy(&self, topic: &TopicImage, group: &str) -> Policy {
        let mut policy = self.share_configs(Some(topic), group).policy();
        if policy.kind == Kind::Queue {
            policy.pace = topic.settings.queue.pace(topic.topic.partitions.len());
            policy.bytes_max = topic.settings.retention.bytes;
            if let held_max @ 1.. = topic.settings.queue.held_max {
                let share = held_max / topic.topic.partitions.len().max(1);
                policy.held_max = policy.held_max.min(share.max(1));
            }
        }
        policy
    }

    pub fn share_settings(&self, group: &str) -> ShareSettings {
        self.share_configs(self.queue(group).map(Arc::as_ref), group)
            .settings()
    }

    /// Where the jobs of a topic go that have failed in a share group. `None`: they are dropped or retried.
    pub fn dead_letter_route(&self, topic: &TopicImage, group: &str) -> Option<DeadLetterRoute> {
        self.share_configs(Some(topic), group).dead_letter_route()
    }

    /// The topic that takes the dead letters of a declared queue.
    pub fn dead_letters_of(&self, queue: &TopicImage) -> Option<&Arc<TopicImage>> {
        if !queue.settings.queue.is_declared {
            return None;
        }
        let route = self.dead_letter_route(queue, &queue.topic.name)?;
        let letters = self.topic(&route.topic)?;
        letters.settings.queue.takes_dead_letters.then_some(letters)
    }

    fn share_configs<'a>(&'a self, topic: Option<&TopicImage>, group: &'a str) -> ShareConfigs<'a> {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        let set = self.configs.get(&Resource::Group(group.to_owned()));
        let is_queue =
            topic.is_some_and(|it| it.settings.queue.is_declared && it.topic.name == group);
        ShareConfigs {
            group,
            set: set.map_or(&NONE, Arc::as_ref),
            kind: if is_queue { Kind::Queue } else { Kind::Plain },
            topic: topic.map(|it| it.settings.queue).unwrap_or_default(),
        }
    }

    pub fn insert(&mut self, image: Arc<TopicImage>) {
        self.names.insert(image.topic.id, image.topic.name.clone());
        self.topics.insert(image.topic.name.clone(), image);
    }

    pub fn remove(&mut self, id: Uuid) {
        if let Some(name) = self.names.remove(&id) {
            self.topics.remove(&name);
            self.schedules.remove_topic(id);
        }
    }
}

#[cfg(test)]
mod tests;
