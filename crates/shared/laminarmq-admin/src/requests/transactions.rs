//! Lists, describes and aborts transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use laminarmq_kafka::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, InitProducerIdRequest,
    ListTransactionsRequest,
};

use crate::{Admin, ClientError, Coordinator, Coverage, Missing, Node, Purpose, Right};

/// The leader of a partition of this topic coordinates the transactional ids that are stored in it.
const TRANSACTIONS_TOPIC: &str = "__transaction_state";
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

/// Transactions with their coordinators, the oldest first, and what the list lacks.
type Listed = (Vec<(i32, TransactionState)>, Coverage);

impl Admin {
    /// Asks these nodes concurrently for their transactions that are open, if set for longer than `age` by their own clocks.
    pub async fn transactions(&self, nodes: &[Node], age: Option<Duration>) -> OpenTransactions {
        let ask = |admin: Self, node| async move { admin.transactions_of(&node, &OPEN, age).await };
        let (found, silent) = self.list_nodes(nodes, ask).await;
        OpenTransactions {
            transactions: oldest_first(found),
            silent,
        }
    }

    /// The open transactions of all coordinators, each with its node, the oldest first.
    pub async fn all_transactions(&self) -> Result<Listed, ClientError> {
        self.transactions_in(&OPEN).await
    }

    /// As [`Self::all_transactions`], for the ids whose last transaction is committed. `None`: it is known that there are none.
    pub async fn committed_transactions(&self) -> Result<Option<Listed>, ClientError> {
        let (found, coverage) = self
            .transactions_in(&["PrepareCommit", "CompleteCommit"])
            .await?;
        let is_unused = found.is_empty()
            && coverage.silent.is_empty()
            && matches!(
                self.topic(TRANSACTIONS_TOPIC, Missing::Refuse).await,
                Err(ClientError::NoSuchTopic(_))
            );
        Ok((!is_unused).then_some((found, coverage)))
    }

    async fn transactions_in(
        &self,
        states: &'static [&'static str],
    ) -> Result<Listed, ClientError> {
        let ask = move |admin: Self, node| async move {
            admin.transactions_of(&node, states, None).await
        };
        let (found, coverage) = self.list_coordinated(TRANSACTIONS_TOPIC, ask).await?;
        Ok((oldest_first(found), coverage))
    }

    async fn transactions_of(
        &self,
        node: &Node,
        states: &[&str],
        age: Option<Duration>,
    ) -> Result<Vec<TransactionState>, ClientError> {
        let connection = self.to(node, Purpose::Queries).await?;
        let request = ListTransactionsRequest {
            state_filters: states.iter().map(|&state| state.to_owned()).collect(),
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
        // Some have changed between the two requests.
        found.retain(|it| states.contains(&it.transaction_state.as_str()));
        Ok(found)
    }
}

fn oldest_first(mut all: Vec<(i32, TransactionState)>) -> Vec<(i32, TransactionState)> {
    all.sort_by_key(|(_, it)| (it.transaction_start_time_ms, it.producer_id));
    all
}

/// What the state of a transactional id says about its last transaction. An outcome is final once it is decided, also
/// while its markers are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionPhase {
    /// The producer has not begun one.
    Idle,
    Undecided,
    Committed,
    Aborted,
}

impl TransactionPhase {
    pub fn of(state: &TransactionState) -> Self {
        match state.transaction_state.as_str() {
            "Ongoing" => Self::Undecided,
            "PrepareCommit" | "CompleteCommit" => Self::Committed,
            "PrepareAbort" | "PrepareEpochFence" | "CompleteAbort" => Self::Aborted,
            _ => Self::Idle,
        }
    }

    /// Whether the transaction holds back consumers.
    pub fn is_open(state: &TransactionState) -> bool {
        OPEN.contains(&state.transaction_state.as_str())
    }
}

/// The result of [`TransactionCoordinator::abort`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Abort {
    Done,
    /// The transaction has ended in another way since it was described.
    TooLate,
}

/// The coordinator of one transactional id.
#[derive(Debug)]
pub struct TransactionCoordinator {
    id: String,
    coordinator: Coordinator,
}

impl TransactionCoordinator {
    /// Does not connect yet.
    pub fn of(admin: &Admin, id: &str) -> Self {
        Self {
            id: id.to_owned(),
            coordinator: Coordinator::of_transactional_id(admin, id),
        }
    }

    pub async fn node(&self) -> Result<Node, ClientError> {
        self.coordinator.node().await
    }

    pub async fn describe(&self) -> Result<TransactionState, ClientError> {
        let request = |_| DescribeTransactionsRequest {
            transactional_ids: vec![self.id.clone()],
        };
        let read = |mut response: DescribeTransactionsResponse| {
            let code = match response.transaction_states.pop() {
                Some(state) if state.error_code.is_none() => return Ok(state),
                Some(state) => state.error_code,
                None => ErrorCode::UNKNOWN_SERVER_ERROR,
            };
            let what = format!("cannot describe transactional id `{}`", self.id);
            Err(ClientError::refused(what, code, None))
        };
        self.coordinator.ask(request, read).await
    }

    /// Aborts the transaction that was `described`, by fencing its producer. After an EndTxn instead, the producer
    /// could go on, and commit the rest of its records.
    ///
    /// The protocol has no name for a transaction, so each attempt first checks that it is still open. A commit between
    /// the two requests stands, and may go unnoticed.
    pub async fn abort(&self, described: &TransactionState) -> Result<Abort, ClientError> {
        let identity = |state: &TransactionState| {
            (
                state.producer_id,
                state.producer_epoch,
                state.transaction_start_time_ms,
            )
        };
        let mut attempts = self
            .coordinator
            .admin()
            .attempts(self.coordinator.options().delivery_timeout);
        let mut has_tried = false;
        loop {
            let now = self.describe().await?;
            match TransactionPhase::of(&now) {
                TransactionPhase::Undecided if identity(&now) == identity(described) => {}
                // Kafka begins the abort, and responds with CONCURRENT_TRANSACTIONS.
                TransactionPhase::Aborted if has_tried => return Ok(Abort::Done),
                _ => return Ok(Abort::TooLate),
            }
            let Err(error) = self.fence(described).await else {
                return Ok(Abort::Done);
            };
            has_tried = true;
            match error.code() {
                Some(ErrorCode::CONCURRENT_TRANSACTIONS | ErrorCode::PRODUCER_FENCED) => {
                    attempts.again(error).await?;
                }
                _ => attempts.after(error).await?,
            }
        }
    }

    /// Names the producer, so that a successor is not fenced.
    async fn fence(&self, state: &TransactionState) -> Result<(), ClientError> {
        let request = |_| InitProducerIdRequest {
            transactional_id: Some(self.id.clone()),
            transaction_timeout_ms: state.transaction_timeout_ms,
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
        };
        let code = self.coordinator.call(request).await?.error_code;
        if code.is_none() {
            return Ok(());
        }
        let what = format!("cannot abort the transaction of `{}`", self.id);
        let right = Right::OnTransactionalId("write", &self.id);
        Err(ClientError::refused(what, code, None).needing(right, self.coordinator.options()))
    }
}
