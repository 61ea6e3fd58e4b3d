//! Stores the commits of transactions that the source of a planned promotion has made.

use super::steps::check_count;
use crate::NodeContext;
use crate::security::access::{Cluster, Permit, op};
use crate::topics::internal;
use futures_util::future::join_all;
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{CommittedTransaction, ITEMS_MAX};
use laminarmq_coordinator::transactions::{ForeignCommit, TRANSACTIONS_PARTITIONS};
use laminarmq_types::limits::TRANSACTIONAL_ID_BYTES_MAX;
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use laminarmq_types::transactions::{Producer, TransactionError};

/// JSON takes up to six bytes for one of an id.
const ATTACHMENT_BYTES_MAX: usize = ITEMS_MAX * (6 * TRANSACTIONAL_ID_BYTES_MAX + 256);

pub(super) async fn store(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    json: &[u8],
) -> Result<Vec<Result<(), ControlError>>, ControlError> {
    if json.len() > ATTACHMENT_BYTES_MAX {
        return Err(ControlError::refused(
            "the list of transactions is too large",
        ));
    }
    let all: Vec<CommittedTransaction> =
        serde_json::from_slice(json).map_err(ControlError::refused)?;
    check_count(all.len())?;
    let created = internal::create(node, TRANSACTIONS_TOPIC, TRANSACTIONS_PARTITIONS).await;
    created.map_err(ControlError::unavailable)?;
    Ok(join_all(Vec::from_iter(
        all.into_iter().map(|it| store_one(node, it)),
    ))
    .await)
}

async fn store_one(
    node: &NodeContext,
    transaction: CommittedTransaction,
) -> Result<(), ControlError> {
    let commit = ForeignCommit {
        producer: Producer {
            id: transaction.producer_id,
            epoch: transaction.producer_epoch,
        },
        may_be_bumped: transaction.may_be_bumped,
        stored_ms: node.time.now().present_ms,
    };
    let id = transaction.transactional_id;
    let request =
        |reply| ServiceRequest::Transaction(TransactionRequest::StoreForeign(id, commit, reply));
    let answer = node.groups.call(request).await;
    match answer.unwrap_or(Err(TransactionError::NotCoordinator)) {
        Ok(_) => Ok(()),
        Err(error @ (TransactionError::NotCoordinator | TransactionError::Loading)) => {
            Err(ControlError::unavailable(error))
        }
        Err(error) => Err(ControlError::refused(error)),
    }
}
