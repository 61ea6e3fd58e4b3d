//! Takes the steps of an import, by which a topic is restored or mirrored.

use crate::partition::{Outputs, Partition, Waiting, next};
use crate::{Ack, Output, ShardTypeConfig};
use laminarmq_replica::Token;
use laminarmq_replica::import::{Import, ImportStep, ImportedBatch};
use laminarmq_types::ShardError;

impl<O: ShardTypeConfig> Partition<O> {
    /// The metadata of this node may not show yet that the topic is a mirror.
    #[inline]
    pub(crate) fn check_not_mirror(&self) -> Result<(), ShardError> {
        if self.replica.is_mirror() && self.replica.is_leader() {
            Err(ShardError::Mirror)
        } else {
            Ok(())
        }
    }

    pub(crate) fn import(
        &mut self,
        import: Import,
        ack: Ack,
        reply: O::AppendReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        let room = self.check_in_sync(ack).and_then(|()| match &import.step {
            _ if !self.replica.is_leader() => Ok(()),
            ImportStep::Batches(batches, _) => {
                self.take_bytes(batches.iter().map(ImportedBatch::size).sum())
            }
            ImportStep::Mirror(step) if step.size() > 0 => self.take_bytes(step.size()),
            ImportStep::Outcomes(_)
            | ImportStep::Tier(_)
            | ImportStep::Finish
            | ImportStep::Mirror(_) => self.check_room_for_command(),
        });
        let this = next(token);
        let ends_mirror = self.replica.is_mirror()
            && matches!(&import.step, ImportStep::Mirror(step) if step.is_last());
        match room.and_then(|()| Ok(self.replica.propose_import(import, this)?)) {
            Ok(()) => {
                self.waiting.insert(this, Waiting::append(ack, reply));
                if ends_mirror {
                    self.end_dispatchers(out);
                }
            }
            Err(error) => out.push(Output::Appended {
                reply,
                result: Err(error),
            }),
        }
    }
}
