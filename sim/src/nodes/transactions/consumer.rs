//! A consumer with `read_committed`, which reads records from any replica and stable offsets from the coordinator.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use laminarmq_coordinator::groups::{Answer, Request};
use laminarmq_coordinator::transactions::StateName;
use laminarmq_kafka::batch::{BatchLimits, batches};
use laminarmq_replica::{FetchError, FetchQuery, GroupId, Isolation, Offset, Replica, TrimTo};
use laminarmq_shard::Input;
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::GROUPS_TOPIC;

use super::checker::{self, Fetched};
use super::producers::{GROUP, offset_key};
use super::{Caller, OUTPUT_PARTITIONS, OUTPUTS};
use crate::checkers::Broken;
use crate::consumer::Fill;
use crate::disk::Disk;
use crate::nodes::engine::GroupReply;
use crate::nodes::world::{Event, World};

/// The result of one fetch.
#[derive(Default)]
struct Response {
    records: Vec<Fetched>,
    /// The offset after its batches, if it has any.
    next: Option<u64>,
    is_searched: bool,
}

/// Fetches, and treats the batches as Kafka's clients do.
fn fetch(
    replica: &Replica<Disk>,
    offset: u64,
    max_bytes: u64,
    fill: Fill<'_>,
) -> Result<Response, Broken> {
    let query = FetchQuery {
        offset: Offset(offset),
        max_bytes,
        at_least_one: true,
        isolation: Isolation::ReadCommitted,
    };
    let mut plan = match replica.fetch(query) {
        Err(FetchError::NotAvailable | FetchError::OutOfRange { .. }) => {
            return Ok(Response::default());
        }
        plan => plan.map_err(|error| error.to_string())?,
    };
    fill(&mut plan)?;
    let mut response = Response {
        is_searched: plan.aborted.known().is_none(),
        ..Response::default()
    };
    let mut announced = plan.aborted.resolve().map_err(|error| error.to_string())?;
    let bytes = Bytes::from(plan.read().map_err(|error| error.to_string())?.concat());
    let mut aborting = BTreeSet::new();
    for batch in batches(bytes) {
        let batch = batch.map_err(|error| error.to_string())?;
        let header = *batch.header();
        let begun = announced.extract_if(.., |it| {
            it.first_offset.get() <= header.last_offset().unsigned_abs()
        });
        aborting.extend(begun.map(|it| it.producer_id));
        for record in batch
            .records(&BatchLimits::default())
            .map_err(|error| error.to_string())?
        {
            let record = record.map_err(|error| error.to_string())?;
            if !header.attributes.is_control() && record.offset.unsigned_abs() >= offset {
                response.records.push(Fetched {
                    offset: record.offset.unsigned_abs(),
                    value: String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned(),
                    is_aborted: aborting.contains(&header.producer_id),
                });
            } else if header.attributes.is_control() && record.key.as_deref() == Some(&[0; 4]) {
                aborting.remove(&header.producer_id);
            }
        }
        response.next = Some(header.next_offset().unsigned_abs());
    }
    Ok(response)
}

impl World {
    /// Reads some records and an offset, and sometimes deletes records of the last partition.
    pub(in crate::nodes) fn consume_committed(&mut self) -> Result<(), Broken> {
        self.within(100, Event::ConsumeCommitted);
        self.transactions.identities.check()?;
        let (id, partition) = (
            self.random.pick(&self.ids),
            self.random.pick(&[0, OUTPUT_PARTITIONS - 1]),
        );
        let (back, max_bytes) = (
            self.random.pick(&[4, 20, 1_000]),
            self.random.pick(&[100, 600, 5_000]),
        );
        let back = self.random.below(back);
        if let Some(group) = self.group_of(OUTPUTS, partition)
            && let Some(replica) = self.replica(id, group)
        {
            let offset = replica
                .high_watermark()
                .get()
                .saturating_sub(back)
                .max(replica.start_offset().get())
                .max(self.known_start(group));
            let response = fetch(replica, offset, max_bytes, &|plan| {
                self.fill_from_tier(plan)
            });
            let response = self
                .unless_suspect(id, group, response)?
                .unwrap_or_default();
            self.counts.abort_searches += u64::from(response.is_searched);
            self.counts.aborted_reads +=
                response.records.iter().filter(|it| it.is_aborted).count() as u64;
            checker::fetched(&mut self.transactions.attempts, &response.records)
                .map_err(|it| format!("node {id}: {it}"))?;
            if partition > 0 && !self.is_calm() && self.random.per_mille(20) {
                self.queues.trim_requested(OUTPUTS, partition, offset);
                self.allow_trim(group, offset);
                let to = TrimTo::Offset(Offset(offset));
                self.running(id).inputs.push(Input::Trim {
                    group,
                    to,
                    reply: None,
                });
            }
        }
        let newest = self.transactions.attempts.len();
        match newest.checked_sub(1 + self.random.pick(&[0, 1, 2, 3, 5, 8, 13])) {
            Some(attempt) => self.read_offset(attempt),
            None => Ok(()),
        }
    }

    fn read_offset(&mut self, attempt: usize) -> Result<(), Broken> {
        let Some((id, group, (_, _, term))) = self.connect(GROUPS_TOPIC, 0) else {
            return Ok(());
        };
        self.read_offset_at(id, group, attempt, term)
    }

    fn read_offset_at(
        &mut self,
        id: NodeId,
        group: GroupId,
        attempt: usize,
        term: u32,
    ) -> Result<(), Broken> {
        let request = Request::FetchStable {
            keys: Some(vec![offset_key(attempt)]),
        };
        let reply = GroupReply::Transaction(Caller::Consumer { attempt, term });
        self.coordinate(id, group, |it, now, out| {
            it.handle(GROUP, request, reply, now, out);
        })
    }

    pub(super) fn check_offset(
        &mut self,
        number: usize,
        term: u32,
        answer: &Answer,
    ) -> Result<(), Broken> {
        let attempt = &mut self.transactions.attempts[number];
        match answer {
            Answer::Fetch(Ok(found)) => {
                let is_there = found.iter().any(|(_, it)| it.is_some());
                // A replaced coordinator may be stale, as a replaced leader may.
                if is_there
                    || attempt
                        .offset_term
                        .is_some_and(|acknowledged| acknowledged <= term)
                {
                    attempt.offset_read(is_there);
                }
                self.counts.stable_offsets += 1;
            }
            Answer::Unstable { .. } => self.counts.unstable_offsets += 1,
            _ => {}
        }
        attempt.check(number)
    }

    /// Returns the reason unless every transaction has ended everywhere.
    pub(in crate::nodes) fn open_transaction(&self) -> Option<String> {
        let groups = (0..OUTPUT_PARTITIONS).filter_map(|it| self.group_of(OUTPUTS, it));
        let mut replicas = groups.flat_map(|group| {
            self.ids
                .iter()
                .filter_map(move |id| self.replica(*id, group))
        });
        if let Some(it) = replicas.find(|it| {
            it.open_transactions().next().is_some() || it.last_stable_offset() < it.high_watermark()
        }) {
            return Some(format!(
                "a transaction is open in group {}: {:?}",
                it.group(),
                it.open_transactions().next()
            ));
        }
        let mut of_groups = self
            .ids
            .iter()
            .filter_map(|id| self.engine(*id))
            .flat_map(|it| it.coordinators.values());
        if of_groups.any(|it| it.is_active() && it.has_pending_offsets()) {
            return Some("a transaction is open in a consumer group".to_owned());
        }
        let coordinators = self
            .ids
            .iter()
            .filter_map(|id| self.engine(*id)?.transactions.as_ref());
        let is_open = |it: StateName| {
            matches!(
                it,
                StateName::Ongoing | StateName::PrepareAbort | StateName::PrepareCommit
            )
        };
        let mut open =
            coordinators.flat_map(|(_, it)| it.list(|it| is_open(it.state)).unwrap_or_default());
        open.next()
            .map(|it| format!("a transaction is open: {it:?}"))
    }

    /// Reads all offsets, and every replica from its start.
    pub(in crate::nodes) fn check_transactions(&mut self) -> Result<(), Broken> {
        let Some(group) = self
            .group_of(GROUPS_TOPIC, 0)
            .filter(|_| !self.transactions.attempts.is_empty())
        else {
            return Ok(());
        };
        let unstable = self.counts.unstable_offsets;
        for (id, attempt) in self
            .ids
            .clone()
            .into_iter()
            .flat_map(|id| std::iter::repeat(id).zip(0..self.transactions.attempts.len()))
            .collect::<Vec<_>>()
        {
            if self.replica(id, group).is_some() {
                self.read_offset_at(id, group, attempt, u32::MAX)?;
            }
        }
        if self.counts.unstable_offsets > unstable {
            return Err("a transaction is open in a consumer group".to_owned());
        }
        let mut all = Vec::new();
        for (partition, id) in
            (0..OUTPUT_PARTITIONS).flat_map(|it| self.ids.iter().map(move |id| (it, *id)))
        {
            let replica = self
                .group_of(OUTPUTS, partition)
                .and_then(|group| self.replica(id, group));
            all.extend(
                replica
                    .map(|it| {
                        let records = read_all(it, 700, &|plan| self.fill_from_tier(plan))?;
                        Ok::<_, Broken>((partition, it.start_offset().get(), records))
                    })
                    .transpose()?,
            );
        }
        let attempts = &mut self.transactions.attempts;
        all.iter()
            .try_for_each(|(.., records)| checker::fetched(attempts, records))?;
        (0..)
            .zip(&*attempts)
            .try_for_each(|(number, it)| it.check(number))?;
        all.iter().try_for_each(|(partition, start, records)| {
            checker::complete(attempts, *partition, *start, records)
        })
    }
}

/// The values that a consumer with `read_committed` gets, by offset.
pub(in crate::nodes) fn committed_values(
    replica: &Replica<Disk>,
    fill: Fill<'_>,
) -> Result<BTreeMap<u64, String>, Broken> {
    let committed = read_all(replica, 1 << 20, fill)?
        .into_iter()
        .filter(|it| !it.is_aborted);
    Ok(committed.map(|it| (it.offset, it.value)).collect())
}

fn read_all(
    replica: &Replica<Disk>,
    fetch_bytes: u64,
    fill: Fill<'_>,
) -> Result<Vec<Fetched>, Broken> {
    let (mut records, mut next) = (Vec::new(), Some(replica.start_offset().get()));
    while let Some(offset) = next {
        let response = fetch(replica, offset, fetch_bytes, fill)?;
        records.extend(response.records);
        next = response.next;
    }
    Ok(records)
}
