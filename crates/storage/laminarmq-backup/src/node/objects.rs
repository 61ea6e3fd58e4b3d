//! Writes the runs and packs of one upload, several at a time.

use super::agent::Agent;
use crate::error::BackupError;
use crate::format::catalog::{Pack, PackedBlock, Run};
use crate::format::document;
use crate::format::entries::Span;
use crate::format::names::ObjectId;
use crate::history::folder::History;
use crate::limits::PACK_BLOCKS_MAX;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, TryStreamExt};
use laminarmq_replica::GroupId;

pub(super) struct Objects<'a> {
    agent: &'a Agent,
    history: &'a History,
    point: u64,
    /// Each returns its object.
    writes: FuturesUnordered<BoxFuture<'a, Result<Bytes, BackupError>>>,
    /// The buffers of written objects. The page faults of a new one take longer than its encryption.
    spare_buffers: Vec<Vec<u8>>,
    open: Option<OpenPack>,
    /// Each with the log of its last block.
    packs: Vec<(Pack, Option<GroupId>)>,
}

struct OpenPack {
    id: ObjectId,
    content: Vec<u8>,
    blocks: Vec<PackedBlock>,
}

impl<'a> Objects<'a> {
    pub(super) fn new(agent: &'a Agent, history: &'a History, point: u64) -> Self {
        Self {
            agent,
            history,
            point,
            writes: FuturesUnordered::new(),
            spare_buffers: Vec::new(),
            open: None,
            packs: Vec::new(),
        }
    }

    pub(super) async fn add_run(
        &mut self,
        span: Span,
        mut block: Vec<u8>,
    ) -> Result<Run, BackupError> {
        let id = self.new_id();
        self.history.seal(&self.history.id.data(id), &mut block, 0);
        let bytes = length(&block);
        self.write(id, block).await?;
        Ok(Run { id, bytes, span })
    }

    pub(super) async fn add_to_pack(
        &mut self,
        group: GroupId,
        span: Span,
        block: &[u8],
    ) -> Result<(), BackupError> {
        let is_full = |pack: &OpenPack| {
            pack.content.len() + block.len() > self.agent.config.block_bytes
                || pack.blocks.len() >= PACK_BLOCKS_MAX
        };
        if self.open.as_ref().is_some_and(is_full) {
            self.close_pack().await?;
        }
        let mut pack = self.open.take().unwrap_or_else(|| OpenPack {
            id: self.new_id(),
            content: Vec::new(),
            blocks: Vec::new(),
        });
        let position = length(&pack.content);
        pack.content.extend_from_slice(block);
        self.history.seal(
            &self.history.id.data(pack.id),
            &mut pack.content,
            position as usize,
        );
        let bytes = length(&pack.content) - position;
        pack.blocks.push(PackedBlock {
            group,
            position,
            bytes,
            span,
        });
        self.open = Some(pack);
        Ok(())
    }

    /// Withdraws the blocks of the log that was added last.
    pub(super) fn withdraw(&mut self, group: GroupId) {
        if let Some(pack) = &mut self.open {
            pack.blocks.retain(|block| block.group != group);
        }
        for (pack, last) in &mut self.packs {
            pack.void.extend(last.take_if(|last| *last == group));
        }
    }

    /// Returns once the store has all objects.
    pub(super) async fn finish(mut self) -> Result<Vec<Pack>, BackupError> {
        self.close_pack().await?;
        while self.writes.try_next().await?.is_some() {}
        Ok(self.packs.into_iter().map(|(pack, _)| pack).collect())
    }

    async fn close_pack(&mut self) -> Result<(), BackupError> {
        let Some(OpenPack {
            id,
            mut content,
            blocks,
        }) = self.open.take()
        else {
            return Ok(());
        };
        let index_position = length(&content);
        content.extend(document::encode(&blocks));
        self.history.seal(
            &self.history.id.data(id),
            &mut content,
            index_position as usize,
        );
        let pack = Pack {
            id,
            bytes: length(&content),
            index_position,
            void: Vec::new(),
        };
        self.packs
            .push((pack, blocks.last().map(|block| block.group)));
        self.write(id, content).await
    }

    async fn write(&mut self, id: ObjectId, object: Vec<u8>) -> Result<(), BackupError> {
        let writes_max = self.agent.config.concurrent_writes;
        while self.writes.len() >= writes_max
            && let Some(written) = self.writes.try_next().await?
        {
            self.keep_buffer(written);
        }
        let history = self.history;
        let object = Bytes::from(object);
        // The name is random, so an object that exists is from an earlier attempt.
        let writing = async move {
            history
                .create_sealed(&history.id.data(id), object.clone())
                .await?;
            Ok(object)
        };
        self.writes.push(writing.boxed());
        // This also starts the new write.
        while let Some(Some(written)) = self.writes.try_next().now_or_never().transpose()? {
            self.keep_buffer(written);
        }
        // One more is for the block that is filled next.
        self.spare_buffers
            .truncate(writes_max + 1 - self.writes.len());
        Ok(())
    }

    fn keep_buffer(&mut self, written: Bytes) {
        if let Ok(mut buffer) = written.try_into_mut() {
            buffer.clear();
            self.spare_buffers.push(buffer.into());
        }
    }

    /// An empty buffer for the next block.
    pub(super) fn take_buffer(&mut self) -> Vec<u8> {
        self.spare_buffers.pop().unwrap_or_default()
    }

    fn new_id(&self) -> ObjectId {
        ObjectId {
            point: self.point,
            random: self.agent.host.random(),
        }
    }
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("objects are limited")
}
