//! The part of a step that cannot wait for the disk, so that the thread that has an input may run it.

use crate::partition::Partition;
use crate::queues::Request;
use crate::{Input, Output, QueueInput, Shard, ShardTypeConfig};
use laminarmq::DiskBan;
use laminarmq_replica::{GroupId, Reach};

/// Maximum size of the batches of one such step, in bytes. For more, a second core is worth its wake-up.
const BATCH_BYTES_MAX: usize = 64 << 10;

/// What [`Shard::step_in_memory`] has left to the next [`Shard::step`].
pub struct Remainder<O: ShardTypeConfig> {
    /// The inputs that it has not taken. They must precede the later inputs of their sender.
    pub input: Option<Input<O>>,
    /// Whether that step is due even without an input. The outputs must wait for it: a partition may not have published its status.
    pub is_unfinished: bool,
}

impl<O: ShardTypeConfig> Input<O> {
    fn batch_bytes(&self) -> usize {
        match self {
            Self::Several(inputs) => inputs.iter().map(Self::batch_bytes).sum(),
            Self::Append(append) => append.batch.size(),
            Self::Peer(envelope) => envelope.message.payload_bytes(),
            _ => 0,
        }
    }
}

impl<O: ShardTypeConfig> Shard<O> {
    /// As [`Self::step`], as far as that uses no file.
    pub fn step_in_memory(&mut self, input: Input<O>, out: &mut Vec<Output<O>>) -> Remainder<O> {
        let _ban = DiskBan::begin();
        let is_free =
            self.rejection().is_none() && self.pause.is_none() && !self.partitions.may_be_dirty();
        if !is_free || input.batch_bytes() > BATCH_BYTES_MAX {
            return Remainder {
                input: Some(input),
                is_unfinished: false,
            };
        }
        let input = self.take_in_memory(input, out);
        while let Some(position) = self.partitions.next_dirty()
            && self.settle(position, Reach::Memory, out)
        {}
        let is_finished = !self.partitions.may_be_dirty()
            && self.rejection().is_none()
            && self.evict(Reach::Memory);
        Remainder {
            input,
            is_unfinished: !is_finished,
        }
    }

    /// Returns the remaining inputs.
    fn take_in_memory(&mut self, input: Input<O>, out: &mut Vec<Output<O>>) -> Option<Input<O>> {
        if let Input::Several(inputs) = input {
            let mut inputs = inputs.into_iter();
            let first = inputs.find_map(|input| self.take_in_memory(input, out))?;
            return Some(Input::Several([first].into_iter().chain(inputs).collect()));
        }
        if !self.prepare_in_memory(&input, out) {
            return Some(input);
        }
        self.take(input, out);
        None
    }

    /// Returns whether [`Self::take`] uses no file for the input. Where that would run a partition first, this does.
    fn prepare_in_memory(&mut self, input: &Input<O>, out: &mut Vec<Output<O>>) -> bool {
        match input {
            Input::Release(_) => true,
            // A commit makes the leader look up the entries that its followers lack.
            Input::Persisted { group, .. } => {
                self.reader(*group).is_ok_and(Partition::runs_in_memory)
            }
            Input::Append(append) => {
                self.settle_in_memory(append.group, out)
                    && self
                        .reader(append.group)
                        .is_ok_and(|it| it.proposes_in_memory())
            }
            Input::Peer(envelope) => self.reader(envelope.group).is_ok_and(|partition| {
                partition.runs_in_memory() && partition.replica().steps_in_memory(&envelope.message)
            }),
            Input::Read { reads, .. } => reads.iter().all(|read| {
                self.settle_in_memory(read.group, out)
                    && self
                        .reader(read.group)
                        .is_ok_and(|it| it.reads_in_memory(read))
            }),
            Input::Queue(group, input) => self.serves_in_memory(*group, input),
            _ => false,
        }
    }

    fn serves_in_memory(&self, group: GroupId, input: &QueueInput<O>) -> bool {
        let QueueInput::Request(request, _) = input else {
            return false;
        };
        let is_of_worker = matches!(
            request.request,
            Request::Acquire(_) | Request::Acknowledge(..) | Request::Wait(_)
        );
        is_of_worker
            && self.reader(group).is_ok_and(|partition| {
                partition.is_dispatching(&request.group) && partition.takes_requests_in_memory()
            })
    }

    /// Returns whether the partition has no work left.
    fn settle_in_memory(&mut self, group: GroupId, out: &mut Vec<Output<O>>) -> bool {
        self.partitions.find(group).is_none_or(|position| {
            !self.partitions.take_mark(position) || self.settle(position, Reach::Memory, out)
        })
    }
}
