//! Writes the runs and packs of one upload, several at a time. A failed write does not undo the others.

use super::agent::Agent;
use super::pace::{Pace, Window};
use crate::error::BackupError;
use crate::format::catalog::{Pack, PackedBlock, Run};
use crate::format::document;
use crate::format::entries::Span;
use crate::format::names::ObjectId;
use crate::history::folder::History;
use crate::limits::{OBJECT_BYTES_MAX, PACK_BLOCKS_MAX, RETRY_PAUSE, SMALL_WRITES_MAX};
use crate::store::StoreError;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use laminarmq_replica::GroupId;
use std::collections::BTreeSet;
use std::time::Duration;

/// A write that follows a run is repeated for at least this long.
const PATIENCE_MIN: Duration = Duration::from_secs(2);

pub(crate) struct Objects<'a> {
    agent: &'a Agent,
    history: &'a History,
    point: u64,
    pace: &'a mut Pace,
    /// It limits only the runs of tiers.
    window: Window,
    writes: FuturesUnordered<BoxFuture<'a, EndedWrite>>,
    bytes_in_flight: usize,
    /// The buffers of written objects. The page faults of a new one take longer than its encryption.
    spare_buffers: Vec<Vec<u8>>,
    open: Option<OpenPack>,
    /// Each with the logs whose blocks in it count.
    packs: Vec<(Pack, BTreeSet<GroupId>)>,
    /// The monotonic time at which the first run was added.
    first_run_at: Option<Duration>,
    stored: Stored,
}

/// The result of all writes.
#[derive(Default)]
pub(crate) struct Stored {
    pub(super) packs: Vec<Pack>,
    pub(super) failed_objects: BTreeSet<ObjectId>,
    /// The logs with a block in a pack that has failed. None of their blocks count.
    pub(super) failed_tails: BTreeSet<GroupId>,
    /// That of the first failed write.
    pub(crate) error: Option<BackupError>,
}

struct OpenPack {
    id: ObjectId,
    content: Vec<u8>,
    blocks: Vec<PackedBlock>,
}

struct EndedWrite {
    id: ObjectId,
    bytes: usize,
    /// That of its last attempt.
    time: Duration,
    result: Result<Bytes, BackupError>,
}

impl<'a> Objects<'a> {
    pub(crate) fn new(
        agent: &'a Agent,
        history: &'a History,
        point: u64,
        pace: &'a mut Pace,
    ) -> Self {
        Self {
            agent,
            history,
            point,
            pace,
            window: Window::new(),
            writes: FuturesUnordered::new(),
            bytes_in_flight: 0,
            spare_buffers: Vec::new(),
            open: None,
            packs: Vec::new(),
            first_run_at: None,
            stored: Stored::default(),
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.stored.error.is_some()
    }

    /// The size for the next block.
    pub(crate) fn block_bytes(&self) -> usize {
        self.pace.block_bytes()
    }

    pub(super) async fn add_run(&mut self, span: Span, mut block: Vec<u8>) -> Run {
        // The pack has the metadata. Without that, no point could use the runs that arrive before a failure.
        if self.first_run_at.is_none() {
            self.close_pack().await;
        }
        let id = self.new_id();
        let path = self.history.id.data(id);
        self.history.seal(&path, &mut block, 0);
        let bytes = length(&block);
        self.write(id, path, block, Pace::writes).await;
        self.first_run_at.get_or_insert(self.agent.host.now().mono);
        Run { id, bytes, span }
    }

    pub(super) async fn add_to_pack(&mut self, group: GroupId, span: Span, block: &[u8]) {
        let is_full = |pack: &OpenPack| {
            pack.content.len() + block.len() > self.block_bytes()
                || pack.blocks.len() >= PACK_BLOCKS_MAX
        };
        if self.open.as_ref().is_some_and(is_full) {
            self.close_pack().await;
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
    }

    /// Withdraws the blocks of a log from the packs.
    pub(super) fn withdraw(&mut self, group: GroupId) {
        if let Some(pack) = &mut self.open {
            pack.blocks.retain(|block| block.group != group);
        }
        for (pack, groups) in &mut self.packs {
            pack.void.extend(groups.take(&group));
        }
    }

    /// Waits for the writes in progress, and returns the objects that have failed so far.
    pub(crate) async fn drain(&mut self) -> &BTreeSet<ObjectId> {
        while let Some(ended) = self.writes.next().await {
            self.record(ended);
        }
        &self.stored.failed_objects
    }

    /// Returns once all writes have ended.
    pub(crate) async fn finish(mut self) -> Stored {
        self.close_pack().await;
        self.drain().await;
        let mut stored = self.stored;
        let failed = self
            .packs
            .extract_if(.., |(pack, _)| stored.failed_objects.contains(&pack.id));
        stored.failed_tails = failed.flat_map(|(_, groups)| groups).collect();
        for (mut pack, groups) in self.packs {
            pack.void.extend(groups.intersection(&stored.failed_tails));
            stored.packs.push(pack);
        }
        stored
    }

    async fn close_pack(&mut self) {
        let Some(OpenPack {
            id,
            mut content,
            blocks,
        }) = self.open.take()
        else {
            return;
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
            .push((pack, blocks.iter().map(|block| block.group).collect()));
        self.write(id, self.history.id.data(id), content, Pace::writes)
            .await;
    }

    pub(crate) fn tier_run_bytes(&self) -> usize {
        self.pace.tier_run_bytes().min(self.window.bytes())
    }

    /// Waits until the link has room for a run of this size. Returns whether an earlier write had to end for that.
    pub(crate) async fn await_room_for_tier_run(&mut self, bytes: usize) -> bool {
        let mut has_waited = false;
        while !self.has_room_for_tier_run(bytes)
            && let Some(ended) = self.writes.next().await
        {
            self.record(ended);
            has_waited = true;
        }
        has_waited
    }

    fn has_room_for_tier_run(&self, bytes: usize) -> bool {
        let writes_max = self.pace.tier_writes();
        let has_place = self.writes.len() < writes_max
            && self.bytes_in_flight + bytes <= writes_max * self.pace.tier_run_bytes();
        let fits_window = self.bytes_in_flight + bytes <= self.window.bytes();
        fits_window && (has_place || self.has_place_for_small(bytes))
    }

    /// Call it after [`Self::await_room_for_tier_run`].
    pub(crate) async fn add_tier_run(&mut self, id: ObjectId, path: String, sealed: Vec<u8>) {
        self.write(id, path, sealed, Pace::tier_writes).await;
    }

    /// Begins to write a sealed object, once fewer than `writes_max` are in progress.
    async fn write(
        &mut self,
        id: ObjectId,
        path: String,
        object: Vec<u8>,
        writes_max: fn(&Pace) -> usize,
    ) {
        while self.writes.len() >= writes_max(self.pace)
            && !self.has_place_for_small(object.len())
            && let Some(ended) = self.writes.next().await
        {
            self.record(ended);
        }
        // Each further write could wait for its own timeouts.
        if self.has_failed() {
            self.stored.failed_objects.insert(id);
            return;
        }
        self.bytes_in_flight += object.len();
        let object = Bytes::from(object);
        let patience = self.patience();
        let writing = create(self.agent, self.history, id, path, object, patience);
        self.writes.push(writing.boxed());
        // This also starts the new write.
        while let Some(Some(ended)) = self.writes.next().now_or_never() {
            self.record(ended);
        }
        // One more is for the block that is filled next.
        self.spare_buffers
            .truncate((self.agent.config.concurrent_writes + 1).saturating_sub(self.writes.len()));
    }

    /// Small objects wait for the latency of the store, not for the link.
    fn has_place_for_small(&self, bytes: usize) -> bool {
        self.writes.len() < SMALL_WRITES_MAX
            && self.bytes_in_flight + bytes <= self.pace.tier_run_bytes() / 2
    }

    /// For how long a failed write is repeated. A compacted log must arrive as a whole, so the wait may be as long as the work at stake.
    fn patience(&self) -> Duration {
        let worked = self
            .first_run_at
            .map(|began| self.agent.host.now().mono.saturating_sub(began));
        worked.map_or(Duration::ZERO, |worked| {
            self.agent.config.upload_time.min(worked + PATIENCE_MIN)
        })
    }

    fn record(
        &mut self,
        EndedWrite {
            id,
            bytes,
            time,
            result,
        }: EndedWrite,
    ) {
        self.bytes_in_flight -= bytes;
        match result {
            Ok(object) => {
                self.pace.succeeded(bytes, time);
                self.window.succeeded(bytes, time);
                if bytes <= OBJECT_BYTES_MAX
                    && let Ok(mut buffer) = object.try_into_mut()
                {
                    buffer.clear();
                    self.spare_buffers.push(buffer.into());
                }
            }
            Err(error) => {
                if !is_store_full(&error) {
                    self.pace.failed(bytes, time);
                }
                self.stored.failed_objects.insert(id);
                self.stored.error.get_or_insert(error);
            }
        }
    }

    /// An empty buffer for the next block.
    pub(crate) fn take_buffer(&mut self) -> Vec<u8> {
        self.spare_buffers.pop().unwrap_or_default()
    }

    pub(crate) fn history(&self) -> &History {
        self.history
    }

    pub(crate) fn new_id(&self) -> ObjectId {
        ObjectId {
            point: self.point,
            random: self.agent.host.random(),
        }
    }
}

/// Repeats a failed write for up to `patience`. The name is random, so an object that exists is from an earlier attempt.
async fn create(
    agent: &Agent,
    history: &History,
    id: ObjectId,
    path: String,
    object: Bytes,
    patience: Duration,
) -> EndedWrite {
    let host = &agent.host;
    let bytes = object.len();
    let deadline = host.now().mono + patience;
    let mut pause = RETRY_PAUSE;
    loop {
        let began = host.now().mono;
        let created = history.create_sealed(&path, object.clone()).await;
        let now = host.now().mono;
        if created.as_ref().map_or_else(is_store_full, |_| true) || now + pause > deadline {
            return EndedWrite {
                id,
                bytes,
                time: now.saturating_sub(began),
                result: created.map(|_| object),
            };
        }
        host.sleep(pause).await;
        pause *= 2;
    }
}

pub(super) fn is_store_full(error: &BackupError) -> bool {
    matches!(error, BackupError::Store(StoreError::Full(_)))
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("objects are limited")
}
