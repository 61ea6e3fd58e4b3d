//! DescribeTransactions and ListTransactions. Transactions are not supported, so there are none.

use super::error_codes::denied;
use crate::services::RequestContext;
use crate::services::security::access::{TransactionalId, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use laminarmq_kafka::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse,
};

/// The states of transactions, by their names in the protocol.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

pub(super) fn describe(
    context: RequestContext<'_>,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let state = |transactional_id: String| TransactionState {
        error_code: match context.permit(op::Describe, TransactionalId(&transactional_id)) {
            Ok(_) => ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
            Err(error) => denied(&error),
        },
        transactional_id,
        ..TransactionState::default()
    };
    DescribeTransactionsResponse {
        transaction_states: request.transactional_ids.into_iter().map(state).collect(),
        ..DescribeTransactionsResponse::default()
    }
}

pub(super) fn list(request: ListTransactionsRequest) -> ListTransactionsResponse {
    let mut unknown_state_filters = request.state_filters;
    unknown_state_filters.retain(|state| !STATES.contains(&state.as_str()));
    ListTransactionsResponse {
        unknown_state_filters,
        ..ListTransactionsResponse::default()
    }
}
