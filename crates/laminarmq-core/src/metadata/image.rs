//! The metadata as seen by the rest of the broker: an immutable snapshot that is replaced as a whole. Readers
//! need no lock and always see a consistent state.
//!
//! A topic is part of the image only while its partitions on this node are open.

use super::state::{ClientAddress, MetadataState, ResourceConfigs, Topic};
use super::{Registry, SecurityState, TopicPartition};
use crate::access::AclIndex;
use crate::features::FeatureLevel;
use crate::topics::{Described, DynamicConfigs, Resource, TopicDefaults, TopicSettings};
use laminarmq_kafka::Uuid;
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
            self.acl_index = Arc::new(AclIndex::new(acls));
        }
        self.security = state.security().clone();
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
        settings.describe(
            &topic.settings,
            defaults,
            &self.dynamic.for_topic(&topic.name),
        )
    }

    pub fn insert(&mut self, image: Arc<TopicImage>) {
        self.names.insert(image.topic.id, image.topic.name.clone());
        self.topics.insert(image.topic.name.clone(), image);
    }

    pub fn remove(&mut self, id: Uuid) {
        if let Some(name) = self.names.remove(&id) {
            self.topics.remove(&name);
        }
    }
}
