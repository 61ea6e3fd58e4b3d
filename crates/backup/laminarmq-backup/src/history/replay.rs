//! Reads the internal logs of a point, from which callers rebuild a state.

use super::download::Download;
use super::folder::History;
use super::points::Point;
use crate::error::BackupError;
use laminarmq::Record;
use laminarmq_replica::{EntryKind, GroupId, LogIndex};
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use laminarmq_types::transactions::SavedDecisions;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub struct Replay<'a> {
    pub history: &'a History,
    pub point: &'a Point,
    /// For one download, in bytes.
    pub memory: usize,
}

impl Replay<'_> {
    /// Passes each entry of one kind to `apply`, with the position of its log in `groups`.
    pub async fn entries(
        self,
        groups: &[GroupId],
        kind: EntryKind,
        mut apply: impl FnMut(u32, Record) -> Result<(), String> + Send,
    ) -> Result<(), BackupError> {
        let logs = BTreeMap::from_iter(groups.iter().map(|group| (*group, LogIndex(0))));
        let positions = BTreeMap::from_iter(groups.iter().copied().zip(0..));
        let mut download = Download::new(self.history, self.point, &logs, self.memory);
        while let Some((group, entries)) = download.next().await? {
            let records = entries.into_iter().map(|entry| entry.record);
            for record in records.filter(|record| record.kind == kind.as_u8()) {
                apply(positions[&group], record).map_err(|why| self.point.inconsistent(why))?;
            }
        }
        Ok(())
    }

    /// Applies the logs of the transaction coordinators.
    pub async fn decisions(self, decisions: &mut dyn SavedDecisions) -> Result<(), BackupError> {
        let coordinators = self.point.catalog.groups_of(TRANSACTIONS_TOPIC);
        let apply = |coordinator, record: Record| decisions.apply(coordinator, &record.value);
        self.entries(coordinators, EntryKind::Command, apply).await
    }
}
