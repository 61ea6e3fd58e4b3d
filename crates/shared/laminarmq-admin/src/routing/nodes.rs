//! The nodes of the cluster.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::{
    DescribeClusterRequest, DescribeClusterResponse, MetadataRequest, MetadataResponse,
};

use tokio::task::JoinSet;

use crate::{Admin, BrokerAddress, ClientError, Purpose};

/// A broker of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub id: i32,
    pub address: BrokerAddress,
    pub rack: Option<String>,
}

/// Cluster metadata, as returned by one of the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    pub id: Option<String>,
    /// The controller, which processes administrative requests; `None`: there is none at the
    /// moment.
    pub controller: Option<i32>,
    /// By ascending id.
    pub nodes: Vec<Node>,
}

impl Admin {
    /// Fetches the list of all nodes from any node.
    pub async fn cluster(&self) -> Result<Cluster, ClientError> {
        match self.ask(&DescribeClusterRequest::default()).await {
            Ok(response) => described(response),
            // Older brokers return the same data in their metadata response.
            Err(ClientError::Unsupported { .. }) => {
                let request = MetadataRequest {
                    topics: Some(Vec::new()),
                    allow_auto_topic_creation: false,
                    ..MetadataRequest::default()
                };
                Ok(of_metadata(self.metadata(&request).await?))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns those of `nodes` that do not respond, with the error. All are queried concurrently.
    pub async fn silent(&self, nodes: &[Node]) -> BTreeMap<i32, ClientError> {
        let mut asking = JoinSet::new();
        for node in nodes {
            let admin = self.clone();
            let node = node.clone();
            asking.spawn(async move { (node.id, admin.to(&node, Purpose::Queries).await.err()) });
        }
        let answers = asking.join_all().await.into_iter();
        answers
            .filter_map(|(id, error)| Some((id, error?)))
            .collect()
    }
}

fn described(response: DescribeClusterResponse) -> Result<Cluster, ClientError> {
    if !response.error_code.is_none() {
        let what = "cannot describe the cluster";
        return Err(ClientError::refused(
            what,
            response.error_code,
            response.error_message,
        ));
    }
    let nodes = response
        .brokers
        .into_iter()
        .map(|broker| (broker.broker_id, broker.host, broker.port, broker.rack));
    Ok(cluster(
        Some(response.cluster_id),
        response.controller_id,
        nodes,
    ))
}

fn of_metadata(response: MetadataResponse) -> Cluster {
    let nodes = response
        .brokers
        .into_iter()
        .map(|broker| (broker.node_id, broker.host, broker.port, broker.rack));
    cluster(response.cluster_id, response.controller_id, nodes)
}

fn cluster(
    id: Option<String>,
    controller: i32,
    nodes: impl Iterator<Item = (i32, String, i32, Option<String>)>,
) -> Cluster {
    let nodes = nodes.filter_map(|(id, host, port, rack)| {
        let port = u16::try_from(port).ok()?;
        Some(Node {
            id,
            address: BrokerAddress { host, port },
            rack,
        })
    });
    let mut nodes: Vec<_> = nodes.collect();
    nodes.sort_by_key(|node| node.id);
    nodes.dedup_by_key(|node| node.id);
    Cluster {
        id: id.filter(|id| !id.is_empty()),
        controller: Some(controller).filter(|controller| *controller >= 0),
        nodes,
    }
}
