//! Collects inputs, so that each shard is woken once and processes them in one step.

use super::{Router, ShardInput};
use crate::limits::SHARD_BATCH_LEN;
use laminarmq_shard::Input;

/// Inputs by shard, in their order.
#[derive(Default)]
pub struct Handover(Vec<(usize, Vec<ShardInput>)>);

impl Handover {
    pub fn add(&mut self, shard: usize, input: ShardInput) {
        match self.0.iter_mut().rfind(|(it, _)| *it == shard) {
            Some((_, inputs)) if inputs.len() < SHARD_BATCH_LEN => inputs.push(input),
            _ => self.0.push((shard, vec![input])),
        }
    }

    pub fn drain(&mut self) -> impl Iterator<Item = (usize, ShardInput)> {
        self.0
            .drain(..)
            .map(|(shard, inputs)| (shard, Input::Several(inputs)))
    }

    /// Waits while a mailbox is full. The inputs for a shard that has stopped are dropped, with their reply handles.
    pub async fn send(&mut self, router: &Router) {
        for (shard, input) in self.drain() {
            let _ = router.send(shard, input).await;
        }
    }
}
