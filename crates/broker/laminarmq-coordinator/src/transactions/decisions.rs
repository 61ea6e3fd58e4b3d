//! What the coordinators in a backup have decided.

use super::command::Command;
use super::state::State;
use laminarmq_types::transactions::{Outcome, TransactionRef};
use std::collections::BTreeMap;

/// By the partition of `__transaction_state`.
#[derive(Debug, Default)]
pub struct Decisions(BTreeMap<u32, State>);

impl Decisions {
    /// Applies the next command of a coordinator's log. An error is human-readable.
    pub fn apply(&mut self, coordinator: u32, command: &[u8]) -> Result<(), String> {
        let command =
            Command::decode(command).ok_or("a command of a transaction coordinator is invalid")?;
        self.0.entry(coordinator).or_default().apply(command, false);
        Ok(())
    }

    /// False for a transaction that is open or unknown.
    pub fn is_committed(&self, it: TransactionRef) -> bool {
        let found = self
            .0
            .get(&it.coordinator)
            .and_then(|state| state.of_writer(it.producer_id));
        found.is_some_and(|(_, stored)| {
            stored.has_written(it) && stored.record.ending(it.number).outcome == Outcome::Commit
        })
    }
}
