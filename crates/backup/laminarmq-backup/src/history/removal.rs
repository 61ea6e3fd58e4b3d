//! Deletes a whole history, except for the objects of its tiers that other histories borrow.
//!
//! The points go first, and the marks are read afterwards. A borrower checks its point after it has written its mark, so either the mark
//! is seen here, or its restore fails. A removal can be repeated: after an interruption, and once borrowers have released objects.

use super::expiry::ExpiryMode;
use super::folder::History;
use crate::error::BackupError;
use crate::format::names::{BORROWED, DATA, KEPT, ORIGINS, POINTS, PRUNED, SUSPECTS, TIER};
use crate::limits::DELETIONS_MAX;
use futures_util::TryStreamExt;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Removal {
    pub points: usize,
    /// The number of the other objects that are deleted.
    pub objects: usize,
    /// The number of those that stay.
    pub borrowed_objects: usize,
}

/// Why a cluster that still has this history would lose records by its removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TierUse {
    #[error("its newest point has tiered records that no other history has borrowed")]
    Unborrowed,
    #[error("it borrows tiered records, and its marks keep them from being deleted")]
    Borrows,
    #[error(
        "it has tiered records, and no readable, complete last point that says which are needed"
    )]
    Unknown,
}

impl History {
    /// Whether it has marks, origins or objects of tiers, and no point.
    pub async fn keeps_only_tiers(&self) -> Result<bool, BackupError> {
        if self.objects_in(POINTS, 0).try_next().await?.is_some() {
            return Ok(false);
        }
        Ok(!self.marks().await?.is_empty()
            || !self.origins().await?.is_empty()
            || self.has_tier_objects().await?)
    }

    async fn has_tier_objects(&self) -> Result<bool, BackupError> {
        Ok(self.objects_in(TIER, 0).try_next().await?.is_some())
    }

    /// `None`: a removal takes no record from a cluster, only its points.
    pub async fn tier_use(&self) -> Result<Option<TierUse>, BackupError> {
        if !self.marks().await?.is_empty() {
            return Ok(Some(TierUse::Borrows));
        }
        if !self.has_tier_objects().await? {
            return Ok(None);
        }
        let Some(newest) = self.numbers_in(POINTS, 0).await?.pop_last() else {
            // An earlier removal has deleted the label.
            let has_label = self.exists(&self.id.label()).await?;
            return Ok(has_label.then_some(TierUse::Unknown));
        };
        let point = match self.load(newest).await {
            Ok(point) if point.summary.is_complete() => point,
            Err(error @ BackupError::Store(_)) => return Err(error),
            Ok(_) | Err(_) => return Ok(Some(TierUse::Unknown)),
        };
        let borrowed = self.bucket().borrowed_except(Some(self.id)).await?;
        let is_borrowed = point.catalog.tiers().all(|tier| borrowed.covers(tier));
        Ok((!is_borrowed).then_some(TierUse::Unborrowed))
    }

    /// It needs no key, and does not check [`Self::tier_use`].
    pub async fn remove(&self, mode: ExpiryMode) -> Result<Removal, BackupError> {
        // A damaged mark would otherwise stop the removal after the points are gone.
        self.bucket().borrowed_except(Some(self.id)).await?;
        let mut removal = Removal::default();
        // A list is no snapshot, and a point that it leaves out would look intact.
        let passes = if mode == ExpiryMode::Delete { 2 } else { 1 };
        for _ in 0..passes {
            removal.points += self.empty_folder(POINTS, mode).await?;
        }
        for folder in [KEPT, PRUNED, SUSPECTS, DATA, ORIGINS, BORROWED] {
            removal.objects += self.empty_folder(folder, mode).await?;
        }
        let borrowed = self.bucket().borrowed_except(Some(self.id)).await?;
        removal.objects += self
            .sweep_tiers(|object| !borrowed.has(object), mode)
            .await?;
        removal.borrowed_objects = self
            .sweep_tiers(|object| borrowed.has(object), ExpiryMode::DryRun)
            .await?;
        let label = self.id.label();
        removal.objects += usize::from(self.exists(&label).await?);
        if mode == ExpiryMode::Delete {
            // Also if it is missing, because a directory then removes the empty folders.
            self.delete(&[label]).await?;
        }
        Ok(removal)
    }

    /// Returns the number of its objects.
    async fn empty_folder(&self, folder: &str, mode: ExpiryMode) -> Result<usize, BackupError> {
        let mut objects = self.objects_in(folder, 0);
        let mut count = 0;
        let mut paths = Vec::new();
        while let Some(object) = objects.try_next().await? {
            count += 1;
            if mode == ExpiryMode::Delete {
                paths.push(format!("{}/{folder}/{}", self.id, object.name));
            }
            if paths.len() >= DELETIONS_MAX {
                self.delete(&std::mem::take(&mut paths)).await?;
            }
        }
        self.delete(&paths).await?;
        Ok(count)
    }
}
