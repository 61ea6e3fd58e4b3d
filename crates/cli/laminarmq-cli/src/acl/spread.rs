//! Waits until all nodes have a change of users or ACLs, so that the next command of a script can rely on it.
//!
//! A node responds to an empty AlterUserScramCredentials request once it has all earlier changes. The change is safe without this
//! wait, so no failure here is one of the command.

use std::collections::BTreeSet;
use std::time::Duration;

use laminarmq_client::{BrokerAddress, Client, Node};
use laminarmq_kafka::messages::AlterUserScramCredentialsRequest;
use laminarmq_text::output;
use tokio::task::JoinSet;
use tokio::time::timeout;

const CONNECT_WAIT: Duration = Duration::from_secs(3);
const CHANGE_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Nodes {
    client: Client,
    all: Vec<Node>,
    connected: BTreeSet<i32>,
}

impl Nodes {
    /// Comes before the change, which may be that of the password with which this command logs in.
    pub(crate) async fn connect(client: &Client) -> Self {
        let all = client
            .cluster()
            .await
            .map(|it| it.nodes)
            .unwrap_or_default();
        let mut connecting = JoinSet::new();
        for node in all.iter().filter(|_| all.len() > 1) {
            let client = client.clone();
            let node = [node.clone()];
            connecting.spawn(async move {
                let silent = timeout(CONNECT_WAIT, client.silent(&node)).await;
                silent.is_ok_and(|it| it.is_empty()).then_some(node[0].id)
            });
        }
        let connected = connecting.join_all().await.into_iter().flatten().collect();
        let client = client.clone();
        Self {
            client,
            all,
            connected,
        }
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &BrokerAddress> {
        self.all.iter().map(|it| &it.address)
    }

    pub(crate) async fn wait(&self) {
        let mut waiting = JoinSet::new();
        for node in self.all.iter().filter(|_| self.all.len() > 1) {
            let client = self.client.clone();
            let node = node.clone();
            let is_connected = self.connected.contains(&node.id);
            waiting.spawn(async move {
                let request = AlterUserScramCredentialsRequest::default();
                let response = timeout(CHANGE_WAIT, client.ask_node(&node, &request));
                let has_change = is_connected && matches!(response.await, Ok(Ok(_)));
                (!has_change).then_some(node.id)
            });
        }
        let late: BTreeSet<_> = waiting.join_all().await.into_iter().flatten().collect();
        for node in late {
            output::warn(format_args!(
                "node {node} has not confirmed the change; it gets it as soon as it reaches the other nodes"
            ));
        }
    }
}
