//! Asks running nodes about their cluster, and joins it.

use laminarmq_broker_node::cluster::BootstrapError;
use laminarmq_broker_node::cluster::control::{ControlError, Description, Request};
use laminarmq_broker_node::cluster::trust::{KnownKeys, NodeRequest, Trust};
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::limits::JOIN_RETRY_WAIT;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// A node that has responded.
#[derive(Debug)]
pub(super) struct Contact {
    address: HostPort,
    /// The address from which this node has reached it.
    pub(super) local: IpAddr,
    pub(super) cluster: Description,
    /// `None`: this node is not secured.
    pub(super) keys: Option<KnownKeys>,
}

fn check(registry: &Registry) -> Result<(), ControlError> {
    if registry.is_founded() && registry.is_valid() {
        Ok(())
    } else {
        Err(ControlError::refused(
            "the response has an invalid list of nodes",
        ))
    }
}

/// Retries until the cluster accepts or refuses a request. Logs each reason once.
async fn persist<T, F: Future<Output = Result<T, ControlError>>>(
    mut attempt: impl FnMut() -> F,
) -> Result<T, BootstrapError> {
    let mut pace = interval(JOIN_RETRY_WAIT);
    let mut logged = String::new();
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut was_denied = false;
    loop {
        pace.tick().await;
        match attempt().await {
            Ok(value) => return Ok(value),
            // A new token may not have reached that node yet.
            Err(ControlError::Denied(_)) if !was_denied => was_denied = true,
            Err(ControlError::Refused(reason) | ControlError::Denied(reason)) => {
                return Err(BootstrapError::Join { reason });
            }
            Err(ControlError::Unavailable(reason)) if reason == logged => {}
            Err(ControlError::Unavailable(reason)) => {
                tracing::warn!(
                    reason,
                    "cannot join the cluster yet, retrying; check that --join or --cluster names a running node"
                );
                logged = reason;
            }
        }
    }
}

impl Contact {
    /// Asks all contacts once, and waits only briefly.
    pub(super) async fn find(
        contacts: &[HostPort],
        cluster_id: Option<&str>,
        trust: &Arc<Trust>,
    ) -> Result<Self, ControlError> {
        timeout(JOIN_RETRY_WAIT, Self::first(contacts, cluster_id, trust))
            .await
            .map_err(ControlError::unavailable)?
    }

    pub(super) async fn wait_for(
        contacts: &[HostPort],
        cluster_id: Option<&str>,
        trust: &Arc<Trust>,
    ) -> Result<Self, BootstrapError> {
        persist(|| Self::first(contacts, cluster_id, trust)).await
    }

    /// Asks all contacts once.
    pub(super) async fn first(
        contacts: &[HostPort],
        cluster_id: Option<&str>,
        trust: &Arc<Trust>,
    ) -> Result<Self, ControlError> {
        let mut asking = JoinSet::new();
        for address in contacts {
            asking.spawn(Self::ask(
                address.clone(),
                cluster_id.map(str::to_owned),
                Arc::clone(trust),
            ));
        }
        let mut result = Err(ControlError::unavailable("no node has responded"));
        while result.is_err()
            && let Some(Ok(next)) = asking.join_next().await
        {
            // A contact that is down must not hide that another one rejects the token.
            if !matches!(
                (&result, &next),
                (
                    Err(ControlError::Denied(_)),
                    Err(ControlError::Unavailable(_))
                )
            ) {
                result = next;
            }
        }
        result
    }

    async fn ask(
        address: HostPort,
        cluster_id: Option<String>,
        trust: Arc<Trust>,
    ) -> Result<Self, ControlError> {
        let (cluster, local) = trust
            .call::<Description>(&address, &Request::Describe)
            .await?;
        check(&cluster.registry)?;
        if let Some(wanted) = cluster_id.filter(|id| *id != cluster.cluster_id) {
            let found = &cluster.cluster_id;
            return Err(ControlError::refused(format_args!(
                "{address} belongs to cluster {found}, not {wanted}; correct --join or --cluster-id"
            )));
        }
        let keys = match trust.own_key() {
            Some(_) => Some(trust.ask(&address, &NodeRequest::Keys).await?.0),
            None => None,
        };
        Ok(Self {
            address,
            local,
            cluster,
            keys,
        })
    }

    /// Returns the id of this node.
    pub(super) async fn join(
        &mut self,
        node: Option<NodeId>,
        own: &HostPort,
        directory: &str,
        trust: &Trust,
    ) -> Result<NodeId, BootstrapError> {
        if let Some(known) = node.filter(|it| self.cluster.registry.nodes.contains_key(it)) {
            return Ok(known);
        }
        let request = &Request::Join {
            node,
            address: own.to_string(),
            directory: directory.to_owned(),
            level: Some(FeatureLevel::SUPPORTED.0),
        };
        let registered = self
            .cluster
            .registry
            .nodes
            .values()
            .filter_map(|it| it.profile.address.parse().ok());
        let addresses: Vec<HostPort> = [self.address.clone()]
            .into_iter()
            .chain(registered)
            .collect();
        let mut attempts = 0;
        let joining = persist(|| {
            let address = &addresses[attempts % addresses.len()];
            attempts += 1;
            async move {
                let ((node, registry), _) =
                    trust.call::<(NodeId, Registry)>(address, request).await?;
                check(&registry).map(|()| (node, registry))
            }
        });
        let (node, registry) = joining.await?;
        self.cluster.registry = registry;
        tracing::info!(%node, cluster_id = self.cluster.cluster_id, address = %own, "joined the cluster");
        Ok(node)
    }
}
