//! Reads the committed batches of a log from a restore point.

use crate::error::BackupError;
use crate::history::download::Download;
use crate::history::folder::History;
use crate::history::points::{Point, Selection};
use crate::history::replay::Replay;
use crate::node::agent::Agent;
use laminarmq_replica::import::{ImportedBatch, InvalidSource, Pass, SourceLog};
use laminarmq_replica::{GroupId, LogIndex, Offset, Payload};
use laminarmq_types::transactions::{SavedDecisions, Transaction};
use std::collections::{BTreeMap, VecDeque};

/// It keeps about one run of the partition that was read last, and serves one point.
#[derive(Default)]
pub(super) struct SavedLog {
    /// The partition and the offset with which the next read is expected.
    next: Option<(GroupId, Offset)>,
    batches: VecDeque<ImportedBatch>,
    /// See [`SourceLog::bookmark`].
    bookmark: LogIndex,
    /// They are loaded once a log lacks the marker of a transaction.
    decisions: Option<Vec<Box<dyn SavedDecisions>>>,
}

impl SavedLog {
    /// Returns the batches for a block from this offset on, or none at the end of the log.
    pub(super) async fn read(
        &mut self,
        agent: &Agent,
        history: &History,
        point: &Point,
        group: GroupId,
        offset: Offset,
    ) -> Result<Vec<Payload>, BackupError> {
        if self.next.take() != Some((group, offset)) {
            self.batches.clear();
            self.bookmark = LogIndex::default();
        }
        if self.batches.is_empty() {
            let downloaded = self.download(agent, history, point, group, offset).await;
            // The next download meets the error again.
            if self.batches.is_empty() {
                downloaded?;
            }
        }
        let mut bytes = 0;
        let mut block = Vec::new();
        while bytes < agent.config.tier_block_bytes()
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
        agent: &Agent,
        history: &History,
        point: &Point,
        group: GroupId,
        offset: Offset,
    ) -> Result<(), BackupError> {
        let invalid = |error: InvalidSource| point.inconsistent(error);
        let max_bytes = agent.config.block_bytes;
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
            if source.has_open_transactions() && self.decisions.is_none() {
                self.decisions = Some(load_decisions(agent, history, point).await?);
            }
            let is_committed = |open: &Transaction| {
                let mut of_points = self.decisions.iter().flatten();
                of_points.any(|decisions| decisions.is_committed(open.into()))
            };
            if let Pass::Last(..) = source.end_pass(is_committed).map_err(invalid)? {
                return Ok(());
            }
        }
    }
}

/// A partial point has newer coordinators than logs, and a coordinator forgets old outcomes. So the last complete point is asked too.
async fn load_decisions(
    agent: &Agent,
    history: &History,
    point: &Point,
) -> Result<Vec<Box<dyn SavedDecisions>>, BackupError> {
    let complete = if point.summary.is_complete() {
        None
    } else {
        let newest = Some(point.summary.number);
        match history.search(Selection::default(), newest).await {
            Ok((_, complete)) => Some(complete),
            Err(error @ BackupError::Store(_)) => return Err(error),
            // There is none, or it is damaged.
            Err(_) => None,
        }
    };
    let mut of_points = Vec::new();
    for point in complete.iter().chain([point]) {
        let replay = Replay {
            history,
            point,
            memory: agent.config.block_bytes,
        };
        let mut decisions = agent.host.new_decisions();
        match replay.decisions(&mut *decisions).await {
            Ok(()) => of_points.push(decisions),
            Err(error @ BackupError::Store(_)) => return Err(error),
            Err(error) => tracing::warn!(
                point = point.summary.number,
                %error,
                "cannot read the outcomes of transactions from a restore point, so a lost partition may not get back its last ones"
            ),
        }
    }
    Ok(of_points)
}
