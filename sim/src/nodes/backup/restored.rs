//! Starts a new cluster of one node from a point, lets it end the open transactions, and reads all that it has.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_backup::{Catalog, HistoryId};
use laminarmq_coordinator::groups::{Answer, Request};
use laminarmq_metadata::host::Output;
use laminarmq_replica::queues::{Change, DueJob, Ledger, Note, Update};
use laminarmq_replica::{LogIndex, Replica};
use laminarmq_types::topic_names::is_internal;

use super::checker::{Contents, Partition, Unfinished};
use super::keys::{KEYS, READER};
use super::recovery::{Logs, recover};
use crate::checkers::Broken;
use crate::consumer::{Fill, read_all};
use crate::disk::Disk;
use crate::nodes::engine::GroupReply;
use crate::nodes::tiering::Tiers;
use crate::nodes::transactions::{GROUP, committed_values};
use crate::nodes::world::{Changes, Event, World, number};
use crate::scenario::Canary;

const START_MILLIS_MAX: u64 = 120_000;

impl World {
    /// A cluster without clients, faults and retention.
    pub(super) fn another_cluster(&mut self) -> Box<Self> {
        let random = self.random.fork();
        let mut other = Box::new(Self::new(&self.backups().plan, Changes::None, 1, random));
        other.topics.partitions.clear();
        other.suspends_expiry = true;
        other
    }

    pub(super) fn start_restored(
        &mut self,
        catalog: &Catalog,
        logs: Logs,
        tiers: Option<Box<Tiers>>,
    ) -> Result<Box<Self>, Broken> {
        let (mut restored, now) = (self.another_cluster(), self.clock.now());
        let id = restored.ids[0];
        let entries = logs.values().flat_map(|it| &it.entries);
        self.counts.restored_fillers += entries.filter(|it| it.count > 1).count() as u64;
        let history = tiers.as_ref().map(|_| HistoryId(self.random.next()));
        restored.tiers = tiers;
        recover(catalog, history, logs, id, &mut restored.node(id).directory)
            .map_err(|error| format!("it cannot be restored: {error}"))?;
        restored.clock.at(now, Event::Start(id));
        while let Some(event) = restored.clock.advance(now.after_millis(START_MILLIS_MAX)) {
            restored
                .handle(event)
                .map_err(|failure| format!("after its restore, {failure}"))?;
            if restored.is_at_rest() && restored.open_transaction().is_none() {
                return Ok(restored);
            }
        }
        let reason = restored
            .open_transaction()
            .unwrap_or_else(|| "a log has no leader".to_owned());
        Err(format!("after its restore, {reason}"))
    }

    fn is_at_rest(&self) -> bool {
        self.engine(self.ids[0]).is_some_and(|engine| {
            let leads = |group| {
                engine
                    .shard
                    .replica(group)
                    .is_some_and(Replica::leads_in_full)
            };
            let mut partitions = engine
                .metadata
                .state()
                .topics()
                .flat_map(|it| &it.partitions);
            engine.is_ready
                && engine.jobs.is_empty()
                && partitions.all(|it| leads(it.group))
                && engine.coordinators.values().all(|it| it.is_active())
        })
    }

    pub(super) fn read_contents(&mut self) -> Result<Contents, Broken> {
        let mut contents = Contents {
            topics: BTreeMap::new(),
            keys: self.read_keys()?,
            reader_offset: self.read_offsets(READER)?.remove(&0).unwrap_or(0),
            transactions_with_offsets: self.read_offsets(GROUP)?.into_keys().collect(),
        };
        self.read_all_tiers()?;
        let engine = self.engine(self.ids[0]).expect("it has started");
        let read = |replica| read_partition(replica, &|plan| self.fill_from_tier(plan));
        for topic in engine
            .metadata
            .state()
            .topics()
            .filter(|it| !is_internal(&it.name))
        {
            let replicas = topic
                .partitions
                .iter()
                .map(|it| engine.shard.replica(it.group).expect("it leads"));
            contents.topics.insert(
                topic.name.clone(),
                replicas.map(read).collect::<Result<_, _>>()?,
            );
        }
        Ok(contents)
    }

    fn read_keys(&self) -> Result<Vec<String>, Broken> {
        let id = self.ids[0];
        let Some(replica) = self.group_of(KEYS, 0).and_then(|it| self.replica(id, it)) else {
            return Ok(Vec::new());
        };
        Ok(read_all(number(id), replica)?
            .into_iter()
            .map(|it| it.value)
            .collect())
    }

    /// By partition.
    fn read_offsets(&mut self, group: &str) -> Result<BTreeMap<usize, u64>, Broken> {
        let id = self.ids[0];
        let (now, mut outputs) = (self.now(id, Canary::ExpiredOffsets), Vec::new());
        let Some(coordinator) = self.running(id).coordinators.values_mut().next() else {
            return Ok(BTreeMap::new());
        };
        coordinator.handle(
            group,
            Request::FetchStable { keys: None },
            GroupReply::Reader(0),
            now,
            &mut outputs,
        );
        let [
            Output::Reply {
                answer: Answer::Fetch(Ok(found)),
                ..
            },
        ] = &outputs[..]
        else {
            return Err(format!(
                "after its restore, group {group} has no stable offsets"
            ));
        };
        let offsets = found.iter().filter_map(|(key, it)| {
            Some((
                usize::try_from(key.partition).ok()?,
                it.as_ref()?.offset.unsigned_abs(),
            ))
        });
        Ok(offsets.collect())
    }
}

fn read_partition(replica: &Replica<Disk>, fill: Fill<'_>) -> Result<Partition, Broken> {
    let mut unfinished = BTreeMap::new();
    for (group, ledger) in replica.ledgers() {
        unfinished.insert(group.to_string(), read_unfinished(replica, ledger));
    }
    Ok(Partition {
        start: replica.start_offset().get(),
        end: replica.high_watermark().get(),
        values: committed_values(replica, fill)?,
        unfinished,
    })
}

/// The jobs of a timetable that cannot be read are left out, so they count as lost.
fn read_unfinished(replica: &Replica<Disk>, ledger: &Ledger) -> Unfinished {
    let mut earlier = BTreeSet::from_iter(ledger.jobs.keys().map(|it| it.get()));
    for (index, timetable) in &ledger.timetables {
        let listed = read_timetable(replica, *index).unwrap_or_default();
        let remaining = listed.iter().rev().take(timetable.remaining as usize);
        earlier.extend(remaining.map(|it| it.offset.get()));
    }
    Unfinished {
        all_from: ledger.cursor.get(),
        cancelled: ledger
            .notes
            .iter()
            .filter_map(|(offset, note)| (*note == Note::Cancelled).then_some(offset.get()))
            .collect(),
        earlier,
    }
}

fn read_timetable(replica: &Replica<Disk>, index: LogIndex) -> Option<Vec<DueJob>> {
    let record = replica.plan_outcomes(index).ok()??.read().ok()?.pop()?;
    match Update::decode(&record.value, index)?.change {
        Change::Amend(amendment) => Some(amendment.scheduled),
        Change::Start(_)
        | Change::Delete
        | Change::Claim(..)
        | Change::Mirror(_)
        | Change::Ids(_)
        | Change::Removals(_)
        | Change::Positions(_)
        | Change::Detail(_) => None,
    }
}
