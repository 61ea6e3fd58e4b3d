//! Takes the steps of an import, by which a topic is restored.

use super::{Outputs, Partition, Waiting, next};
use crate::shard::{Ack, Output, ShardTypeConfig};
use laminarmq_replica::Token;
use laminarmq_replica::import::{Import, ImportStep, ImportedBatch};

impl<O: ShardTypeConfig> Partition<O> {
    pub(in crate::shard) fn import(
        &mut self,
        import: Import,
        reply: O::AppendReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        let room = match &import.step {
            _ if !self.replica.is_leader() => Ok(()),
            ImportStep::Batches(batches, _) => {
                self.take_bytes(batches.iter().map(ImportedBatch::size).sum())
            }
            ImportStep::Outcomes(_) | ImportStep::Finish => self.check_room_for_command(),
        };
        let this = next(token);
        match room.and_then(|()| Ok(self.replica.propose_import(import, this)?)) {
            Ok(()) => {
                let ack = Ack::Quorum { min_in_sync: 1 };
                self.waiting.insert(this, Waiting::Append { ack, reply });
            }
            Err(error) => out.push(Output::Appended {
                reply,
                result: Err(error),
            }),
        }
    }
}
