//! The producer ids of a process, which it allocates in the metadata group.

use super::engine::Requester;
use super::world::World;
use crate::checkers::Broken;
use laminarmq_metadata::producer_ids::ProducerIdAllocator;
use laminarmq_replica::LogIndex;
use laminarmq_types::ids::NodeId;
use laminarmq_types::restore::ORIGIN_MS;
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) struct ProducerIds {
    allocator: ProducerIdAllocator,
    /// The results of all nodes' commands.
    pub(super) allocated: BTreeMap<LogIndex, Range<u64>>,
    /// The latest command of this process that is committed.
    pub(super) own: Option<LogIndex>,
    block: Range<u64>,
    pub(super) first: Option<i64>,
}

impl ProducerIds {
    pub(super) fn new(node: NodeId, random: u64) -> Self {
        Self {
            allocator: ProducerIdAllocator::new(node.number(), random),
            allocated: BTreeMap::new(),
            own: None,
            block: 0..0,
            first: None,
        }
    }

    fn take(&mut self) -> Option<i64> {
        if self.block.is_empty() {
            self.block = self.allocator.block_of(self.allocated.remove(&self.own?)?);
        }
        let id = self.block.next()?.cast_signed();
        self.first.get_or_insert(id);
        Some(id)
    }
}

impl World {
    /// Returns the next producer id of a node, or asks for a block.
    pub(super) fn next_producer_id(&mut self, id: NodeId) -> Result<Option<i64>, Broken> {
        if let Some(next) = self.running(id).producer_ids.take() {
            return self
                .transactions
                .identities
                .issue_id(next)
                .map(|()| Some(next));
        }
        let wall_ms =
            ORIGIN_MS + self.nodes[&id].offset.wall_ms + self.clock.now().millis().cast_signed();
        let engine = self.running(id);
        let command = engine
            .producer_ids
            .allocator
            .command(engine.metadata.state(), wall_ms);
        self.propose(
            id,
            &command.encode().into(),
            Requester::ProducerIds(id, self.nodes[&id].lifetime),
        );
        Ok(None)
    }
}
