//! Reads the batches of a log from a restore point. Those of a transaction count only if the log has its commit marker.

use crate::error::BackupError;
use crate::history::download::Download;
use crate::history::folder::History;
use crate::history::points::Point;
use crate::node::host::Config;
use laminarmq_replica::import::{ImportedBatch, InvalidSource, Pass, SourceLog};
use laminarmq_replica::{GroupId, LogIndex, Offset, Payload};
use std::collections::{BTreeMap, VecDeque};

/// It keeps about one run of the partition that was read last, and serves one point.
#[derive(Default)]
pub(super) struct SavedLog {
    /// The partition and the offset with which the next read is expected.
    next: Option<(GroupId, Offset)>,
    batches: VecDeque<ImportedBatch>,
    /// See [`SourceLog::bookmark`].
    bookmark: LogIndex,
}

impl SavedLog {
    /// Returns the batches for a block from this offset on, or none at the end of the log.
    pub(super) async fn read(
        &mut self,
        history: &History,
        point: &Point,
        group: GroupId,
        offset: Offset,
        config: &Config,
    ) -> Result<Vec<Payload>, BackupError> {
        if self.next.take() != Some((group, offset)) {
            *self = Self::default();
        }
        if self.batches.is_empty() {
            let downloaded = self
                .download(history, point, group, offset, config.block_bytes)
                .await;
            // The next download meets the error again.
            if self.batches.is_empty() {
                downloaded?;
            }
        }
        let mut bytes = 0;
        let mut block = Vec::new();
        while bytes < config.tier_block_bytes()
            && let Some(batch) = self.batches.pop_front()
        {
            bytes += batch.size();
            self.next = Some((group, batch.offsets().end));
            block.push(batch.into_payload());
        }
        Ok(block)
    }

    async fn download(
        &mut self,
        history: &History,
        point: &Point,
        group: GroupId,
        offset: Offset,
        max_bytes: usize,
    ) -> Result<(), BackupError> {
        let invalid = |error: InvalidSource| BackupError::Inconsistent {
            point: point.summary.number,
            reason: error.to_string(),
        };
        // After a trim, the first batch may begin before the offset.
        let mut source = SourceLog::new(Offset(0), self.bookmark);
        let mut bytes = 0;
        loop {
            let start = BTreeMap::from([(group, source.bookmark())]);
            let mut download = Download::new(history, point, &start, max_bytes);
            while let Some((_, entries)) = download.next().await? {
                for entry in entries {
                    let batch = source.read(&entry.record).map_err(invalid)?;
                    let batch = batch.filter(|batch| batch.offsets().end > offset);
                    bytes += batch.as_ref().map_or(0, ImportedBatch::size);
                    self.batches.extend(batch);
                    self.bookmark = source.bookmark();
                    if bytes >= max_bytes {
                        return Ok(());
                    }
                }
            }
            // The rest of an open transaction is lost.
            if let Pass::Last(_) = source.end_pass(|_| false).map_err(invalid)? {
                return Ok(());
            }
        }
    }
}
