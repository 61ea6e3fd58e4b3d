//! Decides which schedules of the target change.

use laminarmq_control::queues::schedules::{Pause, Schedule, ScheduleDescription};

use super::{Key, Schedules};
use crate::mirrors::limits::POSITION_AGE_MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::mirrors) enum Pass {
    Ordinary,
    /// That of a planned promotion, after all records. It leaves no position behind that of the source.
    Last,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// `None` deletes a schedule. Deletions come first, because the target limits the number of its schedules.
    pub(super) changes: Vec<(Key, Option<Schedule>)>,
    /// They need a position that the source has not reported.
    pub(super) waiting: Vec<Key>,
    /// A cluster does not show their jobs to this user.
    pub(super) hidden: Vec<Key>,
}

/// What a schedule of the source is in the target, if it has no due time up to `since_ms`.
pub(in crate::mirrors) fn copy_of(original: &Schedule, since_ms: i64) -> Schedule {
    Schedule {
        pause: original.pause.filter(|pause| *pause != Pause::Moved),
        since_ms,
        ..original.clone()
    }
}

impl Plan {
    pub(super) fn of(source: &Schedules, target: &Schedules, pass: Pass, now_ms: i64) -> Self {
        let deleted = target.keys().filter(|key| !source.contains_key(key));
        let mut plan = Self {
            changes: deleted.map(|key| (key.clone(), None)).collect(),
            ..Self::default()
        };
        for (key, original) in source {
            let present = target.get(key);
            if !original.has_job || present.is_some_and(|present| !present.has_job) {
                plan.hidden.push(key.clone());
                continue;
            }
            let equal = present.filter(|present| {
                copy_of(&original.schedule, present.schedule.since_ms) == present.schedule
            });
            let Some(progress) = original.progress else {
                if equal.is_none() || pass == Pass::Last {
                    plan.waiting.push(key.clone());
                }
                continue;
            };
            if equal.is_none_or(|present| is_behind(present, progress.done_ms, pass, now_ms)) {
                let copy = copy_of(&original.schedule, progress.done_ms);
                plan.changes.push((key.clone(), Some(copy)));
            }
        }
        plan
    }
}

/// Whether a schedule of the target needs `done_ms`, the position of the source.
fn is_behind(present: &ScheduleDescription, done_ms: i64, pass: Pass, now_ms: i64) -> bool {
    // The same copy again would change nothing.
    if present.schedule.since_ms == done_ms {
        return false;
    }
    let is_below = present.progress.map(|progress| progress.done_ms < done_ms);
    match pass {
        Pass::Ordinary => {
            is_below == Some(true) && now_ms.saturating_sub(done_ms) > POSITION_AGE_MS
        }
        Pass::Last => is_below != Some(false),
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_control::queues::schedules::{
        Missed, Overlap, ScheduleProgress, ScheduleSpec, Timing,
    };

    use super::*;

    const NOW_MS: i64 = 1_000_000;
    const RECENT_MS: i64 = NOW_MS - POSITION_AGE_MS;
    const OLD_MS: i64 = RECENT_MS - 1;

    fn one(pause: Option<Pause>, since_ms: i64, done_ms: Option<i64>) -> Schedules {
        let key = Key {
            queue: "reports".to_owned(),
            name: "often".to_owned(),
        };
        let spec = ScheduleSpec {
            timing: Timing::Every { interval_ms: 1000 },
            value: String::new(),
            headers: [].into(),
            missed: Missed::Once,
            overlap: Overlap::Skip,
        };
        let described = ScheduleDescription {
            queue: key.queue.clone(),
            name: key.name.clone(),
            schedule: Schedule {
                spec,
                author: None,
                pause,
                since_ms,
            },
            has_job: true,
            next_ms: Vec::new(),
            progress: done_ms.map(|done_ms| ScheduleProgress {
                done_ms,
                ..ScheduleProgress::default()
            }),
            problem: None,
        };
        [(key, described)].into()
    }

    /// The pause and the `since_ms` of the copy, if there is one.
    fn copied(source: &Schedules, target: &Schedules, pass: Pass) -> Option<(Option<Pause>, i64)> {
        let (_, copy) = Plan::of(source, target, pass, NOW_MS).changes.pop()?;
        copy.map(|copy| (copy.pause, copy.since_ms))
    }

    #[test]
    fn position_is_copied_once_no_job_will_bring_it() {
        for (of_source, of_target, pass, is_copied) in [
            (RECENT_MS, Some(5), Pass::Ordinary, false),
            (OLD_MS, Some(5), Pass::Ordinary, true),
            (OLD_MS, Some(OLD_MS), Pass::Ordinary, false),
            (OLD_MS, None, Pass::Ordinary, false),
            (RECENT_MS, Some(5), Pass::Last, true),
            (RECENT_MS, None, Pass::Last, true),
            (RECENT_MS, Some(RECENT_MS), Pass::Last, false),
        ] {
            let source = one(None, 1, Some(of_source));
            let expected = is_copied.then_some((None, of_source));
            assert_eq!(copied(&source, &one(None, 2, of_target), pass), expected);
            assert_eq!(copied(&source, &one(None, of_source, None), pass), None);
        }
    }

    #[test]
    fn only_the_pause_of_a_move_is_not_copied() {
        let running = one(None, 1, Some(5));
        let moved = one(Some(Pause::Moved), 1, Some(5));
        let paused = one(Some(Pause::Requested), 1, Some(5));
        assert_eq!(copied(&moved, &running, Pass::Last), None);
        assert_eq!(copied(&running, &moved, Pass::Ordinary), Some((None, 5)));
        let expected = Some((Some(Pause::Requested), 5));
        assert_eq!(copied(&paused, &running, Pass::Ordinary), expected);
    }

    #[test]
    fn schedule_without_its_position_or_its_job_is_not_copied() {
        let none = Schedules::new();
        let plan = Plan::of(&one(None, 1, None), &none, Pass::Ordinary, NOW_MS);
        assert!(plan.changes.is_empty() && plan.waiting.len() == 1);
        let mut hidden = one(None, 1, Some(5));
        hidden.first_entry().unwrap().get_mut().has_job = false;
        let plan = Plan::of(&hidden, &none, Pass::Ordinary, NOW_MS);
        assert!(plan.changes.is_empty() && plan.hidden.len() == 1);
    }
}
