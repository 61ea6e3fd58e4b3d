//! Waits until all nodes have a change of users or ACLs, so that the next command of a script can rely on it.
//!
//! A node responds to an empty AlterUserScramCredentials request once it has all earlier changes. The change is safe without this
//! wait, so nothing here fails.

use std::collections::BTreeSet;
use std::time::Duration;

use laminarmq_kafka::messages::AlterUserScramCredentialsRequest;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::{Admin, BrokerAddress, ClientError, Node};

const CONNECT_WAIT: Duration = Duration::from_secs(3);
const CHANGE_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Nodes {
    admin: Admin,
    all: Vec<Node>,
    connected: BTreeSet<i32>,
}

impl Nodes {
    /// Comes before the change, which may be that of the password with which the caller logs in.
    pub async fn connect(admin: &Admin) -> Self {
        let all = admin.cluster().await.map(|it| it.nodes).unwrap_or_default();
        let mut connecting = JoinSet::new();
        for node in all.iter().filter(|_| all.len() > 1) {
            let admin = admin.clone();
            let node = [node.clone()];
            connecting.spawn(async move {
                let silent = timeout(CONNECT_WAIT, admin.silent(&node)).await;
                silent.is_ok_and(|it| it.is_empty()).then_some(node[0].id)
            });
        }
        let connected = connecting.join_all().await.into_iter().flatten().collect();
        let admin = admin.clone();
        Self {
            admin,
            all,
            connected,
        }
    }

    pub fn addresses(&self) -> impl Iterator<Item = &BrokerAddress> {
        self.all.iter().map(|it| &it.address)
    }

    /// Returns the nodes that have not confirmed the change.
    pub async fn wait(&self) -> BTreeSet<i32> {
        let mut waiting = JoinSet::new();
        for node in self.all.iter().filter(|_| self.all.len() > 1) {
            let admin = self.admin.clone();
            let node = node.clone();
            let is_connected = self.connected.contains(&node.id);
            waiting.spawn(async move {
                let has_change = is_connected
                    && timeout(CHANGE_WAIT, has_change(&admin, &node)).await == Ok(true);
                (!has_change).then_some(node.id)
            });
        }
        waiting.join_all().await.into_iter().flatten().collect()
    }
}

/// A node that has the caller's new password ends the connection, and rejects the next login.
async fn has_change(admin: &Admin, node: &Node) -> bool {
    let request = AlterUserScramCredentialsRequest::default();
    let mut response = admin.ask_node(node, &request).await;
    if matches!(response, Err(ClientError::Lost { .. })) {
        response = admin.ask_node(node, &request).await;
    }
    matches!(response, Ok(_) | Err(ClientError::Security { .. }))
}
