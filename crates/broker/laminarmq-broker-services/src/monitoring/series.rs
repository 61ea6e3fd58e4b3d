//! Stores samples in rings of a fixed size, for a bounded number of subjects.

use laminarmq_broker_node::cluster::control::usage::{HistoryRange, Resolution};
use laminarmq_broker_node::limits::api::HISTORY_SAMPLES;
use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};

/// The values of one sample. An unknown one is NaN.
pub(super) type Row<const N: usize> = [f32; N];

/// When a sample is taken, and for which ring.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slot {
    pub(super) time_ms: i64,
    pub(super) resolution: Resolution,
}

#[derive(Debug, Default)]
struct Ring<const N: usize> {
    /// The time of the last row. Each row is one interval after the one before it.
    newest_ms: i64,
    rows: VecDeque<Row<N>>,
}

impl<const N: usize> Ring<N> {
    /// Missed samples become gaps. If the clock was set back, the samples that are now in the future are dropped.
    fn insert(&mut self, slot: Slot, row: Row<N>) {
        let steps = (slot.time_ms - self.newest_ms) / slot.resolution.interval_ms();
        let missed = usize::try_from((steps - 1).unsigned_abs()).unwrap_or(usize::MAX);
        if missed >= HISTORY_SAMPLES {
            self.rows.clear();
        } else if steps > 0 {
            (0..missed).for_each(|_| self.push([f32::NAN; N]));
        } else {
            self.rows.truncate(self.rows.len().saturating_sub(missed));
        }
        self.push(row);
        self.newest_ms = slot.time_ms;
    }

    fn push(&mut self, row: Row<N>) {
        if self.rows.len() == HISTORY_SAMPLES {
            self.rows.pop_front();
        }
        // Growth by doubling would exceed the bound.
        self.rows.reserve_exact(HISTORY_SAMPLES - self.rows.len());
        self.rows.push_back(row);
    }
}

/// The samples of one subject at each [`Resolution`].
#[derive(Debug, Default)]
pub(super) struct Series<const N: usize> {
    rings: [Ring<N>; 2],
    /// The last time at which its reading was active.
    active_ms: i64,
}

impl<const N: usize> Series<N> {
    pub(super) fn insert(&mut self, slot: Slot, row: Row<N>) {
        self.rings[slot.resolution as usize].insert(slot, row);
    }

    /// The oldest first, with their times and without the gaps.
    pub(super) fn rows(&self, range: HistoryRange, now_ms: i64) -> Vec<(i64, Row<N>)> {
        let resolution = range.resolution();
        let ring = &self.rings[resolution as usize];
        let times = (0..).map(|age| ring.newest_ms - age * resolution.interval_ms());
        let mut rows: Vec<_> = times
            .zip(ring.rows.iter().rev().copied())
            .take_while(|(time_ms, _)| *time_ms > now_ms - range.span_ms())
            .filter(|(_, row)| !row[0].is_nan())
            .collect();
        rows.reverse();
        rows
    }

    fn newest_ms(&self) -> i64 {
        self.rings[Resolution::Fine as usize].newest_ms
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Reading<const N: usize> {
    pub(super) row: Row<N>,
    /// Whether the subject has writes, jobs or lag. Such a subject replaces an idle one in a full table.
    pub(super) is_active: bool,
}

/// The series of the subjects of one kind. A series outlives the move of its subject to another node.
#[derive(Debug, Default)]
pub(super) struct Table<K, const N: usize> {
    series: BTreeMap<K, Series<N>>,
    has_left_out: bool,
}

impl<K: Ord + Clone, const N: usize> Table<K, N> {
    pub(super) fn insert(&mut self, slot: Slot, readings: &BTreeMap<K, Reading<N>>, limit: usize) {
        if slot.resolution == Resolution::Fine {
            self.admit(slot.time_ms, readings, limit);
        }
        for (key, series) in &mut self.series {
            if let Some(reading) = readings.get(key) {
                series.insert(slot, reading.row);
                if reading.is_active {
                    series.active_ms = slot.time_ms;
                }
            }
        }
    }

    /// Active subjects come first. They replace those that are no longer on this node, or have been idle for an hour.
    fn admit(&mut self, now_ms: i64, readings: &BTreeMap<K, Reading<N>>, limit: usize) {
        self.series
            .retain(|_, series| series.newest_ms() > now_ms - HistoryRange::Day.span_ms());
        let (active, idle): (Vec<_>, Vec<_>) = readings
            .iter()
            .filter(|(key, _)| !self.series.contains_key(key))
            .partition(|(_, reading)| reading.is_active);
        let mut excess = (self.series.len() + active.len()).saturating_sub(limit);
        self.series.retain(|key, series| {
            let was_active = series.active_ms > now_ms - HistoryRange::Hour.span_ms();
            let is_needed = |reading: &Reading<N>| reading.is_active || was_active;
            let is_kept = excess == 0 || readings.get(key).is_some_and(is_needed);
            excess -= usize::from(!is_kept);
            is_kept
        });
        let room = limit.saturating_sub(self.series.len());
        let admitted = active.into_iter().chain(idle).take(room);
        self.series
            .extend(admitted.map(|(key, _)| (key.clone(), Series::default())));
        self.has_left_out = readings.keys().any(|key| !self.series.contains_key(key));
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&K) -> bool) {
        self.series.retain(|key, _| exists(key));
    }

    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&Series<N>>
    where
        K: Borrow<Q>,
    {
        self.series.get(key)
    }

    pub(super) fn has_left_out(&self) -> bool {
        self.has_left_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_MS: i64 = 1_800_000_000_000;

    fn slot(step: i64) -> Slot {
        Slot {
            time_ms: START_MS + step * 10_000,
            resolution: Resolution::Fine,
        }
    }

    fn steps_after(inserted: impl IntoIterator<Item = i64>) -> Vec<i64> {
        let (mut series, mut now_ms) = (Series::<1>::default(), 0);
        for step in inserted {
            series.insert(slot(step), [1.0]);
            now_ms = slot(step).time_ms;
        }
        assert_eq!(series.rings[0].rows.capacity(), HISTORY_SAMPLES);
        let rows = series.rows(HistoryRange::Hour, now_ms);
        Vec::from_iter(
            rows.iter()
                .map(|(time_ms, _)| (time_ms - START_MS) / 10_000),
        )
    }

    #[test]
    fn jumps_of_the_clock_leave_gaps_and_move_no_sample() {
        assert_eq!(steps_after([0, 1, 5, 6]), [0, 1, 5, 6]);
        assert_eq!(steps_after([0, 1, 2, 3, 2]), [0, 1, 2]);
        assert_eq!(steps_after([0, 1, 1_000_000]), [1_000_000]);
        assert_eq!(steps_after([0, 1, -5]), [-5]);
        assert_eq!(steps_after(0..1000), Vec::from_iter(640..1000));
    }

    #[test]
    fn active_subject_replaces_idle_one_but_no_active_one() {
        let mut table = Table::<u32, 1>::default();
        let mut kept_with = |step, active: &[u32]| {
            let reading = |key| Reading {
                row: [0.0],
                is_active: active.contains(&key),
            };
            let readings = BTreeMap::from_iter((0..10_000).map(|key| (key, reading(key))));
            table.insert(slot(step), &readings, 2);
            assert!(table.has_left_out());
            Vec::from_iter(table.series.keys().copied())
        };
        assert_eq!(kept_with(0, &[]), [0, 1]);
        assert_eq!(kept_with(1, &[0, 9000]), [0, 9000]);
        assert_eq!(kept_with(2, &[7]), [0, 9000]);
        assert_eq!(kept_with(400, &[7, 9000]), [7, 9000]);
    }
}
