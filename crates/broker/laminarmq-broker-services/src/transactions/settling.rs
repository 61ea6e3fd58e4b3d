//! Lets a read of a group's offsets see the transactions that have committed.
//!
//! A commit returns once it is decided, and its marker reaches the group later. Only the coordinator of a transaction knows whether
//! pending offsets are those of an open transaction or of a committed one.

use super::{delivery, offsets_of};
use crate::NodeContext;
use futures_util::{StreamExt, stream};
use laminarmq_types::transactions::{Outcome, Question, TransactionRef, Verdict};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// The longest wait of a read. It exceeds the time in which a coordinator is replaced, and is below the timeouts of clients.
const SETTLE_WAIT_MAX: Duration = Duration::from_secs(3);

/// The number of transactions that one read asks about at the same time.
const QUESTIONS_AT_ONCE: usize = 32;

/// Writes the markers of the committed ones among `transactions` to the group. Returns the transactions that may have committed, and
/// whose marker is not confirmed.
pub(crate) async fn settle(
    node: &NodeContext,
    group: &str,
    transactions: &[TransactionRef],
) -> BTreeSet<TransactionRef> {
    let mut unsettled = BTreeSet::from_iter(transactions.iter().copied());
    let mut results = stream::iter(unsettled.clone())
        .map(|transaction| settle_one(node, group, transaction))
        .buffer_unordered(QUESTIONS_AT_ONCE);
    let settling = async {
        while let Some(result) = results.next().await {
            if let Some(settled) = result {
                unsettled.remove(&settled);
            }
        }
    };
    let _ = timeout(SETTLE_WAIT_MAX, settling).await;
    unsettled
}

/// Returns the transaction if it is open or aborted, or once the group has its marker.
async fn settle_one(
    node: &NodeContext,
    group: &str,
    transaction: TransactionRef,
) -> Option<TransactionRef> {
    let question = Question::Resolve(transaction);
    if let Verdict::Ended(ending) = delivery::ask(node, &question).await.ok()?
        && ending.outcome == Outcome::Commit
    {
        // A marker may be repeated, so the read need not wait for the coordinator's next attempt.
        let participant = offsets_of(&node.image(), group)?;
        delivery::mark(node, participant, ending).await.ok()?;
    }
    Some(transaction)
}
