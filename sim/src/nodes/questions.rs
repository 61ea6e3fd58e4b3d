//! What the background tasks of a node ask its shard. The response takes no time.

use laminarmq_replica::GroupId;
use laminarmq_shard::{CompactableSegments, Input};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use tokio::sync::oneshot;

use super::engine::Simulated;
use super::world::World;
use crate::checkers::Broken;
use crate::disk::Disk;

type Reply<T> = Box<dyn FnOnce(Result<T, ShardError>) + Send>;

impl World {
    /// Also syncs the sealed segments that the next call can offer.
    pub(super) fn compactable(
        &mut self,
        id: NodeId,
        group: GroupId,
    ) -> Result<Option<CompactableSegments<Disk>>, Broken> {
        let mut offered = self.ask_shard(id, |reply| Input::Compactable { group, reply })?;
        if let Some(ticket) = offered.as_mut().and_then(|it| it.unsynced.take()) {
            self.running(id).inputs.push(Input::SealedSynced {
                group,
                done: ticket.run(),
            });
        }
        Ok(offered)
    }

    /// `None`: the shard has refused, or the node has stopped.
    pub(super) fn ask_shard<T: Send + 'static>(
        &mut self,
        id: NodeId,
        input: impl FnOnce(Reply<T>) -> Input<Simulated>,
    ) -> Result<Option<T>, Broken> {
        let (reply, mut response) = oneshot::channel();
        self.running(id)
            .inputs
            .push(input(Box::new(|it| drop(reply.send(it.ok())))));
        self.step(id)?;
        Ok(response
            .try_recv()
            .ok()
            .flatten()
            .filter(|_| self.engine(id).is_some()))
    }
}
