//! The offsets that the groups in a backup have in one topic.

use super::command::Command;
use super::record::CommittedOffset;
use super::state::State;
use laminarmq_kafka::Uuid;
use laminarmq_types::transactions::TransactionRef;
use std::collections::BTreeMap;

/// By group and partition.
pub type TopicOffsets = BTreeMap<String, BTreeMap<i32, CommittedOffset>>;

/// By the partition of `__consumer_offsets`.
#[derive(Debug, Default)]
pub struct SavedOffsets(BTreeMap<u32, State>);

impl SavedOffsets {
    /// Applies the next command of a coordinator's log. An error is human-readable.
    pub fn apply(&mut self, coordinator: u32, command: &[u8]) -> Result<(), String> {
        let command = Command::decode(command).map_err(|error| error.to_string())?;
        self.0.entry(coordinator).or_default().apply(command, false);
        Ok(())
    }

    /// An offset that waits for the marker of its transaction counts if that is committed.
    pub fn of_topic(
        &self,
        topic: Uuid,
        is_committed: impl Fn(TransactionRef) -> bool,
    ) -> TopicOffsets {
        let stable = self
            .0
            .values()
            .flat_map(State::groups)
            .flat_map(|(group, stored)| {
                stored
                    .offsets
                    .iter()
                    .map(move |(key, offset)| (group, key, offset))
            });
        let decided = self
            .0
            .values()
            .flat_map(|state| state.pending.after(None))
            .filter(|((transaction, ..), _)| is_committed(*transaction))
            .map(|((_, group, key), offset)| (&**group, key, offset));
        let mut groups = TopicOffsets::new();
        for (group, key, offset) in stable
            .chain(decided)
            .filter(|(_, key, _)| key.topic == topic)
        {
            groups
                .entry(group.to_owned())
                .or_default()
                .insert(key.partition, offset.clone());
        }
        groups
    }
}
