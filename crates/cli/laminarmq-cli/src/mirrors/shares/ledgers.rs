//! Copies the ledgers and the ids of partitions.
//!
//! The target is read before the source, and each change names what it replaces. So of two runners, none replaces a newer state.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use laminarmq_control::mirrors::shares::{
    Encoded, LedgerState, ShareChange, ShareState, TimetableSummary,
};
use laminarmq_control::mirrors::{MirrorRequest, MirrorSource, PartitionId, Phase};

use super::{Scope, Starts};
use crate::mirrors::context::{Mirror, Role};
use crate::mirrors::duties::Duty;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::QUERIES_AT_ONCE;
use crate::mirrors::nodes::Nodes;
use crate::mirrors::partition::Partition;
use crate::mirrors::wait::await_records;

/// What this process knows from its last pass, by the id of a topic in the target and the number of a partition.
#[derive(Default)]
pub(super) struct Known(BTreeMap<([u8; 16], i32), Before>);

#[derive(Default, Clone)]
struct Before {
    /// Those of the source and of the target, when they were found to be equal.
    equal: Option<[Version; 2]>,
    /// Those of the source and of the target, in which `lists` holds.
    terms: [u32; 2],
    /// For the index of a timetable in the source, that of its copy.
    lists: BTreeMap<u64, u64>,
    /// The ids of the jobs before this offset are those of the source. The target has taken later ones from their records.
    ids_compared: u64,
    /// Those of the source and of the target, if they differed before the last copy of ids.
    unequal_ids: Option<[IdsVersion; 2]>,
}

/// It changes with the state.
#[derive(Clone, PartialEq, Eq)]
struct Version {
    term: u32,
    ledgers: Vec<u64>,
    ids: IdsVersion,
}

#[derive(Clone, PartialEq, Eq)]
struct IdsVersion {
    count: u64,
    end: u64,
    removals: u64,
}

impl Version {
    fn of(state: &ShareState) -> Self {
        Self {
            term: state.term,
            ledgers: state
                .ledgers
                .values()
                .map(|ledger| ledger.updated)
                .collect(),
            ids: IdsVersion {
                count: state.id_count,
                end: state.ids_end,
                removals: state.id_removals,
            },
        }
    }
}

pub(in crate::mirrors) async fn describe(
    nodes: &Nodes,
    topic: &str,
    partition: PartitionId,
    details_from: Option<u64>,
) -> Result<ShareState, Hold> {
    let request = MirrorRequest::DescribeShares {
        partition,
        details_from,
    };
    nodes
        .call_partition(topic, partition.number, request, &[])
        .await
}

pub(super) async fn follow(
    mirror: &Mirror,
    scope: &Scope<'_>,
    starts: &Starts,
    known: &mut Known,
) -> Result<(), Hold> {
    let key = |partition: &Partition| (partition.topic.target_id, partition.number);
    let topics = scope.topics_of(starts.values());
    let mut partitions = mirror.live_partitions();
    partitions
        .retain(|partition| topics.contains(&partition.topic.name) && !partition.is_finished());
    let keys = BTreeSet::from_iter(partitions.iter().map(|partition| key(partition)));
    known.0.retain(|key, _| keys.contains(key));
    let reads = stream::iter(partitions).map(|partition| {
        let before = known.0.get(&key(&partition)).cloned().unwrap_or_default();
        Reading::of(mirror, partition, before)
    });
    let results: Vec<_> = reads.buffered(QUERIES_AT_ONCE).collect().await;
    let mut failure = results
        .iter()
        .find_map(|result| result.as_ref().err().cloned());
    let readings = Vec::from_iter(results.into_iter().flatten().flatten());
    let groups = readings
        .iter()
        .flat_map(|it| it.source.ledgers.keys().chain(it.target.ledgers.keys()));
    let queues = readings
        .iter()
        .map(|it| &it.partition.topic)
        .filter(|topic| topic.is_queue);
    await_records(
        mirror,
        Duty::Shares,
        BTreeSet::from_iter(groups.chain(queues.map(|topic| &topic.name))),
    )
    .await;
    let writes = stream::iter(readings)
        .map(|mut reading| async move { (reading.write(scope, starts).await, reading) });
    for (result, reading) in writes.buffered(QUERIES_AT_ONCE).collect::<Vec<_>>().await {
        failure = failure.or(result.err());
        known.0.insert(key(&reading.partition), reading.before);
    }
    failure.map_or(Ok(()), Err)
}

/// A partition whose state may differ.
struct Reading<'a> {
    mirror: &'a Mirror,
    partition: Rc<Partition>,
    /// With details.
    source: ShareState,
    target: ShareState,
    before: Before,
}

fn source_id(partition: &Partition) -> PartitionId {
    PartitionId {
        topic_id: partition.topic.source.topic_id,
        number: partition.number,
    }
}

impl<'a> Reading<'a> {
    /// `None`: neither side has changed since they were equal.
    async fn of(
        mirror: &'a Mirror,
        partition: Rc<Partition>,
        mut before: Before,
    ) -> Result<Option<Self>, Hold> {
        let name = &partition.topic.name;
        let target = describe(&mirror.target, name, partition.id(), None).await?;
        if let Some([of_source, of_target]) = &before.equal
            && *of_target == Version::of(&target)
            && *of_source
                == Version::of(&describe(&mirror.source, name, source_id(&partition), None).await?)
        {
            return Ok(None);
        }
        if target.term != before.terms[1] {
            // The target may have been restored.
            before.ids_compared = 0;
        }
        let ids_from = Some(before.ids_compared);
        let source = describe(&mirror.source, name, source_id(&partition), ids_from).await?;
        let terms = [source.term, target.term];
        let indexes = BTreeSet::from_iter(
            source
                .ledgers
                .values()
                .flat_map(|it| &it.timetables)
                .map(|(index, _)| *index),
        );
        before
            .lists
            .retain(|index, _| terms == before.terms && indexes.contains(index));
        (before.terms, before.equal) = (terms, None);
        Ok(Some(Self {
            mirror,
            partition,
            source,
            target,
            before,
        }))
    }

    /// A change that fails does not hold back the others.
    async fn write(&mut self, scope: &Scope<'_>, starts: &Starts) -> Result<(), Hold> {
        let versions = [Version::of(&self.source), Version::of(&self.target)];
        let ids = versions.clone().map(|version| version.ids);
        let mut is_equal = ids[0] == ids[1] && self.before.ids_compared >= self.target.ids_end;
        let mut result = Ok(());
        if !is_equal {
            result = self.write_ids(ids).await;
        }
        let groups = self.source.ledgers.keys().chain(self.target.ledgers.keys());
        let groups = BTreeSet::from_iter(
            groups
                .filter(|group| {
                    scope.follows(
                        starts,
                        group,
                        &self.partition.topic.name,
                        self.partition.number,
                    )
                })
                .cloned(),
        );
        for group in groups {
            let expected = self.target.ledgers.get(&group).map(|ledger| ledger.updated);
            let written = self.write_ledger(group, expected).await;
            is_equal &= written.as_ref().ok() == expected.as_ref();
            result = result.and(written.map(drop));
        }
        // A group may have begun after its start offsets were read.
        let Partition { topic, number, .. } = &*self.partition;
        let mut selected = self
            .source
            .ledgers
            .keys()
            .filter(|group| scope.groups.has(group));
        is_equal &= selected.all(|group| scope.follows(starts, group, &topic.name, *number));
        self.before.equal = (is_equal && result.is_ok()).then_some(versions);
        result
    }

    /// `versions` are those of the source and of the target.
    async fn write_ids(&mut self, versions: [IdsVersion; 2]) -> Result<(), Hold> {
        // A leader of the source that was replaced may lack records that the target has.
        let end = self.target.end.min(self.source.end);
        let change = ShareChange::Ids {
            expected: self.target.ids_end,
            ids: self.source.ids.clone(),
            compared: self.before.ids_compared..end,
        };
        self.send(&change).await?;
        // A copied job can displace the id of a job that was compared before. The next pass then compares all.
        let unequal = (versions[0] != versions[1]).then_some(versions);
        let is_stuck = unequal.is_some() && unequal == self.before.unequal_ids;
        self.before.ids_compared = if is_stuck { 0 } else { end };
        self.before.unequal_ids = unequal;
        Ok(())
    }

    /// Returns the index of the last change of the ledger.
    async fn write_ledger(&mut self, group: String, expected: Option<u64>) -> Result<u64, Hold> {
        let wanted = self.source.ledgers.get(&group).cloned();
        let mut timetables = Vec::new();
        for (index, summary) in wanted.iter().flat_map(|ledger| &ledger.timetables) {
            let copy = self
                .copy_list(*index, summary, self.target.ledgers.get(&group))
                .await?;
            self.before.lists.insert(*index, copy);
            timetables.push((copy, *summary));
        }
        // A target that cannot store the endings finds no difference in them, so they cause no further pass.
        let (jobs, endings) = wanted.map(|ledger| (ledger.jobs, ledger.endings)).unzip();
        self.send(&ShareChange::Ledger {
            group,
            expected,
            jobs,
            endings: endings.unwrap_or_default(),
            timetables,
        })
        .await
    }

    /// Returns the index of an entry of the target whose list ends with the jobs of a timetable.
    async fn copy_list(
        &self,
        index: u64,
        wanted: &TimetableSummary,
        present: Option<&LedgerState>,
    ) -> Result<u64, Hold> {
        let candidates =
            present
                .iter()
                .flat_map(|ledger| &ledger.timetables)
                .filter(|(_, present)| {
                    present.remaining >= wanted.remaining
                        && present.last_due_ms == wanted.last_due_ms
                });
        let candidates = Vec::from_iter(candidates.map(|(copy, _)| *copy));
        if let Some(copy) = self
            .before
            .lists
            .get(&index)
            .filter(|copy| candidates.contains(copy))
        {
            return Ok(*copy);
        }
        let read =
            async |nodes: &Nodes, partition: PartitionId, term, index| -> Result<Encoded, Hold> {
                let remaining = wanted.remaining;
                let request = MirrorRequest::ReadTimetable {
                    partition,
                    term,
                    index,
                    remaining,
                };
                nodes
                    .call_partition(&self.partition.topic.name, partition.number, request, &[])
                    .await
            };
        let list = read(
            &self.mirror.source,
            source_id(&self.partition),
            self.source.term,
            index,
        )
        .await?;
        let taken = BTreeSet::from_iter(self.before.lists.values());
        for copy in candidates.into_iter().filter(|copy| !taken.contains(copy)) {
            if read(
                &self.mirror.target,
                self.partition.id(),
                self.target.term,
                copy,
            )
            .await?
                == list
            {
                return Ok(copy);
            }
        }
        self.send(&ShareChange::Timetable(list)).await
    }

    async fn send(&self, change: &ShareChange) -> Result<u64, Hold> {
        let request = MirrorRequest::WriteShares {
            partition: self.partition.id(),
            source: self.expected_source(),
            term: self.target.term,
        };
        let json = Bytes::from(serde_json::to_vec(change).expect("plain fields always serialise"));
        let Partition { topic, number, .. } = &*self.partition;
        self.mirror
            .target
            .call_partition(&topic.name, *number, request, &[json])
            .await
    }

    fn expected_source(&self) -> MirrorSource {
        self.partition
            .topic
            .source
            .in_phase(match self.mirror.role {
                Role::Runner(_) => Phase::Following,
                Role::Promoter => Phase::Promoting,
            })
    }
}
