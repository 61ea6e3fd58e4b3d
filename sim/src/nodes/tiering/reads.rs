//! Fetches and searches at any replica, and compares the responses with the model.

use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{
    FetchError, FetchQuery, Isolation, Offset, OffsetAnswer, OffsetQuery, Replica,
};
use laminarmq_types::ids::NodeId;

use super::checks::knows_start;
use super::model::{Abort, Fetch, Found, Model};
use super::remote::Remote;
use super::{PartitionKey, TierEvent};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::world::World;
use crate::random::Random;
use crate::report::Counts;

/// Below a batch, and up to several objects.
const FETCH_BYTES: [u64; 5] = [1, 150, 700, 5_000, 1 << 20];
const ISOLATIONS: [Isolation; 2] = [Isolation::ReadCommitted, Isolation::ReadUncommitted];

/// A client of one replica.
struct Reader<'a> {
    replica: &'a Replica<Disk>,
    model: &'a Model,
    remote: &'a Remote,
    /// The first offset that no leader has deleted, and that this replica has.
    start: u64,
    random: &'a mut Random,
    counts: &'a mut Counts,
}

#[derive(Clone, Copy)]
enum Scope {
    Sample,
    All,
}

impl Reader<'_> {
    fn read(&mut self, scope: Scope) -> Result<(), Broken> {
        let end = self.replica.high_watermark().get();
        if self.start >= end {
            return Ok(());
        }
        let mut offset = self.start;
        match scope {
            Scope::Sample => {
                offset += self.random.below(end - offset);
                self.fetch(offset)?;
            }
            Scope::All => {
                let stable_end = self.replica.last_stable_offset().get();
                while let Some(next) = self.fetch(offset)?.filter(|next| *next < stable_end) {
                    offset = next;
                }
            }
        }
        // Searches of a replica that is behind would need the records that a leader has deleted.
        if self.start > self.replica.start_offset().get() {
            return Ok(());
        }
        self.check_starts()?;
        let record = self.random.below(end);
        let stamped = self.model.newest(record..record + 1);
        let time = stamped.map_or(0, |found| found.timestamp) + self.random.pick(&[0, 0, 1]);
        let expected = self.model.first_at_or_after(self.start..end, time);
        self.search(OffsetQuery::AtOrAfter(time), expected)?;
        self.search(
            OffsetQuery::MaxTimestamp,
            self.model.newest(self.start..end),
        )
    }

    /// Returns the next offset to fetch; `None` if the replica serves no reads now.
    fn fetch(&mut self, offset: u64) -> Result<Option<u64>, Broken> {
        let query = FetchQuery {
            offset: Offset(offset),
            max_bytes: self.random.pick(&FETCH_BYTES),
            at_least_one: self.random.per_mille(700),
            isolation: self.random.pick(&ISOLATIONS),
        };
        let (start, local_start) = (
            self.replica.start_offset(),
            self.replica.local_start_offset(),
        );
        let failed = |reason: String| {
            format!(
                "with the start {start} and the local start {local_start}, the response to {query:?} is wrong: {reason}"
            )
        };
        let mut plan = match self.replica.fetch(query) {
            Err(FetchError::NotAvailable) => return Ok(None),
            plan => plan.map_err(|error| failed(error.to_string()))?,
        };
        let is_local = plan.tier_read().is_none();
        self.remote.fill(&mut plan).map_err(failed)?;
        if plan.start_offset != self.replica.start_offset() {
            return Err(failed(format!("it has the start {}", plan.start_offset)));
        }
        let aborted = plan.aborted.resolve();
        let aborted = aborted.map_err(|error| failed(error.to_string()))?;
        let aborts = Vec::from_iter(aborted.iter().map(|abort| Abort {
            producer_id: abort.producer_id,
            first_offset: abort.first_offset.get(),
            marker_offset: abort.marker_offset.get(),
        }));
        self.counts.tier_reads += u64::from(!is_local);
        self.counts.tier_reads_with_aborts += u64::from(!is_local && !aborts.is_empty());
        let (visible_end, aborts) = match query.isolation {
            Isolation::ReadCommitted => (plan.last_stable_offset, Some(aborts)),
            Isolation::ReadUncommitted if aborts.is_empty() => (plan.high_watermark, None),
            Isolation::ReadUncommitted => return Err(failed(format!("it has {aborts:?}"))),
        };
        let batches = plan.read().map_err(|error| failed(error.to_string()))?;
        let fetch = Fetch {
            start: start.get(),
            offset,
            visible_end: visible_end.get(),
            max_bytes: query.max_bytes,
            at_least_one: query.at_least_one,
            is_local,
            batches: batches.concat().into(),
            aborts,
        };
        self.model.check_fetch(&fetch).map(Some).map_err(failed)
    }

    fn check_starts(&self) -> Result<(), Broken> {
        let start = self.start;
        if let Ok(OffsetAnswer::Found(earliest)) = self.replica.offset_for(OffsetQuery::Earliest)
            && earliest.offset.get() != start
        {
            return Err(format!("it starts at {start}, but responds {earliest:?}"));
        }
        let deleted = start.checked_sub(1).map(|offset| FetchQuery {
            offset: Offset(offset),
            max_bytes: 1,
            at_least_one: true,
            isolation: Isolation::ReadUncommitted,
        });
        if deleted.is_some_and(|query| self.replica.fetch(query).is_ok()) {
            return Err(format!("it serves a fetch before its start {start}"));
        }
        Ok(())
    }

    fn search(&mut self, query: OffsetQuery, expected: Option<Found>) -> Result<(), Broken> {
        let limits = BatchLimits::default();
        let failed = |error: FetchError| format!("{query:?} fails: {error}");
        let (tiered, local) = match self.replica.offset_for(query) {
            Err(FetchError::NotAvailable) => return Ok(()),
            Ok(OffsetAnswer::Tiered(tiered, local)) => (Some(tiered), *local),
            response => (None, response.map_err(failed)?),
        };
        let mut found = match local.resolve(&limits) {
            // On a full disk, a replica deletes segments to make room for a snapshot, before that has moved its start.
            Err(FetchError::NotAvailable) if self.replica.waits_for_room() => return Ok(()),
            found => found.map_err(failed)?,
        };
        if let Some(tiered) = tiered {
            let local_start = tiered.local_start.get();
            let is_in_tier = expected.is_some_and(|found| found.offset < local_start);
            self.counts.tier_searches += u64::from(is_in_tier);
            found = self.remote.search(tiered, found)?;
        }
        let found = found.map(|found| Found {
            offset: found.offset.get(),
            timestamp: found.timestamp.unwrap_or(-1),
            epoch: found.epoch.get(),
        });
        if found != expected {
            return Err(format!("{query:?} finds {found:?}, not {expected:?}"));
        }
        Ok(())
    }
}

impl World {
    pub(super) fn sample_tiers(&mut self) -> Result<(), Broken> {
        self.within(100, TierEvent::Read.into());
        let keys = self.tiered_partitions();
        if keys.is_empty() {
            return Ok(());
        }
        let (id, key) = (self.random.pick(&self.ids), self.random.pick(&keys));
        self.read_replica(id, key, Scope::Sample)
    }

    /// Reads every replica from its start. All must have the same start.
    pub(in crate::nodes) fn read_all_tiers(&mut self) -> Result<(), Broken> {
        for key in self.tiered_partitions() {
            for id in self.ids.clone() {
                self.read_replica(id, key, Scope::All)?;
            }
        }
        Ok(())
    }

    fn tiered_partitions(&self) -> Vec<PartitionKey> {
        let Some(tiers) = &self.tiers else {
            return Vec::new();
        };
        let keys = tiers.partitions.keys().copied();
        keys.filter(|key| !tiers.deleted.contains(&key.topic))
            .collect()
    }

    fn read_replica(&mut self, id: NodeId, key: PartitionKey, scope: Scope) -> Result<(), Broken> {
        let tiers = self.tiers.as_ref().expect("it has this partition");
        let followed = &tiers.partitions[&key];
        let engine = self.nodes[&id].engine.as_ref();
        let Some(replica) = engine.and_then(|engine| engine.shard.replica(followed.group)) else {
            return Ok(());
        };
        let place = |failure| format!("{}-{} on node {id}: {failure}", followed.topic, key.number);
        let start = replica.start_offset().get();
        if matches!(scope, Scope::All) && start > followed.deletable_end {
            return Err(place(format!("it lacks the records before {start}")));
        }
        if !knows_start(replica) && start > followed.start {
            return Ok(());
        }
        let mut reader = Reader {
            replica,
            model: &followed.model,
            remote: &tiers.remote,
            start: start.max(followed.start),
            random: &mut self.random,
            counts: &mut self.counts,
        };
        reader.read(scope).map_err(place)
    }
}
