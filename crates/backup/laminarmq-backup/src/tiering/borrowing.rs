//! The marks by which a cluster keeps the objects of tiers that another cluster, history or topic has written.
//!
//! A mark belongs to one point of the borrower, and is deleted with it. It is not encrypted, because the lender may have another key.
//! It says no more than the names of the objects do.

use crate::error::BackupError;
use crate::format::names::{BORROWED, HistoryId, ObjectId};
use crate::format::{block, document};
use crate::history::folder::{Bucket, History};
use crate::limits::{DOWNLOADS_MAX, MARK_LIST_ATTEMPTS_MAX, MARK_PARTS_MAX};
use crate::tiering::format::TierObject;
use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_replica::{Offset, Tier, TierOwner, TierSource};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The objects of one owner that have some of these offsets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BorrowedPart {
    pub(crate) owner: TierOwner,
    pub(crate) offsets: Range<Offset>,
}

/// All that the marks of a bucket name.
#[derive(Debug, Default)]
pub struct Borrowed {
    /// From the lowest to the highest offset of any mark.
    offsets: BTreeMap<TierOwner, Range<Offset>>,
}

impl BorrowedPart {
    pub(crate) fn of(tier: &Tier, source: &TierSource) -> Self {
        Self {
            owner: source.owner,
            offsets: tier.start..source.end,
        }
    }
}

impl Borrowed {
    pub fn has(&self, object: &TierObject) -> bool {
        let offsets = self.offsets.get(&object.owner);
        offsets.is_some_and(|offsets| {
            object.offsets.end > offsets.start && object.offsets.start < offsets.end
        })
    }

    pub(crate) fn has_part_of(&self, history: HistoryId) -> bool {
        self.offsets.keys().any(|owner| owner.history == history.0)
    }

    /// Whether all records of this tier would stay without the points that name them.
    pub fn covers(&self, tier: &Tier) -> bool {
        let mut start = tier.start;
        tier.sources.iter().all(|source| {
            let first = std::mem::replace(&mut start, source.end);
            let offsets = self.offsets.get(&source.owner);
            offsets.is_some_and(|offsets| offsets.start <= first && source.end <= offsets.end)
        })
    }

    fn add(&mut self, BorrowedPart { owner, offsets }: BorrowedPart) {
        let all = self.offsets.entry(owner).or_insert_with(|| offsets.clone());
        *all = all.start.min(offsets.start)..all.end.max(offsets.end);
    }
}

impl Bucket {
    /// Reads the marks of all histories.
    pub async fn borrowed(&self) -> Result<Borrowed, BackupError> {
        self.borrowed_except(None).await
    }

    /// As [`Self::borrowed`], without the marks of one history.
    pub async fn borrowed_except(
        &self,
        excluded: Option<HistoryId>,
    ) -> Result<Borrowed, BackupError> {
        for _ in 1..MARK_LIST_ATTEMPTS_MAX {
            match self.read_marks(excluded).await {
                // It has expired since the list, which may lack its successor.
                Err(BackupError::Missing(_)) => {}
                result => return result,
            }
        }
        self.read_marks(excluded).await
    }

    async fn read_marks(&self, excluded: Option<HistoryId>) -> Result<Borrowed, BackupError> {
        let mut marks = BTreeSet::new();
        // A list is no snapshot, and a store may leave out names.
        for _ in 0..2 {
            for history in self.histories().await? {
                if Some(history.id) != excluded {
                    marks.extend(
                        history
                            .marks()
                            .await?
                            .into_iter()
                            .map(|mark| (history.id, mark)),
                    );
                }
            }
        }
        let reads = Vec::from_iter(
            marks
                .into_iter()
                .map(|(history, mark)| read_mark(self.history(history), mark)),
        );
        let mut reads = stream::iter(reads).buffered(DOWNLOADS_MAX);
        let mut borrowed = Borrowed::default();
        while let Some(parts) = reads.try_next().await? {
            parts.into_iter().for_each(|part| borrowed.add(part));
        }
        Ok(borrowed)
    }
}

async fn read_mark(history: History, mark: ObjectId) -> Result<Vec<BorrowedPart>, BackupError> {
    let path = history.id.borrowed(mark);
    let sealed = history.read_sealed(&path, 0..u64::MAX).await?;
    let content = block::open(None, &path, sealed, 0)?;
    document::decode(&content).ok_or(BackupError::Altered(path))
}

impl History {
    /// Keeps the objects of these tiers until this point of the history has expired. Afterwards, check that the point which has the
    /// tiers still exists: an expiry that has deleted it may have missed the mark.
    pub async fn mark_borrowed<'a>(
        &self,
        point: u64,
        random: u64,
        tiers: impl IntoIterator<Item = &'a Tier>,
    ) -> Result<(), BackupError> {
        let mut parts = Vec::new();
        for tier in tiers {
            parts.extend(
                tier.sources
                    .iter()
                    .map(|source| BorrowedPart::of(tier, source)),
            );
        }
        self.write_marks(ObjectId { point, random }, &parts).await
    }

    pub(crate) async fn write_marks(
        &self,
        mut id: ObjectId,
        parts: &[BorrowedPart],
    ) -> Result<(), BackupError> {
        for some in parts.chunks(MARK_PARTS_MAX) {
            let path = self.id.borrowed(id);
            let mut content = document::encode(&some);
            block::seal(None, &path, &mut content, 0);
            self.create_sealed(&path, content.into()).await?;
            id.random = id.random.wrapping_add(1);
        }
        Ok(())
    }

    pub(crate) async fn marks(&self) -> Result<BTreeSet<ObjectId>, BackupError> {
        self.names_in(BORROWED, 0, ObjectId::parse).await
    }
}
