//! Lists the transactions that have not ended.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_kafka::messages::describe_transactions::TransactionState;
use laminarmq_kafka::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use tokio::task::JoinSet;

use crate::cluster::Purpose;
use crate::{Client, ClientError, Node};

/// The states of a transaction that holds back consumers.
const OPEN: [&str; 4] = [
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "PrepareEpochFence",
];
/// Maximum number of ids in one request.
const DESCRIBED_MAX: usize = 500;

/// The open transactions of a cluster, from all nodes that responded.
#[derive(Debug, Clone, Default)]
pub struct OpenTransactions {
    /// With the node that coordinates each, the oldest first.
    pub transactions: Vec<(i32, TransactionState)>,
    /// Nodes that did not respond, with the error.
    pub silent: BTreeMap<i32, ClientError>,
}

impl Client {
    /// Asks these nodes concurrently for their transactions that are open, if set for longer than `age` by their own clocks.
    pub async fn transactions(&self, nodes: &[Node], age: Option<Duration>) -> OpenTransactions {
        let mut asking = JoinSet::new();
        for node in nodes {
            let (client, node) = (self.clone(), node.clone());
            asking.spawn(async move { (node.id, client.transactions_of(&node, age).await) });
        }
        let mut open = OpenTransactions::default();
        for (node, result) in asking.join_all().await {
            match result {
                Ok(found) => open
                    .transactions
                    .extend(found.into_iter().map(|it| (node, it))),
                Err(error) => drop(open.silent.insert(node, error)),
            }
        }
        open.transactions
            .sort_by_key(|(_, it)| (it.transaction_start_time_ms, it.producer_id));
        open
    }

    async fn transactions_of(
        &self,
        node: &Node,
        age: Option<Duration>,
    ) -> Result<Vec<TransactionState>, ClientError> {
        let connection = self.to(&node.address, Purpose::Queries).await?;
        let request = ListTransactionsRequest {
            state_filters: OPEN.map(str::to_owned).into(),
            duration_filter: age.map_or(-1, |it| i64::try_from(it.as_millis()).unwrap_or(i64::MAX)),
            ..ListTransactionsRequest::default()
        };
        let listed = connection.call(&request).await?;
        if !listed.error_code.is_none() {
            let what = format!("node {} does not list its transactions", node.id);
            return Err(ClientError::refused(what, listed.error_code, None));
        }
        let mut found = Vec::new();
        for some in listed.transaction_states.chunks(DESCRIBED_MAX) {
            let transactional_ids = some.iter().map(|it| it.transactional_id.clone()).collect();
            let described = connection
                .call(&DescribeTransactionsRequest { transactional_ids })
                .await?;
            found.extend(described.transaction_states);
        }
        if let Some(failed) = found.iter().find(|it| it.error_code.retriable()) {
            let what = format!("node {} does not describe its transactions", node.id);
            return Err(ClientError::refused(what, failed.error_code, None));
        }
        // Some have ended between the two requests.
        found.retain(|it| OPEN.contains(&it.transaction_state.as_str()));
        Ok(found)
    }
}
