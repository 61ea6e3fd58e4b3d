//! Keeps a restored cluster from issuing producer ids that its clients have from the time after the backup. The disk knows nothing of that
//! time, so they also depend on the clock (`docs/adr/0039-restores.md`).

use crate::{Command, MetadataState};
use laminarmq_types::limits::{PRODUCER_ID_BLOCK, RECOVERED_PRODUCER_IDS};
use laminarmq_types::restore::{SPAN_MS, elapsed_ms};
use std::ops::Range;

/// A block takes a commit, so the counter of a cluster does not outrun the clock.
const PRODUCER_IDS_PER_MS: u64 = 2 * PRODUCER_ID_BLOCK;

// JavaScript has exact integers up to 2^53. That leaves room for a million starts with a wrong clock.
const _: () = assert!(SPAN_MS * PRODUCER_IDS_PER_MS + (RECOVERED_PRODUCER_IDS << 20) < 1 << 53);

/// Allocates the blocks of producer ids for one process. Each start may follow a restore that nobody has noticed.
#[derive(Debug)]
pub struct ProducerIdAllocator {
    node: u32,
    /// The ids that the first block skips if the clock is behind the counter. `None` after that block.
    jump: Option<u64>,
}

impl ProducerIdAllocator {
    pub fn new(node: u32, random: u64) -> Self {
        let jump = Some(random % RECOVERED_PRODUCER_IDS);
        Self { node, jump }
    }

    /// The command that allocates the next block. Pass its result to [`Self::block_of`].
    pub fn command(&self, state: &MetadataState, wall_ms: i64) -> Command {
        let node = self.node;
        let count = PRODUCER_ID_BLOCK;
        let next = state.next_producer_id();
        // Later blocks follow the first one. A start with a wrong clock is less likely to hit one run of ids than many.
        let Some(jump) = self.jump else {
            return Command::AllocateProducerIds { node, count };
        };
        let floor = match elapsed_ms(wall_ms) * PRODUCER_IDS_PER_MS {
            by_clock if by_clock > next => by_clock,
            _ => next + jump,
        };
        Command::AllocateProducerIdsFrom { floor, count }
    }

    /// Notes that the allocation has succeeded, and returns its ids.
    pub fn block_of(&mut self, allocated: Range<u64>) -> Range<u64> {
        self.jump = None;
        allocated
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Applied;
    use laminarmq_types::restore::ORIGIN_MS;

    const NOW_MS: i64 = ORIGIN_MS + 400 * 86_400_000;

    fn backup(count: u64) -> MetadataState {
        let mut state = MetadataState::new();
        state.apply(Command::AllocateProducerIds { node: 1, count });
        state
    }

    /// The first three blocks of a process.
    fn run(mut state: MetadataState, wall_ms: i64, random: u64) -> [Range<u64>; 3] {
        let mut allocator = ProducerIdAllocator::new(1, random);
        [0, 1, 2].map(|later| {
            let command = allocator.command(&state, wall_ms.saturating_add(later));
            match state.apply(Command::decode(&command.encode()).unwrap()) {
                Applied::ProducerIds(ids) => allocator.block_of(ids),
                other => panic!("{other:?}"),
            }
        })
    }

    #[test]
    fn a_restore_continues_above_the_producer_ids_of_the_lost_time() {
        let lost = run(backup(5000), NOW_MS, 7);
        let restored = run(backup(5000), NOW_MS + 10, 7);
        assert!(lost[2].end <= restored[0].start, "{lost:?} {restored:?}");
        assert_eq!(restored[0].end - restored[0].start, PRODUCER_ID_BLOCK);
    }

    #[test]
    fn producer_ids_differ_and_stay_in_range_with_any_wrong_clock() {
        let used = 1 << 50;
        for wall_ms in [i64::MIN, 0, NOW_MS, 4 * ORIGIN_MS, i64::MAX] {
            let [lost, restored] =
                [1 << 20, u64::MAX].map(|random| run(backup(used), wall_ms, random));
            assert!(used <= lost[0].start && lost[2].end <= restored[0].start);
            assert!(restored[2].end < 1 << 53);
        }
    }
}
