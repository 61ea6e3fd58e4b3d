//! Offset lookups. Searches by timestamp read batches, so they run off the shard threads.

use super::{PartitionService, Pending};
use crate::security::access::{Permit, Topic, op};
use crate::tiering::{self, SEARCH_WAIT_MAX};
use laminarmq::FileEnv;
use laminarmq_broker_node::limits::LOOKUP_INFLATION_BYTES_MAX;
use laminarmq_control::losses::OffsetGaps;
use laminarmq_coordinator::groups::record_times;
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{FetchError, FoundOffset, GroupId, Isolation, OffsetAnswer, OffsetQuery};
use laminarmq_shard::{Input, Lookup};
use laminarmq_types::ShardError;
use std::time::Duration;

/// Accepts every batch that was valid under the limits at the time of its append.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
};

/// A lookup that was sent to its shard.
pub struct PendingLookup {
    group: Option<GroupId>,
    answer: Pending<OffsetAnswer<FileEnv>>,
    /// The time of the monotonic clock at which a search of the tier fails.
    deadline: Duration,
}

impl PendingLookup {
    /// Lowers the time from the lookup until a search of the tier fails.
    #[must_use]
    pub fn within(mut self, wait: Duration) -> Self {
        self.deadline -= SEARCH_WAIT_MAX.saturating_sub(wait);
        self
    }
}

impl PartitionService<'_> {
    /// Sends a lookup to the shard. A negative `epoch` matches every leader. See [`Self::found`].
    pub async fn look_up(
        self,
        permit: Permit<op::Describe, Topic<&str>>,
        partition: i32,
        query: OffsetQuery,
        epoch: i32,
    ) -> PendingLookup {
        let epoch = (epoch >= 0).then_some(epoch);
        let input = |group, reply| Input::Lookup {
            lookup: Lookup {
                group,
                query,
                epoch,
            },
            reply,
        };
        let group = self.group(permit.name(), partition);
        PendingLookup {
            group: group.as_ref().ok().copied(),
            answer: self.send(group, input).await,
            deadline: self.context.env.monotonic() + SEARCH_WAIT_MAX,
        }
    }

    /// Completes a lookup. `None`: there is no such offset.
    pub async fn found(
        self,
        lookup: PendingLookup,
        isolation: Isolation,
    ) -> Result<Option<FoundOffset>, ShardError> {
        let (query, local) = match lookup.answer.result().await? {
            OffsetAnswer::Tiered(query, local) => (query, *local),
            local => return self.found_locally(local, isolation).await,
        };
        let group = lookup.group.ok_or(ShardError::NoPartition)?;
        let stable = query.last_stable_offset;
        // An unstable local record may still have the highest timestamp, so the isolation applies only to the final result.
        let local = self
            .found_locally(local, Isolation::ReadUncommitted)
            .await?;
        let searching = tiering::search(self.context, group, query, local, LIMITS, lookup.deadline);
        // Boxed, so that the future of all other lookups stays small.
        let found = Box::pin(searching).await?;
        Ok(found.filter(|found| isolation == Isolation::ReadUncommitted || found.offset < stable))
    }

    /// The large gaps in the offsets of the local log. A tier does not say where its gaps are.
    pub(crate) async fn gaps(
        self,
        permit: Permit<op::Describe, Topic<&str>>,
        partition: i32,
    ) -> Result<OffsetGaps, ShardError> {
        // Any lookup by time returns the readable entries.
        let lookup = self.look_up(permit, partition, OffsetQuery::MaxTimestamp, -1);
        let local = match lookup.await.answer.result().await? {
            OffsetAnswer::Tiered(_, local) => *local,
            local => local,
        };
        let OffsetAnswer::Search(search) = local else {
            return Ok(OffsetGaps::default());
        };
        let gaps = self.context.run_batch_job(move || search.gaps()).await?;
        Ok(OffsetGaps(gaps.map_err(FetchError::from)?))
    }

    async fn found_locally(
        self,
        answer: OffsetAnswer<FileEnv>,
        isolation: Isolation,
    ) -> Result<Option<FoundOffset>, ShardError> {
        let search = match answer {
            OffsetAnswer::Found(found) => return Ok(Some(found)),
            OffsetAnswer::NotFound => return Ok(None),
            OffsetAnswer::Search(search) => search,
            OffsetAnswer::Tiered(..) => unreachable!("the answer for the local log has no tier"),
        };
        let stable = search.last_stable_offset();
        let searching = self.context.run_batch_job(|| {
            if search.is_of_commands() {
                search.run_on_commands(record_times)
            } else {
                search.run(&LIMITS)
            }
        });
        let found = searching.await??;
        Ok(found.filter(|it| isolation == Isolation::ReadUncommitted || it.offset < stable))
    }
}
