//! Takes the questions of partitions to transaction coordinators, and the markers of these to partitions. Returns the results.

use crate::NodeContext;
use crate::transactions::delivery;
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_broker_engine::errands::Errand;
use laminarmq_broker_node::limits::TRANSACTION_ERRANDS_MAX;
use laminarmq_shard::{Input, TransactionInput};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Runs until the broker stops.
pub async fn run(node: Arc<NodeContext>, mut errands: mpsc::Receiver<Errand>) {
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = running.join_next() => {
                if let Err(error) = ended && error.is_panic() {
                    std::panic::resume_unwind(error.into_panic());
                }
            }
            Some(errand) = errands.recv(), if running.len() < TRANSACTION_ERRANDS_MAX => {
                running.spawn(perform(Arc::clone(&node), errand));
            }
            else => return,
        }
    }
}

/// A result that cannot be returned is not needed: the partition has left this node, or the broker stops.
async fn perform(node: Arc<NodeContext>, errand: Errand) {
    let result = match errand {
        Errand::OfPartition(group, inquiry) => {
            let verdict = delivery::ask(&node, &inquiry.question).await;
            if let Some(shard) = node.router.shard_of(group) {
                let input = Box::new(TransactionInput::Verdict(inquiry.ticket, verdict));
                let _ = node
                    .router
                    .send(shard, Input::Transaction(group, input))
                    .await;
            }
            return;
        }
        Errand::OfGroups(group, inquiry) => ServiceRequest::Verdict(
            group,
            inquiry.ticket,
            delivery::ask(&node, &inquiry.question).await,
        ),
        Errand::Marker(order) => match delivery::mark(&node, order.participant, order.ending).await
        {
            Ok(()) => ServiceRequest::Transaction(TransactionRequest::Marked(order)),
            Err(error) => {
                let transactional_id = &*order.transactional_id;
                return tracing::debug!(transactional_id, %error, "cannot write the marker of a transaction, retrying");
            }
        },
    };
    let _ = node.groups.0.send(result).await;
}
