//! A partition that this node leads and fills. After an error, drop it: only its log says what was appended.

use crate::NodeContext;
use crate::topic_restore::limits::{APPEND_BATCHES, APPEND_BYTES};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::routing::ShardInput;
use laminarmq_broker_node::disk::budget::Urgency;
use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use laminarmq_replica::import::{Import, ImportPosition, ImportStep, ImportedBatch};
use laminarmq_replica::{GroupId, LogIndex, Offset, TrimTo};
use laminarmq_shard::{Ack, Input};
use laminarmq_types::ShardError;
use tokio::sync::oneshot;
use tokio::time::timeout;

pub(super) struct Target<'a> {
    pub(super) node: &'a NodeContext,
    group: GroupId,
    at: ImportPosition,
    /// The start of the old log without its tier, until the new one is trimmed to it.
    start: Option<Offset>,
    pending: Vec<ImportedBatch>,
    pending_bytes: usize,
}

impl<'a> Target<'a> {
    pub(super) fn new(
        node: &'a NodeContext,
        group: GroupId,
        at: ImportPosition,
        start: Offset,
    ) -> Self {
        Self {
            node,
            group,
            at,
            start: Some(start),
            pending: Vec::new(),
            pending_bytes: 0,
        }
    }

    fn end(&self) -> Offset {
        self.pending
            .last()
            .map_or(self.at.end, |it| it.offsets().end)
    }

    /// The batch must not begin before the end.
    pub(super) async fn add(
        &mut self,
        batch: ImportedBatch,
        bookmark: LogIndex,
    ) -> Result<(), ShardError> {
        self.skip_to(batch.offsets().start, bookmark).await?;
        self.push(batch, bookmark).await
    }

    pub(super) async fn skip_to(
        &mut self,
        offset: Offset,
        bookmark: LogIndex,
    ) -> Result<(), ShardError> {
        while let Some(gap) = ImportedBatch::gap(self.end()..offset) {
            self.push(gap, bookmark).await?;
        }
        Ok(())
    }

    async fn push(&mut self, batch: ImportedBatch, bookmark: LogIndex) -> Result<(), ShardError> {
        self.pending_bytes += batch.size();
        self.pending.push(batch);
        if self.pending_bytes >= APPEND_BYTES || self.pending.len() >= APPEND_BATCHES {
            self.flush(bookmark).await?;
        }
        Ok(())
    }

    pub(super) async fn flush(&mut self, bookmark: LogIndex) -> Result<(), ShardError> {
        let end = self.end();
        if !self.pending.is_empty() {
            let budget = &self.node.disk.budget;
            let began = budget.now();
            let batches = std::mem::take(&mut self.pending);
            self.commit(ImportStep::Batches(batches, bookmark)).await?;
            self.at.end = end;
            self.pending_bytes = 0;
            // An operator waits for it.
            pause(budget.charge(began, Urgency::Behind)).await;
        }
        if let Some(to) = self
            .start
            .take_if(|start| *start <= end)
            .map(TrimTo::Offset)
        {
            let group = self.group;
            self.ask(|reply| Input::Trim { group, to, reply }).await?;
        }
        Ok(())
    }

    pub(super) async fn commit(&self, step: ImportStep) -> Result<(), ShardError> {
        let import = Box::new(Import { at: self.at, step });
        let ack = Ack::Quorum { min_in_sync: 1 };
        self.ask(|reply| Input::Import(self.group, import, ack, reply.into()))
            .await
            .map(drop)
    }

    async fn ask<T>(
        &self,
        input: impl FnOnce(oneshot::Sender<Result<T, ShardError>>) -> ShardInput,
    ) -> Result<T, ShardError> {
        let router = &self.node.router;
        let shard = router.shard_of(self.group).ok_or(ShardError::NoPartition)?;
        let (reply, result) = oneshot::channel();
        router.send(shard, input(reply)).await?;
        let result = timeout(RESPONSE_WAIT_MAX, result)
            .await
            .map_err(|_| ShardError::Unconfirmed)?;
        result.unwrap_or(Err(ShardError::Closing))
    }
}
