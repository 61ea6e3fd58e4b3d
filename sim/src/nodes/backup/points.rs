//! Checks each change of the store. Objects never change, so a point stays as it was restored while all objects exist that this has read.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_backup::{Bucket, HistoryId, Point};
use laminarmq_replica::GroupId;
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::is_internal;

use super::checker::{Contents, check_keys};
use super::coverage::Coverage;
use super::executor::complete;
use super::recovery::download;
use super::rivals::Author;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::lock;
use crate::nodes::tiering::has_trims;
use crate::nodes::topics::TOPIC;
use crate::nodes::transactions::OUTPUTS;
use crate::nodes::world::{START_MS, World};

type PointId = (HistoryId, u64);

#[derive(Default)]
pub(super) struct Points {
    present: BTreeMap<PointId, StoredPoint>,
    expired: BTreeSet<PointId>,
    /// The greatest end offset of each log or its tier in a point of the original cluster.
    ends: BTreeMap<GroupId, u64>,
    /// The time of its last complete point.
    pub(super) last_complete: Time,
    coverage: Coverage,
}

struct StoredPoint {
    author: Author,
    time: Time,
    is_complete: bool,
    is_kept: bool,
    /// The paths that its restore has read.
    needed: BTreeSet<String>,
}

fn point_at(path: &str) -> Option<PointId> {
    let (history, number) = path.split_once("/points/")?;
    Some((history.parse().ok()?, number.parse().ok()?))
}

fn is_of_tier(path: &str) -> bool {
    path.contains("/tier/")
}

impl Points {
    /// The number of objects of an expired point that only the points of other histories still need.
    fn count_borrowed(&self, history: HistoryId, expired: &StoredPoint) -> u64 {
        let is_only_borrowed = |path: &&String| {
            let users = self
                .present
                .iter()
                .filter(|(_, point)| point.needed.contains(*path));
            let mut histories = users.map(|((user, _), _)| *user).peekable();
            histories.peek().is_some() && histories.all(|user| user != history)
        };
        let of_tiers = expired.needed.iter().filter(|path| is_of_tier(path));
        of_tiers.filter(is_only_borrowed).count() as u64
    }

    pub(super) fn has_expired(&self, path: &str) -> bool {
        point_at(path).is_some_and(|it| self.expired.contains(&it))
    }

    pub(super) fn last_author(&self, history: HistoryId) -> Option<Author> {
        Some(self.of(history).next_back()?.1.author)
    }

    fn of(&self, history: HistoryId) -> impl DoubleEndedIterator<Item = (u64, &StoredPoint)> {
        let points = self.present.range((history, 0)..=(history, u64::MAX));
        points.map(|((_, number), it)| (*number, it))
    }

    /// A history is that of one cluster. A copy may continue it only from a point that had begun when it was made.
    fn check_succession(
        &self,
        (history, number): PointId,
        author: Author,
        forked: Time,
    ) -> Result<(), Broken> {
        let Some((last, before)) = self.of(history).next_back() else {
            return Ok(());
        };
        let is_heir = author == Author::Copy && before.time <= forked;
        if number != last + 1 || author != before.author && !is_heir {
            return Err(format!(
                "it is of the cluster {author:?}, and follows point {last} of {:?}",
                before.author
            ));
        }
        Ok(())
    }
}

impl World {
    pub(super) fn check_creation(&mut self, path: &str) -> Result<(), Broken> {
        let now = self.clock.now();
        self.backups().tier_growth.on_creation(path, now);
        let Some(id @ (history, number)) = point_at(path) else {
            return Ok(());
        };
        let store = self.backups().store.direct();
        let history = Bucket {
            store: store.clone(),
            cipher: None,
        }
        .history(history);
        let unreadable = |error| format!("it cannot be restored: {error}");
        let point = complete(history.load(number)).map_err(unreadable)?;
        let catalog_paths = lock(&store.paths_read).clone();
        let memory = self.random.pick(&[0, 5_000, 1 << 20]);
        let logs = complete(download(&history, &point, memory)).map_err(unreadable)?;
        self.note(format_args!("{} has {:?}", point.cluster_id, point.summary));
        let mut stored = StoredPoint {
            author: Author::named(&point.cluster_id),
            time: Time::default().after_millis(point.summary.time_ms.abs_diff(START_MS)),
            is_complete: point.summary.is_complete(),
            is_kept: self.random.per_mille(50),
            needed: std::mem::take(&mut *lock(&store.paths_read)),
        };
        let backups = self.backups.as_mut().expect("this is the original cluster");
        backups
            .points
            .check_succession(id, stored.author, backups.rival.forked)?;
        backups
            .points
            .coverage
            .count(history.id, &point, &catalog_paths, &mut self.counts);
        self.secure_tiers(stored.author, stored.time, &point.catalog);
        let tiers = self.tiers_of(stored.author);
        let tiers = tiers.map(|tiers| tiers.restored(&point.catalog, store.clone()));
        let mut restored = self.start_restored(&point.catalog, logs, tiers)?;
        self.check_contents(&point, &stored, &restored.read_contents()?)?;
        if let Some(tiers) = &restored.tiers {
            stored.needed.extend(tiers.objects_of(&point.catalog)?);
            stored.needed.append(&mut lock(&store.paths_read));
            self.counts.restored_tier_reads += std::mem::take(&mut restored.counts.tier_reads);
        }
        if stored.is_kept {
            self.counts.kept_points += 1;
            complete(history.keep(number)).map_err(unreadable)?;
        }
        match stored.author {
            Author::Original if stored.is_complete => {
                self.backups().points.last_complete = stored.time;
                self.offer_as_rival(restored, &point.catalog, stored.time)?;
            }
            Author::Original => {}
            Author::Copy => self.counts.points_of_copies += 1,
            Author::Restored => self.counts.points_of_restored += 1,
        }
        self.backups().points.present.insert(id, stored);
        Ok(())
    }

    fn check_contents(
        &mut self,
        point: &Point,
        stored: &StoredPoint,
        contents: &Contents,
    ) -> Result<(), Broken> {
        self.counts.deleted_keys += check_keys(contents)?;
        let is_original = stored.author == Author::Original;
        if is_original {
            self.check_log_starts(point, contents)?;
        }
        if !stored.is_complete {
            self.counts.partial_points += 1;
            return Ok(());
        }
        self.counts.complete_points += 1;
        let backups = self.backups();
        // Another cluster has no clients.
        let time = if is_original {
            stored.time
        } else {
            backups.rival.forked
        };
        backups.acknowledged.check(contents, time)?;
        self.counts.restored_transactions += self.transactions.check_restored(contents)?;
        if is_original {
            self.counts.restored_jobs += self.queues.check_restored(contents, time)?;
        }
        Ok(())
    }

    /// A point lacks only records that the cluster has deleted. Retention deletes only what an earlier point has, unless a disk fills.
    fn check_log_starts(&mut self, point: &Point, contents: &Contents) -> Result<(), Broken> {
        let backups = self.backups();
        for (topic, logs) in point
            .catalog
            .topics
            .iter()
            .filter(|(name, _)| !is_internal(name))
        {
            let is_trimmed = [TOPIC, OUTPUTS].contains(&topic.as_str()) || has_trims(topic);
            let is_held = !backups.has_shortages && !is_trimmed;
            for (number, group) in logs.groups.iter().enumerate() {
                let partition = contents.partition(topic, number);
                let (start, saved) = (
                    partition.start,
                    backups.points.ends.entry(*group).or_default(),
                );
                if start > backups.log_starts.get(group).copied().unwrap_or(0) {
                    return Err(format!(
                        "{topic}-{number} starts at {start}, later than any replica"
                    ));
                }
                if is_held && start > *saved {
                    return Err(format!(
                        "no point has the offsets {saved} to {start} of {topic}-{number}"
                    ));
                }
                let log = point.catalog.logs.get(group);
                *saved = log.map_or(0, |it| it.head.end.offset.get()).max(*saved);
                // A partial point may have a tier that is ahead of its log.
                let tier = point.catalog.tier_of(*group);
                *saved = tier.map_or(0, |tier| tier.end.get()).max(*saved);
            }
        }
        Ok(())
    }

    pub(super) fn check_deletion(&mut self, path: &str) -> Result<(), Broken> {
        if point_at(path).is_some() {
            // The points that build on it end with it.
            let present = self.backups().points.present.iter().rev();
            let ended = Vec::from_iter(
                present
                    .filter(|(_, point)| point.needed.contains(path))
                    .map(|(id, _)| *id),
            );
            return ended.into_iter().try_for_each(|id| self.check_expiry(id));
        }
        self.counts.expired_objects += 1;
        self.counts.expired_tier_objects += u64::from(is_of_tier(path));
        for author in [Author::Original, Author::Restored] {
            if let Some(tiers) = self.running_tiers(author) {
                tiers
                    .check_deletion(path)
                    .map_err(|failure| format!("in the cluster {author:?}, {failure}"))?;
            }
        }
        match self
            .backups()
            .points
            .present
            .iter()
            .find(|(_, it)| it.needed.contains(path))
        {
            Some(((_, number), _)) => {
                Err(format!("{path} is deleted, but point {number} needs it"))
            }
            None => Ok(()),
        }
    }

    fn check_expiry(&mut self, id @ (history, number): PointId) -> Result<(), Broken> {
        self.counts.expired_points += 1;
        let (now, retention) = (self.clock.now(), self.agents().config.retention);
        let points = &mut self
            .backups
            .as_mut()
            .expect("this is the original cluster")
            .points;
        let point = points.present.remove(&id).expect("it was in the store");
        self.counts.borrowed_objects += points.count_borrowed(history, &point);
        points.expired.insert(id);
        let is_recent = |point: &StoredPoint| {
            retention.is_none_or(|retention| now < point.time.after_millis(millis(retention)))
        };
        let is_superseded = points.of(history).any(|(other, later)| {
            other > number && !is_recent(later) && (later.is_complete || !point.is_complete)
        });
        let reason = if is_recent(&point) {
            "within the retention"
        } else if point.is_kept {
            "kept"
        } else if !is_superseded {
            "the last of its kind before the retention"
        } else {
            return Ok(());
        };
        Err(format!(
            "point {number} of {history} is deleted, but it is {reason}"
        ))
    }
}
