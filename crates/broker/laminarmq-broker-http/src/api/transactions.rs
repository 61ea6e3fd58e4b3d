//! Lists the open transactions.

use super::call::Call;
use super::groups::leaderless_partitions;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_kafka::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use schemars::JsonSchema;
use serde::Serialize;

const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
const PER_NODE_MAX: usize = 1000;

#[derive(Serialize, JsonSchema)]
pub(super) struct Transactions {
    /// The oldest first, and at most 1000 of each node.
    pub(super) transactions: Vec<Transaction>,
    /// The nodes that have not responded. Their transactions may be missing.
    silent_nodes: Vec<i32>,
    /// The partitions of `__transaction_state` that have no leader. Their transactions are missing.
    leaderless_partitions: Vec<i32>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Transaction {
    pub(super) transactional_id: String,
    state: String,
    pub(super) started: i64,
    pub(super) timeout_ms: i32,
    topics: Vec<String>,
}

pub(super) async fn list(
    call: Call,
    _: NoParameters,
    (): (),
) -> Result<Json<Transactions>, Problem> {
    Ok(Json(open(&call, -1).await))
}

/// Those that are older than this; -1 for all.
pub(super) async fn open(call: &Call, age_ms: i64) -> Transactions {
    let reports = call.on_all_nodes(|node| of_node(call, node, age_ms)).await;
    let silent_nodes = reports
        .iter()
        .filter(|(_, report)| report.is_err())
        .map(|(node, _)| *node)
        .collect();
    let mut transactions = Vec::from_iter(reports.into_values().flatten().flatten());
    transactions.sort_by_key(|transaction| transaction.started);
    Transactions {
        transactions,
        silent_nodes,
        leaderless_partitions: leaderless_partitions(call, TRANSACTIONS_TOPIC),
    }
}

async fn of_node(
    call: &Call,
    node: i32,
    duration_filter: i64,
) -> Result<Vec<Transaction>, Problem> {
    let request = ListTransactionsRequest {
        state_filters: OPEN.map(str::to_owned).into(),
        duration_filter,
        ..Default::default()
    };
    let listed = call.ask_node(node, 1, &request).await?;
    Problem::check(listed.error_code, None)?;
    let transactional_ids = listed
        .transaction_states
        .into_iter()
        .take(PER_NODE_MAX)
        .map(|listed| listed.transactional_id)
        .collect();
    let request = DescribeTransactionsRequest { transactional_ids };
    let described = call.ask_node(node, 0, &request).await?.transaction_states;
    let open = described
        .into_iter()
        .filter(|state| OPEN.contains(&state.transaction_state.as_str()));
    Ok(open
        .map(|state| Transaction {
            transactional_id: state.transactional_id,
            state: state.transaction_state,
            started: state.transaction_start_time_ms,
            timeout_ms: state.transaction_timeout_ms,
            topics: state.topics.into_iter().map(|topic| topic.topic).collect(),
        })
        .collect())
}
