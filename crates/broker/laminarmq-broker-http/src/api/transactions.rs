//! Lists the open transactions.

use super::call::Call;
use super::groups::leaderless_partitions;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

const PER_NODE_MAX: usize = 1000;

#[derive(Serialize, JsonSchema)]
pub(super) struct Transactions {
    /// The oldest first, and at most 1000 of each node.
    transactions: Vec<Transaction>,
    /// The nodes that have not responded. Their transactions may be missing.
    silent_nodes: Vec<i32>,
    /// The partitions of `__transaction_state` that have no leader. Their transactions are missing.
    leaderless_partitions: Vec<i32>,
}

#[derive(Serialize, JsonSchema)]
struct Transaction {
    transactional_id: String,
    state: String,
    started: i64,
    timeout_ms: i32,
    topics: Vec<String>,
}

pub(super) async fn list(
    call: Call,
    _: NoParameters,
    (): (),
) -> Result<Json<Transactions>, Problem> {
    let admin = call.admin();
    let nodes = admin.cluster().await?.nodes;
    let open = admin.transactions(&nodes, None).await;
    let mut counts = BTreeMap::<i32, usize>::new();
    let mut transactions = Vec::new();
    for (node, state) in open.transactions {
        let count = counts.entry(node).or_default();
        *count += 1;
        if *count <= PER_NODE_MAX {
            transactions.push(Transaction {
                transactional_id: state.transactional_id,
                state: state.transaction_state,
                started: state.transaction_start_time_ms,
                timeout_ms: state.transaction_timeout_ms,
                topics: state.topics.into_iter().map(|topic| topic.topic).collect(),
            });
        }
    }
    Ok(Json(Transactions {
        transactions,
        silent_nodes: open.silent.into_keys().collect(),
        leaderless_partitions: leaderless_partitions(&call, TRANSACTIONS_TOPIC),
    }))
}
