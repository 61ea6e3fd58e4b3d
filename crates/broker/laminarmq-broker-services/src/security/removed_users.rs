//! Deletes the stored credentials that came from settings, once the settings of no node have their user.
//!
//! No login depends on that, because a node ignores such credentials of users that its own settings lack.

use super::access::{Cluster, op};
use super::limits::administration::REMOVED_USERS_RETRY_WAIT;
use super::logins::configured::is_marked;
use super::users::{self, Alteration};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_kafka::messages::DescribeUserScramCredentialsRequest;
use laminarmq_metadata::ScramMechanism;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Runs after each start, until all other nodes have responded. So the last node whose settings lose a user deletes it.
pub async fn delete(node: Arc<NodeContext>) {
    while try_delete(&node).await.is_none() {
        pause(REMOVED_USERS_RETRY_WAIT).await;
    }
}

/// `None`: a node has not responded, or the deletion has failed.
async fn try_delete(node: &NodeContext) -> Option<()> {
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER).with_request("RemoveUsers");
    let mut removed = unconfigured(node);
    let nodes = Vec::from_iter(node.image().nodes().keys().map(|id| id.cast_signed()));
    for other in nodes.into_iter().filter(|id| *id != node.node_id) {
        if removed.is_empty() {
            break;
        }
        let request = DescribeUserScramCredentialsRequest::default();
        let response = context.send(other, &request).await.ok()?;
        if !response.error_code.is_none() {
            return None;
        }
        for known in response.results {
            removed.remove(&known.user);
        }
    }
    // A user may have got another password meanwhile.
    let mut current = unconfigured(node);
    current.retain(|name, _| removed.contains_key(name));
    delete_credentials(context, &current).await
}

/// The mechanisms of the credentials that came from settings, for each user that those of this node lack.
fn unconfigured(node: &NodeContext) -> BTreeMap<String, Vec<ScramMechanism>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (name, credentials) in node.image().security().users.iter() {
        if node.config.security.users.0.contains_key(&**name) {
            continue;
        }
        for (mechanism, credential) in credentials.iter() {
            if is_marked(credential) {
                found.entry(name.to_string()).or_default().push(*mechanism);
            }
        }
    }
    found
}

async fn delete_credentials(
    context: RequestContext<'_>,
    removed: &BTreeMap<String, Vec<ScramMechanism>>,
) -> Option<()> {
    if removed.is_empty() {
        return Some(());
    }
    let deletions = Vec::from_iter(removed.iter().flat_map(|(user, mechanisms)| {
        mechanisms.iter().map(move |mechanism| Alteration {
            user,
            mechanism: *mechanism as i8,
            password: None,
        })
    }));
    let permit = context.permit(op::Alter, Cluster).ok()?;
    let results = users::alter(context, permit, &deletions).await.ok()?;
    for (user, _) in results.iter().filter(|(_, result)| result.is_ok()) {
        tracing::info!(
            user,
            "deleted a user that was removed from the settings; to keep it, add it again, or run `laminarmq user create`"
        );
    }
    results.values().all(Result::is_ok).then_some(())
}
