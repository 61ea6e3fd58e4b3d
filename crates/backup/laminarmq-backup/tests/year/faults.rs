//! Faults that last for hours or days, with calm times between them. Each kind comes once before any comes again.

use std::collections::BTreeSet;
use std::time::Duration;

use laminarmq_backup::{Bucket, Config, History, HistoryId};

use crate::Broken;
use crate::lock;
use crate::store::total_bytes;
use crate::task::complete;
use crate::{DAY, HOUR, Year};

const KINDS: usize = 9;
/// The size of a topic that is created with a fault, in entries.
const NEW_ENTRIES: u64 = 400;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// Every request fails.
    Outage,
    Quota {
        bytes: u64,
    },
    Throttling {
        per_mille: u64,
    },
    SlowLink {
        bytes_per_second: u64,
    },
    /// Lists are unordered, begin too early, have foreign names, leave out names, or break off.
    OddLists,
    /// Entries can be stored, and points cannot.
    RefusedPoints,
    /// A log of the node has a corrupt entry.
    CorruptLog,
    /// Some objects were altered or removed when it began.
    DamagedObjects,
}

pub(crate) struct Schedule {
    pub(crate) fault: Fault,
    /// The beginning of this fault or calm time.
    pub(crate) since: Duration,
    until: Duration,
    retention: Duration,
    /// The numbers of the kinds that have not come yet.
    due: Vec<usize>,
    /// The number of faults that have ended.
    ended: usize,
}

impl Schedule {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            fault: Fault::None,
            since: Duration::ZERO,
            until: 2 * DAY,
            retention: config.retention.expect("points expire"),
            due: Vec::new(),
            ended: 0,
        }
    }

    pub(crate) fn has_had_all(&self) -> bool {
        self.ended >= KINDS
    }
}

impl Year {
    pub(crate) fn follow_schedule(&mut self) -> Result<(), Broken> {
        let (now, retention) = (self.clock.now(), self.schedule.retention);
        if now < self.schedule.until {
            return Ok(());
        }
        let (fault, length) = if self.schedule.fault == Fault::None {
            self.begin_fault()?
        } else {
            self.end_fault()?;
            self.schedule.ended += 1;
            (
                Fault::None,
                if self.schedule.due.is_empty() {
                    retention + 5 * DAY
                } else {
                    self.random.pick(&[3 * HOUR, DAY, 2 * DAY])
                },
            )
        };
        lock(&self.store.state).fault = fault;
        (
            self.schedule.fault,
            self.schedule.since,
            self.schedule.until,
        ) = (fault, now, now + length);
        Ok(())
    }

    fn begin_fault(&mut self) -> Result<(Fault, Duration), Broken> {
        if self.schedule.due.is_empty() {
            self.schedule.due.extend(0..KINDS);
        }
        let kind = self.random.pick(&self.schedule.due);
        self.schedule.due.retain(|other| *other != kind);
        self.checker.report.faults += 1;
        self.keep_another_point()?;
        let mut node = lock(&self.node.state);
        let topic = node.create_topic(NEW_ENTRIES);
        let long = self.schedule.retention + 3 * DAY;
        Ok(match kind {
            0 => (Fault::Outage, self.random.pick(&[HOUR, 5 * HOUR])),
            1 => (Fault::Outage, long),
            2 => {
                let bytes =
                    total_bytes(&self.store.objects) / 100 * self.random.pick(&[20, 100, 105]);
                (Fault::Quota { bytes }, long)
            }
            3 => (
                Fault::Throttling {
                    per_mille: self.random.pick(&[100, 400]),
                },
                DAY,
            ),
            4 => (
                Fault::SlowLink {
                    bytes_per_second: self.random.pick(&[15, 100]),
                },
                DAY,
            ),
            5 => (Fault::OddLists, long),
            6 => (Fault::RefusedPoints, 2 * DAY),
            7 => {
                node.logs.get_mut(&topic).expect("it is new").corrupt_entry =
                    Some(NEW_ENTRIES - self.random.below(40));
                (Fault::CorruptLog, 2 * DAY)
            }
            _ => {
                drop(node);
                self.damage_objects();
                (Fault::DamagedObjects, DAY)
            }
        })
    }

    fn end_fault(&mut self) -> Result<(), Broken> {
        for log in lock(&self.node.state).logs.values_mut() {
            log.corrupt_entry = None;
        }
        if self.schedule.fault == Fault::DamagedObjects && self.random.per_mille(500) {
            let history = self.history();
            let damaged = complete(history.damaged_points()).map_err(|error| error.to_string())?;
            let numbers = BTreeSet::from_iter(damaged.into_keys());
            self.checker.forget_damaged(&numbers)?;
            complete(history.remove_points(&numbers)).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Removes or alters points, and removes objects with entries. Brokers do not read those again, so altered ones would go unnoticed.
    fn damage_objects(&mut self) {
        let mut objects = lock(&self.store.objects);
        let in_folder = |folder: &str| {
            Vec::from_iter(objects.keys().filter(|path| path.contains(folder)).cloned())
        };
        let (points, data) = (in_folder("/points/"), in_folder("/data/"));
        let newest = points
            .last()
            .cloned()
            .filter(|_| self.random.per_mille(300));
        for path in newest.into_iter().chain([self.random.pick(&points)]) {
            objects.insert(path.clone(), "altered".into());
            self.checker.damaged.insert(path);
        }
        let path = self.random.pick(&data);
        objects.remove(&path);
        self.checker.damaged.insert(path);
    }

    /// At most one point is kept, and often none.
    fn keep_another_point(&mut self) -> Result<(), Broken> {
        let history = self.history();
        if let Some(number) = self.checker.kept.take() {
            return complete(history.release(number)).map_err(|error| error.to_string());
        }
        // The long calm time after the last kind has the search for deleted entries.
        let is_kept = !self.schedule.due.is_empty() && self.random.per_mille(300);
        let newest = self.checker.newest_complete().filter(|_| is_kept);
        self.checker.kept = newest.filter(|number| complete(history.keep(*number)).is_ok());
        Ok(())
    }

    pub(crate) fn history(&self) -> History {
        let bucket = Bucket {
            store: self.store.direct(),
            cipher: None,
        };
        bucket.history(HistoryId(lock(&self.node.state).claims.history))
    }
}
