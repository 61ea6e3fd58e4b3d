//! Sends laminarmq's own requests to nodes, each once.
//!
//! Only a laminarmq cluster that has finalized [`LEVEL_MIN`] gets them. Kafka has no such level, and would log them as errors.

use std::collections::BTreeMap;
use std::io;

use futures_util::future::join_all;
use laminarmq_control::messages::{ControlError, LEVEL_MIN, Request};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{Admin, BrokerAddress, ClientError, FeatureLevels, Node};

impl Admin {
    /// Fails unless the cluster takes control requests.
    pub async fn require_control(&self) -> Result<(), ClientError> {
        if self.transport().is_in_node() || self.control_check().get().is_some() {
            return Ok(());
        }
        let levels = self.feature_levels().await?;
        if levels.is_some_and(|levels| levels.finalized >= LEVEL_MIN) {
            self.control_check().get_or_init(|| ());
            return Ok(());
        }
        let broker = self.any().await?.broker().clone();
        Err(match levels {
            Some(FeatureLevels { finalized, .. }) => ClientError::OldLevel { broker, finalized },
            None => ClientError::NotLaminarmq { broker },
        })
    }

    /// Whether the cluster takes control requests, for an operation that also works with Kafka.
    ///
    /// It fails for a laminarmq cluster below the level, of which Kafka's protocol shows only a part.
    pub async fn has_control(&self) -> Result<bool, ClientError> {
        match self.require_control().await {
            Err(ClientError::NotLaminarmq { .. }) => Ok(false),
            result => result.map(|()| true),
        }
    }

    pub async fn control<T: DeserializeOwned>(
        &self,
        node: i32,
        request: &Request,
    ) -> Result<T, ClientError> {
        let address = match self.known_nodes().remove(&node) {
            Some(address) => address,
            None => self.look_up(node).await?,
        };
        self.send_control(Some(node), &address, request).await
    }

    pub async fn control_at<T: DeserializeOwned>(
        &self,
        node: &Node,
        request: &Request,
    ) -> Result<T, ClientError> {
        self.send_control(Some(node.id), &node.address, request)
            .await
    }

    /// For a request that any node serves.
    pub async fn control_any<T: DeserializeOwned>(
        &self,
        request: &Request,
    ) -> Result<T, ClientError> {
        let channel = self.any().await?;
        self.send_control(None, channel.broker(), request).await
    }

    /// Asks all nodes at once, and waits for each as long as for a query.
    pub async fn control_all<T: DeserializeOwned>(
        &self,
        request: &Request,
    ) -> Result<BTreeMap<i32, Result<T, ClientError>>, ClientError> {
        self.require_control().await?;
        let nodes = self.cluster().await?.nodes;
        let mut asking = Vec::new();
        for node in &nodes {
            asking.push(self.control_briefly(node, request));
        }
        let results = join_all(asking).await;
        Ok(nodes.iter().map(|node| node.id).zip(results).collect())
    }

    async fn control_briefly<T: DeserializeOwned>(
        &self,
        node: &Node,
        request: &Request,
    ) -> Result<T, ClientError> {
        let wait = self.options().query_timeout;
        let response = timeout(wait, self.control_at(node, request)).await;
        response.unwrap_or_else(|_| {
            Err(ClientError::Unreachable {
                broker: node.address.clone(),
                kind: io::ErrorKind::TimedOut,
                reason: format!("no response within {} s", wait.as_secs()),
            })
        })
    }

    async fn look_up(&self, id: i32) -> Result<BrokerAddress, ClientError> {
        let nodes = self.cluster().await?.nodes;
        let node = nodes.into_iter().find(|node| node.id == id);
        let missing = || ControlError::Unavailable(format!("the metadata has no node {id}"));
        Ok(node.ok_or_else(missing)?.address)
    }

    async fn send_control<T: DeserializeOwned>(
        &self,
        id: Option<i32>,
        address: &BrokerAddress,
        request: &Request,
    ) -> Result<T, ClientError> {
        self.require_control().await?;
        let response = self.transport().control(id, address, request).await?;
        Ok(decode_control(address, &response)?)
    }
}

pub fn decode_control<T: DeserializeOwned>(
    node: &BrokerAddress,
    response: &[u8],
) -> Result<T, ControlError> {
    serde_json::from_slice(response).map_err(|_| invalid_control_response(node))?
}

pub fn invalid_control_response(node: &BrokerAddress) -> ControlError {
    ControlError::Unavailable(format!(
        "{node}: no valid response; check that it is a port of laminarmq for clients or nodes, in this version"
    ))
}
