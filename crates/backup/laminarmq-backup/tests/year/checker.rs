//! Restores each point when it appears, and notes what that reads. Objects never change, so the point stays restorable while those exist.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use laminarmq_backup::{Agent, BackupError, Bucket, Config, Download, History, HistoryId, Point};
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_types::time::millis;

use crate::faults::{Fault, Schedule};
use crate::node::{Node, START_MS, VALUE_BYTES, VALUE_MARK, value, wall_ms};
use crate::store::{Change, FaultyStore, total_bytes};
use crate::task::complete;
use crate::{Broken, DAY, HOUR, lock};

/// Points stay up to a day longer than their retention, a chain spans six hours, and the expiry runs that often.
const EXPIRY_DELAY: Duration = Duration::from_hours(24 + 6 + 6 + 2);
/// A tail or a trimmed run stays a day, and the maintenance finds the run within six hours.
const REMOVAL_DELAY: Duration = Duration::from_hours(24 + 6 + 2);
/// The store has at most this multiple of what the points of the retention and its delay need, and the next one.
const STORED_FACTOR_MAX: f64 = 2.0;
/// The uploads have at most this multiple of the appended bytes. With so few records, most of them are points and indexes.
const UPLOADED_FACTOR_MAX: f64 = 4.0;
/// A new leader checks all points, and reads each object that an odd list has left out.
const REQUESTS_PER_HOUR_MAX: u64 = 3_000;
const MEAN_REQUESTS_PER_HOUR_MAX: u64 = 60;

/// What a year has done.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct YearReport {
    /// The points that were written, and restored.
    pub(crate) points: u64,
    /// Those of them that were partial.
    pub(crate) partial_points: u64,
    /// The times with a fault.
    pub(crate) faults: u64,
    /// Those of the agent.
    pub(crate) restarts: u64,
    /// The days on which the store was searched for deleted entries.
    pub(crate) searches: u64,
    /// The greatest ratio of stored to needed bytes.
    pub(crate) stored_factor: f64,
    /// The ratio of uploaded to appended bytes.
    pub(crate) uploaded_factor: f64,
    /// The most requests in one hour.
    pub(crate) requests_per_hour_max: u64,
    /// Their mean.
    pub(crate) requests_per_hour: u64,
}

pub(crate) struct Checker {
    retention: Duration,
    /// Also those that the store has lost, until no restore would select them.
    points: BTreeMap<u64, CheckedPoint>,
    pub(crate) kept: Option<u64>,
    /// The paths that a fault has altered or removed.
    pub(crate) damaged: BTreeSet<String>,
    requests: u64,
    pub(crate) report: YearReport,
}

struct CheckedPoint {
    time: Duration,
    is_complete: bool,
    /// The paths that its restore has read. `None`: it has run into a damaged object.
    needed: Option<BTreeSet<String>>,
    ends: BTreeMap<GroupId, u64>,
}

fn point_at(path: &str) -> Option<(HistoryId, u64)> {
    let (history, number) = path.split_once("/points/")?;
    Some((history.parse().ok()?, number.parse().ok()?))
}

/// Fails if an entry differs from that of the node.
async fn restore(history: &History, number: u64) -> Result<Result<Point, BackupError>, Broken> {
    let point = match history.load(number).await {
        Ok(point) => point,
        error => return Ok(error),
    };
    let mut next = BTreeMap::from_iter(
        point
            .catalog
            .logs
            .iter()
            .map(|(group, log)| (*group, log.head.start.index)),
    );
    let mut download = Download::new(history, &point, &next, 0);
    loop {
        let (group, entries) = match download.next().await {
            Ok(Some(entries)) => entries,
            Ok(None) => break,
            Err(error) => return Ok(Err(error)),
        };
        for entry in entries {
            let index = next.insert(group, LogIndex(entry.record.index + 1));
            if index != Some(LogIndex(entry.record.index))
                || entry.record.value != value(group, entry.record.index)
            {
                return Err(format!(
                    "point {number} has {:?} in the place of entry {index:?} of log {group}",
                    entry.record
                ));
            }
        }
    }
    drop(download);
    match point
        .catalog
        .logs
        .iter()
        .find(|(group, log)| next[group] != log.head.end.index)
    {
        Some((group, _)) => Err(format!("log {group} of point {number} ends early")),
        None => Ok(Ok(point)),
    }
}

impl Checker {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            retention: config.retention.expect("points expire"),
            points: BTreeMap::new(),
            kept: None,
            damaged: BTreeSet::new(),
            requests: 0,
            report: YearReport::default(),
        }
    }

    pub(crate) fn newest_complete(&self) -> Option<u64> {
        Some(*self.points.iter().rfind(|(_, point)| point.is_complete)?.0)
    }

    /// The operator removes these points, which must be damaged.
    pub(crate) fn forget_damaged(&mut self, numbers: &BTreeSet<u64>) -> Result<(), Broken> {
        // A catalog may also name a pack that its restore does not read.
        let written_for =
            |path: &String| path.split_once("/data/")?.1.split_once('-')?.0.parse().ok();
        let packs = BTreeSet::<u64>::from_iter(self.damaged.iter().filter_map(written_for));
        for (number, point) in self
            .points
            .extract_if(.., |number, _| numbers.contains(number))
        {
            let may_name_pack = packs
                .range(number.saturating_sub(48)..=number)
                .next()
                .is_some();
            if !may_name_pack
                && point
                    .needed
                    .is_some_and(|needed| needed.is_disjoint(&self.damaged))
            {
                return Err(format!("point {number} counts as damaged, but is intact"));
            }
        }
        self.kept.take_if(|number| numbers.contains(number));
        Ok(())
    }

    pub(crate) fn check_changes(&mut self, store: &FaultyStore, node: &Node) -> Result<(), Broken> {
        let changes = std::mem::take(&mut lock(&store.state).changes);
        let mut deleted = BTreeSet::new();
        for change in changes {
            match change {
                Change::Created(path) => {
                    point_at(&path).map_or(Ok(()), |id| self.add_point(id, store, node))?;
                }
                Change::Deleted(path) => drop(deleted.insert(path)),
            }
        }
        if deleted.is_empty() {
            return Ok(());
        }
        for (number, point) in self.selectable(node.now().saturating_sub(self.retention)) {
            if let Some(path) = point
                .needed
                .iter()
                .flat_map(|needed| needed.intersection(&deleted))
                .next()
            {
                return Err(format!("{path} is deleted, but point {number} needs it"));
            }
        }
        let gone = BTreeSet::from_iter(deleted.iter().filter_map(|path| Some(point_at(path)?.1)));
        self.points.retain(|number, _| !gone.contains(number));
        Ok(())
    }

    /// The kept point, and those that a restore of a time from `since` on selects.
    fn selectable(&self, since: Duration) -> impl Iterator<Item = (u64, &CheckedPoint)> {
        let older = || self.points.iter().filter(|(_, point)| point.time < since);
        let last_older = [
            older().next_back(),
            older().rfind(|(_, point)| point.is_complete),
        ]
        .map(|last| Some(*last?.0));
        let points = self.points.iter().map(|(number, point)| (*number, point));
        points.filter(move |(number, point)| {
            point.time >= since || last_older.contains(&Some(*number)) || self.kept == Some(*number)
        })
    }

    fn add_point(
        &mut self,
        (history, number): (HistoryId, u64),
        store: &FaultyStore,
        node: &Node,
    ) -> Result<(), Broken> {
        let direct = store.direct();
        let history = Bucket {
            store: direct.clone(),
            cipher: None,
        }
        .history(history);
        let (summary, needed, ends) = match complete(restore(&history, number))? {
            Ok(Point {
                summary, catalog, ..
            }) => {
                let ends = catalog
                    .logs
                    .iter()
                    .map(|(group, log)| (*group, log.head.end.index.get()));
                (
                    summary,
                    Some(std::mem::take(&mut *lock(&direct.paths_read))),
                    ends.collect(),
                )
            }
            Err(BackupError::Missing(path) | BackupError::Altered(path))
                if self.damaged.contains(&path) =>
            {
                let listing = complete(history.list()).map_err(|error| error.to_string())?;
                (listing.points[&number].clone(), None, BTreeMap::new())
            }
            Err(error) => return Err(format!("point {number} cannot be restored: {error}")),
        };
        let point = CheckedPoint {
            time: Duration::from_millis(summary.time_ms.abs_diff(START_MS)),
            is_complete: summary.is_complete(),
            needed,
            ends,
        };
        let cuts = &mut lock(&node.state).cuts;
        *cuts = cuts.split_off(&summary.time_ms);
        let lacking = cuts[&summary.time_ms]
            .iter()
            .find(|(group, log)| point.ends.get(group).is_none_or(|end| *end < log.end));
        if let Some((group, log)) = lacking.filter(|_| point.is_complete && point.needed.is_some())
        {
            return Err(format!(
                "the complete point {number} lacks entries of log {group}, which had {log:?}"
            ));
        }
        self.report.points += 1;
        self.report.partial_points += u64::from(!point.is_complete);
        self.points.insert(number, point);
        Ok(())
    }

    pub(crate) fn check_hour(
        &mut self,
        store: &FaultyStore,
        node: &Node,
        agent: &Agent,
        schedule: &Schedule,
    ) -> Result<(), Broken> {
        let (now, fault) = (node.now(), schedule.fault);
        let lasted = now - schedule.since;
        let requests = lock(&store.state).requests;
        let of_hour = requests - std::mem::replace(&mut self.requests, requests);
        self.report.requests_per_hour_max = self.report.requests_per_hour_max.max(of_hour);
        if of_hour > REQUESTS_PER_HOUR_MAX {
            return Err(format!("the agent has sent {of_hour} requests in an hour"));
        }
        self.check_status(node, agent)?;
        if lasted >= 8 * HOUR {
            self.check_progress(node, fault)?;
        }
        if !millis(now).is_multiple_of(millis(DAY)) {
            return Ok(());
        }
        self.check_size(store, node, fault, lasted)?;
        let is_calm =
            fault == Fault::None && lasted >= self.retention + EXPIRY_DELAY + REMOVAL_DELAY;
        if is_calm && self.kept.is_none() {
            self.check_deleted_entries(store, node)?;
        }
        Ok(())
    }

    /// A time without a point is reported, and retention does not wait for more than a day of it.
    fn check_status(&self, node: &Node, agent: &Agent) -> Result<(), Broken> {
        let (now, status) = (node.now(), agent.status());
        let last = self
            .newest_complete()
            .map_or(Duration::ZERO, |number| self.points[&number].time);
        if status
            .last_complete_ms
            .is_some_and(|time_ms| time_ms > wall_ms(last))
        {
            return Err(format!(
                "the last complete point is of {last:?}, but the status is {status:?}"
            ));
        }
        let has_had_round = agent.uptime() >= HOUR;
        if now > last + 3 * HOUR && has_had_round && status.error.is_none() {
            return Err(format!(
                "there is no complete point since {last:?}, and no error: {status:?}"
            ));
        }
        if now > last + DAY + HOUR && has_had_round && lock(&node.state).holds.is_some() {
            return Err(format!(
                "retention still waits, although the last complete point is of {last:?}"
            ));
        }
        Ok(())
    }

    /// The newest point is recent, and has all that can be read, unless the fault prevents that.
    fn check_progress(&self, node: &Node, fault: Fault) -> Result<(), Broken> {
        if matches!(
            fault,
            Fault::Outage | Fault::Quota { .. } | Fault::RefusedPoints | Fault::Throttling { .. }
        ) {
            return Ok(());
        }
        let (number, newest) = self.points.last_key_value().ok_or("there is no point")?;
        let is_recent = newest.time + 3 * HOUR > node.now();
        let is_intact = newest
            .needed
            .as_ref()
            .is_some_and(|needed| needed.is_disjoint(&self.damaged));
        let is_whole = match fault {
            Fault::CorruptLog => {
                let logs = lock(&node.state).logs.clone();
                logs.iter().all(|(group, log)| {
                    log.corrupt_entry
                        .is_none_or(|index| newest.ends.get(group) == Some(&index))
                })
            }
            Fault::OddLists => true,
            // After an interrupted upload, a partial point is the newest until the slow upload of the next one has ended.
            Fault::SlowLink { .. } => self
                .newest_complete()
                .is_some_and(|number| self.points[&number].time + 3 * HOUR > node.now()),
            _ => newest.is_complete,
        };
        if is_recent && is_intact && is_whole {
            Ok(())
        } else {
            Err(format!(
                "point {number} is the newest: recent {is_recent}, intact {is_intact}, whole {is_whole}"
            ))
        }
    }

    /// Also while no point can be written, old ones expire, and failed uploads do not add up.
    fn check_size(
        &mut self,
        store: &FaultyStore,
        node: &Node,
        fault: Fault,
        lasted: Duration,
    ) -> Result<(), Broken> {
        let now = node.now();
        let can_expire =
            !matches!(fault, Fault::Outage | Fault::Throttling { .. }) && lasted >= DAY;
        let selectable =
            Vec::from_iter(self.selectable(now.saturating_sub(self.retention + EXPIRY_DELAY)));
        let is_intact = |point: &CheckedPoint| {
            point
                .needed
                .as_ref()
                .is_some_and(|needed| needed.is_disjoint(&self.damaged))
        };
        // A damaged point keeps more.
        if !can_expire || !self.points.values().all(is_intact) {
            return Ok(());
        }
        let needed = BTreeSet::from_iter(
            selectable
                .iter()
                .flat_map(|(_, point)| point.needed.iter().flatten()),
        );
        let objects = lock(&store.objects).clone();
        if let Some(path) = objects
            .keys()
            .find(|path| point_at(path).is_some() && !needed.contains(path))
        {
            return Err(format!("{path} has not expired"));
        }
        let needed_bytes: usize = needed
            .iter()
            .filter_map(|path| Some(objects.get(*path)?.len()))
            .sum();
        // The next point needs the present logs.
        let entries: u64 = lock(&node.state)
            .logs
            .values()
            .map(|log| log.end - log.start)
            .sum();
        let needed_bytes = needed_bytes as u64 + entries * VALUE_BYTES as u64;
        let factor = total_bytes(&store.objects) as f64 / needed_bytes as f64;
        self.report.stored_factor = self.report.stored_factor.max(factor);
        if factor <= STORED_FACTOR_MAX {
            Ok(())
        } else {
            Err(format!(
                "the store has {factor:.1} times the {needed_bytes} bytes that its points need"
            ))
        }
    }

    fn check_deleted_entries(&mut self, store: &FaultyStore, node: &Node) -> Result<(), Broken> {
        self.report.searches += 1;
        let due = node.now() - self.retention - EXPIRY_DELAY - REMOVAL_DELAY;
        let state = lock(&node.state);
        for (path, object) in lock(&store.objects).iter() {
            for value in object
                .windows(VALUE_MARK.len() + 16)
                .filter_map(|bytes| bytes.strip_prefix(VALUE_MARK))
            {
                let number = |at: usize| {
                    u64::from_le_bytes(*value[at..].first_chunk().expect("it has 16 bytes"))
                };
                let (group, index) = (GroupId(number(0)), number(8));
                let deletions = state.deletions.get(&group).map_or(&[][..], Vec::as_slice);
                if let Some((time, _)) = deletions
                    .get(deletions.partition_point(|(_, start)| *start <= index))
                    .filter(|(time, _)| *time < due)
                {
                    return Err(format!(
                        "{path} has entry {index} of log {group}, which was deleted at {time:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn finish(mut self, store: &FaultyStore, node: &Node) -> Result<YearReport, Broken> {
        let appended = lock(&node.state).appended_entries * VALUE_BYTES as u64;
        self.report.uploaded_factor = lock(&store.state).uploaded_bytes as f64 / appended as f64;
        self.report.requests_per_hour = self.requests / (millis(node.now()) / millis(HOUR));
        if self.report.uploaded_factor <= UPLOADED_FACTOR_MAX
            && self.report.requests_per_hour <= MEAN_REQUESTS_PER_HOUR_MAX
        {
            Ok(self.report)
        } else {
            Err(format!("the agent has done too much: {:?}", self.report))
        }
    }
}
