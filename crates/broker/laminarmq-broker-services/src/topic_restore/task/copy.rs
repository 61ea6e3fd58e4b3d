//! Copies partitions from a restore point, with shared downloads.

use super::target::Target;
use super::{ledgers, schedules};
use crate::NodeContext;
use crate::topic_restore::{Archive, RestoreError};
use laminarmq_backup::Entry;
use laminarmq_metadata::TopicImage;
use laminarmq_replica::import::{ImportState, ImportStep, InvalidSource, Pass, SourceLog};
use laminarmq_replica::{LogIndex, Offset};
use laminarmq_types::ShardError;
use laminarmq_types::transactions::SavedDecisions;
use std::collections::BTreeMap;
use std::sync::Arc;

struct PartitionCopy<'a> {
    archive: &'a Archive,
    number: usize,
    /// That of the old log.
    end: Offset,
    source: SourceLog,
    target: Target<'a>,
}

/// Leaves out the partitions that this node does not lead in full.
pub(super) async fn partitions(
    node: &NodeContext,
    topic: &TopicImage,
    archive: &Archive,
    numbers: &[usize],
) -> Result<(), RestoreError> {
    let mark_copied = |number| {
        node.topic_restores
            .with(topic.topic.id, |state| state.copied.insert(number));
    };
    if numbers.contains(&schedules::PARTITION_NUMBER) {
        schedules::restore(node, archive, topic).await?;
    }
    let mut copies = BTreeMap::new();
    for &number in numbers {
        let group = topic.topic.partitions[number].group;
        let old = archive
            .log(number)
            .map(|it| it.head)
            .filter(|it| it.end.offset > Offset(0));
        match (old, node.describe_replica(group).await?.import) {
            (None, _) | (_, Some(ImportState::Finished)) => mark_copied(number),
            (Some(old), Some(ImportState::Open(at, bookmark))) => {
                let mut copy = PartitionCopy {
                    archive,
                    number,
                    end: old.end.offset,
                    source: SourceLog::new(at.end, bookmark),
                    target: Target::new(node, group, at, old.start.offset),
                };
                if let Some(tier) = archive.tier(number) {
                    // No local batch may span the end of the tier.
                    copy.target.skip_to(tier.end, bookmark).await?;
                }
                copies.insert(archive.partitions()[number], copy);
            }
            (_, None) => {}
        }
    }
    while !copies.is_empty() {
        let firsts = BTreeMap::from_iter(
            copies
                .iter()
                .map(|(group, it)| (*group, it.source.bookmark())),
        );
        let mut download = archive.download(&firsts);
        while let Some((group, entries)) = download.next().await? {
            copies
                .get_mut(&group)
                .expect("it was requested")
                .append(entries)
                .await?;
        }
        for (group, mut copy) in std::mem::take(&mut copies) {
            let Pass::Last(old, ids, positions) = copy.end_pass().await? else {
                copies.insert(group, copy);
                continue;
            };
            (copy.target.skip_to(copy.end, copy.source.bookmark())).await?;
            copy.target.flush(copy.source.bookmark()).await?;
            ledgers::restore(archive, group, old, topic, &copy.target).await?;
            ledgers::restore_ids(&ids, &copy.target).await?;
            schedules::restore_positions(&positions, &copy.target).await?;
            copy.finish().await?;
            mark_copied(copy.number);
        }
    }
    Ok(())
}

impl PartitionCopy<'_> {
    async fn append(&mut self, entries: Vec<Entry>) -> Result<(), RestoreError> {
        for Entry { record, .. } in entries {
            let read = self.source.read(&record);
            let Some(batch) = read.map_err(|error| self.archive.inconsistent(error))? else {
                continue;
            };
            if batch.offsets().end > self.end {
                return Err(self
                    .archive
                    .inconsistent(InvalidSource(LogIndex(record.index))));
            }
            self.target.add(batch, self.source.bookmark()).await?;
        }
        Ok(self.target.flush(self.source.bookmark()).await?)
    }

    async fn finish(&self) -> Result<(), ShardError> {
        if let Some(tier) = self.archive.tier(self.number) {
            (self.target.commit(ImportStep::Tier(Arc::clone(tier)))).await?;
        }
        self.target.commit(ImportStep::Finish).await
    }

    async fn end_pass(&mut self) -> Result<Pass, RestoreError> {
        let decisions = if self.source.has_open_transactions() {
            Some(self.archive.decisions().await?)
        } else {
            None
        };
        let pass = self.source.end_pass(|open| {
            decisions.is_some_and(|decisions| decisions.is_committed(open.into()))
        });
        pass.map_err(|error| self.archive.inconsistent(error))
    }
}
