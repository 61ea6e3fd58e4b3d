//! Offset lookups. Searches by timestamp read batches, so they run off the shard threads.

use super::{PartitionService, Pending};
use crate::security::access::{Permit, Topic, op};
use laminarmq::FileEnv;
use laminarmq_broker_node::limits::LOOKUP_INFLATION_BYTES_MAX;
use laminarmq_core::groups::record_times;
use laminarmq_core::shard::{Input, Lookup, ShardError};
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{FoundOffset, Isolation, OffsetAnswer, OffsetQuery};

/// Accepts every batch that was valid under the limits at the time of its append.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
};

impl PartitionService<'_> {
    /// Sends a lookup to the shard. A negative `epoch` matches every leader. See [`Self::found`].
    pub async fn look_up(
        self,
        permit: Permit<op::Describe, Topic<&str>>,
        partition: i32,
        query: OffsetQuery,
        epoch: i32,
    ) -> Pending<OffsetAnswer<FileEnv>> {
        let epoch = (epoch >= 0).then_some(epoch);
        let input = |group, reply| Input::Lookup {
            lookup: Lookup {
                group,
                query,
                epoch,
            },
            reply,
        };
        self.send(self.group(permit.name(), partition), input).await
    }

    /// Completes a lookup. `None`: there is no such offset.
    pub async fn found(
        self,
        lookup: Pending<OffsetAnswer<FileEnv>>,
        isolation: Isolation,
    ) -> Result<Option<FoundOffset>, ShardError> {
        let search = match lookup.result().await? {
            OffsetAnswer::Found(found) => return Ok(Some(found)),
            OffsetAnswer::NotFound => return Ok(None),
            OffsetAnswer::Search(search) => search,
        };
        let stable = search.last_stable_offset();
        let searching = self
            .context
            .run_batch_job(|| match search.is_of_commands() {
                true => search.run_on_commands(record_times),
                false => search.run(&LIMITS),
            });
        let found = searching.await??;
        Ok(found.filter(|it| isolation == Isolation::ReadUncommitted || it.offset < stable))
    }
}
