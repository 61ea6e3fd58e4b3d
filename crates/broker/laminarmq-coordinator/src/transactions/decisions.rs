//! What the coordinators in a backup have decided.

use super::command::Command;
use super::state::State;
use laminarmq_types::transactions::{Outcome, SavedDecisions, TransactionRef};
use std::collections::BTreeMap;

/// By the partition of `__transaction_state`.
#[derive(Debug, Default)]
pub struct Decisions(BTreeMap<u32, State>);

impl SavedDecisions for Decisions {
    fn apply(&mut self, coordinator: u32, command: &[u8]) -> Result<(), String> {
        let command =
            Command::decode(command).ok_or("a command of a transaction coordinator is invalid")?;
        self.0.entry(coordinator).or_default().apply(command, false);
        Ok(())
    }

    fn is_committed(&self, transaction: TransactionRef) -> bool {
        let found = self
            .0
            .get(&transaction.coordinator)
            .and_then(|state| state.of_writer(transaction.producer_id));
        found.is_some_and(|(_, stored)| {
            stored.has_written(transaction)
                && stored.record.ending(transaction.number).outcome == Outcome::Commit
        })
    }
}
