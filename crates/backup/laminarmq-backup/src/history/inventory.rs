//! Checks that the objects of points exist and have their sizes, with one list and without reading them. Those that are
//! [marked](super::suspects) are read.

use super::folder::History;
use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::names::{DATA, ObjectId, Suspect, parse_point};
use crate::limits::DOWNLOADS_MAX;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

pub(crate) struct Inventory<'a> {
    history: &'a History,
    /// In bytes.
    sizes: BTreeMap<ObjectId, u64>,
    damaged: BTreeMap<ObjectId, BackupError>,
    first_damaged_points: BTreeSet<u64>,
}

/// Consecutive points that cannot be restored as a whole.
pub(crate) struct DamagedPoints {
    pub(crate) numbers: RangeInclusive<u64>,
    pub(crate) error: BackupError,
}

impl<'a> Inventory<'a> {
    /// Lists the objects of the points from `first` on.
    pub(crate) async fn list(history: &'a History, first: u64) -> Result<Self, BackupError> {
        let mut sizes = BTreeMap::new();
        let mut listed = history.objects_in(DATA, first);
        while let Some(object) = listed.try_next().await? {
            sizes.extend(ObjectId::parse(&object.name).map(|id| (id, object.bytes)));
        }
        Ok(Self {
            history,
            sizes,
            damaged: BTreeMap::new(),
            first_damaged_points: BTreeSet::new(),
        })
    }

    /// For each object that [`Self::verify_suspects`] has found damaged or missing, the first point that needs it.
    pub(crate) fn first_damaged_points(&self) -> BTreeSet<u64> {
        self.first_damaged_points.clone()
    }

    /// Reads the marked objects, and notes those that are damaged. Returns the marks of the others, which are intact or gone.
    pub(crate) async fn verify_suspects(&mut self) -> Result<Vec<String>, BackupError> {
        let mut stale_marks = Vec::new();
        for suspect in self.history.suspects().await? {
            let verified = self.history.verify(suspect).await;
            if verified.is_err() {
                self.first_damaged_points.insert(suspect.first_point());
            }
            match (verified, suspect) {
                (Ok(()) | Err(BackupError::Missing(_)), _) => {
                    stale_marks.push(self.history.id.suspect(suspect));
                }
                (Err(error), _) if !error.is_damage() => return Err(error),
                (Err(error), Suspect::Data { id, .. }) => drop(self.damaged.insert(id, error)),
                (Err(_), Suspect::Point(_)) => {}
            }
        }
        Ok(stale_marks)
    }

    /// The size of the objects that were written for these points.
    pub(crate) fn bytes_of(&self, points: &RangeInclusive<u64>) -> u64 {
        let objects = self
            .sizes
            .iter()
            .filter(|(id, _)| points.contains(&id.point));
        objects
            .map(|(_, bytes)| *bytes)
            .fold(0, u64::saturating_add)
    }

    /// Those of these objects that are damaged, missing or too short. A list may be wrong, so a read of their last byte decides.
    pub(crate) async fn lost(
        &self,
        objects: Vec<(ObjectId, u32)>,
    ) -> Result<BTreeMap<ObjectId, BackupError>, BackupError> {
        let mut doubtful = objects;
        doubtful.retain(|(id, bytes)| !self.seems_intact(*id, *bytes));
        let reads = Vec::from_iter(
            doubtful
                .into_iter()
                .map(|(id, bytes)| self.confirm_loss(id, bytes.into())),
        );
        let lost: Vec<_> = stream::iter(reads)
            .buffered(DOWNLOADS_MAX)
            .try_collect()
            .await?;
        Ok(lost.into_iter().flatten().collect())
    }

    fn seems_intact(&self, id: ObjectId, bytes: u32) -> bool {
        self.sizes.get(&id) == Some(&u64::from(bytes)) && !self.damaged.contains_key(&id)
    }

    async fn confirm_loss(
        &self,
        id: ObjectId,
        bytes: u64,
    ) -> Result<Option<(ObjectId, BackupError)>, BackupError> {
        if let Some(error) = self.damaged.get(&id) {
            return Ok(Some((id, error.clone())));
        }
        let path = self.history.id.data(id);
        match self
            .history
            .read_sealed(&path, bytes.saturating_sub(1)..bytes)
            .await
        {
            Ok(last) => Ok(last.is_empty().then_some((id, BackupError::Altered(path)))),
            Err(error) if error.is_damage() => Ok(Some((id, error))),
            Err(error) => Err(error),
        }
    }

    /// Loads a point, and checks its objects. If one is lost, so are all points since the one that it was written for.
    pub(crate) async fn find_damage(
        &self,
        number: u64,
    ) -> Result<Option<DamagedPoints>, BackupError> {
        let damage = self.check_chain(number).await?;
        Ok(damage.filter(|damage| damage.numbers.contains(&number)))
    }

    /// As [`Self::find_damage`]. If the point is intact, it returns the last damaged ones of those on which it builds.
    pub(crate) async fn check_chain(
        &self,
        number: u64,
    ) -> Result<Option<DamagedPoints>, BackupError> {
        let mut doubtful = Vec::new();
        // For each doubtful object, the last point that names it.
        let mut last_points = BTreeMap::new();
        // The objects of earlier points have been compared with the list.
        let mut first_unseen = 0;
        let visit = |point: u64, catalog: &Catalog| {
            for (id, bytes) in catalog.sized_objects() {
                if let Some(last) = last_points.get_mut(&id) {
                    *last = point;
                } else if id.point >= first_unseen && !self.seems_intact(id, bytes) {
                    doubtful.push((id, bytes));
                    last_points.insert(id, point);
                }
            }
            first_unseen = point + 1;
        };
        match self.history.load_chain(number, visit).await {
            Ok(_) => {}
            Err(error) if error.is_damage() => {
                // The later points of a chain build on a damaged one.
                let first = error.damaged_name().and_then(parse_point);
                return Ok(Some(DamagedPoints {
                    numbers: first.unwrap_or(number)..=number,
                    error,
                }));
            }
            Err(error) => return Err(error),
        }
        let damages = self.lost(doubtful).await?.into_iter().map(|(id, error)| {
            let last = last_points[&id];
            DamagedPoints {
                numbers: id.point.min(last)..=last,
                error,
            }
        });
        Ok(damages.min_by_key(|damage| (Reverse(*damage.numbers.end()), *damage.numbers.start())))
    }
}
