//! Finds the numbers that clients may know from after a point: from the same cluster, or from an earlier restore of it.

use super::replay;
use laminarmq_backup::{BackupError, Bucket, Catalog, History};
use laminarmq_replica::{Offset, Term};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct UsedNumbers {
    pub(super) term: Term,
    pub(super) next_producer_id: u64,
    pub(super) last_schema_id: Option<u32>,
    /// By topic and partition. Consumers store their checkpoints by name, so a recreated topic counts too.
    ends: BTreeMap<String, BTreeMap<u32, Offset>>,
}

impl UsedNumbers {
    /// Reads the newest point of each history. One that is damaged must not prevent the restore of another, so it gets only a note.
    pub(super) async fn read(
        bucket: &Bucket,
        notes: &mut Vec<String>,
    ) -> Result<Self, BackupError> {
        let mut used = Self::default();
        for history in bucket.histories().await? {
            if let Err(error) = used.add_newest(&history).await {
                notes.push(format!(
                    "cannot read the newest point of history {}, so its ids and offsets are skipped only by a margin ({error})",
                    history.id
                ));
            }
        }
        Ok(used)
    }

    async fn add_newest(&mut self, history: &History) -> Result<(), BackupError> {
        let Some((number, _)) = history.list().await?.points.pop_last() else {
            return Ok(());
        };
        let point = history.load(number).await?;
        self.add_logs(&point.catalog);
        let next_producer_id = replay::metadata(history, &point).await?.next_producer_id();
        self.next_producer_id = self.next_producer_id.max(next_producer_id);
        self.last_schema_id = self
            .last_schema_id
            .max(replay::last_schema_id(history, &point).await?);
        Ok(())
    }

    pub(super) fn add_logs(&mut self, catalog: &Catalog) {
        let terms = catalog.logs.values().map(|log| log.head.end.prev_term);
        self.term = terms.fold(self.term, Term::max);
        for (name, topic) in &catalog.topics {
            let ends = self.ends.entry(name.clone()).or_default();
            for (partition, group) in (0..).zip(&topic.groups) {
                if let Some(log) = catalog.logs.get(group) {
                    let end = ends.entry(partition).or_insert(Offset(0));
                    *end = log.head.end.offset.max(*end);
                }
            }
        }
    }

    pub(super) fn end_offset(&self, topic: &str, partition: u32) -> Offset {
        let end = self.ends.get(topic).and_then(|it| it.get(&partition));
        end.copied().unwrap_or(Offset(0))
    }
}
