//! Collects inputs, so that each shard is woken once and processes them in one step.

use super::{Router, ShardInput};
use crate::limits::SHARD_BATCH_LEN;
use laminarmq_shard::{Input, TransactionInput};
use laminarmq_types::ShardError;
use tokio::sync::mpsc::Permit;

/// The first capacity of a list: more than the requests that a producer has in flight by default.
const SEVERAL_LEN: usize = 8;

/// The inputs that wait to be sent, each with its shard. Those for the same shard are joined into an [`Input::Several`].
#[derive(Default)]
pub struct Handover(Vec<(usize, ShardInput)>);

impl Handover {
    // Inlined, so that the input is built in its place.
    #[inline(always)]
    pub fn add(&mut self, shard: usize, input: ShardInput) {
        // The placeholder owns nothing.
        std::mem::forget(std::mem::replace(self.next_place(shard), input));
    }

    /// Adds a placeholder after the latest input for this shard.
    fn next_place(&mut self, shard: usize) -> &mut ShardInput {
        let latest = self.0.iter().rposition(|(it, _)| *it == shard);
        let is_full = |input: &ShardInput| matches!(input, Input::Several(inputs) if inputs.len() >= SHARD_BATCH_LEN);
        let Some(latest) = latest.filter(|latest| !is_full(&self.0[*latest].1)) else {
            return &mut self.0.push_mut((shard, Input::Room)).1;
        };
        let latest = &mut self.0[latest].1;
        if !matches!(latest, Input::Several(_)) {
            let mut inputs = Vec::with_capacity(SEVERAL_LEN);
            inputs.push(std::mem::replace(latest, Input::Room));
            *latest = Input::Several(inputs);
        }
        match latest {
            Input::Several(inputs) => inputs.push_mut(Input::Room),
            _ => unreachable!("it has become a list"),
        }
    }

    pub fn drain(&mut self) -> impl Iterator<Item = (usize, ShardInput)> {
        self.0.drain(..)
    }

    /// Runs each shard on this thread if possible, and otherwise waits while its mailbox is full.
    pub async fn send(&mut self, router: &Router) {
        for (shard, input) in self.drain() {
            if let Some(rest) = router.step_here(shard, input) {
                deliver(router.reserve(shard).await, rest);
            }
        }
    }

    /// As [`Self::send`], but leaves all steps to the threads of the shards.
    pub async fn send_to_mailboxes(&mut self, router: &Router) {
        for (shard, input) in self.drain() {
            let place = match router.try_reserve(shard) {
                Ok(place) => Ok(place),
                Err(_) => router.reserve(shard).await,
            };
            deliver(place, input);
        }
    }
}

#[inline]
fn deliver(place: Result<Permit<'_, ShardInput>, ShardError>, input: ShardInput) {
    match place {
        Ok(place) => place.send(input),
        Err(error) => refuse(input, &error),
    }
}

/// Tells the sender of each batch that it was not stored. Any other input is dropped, with its reply handle.
#[cold]
fn refuse(input: ShardInput, error: &ShardError) {
    let append = match input {
        Input::Several(inputs) => return inputs.into_iter().for_each(|it| refuse(it, error)),
        Input::Append(append) => append,
        Input::Transaction(_, input) => match *input {
            TransactionInput::Append(append, _) => append,
            _ => return,
        },
        _ => return,
    };
    let _ = append.reply.result.send(Err(error.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, validate};
    use laminarmq_replica::GroupId;
    use laminarmq_shard::{Ack, Append};
    use tokio::sync::{mpsc, oneshot};

    #[tokio::test]
    async fn each_batch_for_a_stopped_shard_gets_an_error() {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&NewRecord::default()).unwrap();
        let batch = validate(builder.build(), &BatchLimits::default()).unwrap();
        let router = Router::new(vec![mpsc::channel(1).0, mpsc::channel(1).0]);
        let mut handover = Handover::default();
        let results = [0, 0, 1].map(|shard| {
            let (reply, result) = oneshot::channel();
            let append = Append {
                group: GroupId(1),
                batch: batch.clone(),
                ack: Ack::None,
                roll_before_ms: None,
                ids: None,
                reply: reply.into(),
            };
            handover.add(shard, Input::Append(append));
            result
        });
        handover.send_to_mailboxes(&router).await;
        for mut result in results {
            assert!(matches!(result.try_recv(), Ok(Err(ShardError::Closing))));
        }
    }

    #[test]
    fn inputs_keep_their_order_in_lists_of_limited_length() {
        let mut handover = Handover::default();
        let input = |number: usize| Input::ReportCompaction {
            group: GroupId(number as u64),
        };
        handover.add(1, input(0));
        (0..=SHARD_BATCH_LEN).for_each(|number| handover.add(0, input(number)));
        let number = |input: &ShardInput| match input {
            Input::ReportCompaction { group } => usize::try_from(group.get()).unwrap(),
            _ => panic!("another input"),
        };
        let sent = Vec::from_iter(handover.drain().map(|(shard, input)| match input {
            Input::Several(inputs) => (shard, inputs.iter().map(number).collect()),
            single => (shard, vec![number(&single)]),
        }));
        let full = Vec::from_iter(0..SHARD_BATCH_LEN);
        assert_eq!(sent, [(1, vec![0]), (0, full), (0, vec![SHARD_BATCH_LEN])]);
    }
}
