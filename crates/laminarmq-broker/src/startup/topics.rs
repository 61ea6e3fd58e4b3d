//! Creates the topics that the settings name.

use super::StartError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::config::InitialTopic;
use laminarmq_broker_node::limits::{
    INITIAL_TOPIC_RETRY_WAIT, INITIAL_TOPIC_WAIT_MAX, PROPOSE_RETRY_WAIT,
};
use laminarmq_broker_services::NodeContext;
use laminarmq_metadata::CreateError;
use laminarmq_types::ShardError;
use std::sync::Arc;

/// It comes before the first client. A full disk does not stop the start, because only a running broker can delete records.
pub(super) async fn create_missing(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
) -> Result<(), StartError> {
    let mut postponed = Vec::new();
    for topic in &node.config.topics {
        match create(node, topic).await {
            Ok(()) => warn_of_other_policy(node, topic),
            Err(CreateError::Refused(error @ ShardError::NoRoom)) => {
                tracing::warn!(topic = topic.name, %error, "a topic of the settings will be created when there is room");
                postponed.push(topic.clone());
            }
            Err(error) => {
                return Err(StartError::Topic {
                    name: topic.name.clone(),
                    reason: error.to_string(),
                });
            }
        }
    }
    if !postponed.is_empty() {
        tasks.spawn(
            "topics of the settings",
            create_later(Arc::clone(node), postponed),
        );
    }
    Ok(())
}

async fn create_later(node: Arc<NodeContext>, topics: Vec<InitialTopic>) {
    for topic in &topics {
        let created = loop {
            match create(&node, topic).await {
                Err(CreateError::Refused(_)) => pause(INITIAL_TOPIC_RETRY_WAIT).await,
                result => break result,
            }
        };
        match created {
            Ok(()) => warn_of_other_policy(&node, topic),
            Err(error) => {
                tracing::error!(topic = topic.name, %error, "cannot create a topic of the settings; correct them");
            }
        }
    }
}

/// An existing topic is left as it is, and may delete what its entry would keep.
fn warn_of_other_policy(node: &NodeContext, topic: &InitialTopic) {
    if let Some(existing) = node.image().topic(&topic.name)
        && let Some(wanted) = topic.unmet_policy(&existing.settings)
    {
        tracing::warn!(
            topic = topic.name,
            wanted,
            "a topic has another cleanup.policy than the settings name; change it with `laminarmq topic alter-config`"
        );
    }
}

async fn create(node: &NodeContext, topic: &InitialTopic) -> Result<(), CreateError> {
    let deadline = node.env.monotonic() + INITIAL_TOPIC_WAIT_MAX;
    while node.image().topic(&topic.name).is_none() {
        let results = node
            .controller
            .create_topics(vec![topic.request()], false)
            .await;
        let result = results
            .map_err(CreateError::from)
            .and_then(|mut all| all.pop().expect("one per topic"));
        match result {
            // Another node may have been first.
            Ok(_) | Err(CreateError::Exists) => break,
            Err(error) if awaits_other_nodes(node, &error) && node.env.monotonic() < deadline => {
                pause(PROPOSE_RETRY_WAIT).await;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The other nodes of a cluster may still be starting.
fn awaits_other_nodes(node: &NodeContext, error: &CreateError) -> bool {
    let may_pass = match error {
        CreateError::Refused(error) => *error != ShardError::NoRoom,
        CreateError::ReplicationFactor { .. } => true,
        _ => false,
    };
    may_pass && node.config.cluster.is_some() && !node.failure.is_set()
}
