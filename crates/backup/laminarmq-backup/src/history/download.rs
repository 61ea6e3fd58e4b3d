//! Reads the entries of logs at a point: first their runs, then the packs. No object is read twice.

use super::folder::History;
use super::points::Point;
use crate::error::BackupError;
use crate::format::catalog::{Log, Pack, PackedBlock, Run};
use crate::format::document;
use crate::format::entries::{BlockReader, Entry};
use crate::limits::{DOWNLOADS_MAX, SMALL_PACK_BYTES};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use laminarmq_replica::{GroupId, LogIndex};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// The logs, each with its first wanted entry.
type Wanted<'a> = BTreeMap<GroupId, (&'a Log, LogIndex)>;
/// The contents of the wanted blocks of an object.
type Blocks = Result<Vec<(GroupId, Bytes)>, BackupError>;

#[derive(Clone, Copy)]
enum Object<'a> {
    Run(GroupId, &'a Run),
    Pack(&'a Pack),
}

pub struct Download<'a> {
    history: &'a History,
    point: &'a Point,
    wanted: Arc<Wanted<'a>>,
    memory: usize,
    unrequested: VecDeque<Object<'a>>,
    requested: FuturesOrdered<BoxFuture<'a, (Object<'a>, Blocks)>>,
    requested_bytes: usize,
    readers: BTreeMap<GroupId, BlockReader>,
    /// The number of logs that have not reached their ends. Later packs have nothing for the others.
    unfinished_logs: usize,
    ready: BTreeMap<GroupId, Vec<Entry>>,
}

impl Object<'_> {
    fn bytes(self) -> usize {
        match self {
            Self::Run(_, run) => run.bytes as usize,
            Self::Pack(pack) => pack.bytes as usize,
        }
    }
}

impl<'a> Download<'a> {
    /// Reads each log from the given entry on, or from its start if that is later. Logs that the point lacks are left out.
    /// It uses about `memory` bytes, and at least those of one object.
    pub fn new(
        history: &'a History,
        point: &'a Point,
        logs: &BTreeMap<GroupId, LogIndex>,
        memory: usize,
    ) -> Self {
        let wanted = Wanted::from_iter(logs.iter().filter_map(|(group, from)| {
            let log = point.catalog.logs.get(group)?;
            let first = log.head.start.index.max(*from);
            (first < log.head.end.index).then_some((*group, (log, first)))
        }));
        let runs = wanted.iter().flat_map(|(&group, &(log, first))| {
            let needed = log.runs.iter().filter(move |run| run.span.reaches(first));
            needed.map(move |run| Object::Run(group, run))
        });
        let oldest = wanted
            .values()
            .filter_map(|(log, _)| Some(log.head.tail?.point))
            .min();
        let packs = point
            .catalog
            .packs
            .iter()
            .filter(|pack| oldest.is_some_and(|point| point <= pack.id.point));
        Self {
            history,
            point,
            memory,
            unrequested: runs.chain(packs.map(Object::Pack)).collect(),
            requested: FuturesOrdered::new(),
            requested_bytes: 0,
            readers: wanted
                .iter()
                .map(|(group, (_, first))| (*group, BlockReader::new(*first)))
                .collect(),
            unfinished_logs: wanted.len(),
            ready: BTreeMap::new(),
            wanted: Arc::new(wanted),
        }
    }

    /// Returns the next entries of some log, possibly none. `None`: all logs are complete. Do not call it again after an error.
    pub async fn next(&mut self) -> Result<Option<(GroupId, Vec<Entry>)>, BackupError> {
        while self.ready.is_empty() {
            if self.unfinished_logs == 0
                || (self.requested.is_empty() && self.unrequested.is_empty())
            {
                return self.check_ends().map(|()| None);
            }
            self.fill().await?;
        }
        Ok(self.ready.pop_first())
    }

    /// Decodes one run, or several packs, so that the caller changes its log less often.
    async fn fill(&mut self) -> Result<(), BackupError> {
        let mut ready_bytes = 0;
        while ready_bytes <= self.memory / 4 && self.unfinished_logs > 0 {
            self.request(self.memory - ready_bytes);
            let Some((object, blocks)) = self.requested.next().await else {
                break;
            };
            self.requested_bytes -= object.bytes();
            ready_bytes += object.bytes();
            for (group, block) in blocks? {
                self.decode(group, block)?;
            }
            if matches!(object, Object::Run(..)) {
                break;
            }
        }
        Ok(())
    }

    fn decode(&mut self, group: GroupId, block: Bytes) -> Result<(), BackupError> {
        let end = self.wanted[&group].0.head.end.index;
        let reader = self
            .readers
            .get_mut(&group)
            .expect("only wanted blocks are read");
        let was_unfinished = reader.next < end;
        let decoded = reader.read(block, self.ready.entry(group).or_default());
        self.unfinished_logs -= usize::from(was_unfinished && reader.next >= end);
        decoded.ok_or_else(|| self.inconsistent(group))
    }

    fn request(&mut self, memory: usize) {
        while self.requested.len() < DOWNLOADS_MAX {
            let fits = |object: &mut Object<'_>| {
                self.requested.is_empty() || self.requested_bytes + object.bytes() <= memory
            };
            let Some(object) = self.unrequested.pop_front_if(fits) else {
                return;
            };
            let reading = match object {
                Object::Run(group, run) => read_run(self.history, group, run).boxed(),
                Object::Pack(pack) => {
                    read_pack(self.history, pack, Arc::clone(&self.wanted)).boxed()
                }
            };
            self.requested_bytes += object.bytes();
            self.requested
                .push_back(reading.map(move |blocks| (object, blocks)).boxed());
        }
    }

    fn check_ends(&self) -> Result<(), BackupError> {
        let short = self
            .wanted
            .iter()
            .find(|(group, (log, _))| self.readers[group].next != log.head.end.index);
        short.map_or(Ok(()), |(group, _)| Err(self.inconsistent(*group)))
    }

    fn inconsistent(&self, group: GroupId) -> BackupError {
        BackupError::Inconsistent {
            point: self.point.summary.number,
            reason: format!(
                "the log of partition group {group} breaks off at entry {}",
                self.readers[&group].next
            ),
        }
    }
}

async fn read_run(history: &History, group: GroupId, run: &Run) -> Blocks {
    Ok(vec![(
        group,
        history.read(&history.id.data(run.id), 0).await?,
    )])
}

async fn read_pack(history: &History, pack: &Pack, wanted: Arc<Wanted<'_>>) -> Blocks {
    let path = history.id.data(pack.id);
    let altered = || BackupError::Altered(path.clone());
    let whole = if pack.bytes <= SMALL_PACK_BYTES {
        Some(history.read_sealed(&path, 0..u64::MAX).await?)
    } else {
        None
    };
    let index = read_part(
        history,
        &path,
        whole.as_ref(),
        pack.index_position..u32::MAX,
    )
    .await?;
    let index = history.open(&path, index, pack.index_position.into())?;
    let mut blocks: Vec<PackedBlock> = document::decode(&index).ok_or_else(altered)?;
    blocks.retain(|block| {
        let needs_it =
            |(log, first): &(&Log, LogIndex)| log.may_be_in(pack) && block.span.reaches(*first);
        wanted.get(&block.group).is_some_and(needs_it) && !pack.void.contains(&block.group)
    });
    let start = blocks.iter().map(|it| it.position).min().unwrap_or(0);
    let end = blocks
        .iter()
        .map(|it| it.position.saturating_add(it.bytes))
        .max()
        .unwrap_or(0);
    let bytes = read_part(history, &path, whole.as_ref(), start..end).await?;
    let open = |block: &PackedBlock| {
        let first = (block.position - start) as usize;
        let sealed = bytes
            .get(first..first + block.bytes as usize)
            .ok_or_else(altered)?;
        Ok((
            block.group,
            history.open(&path, bytes.slice_ref(sealed), block.position.into())?,
        ))
    };
    blocks.iter().map(open).collect()
}

/// Returns as much of a range as an object has. `whole` is its content, if that was read already.
async fn read_part(
    history: &History,
    path: &str,
    whole: Option<&Bytes>,
    range: Range<u32>,
) -> Result<Bytes, BackupError> {
    let Some(whole) = whole else {
        return history
            .read_sealed(path, range.start.into()..range.end.into())
            .await;
    };
    let within = |position: u32| whole.len().min(position as usize);
    Ok(whole.slice(within(range.start)..within(range.end)))
}
