//! Describes and changes the configs of topics, brokers, loggers and groups.

pub(crate) mod chosen;
pub(crate) mod losses;
mod node_settings;
pub mod retention;
mod shared;

use crate::queues::dead_letter_rights::{self, DeadLetterDenial};

use super::change::within;
use super::security::access::{Cluster, Denied, Group, Permit, Topic, op};
use super::{ChangeError, RequestContext};
use laminarmq_broker_node::base::log_levels;
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_metadata::access::Op;
use laminarmq_metadata::topics::{Described, Resource, describe_loggers};
use laminarmq_metadata::{
    AlterError, Alteration, Image, ResourceAlteration, SettingsChange, TopicImage,
};
pub(crate) use shared::shared_settings;
use std::marker::PhantomData;

/// Something that has configs.
#[derive(Debug)]
pub enum ConfigResource {
    Topic(String),
    /// A broker or its loggers are those of this node.
    Other(Resource),
}

/// A resource for which the authorizer has allowed `O`. The configs of brokers and loggers belong to the cluster.
#[derive(Debug)]
pub struct ConfigPermit<O>(ConfigResource, PhantomData<O>);

impl ConfigResource {
    pub fn permit<O: Op>(
        self,
        context: RequestContext<'_>,
        operation: O,
        detail: &str,
    ) -> Result<ConfigPermit<O>, Denied> {
        match &self {
            Self::Topic(name) => context.permit_for(operation, Topic(name), detail).map(drop),
            Self::Other(Resource::Group(name)) => {
                context.permit_for(operation, Group(name), detail).map(drop)
            }
            Self::Other(Resource::Broker(_) | Resource::Loggers(_)) => {
                context.permit_for(operation, Cluster, detail).map(drop)
            }
        }?;
        Ok(ConfigPermit(self, PhantomData))
    }
}

/// Why the configs of a resource were not changed.
#[derive(Debug, Clone)]
pub enum ConfigChangeError {
    Change(ChangeError),
    Alter(AlterError),
    DeadLetters(DeadLetterDenial),
}

type Altered = Result<(), ConfigChangeError>;

const ONGOING: &str = "the configs are still being changed";

/// All configs of a resource, with their sources. `None`: there is no such topic.
pub fn describe(
    context: RequestContext<'_>,
    image: &Image,
    permit: &ConfigPermit<op::DescribeConfigs>,
) -> Option<Vec<Described>> {
    Some(match &permit.0 {
        ConfigResource::Topic(name) => {
            image.describe_configs(image.topic(name)?, context.node.config.topic_defaults())
        }
        ConfigResource::Other(Resource::Broker(None)) => {
            image.dynamic_configs().describe_all_nodes()
        }
        ConfigResource::Other(Resource::Broker(Some(_))) => node_settings::describe(context),
        ConfigResource::Other(Resource::Group(group)) => image.describe_group_configs(group),
        ConfigResource::Other(Resource::Loggers(node)) => {
            let at_start = &context.node.config.log_levels;
            describe_loggers(&log_levels::in_effect(at_start, image, *node))
        }
    })
}

/// All configs of a topic, which need not exist yet.
pub fn of_topic(
    context: RequestContext<'_>,
    image: &Image,
    permit: Permit<op::DescribeConfigs, Topic<&TopicImage>>,
) -> Vec<Described> {
    image.describe_configs(
        permit.into_resource().0,
        context.node.config.topic_defaults(),
    )
}

/// Returns one result per change, in order, once the configs are persisted and in effect. The topics are changed by one command,
/// after the other resources.
pub async fn alter(
    context: RequestContext<'_>,
    changes: Vec<(ConfigPermit<op::AlterConfigs>, SettingsChange)>,
    validate_only: bool,
) -> Vec<Altered> {
    if let Err(error) = ChangeError::check_count(changes.len(), "resources") {
        return vec![Err(ConfigChangeError::Change(error)); changes.len()];
    }
    let mut results = Vec::new();
    let mut topics = Vec::new();
    for (ConfigPermit(resource, _), change) in changes {
        let allowed = match &resource {
            ConfigResource::Topic(topic) => {
                dead_letter_rights::check_topic(context, topic, &change)
            }
            ConfigResource::Other(Resource::Group(group)) => {
                dead_letter_rights::check_group(context, group, &change).await
            }
            ConfigResource::Other(Resource::Broker(_) | Resource::Loggers(_)) => Ok(()),
        };
        if let Err(denial) = allowed {
            results.push(Some(Err(ConfigChangeError::DeadLetters(denial))));
            continue;
        }
        results.push(match resource {
            ConfigResource::Topic(topic) => {
                topics.push(Alteration { topic, change });
                None
            }
            ConfigResource::Other(resource) => {
                let alteration = ResourceAlteration { resource, change };
                Some(alter_resource(context, alteration, validate_only).await)
            }
        });
    }
    let mut of_topics = alter_topics(context, topics, validate_only)
        .await
        .into_iter();
    let complete = |result: Option<_>| result.or_else(|| of_topics.next()).expect("one per topic");
    results.into_iter().map(complete).collect()
}

async fn alter_resource(
    context: RequestContext<'_>,
    alteration: ResourceAlteration,
    validate_only: bool,
) -> Altered {
    let altering = context
        .node
        .controller
        .alter_resource(alteration, validate_only);
    within(CHANGE_WAIT_MAX, ONGOING, altering)
        .await
        .map_err(ConfigChangeError::Change)?
        .map_err(ConfigChangeError::Alter)
}

async fn alter_topics(
    context: RequestContext<'_>,
    alterations: Vec<Alteration>,
    validate_only: bool,
) -> Vec<Altered> {
    let count = alterations.len();
    if count == 0 {
        return Vec::new();
    }
    let altering = context
        .node
        .controller
        .alter_topics(alterations, validate_only);
    match within(CHANGE_WAIT_MAX, ONGOING, altering)
        .await
        .and_then(|it| Ok(it?))
    {
        Ok(results) => results
            .into_iter()
            .map(|it| it.map(drop).map_err(ConfigChangeError::Alter))
            .collect(),
        Err(error) => vec![Err(ConfigChangeError::Change(error)); count],
    }
}
