use super::calendar::COUNTED_TIMES_MAX;
use super::*;
use jiff::Timestamp;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::ScheduledJob;

const SECOND: i64 = 1000;
const HOUR: i64 = 3600 * SECOND;
const DAY: i64 = 24 * HOUR;
/// A midnight in UTC.
const START: i64 = 20_000 * DAY;

fn cron(expression: &str, zone: &str) -> Timing {
    Timing::Cron {
        expression: expression.to_owned(),
        zone: zone.to_owned(),
    }
}

fn every(interval_ms: i64) -> Timing {
    Timing::Every {
        interval_ms: interval_ms.unsigned_abs(),
    }
}

fn spec(timing: Timing) -> ScheduleSpec {
    ScheduleSpec {
        timing,
        value: String::new(),
        headers: BTreeMap::new(),
        missed: Missed::Once,
        overlap: Overlap::Skip,
    }
}

fn millis(text: &str) -> i64 {
    text.parse::<Timestamp>().unwrap().as_millisecond()
}

#[test]
fn a_removed_time_runs_at_the_end_of_the_gap_and_a_repeated_one_once() {
    // Each row has a start, and the due times after it.
    let table = "
        Europe/Berlin       | 30 2 * * *    | 2027-03-27T03:00+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00
        Europe/Berlin       | 30 2 * * *    | 2027-10-30T03:00+02:00 2027-10-31T02:30+02:00 2027-11-01T02:30+01:00
        Europe/Berlin       | 30 2 * * *    | 2027-10-31T02:10+01:00 2027-11-01T02:30+01:00
        Europe/Berlin       | */30 * * * *  | 2027-03-28T01:30+01:00 2027-03-28T03:00+02:00 2027-03-28T03:30+02:00
        Europe/Berlin       | */30 * * * *  | 2027-10-31T02:00+02:00 2027-10-31T02:30+02:00 2027-10-31T03:00+01:00
        America/New_York    | 15 2 * * *    | 2027-03-13T03:00-05:00 2027-03-14T03:00-04:00 2027-03-15T02:15-04:00
        America/New_York    | 0 1,13 * * *  | 2027-11-06T14:00-04:00 2027-11-07T01:00-04:00 2027-11-07T13:00-05:00
        America/Santiago    | 0 0 * * *     | 2027-09-04T01:00-04:00 2027-09-05T01:00-03:00 2027-09-06T00:00-03:00
        America/Santiago    | 30 23 * * *   | 2027-04-03T12:00-03:00 2027-04-03T23:30-03:00 2027-04-04T23:30-04:00
        Australia/Lord_Howe | 15 2 * * *    | 2027-10-02T12:00+10:30 2027-10-03T02:30+11:00 2027-10-04T02:15+11:00
        Australia/Lord_Howe | 45 1 * * *    | 2027-04-03T12:00+11:00 2027-04-04T01:45+11:00 2027-04-05T01:45+10:30";
    for row in table.trim().lines() {
        let fields = Vec::from_iter(row.split('|').map(str::trim));
        let calendar = Calendar::new(&cron(fields[1], fields[0])).unwrap();
        let times = Vec::from_iter(fields[2].split(' ').map(millis));
        for pair in times.windows(2) {
            assert_eq!(calendar.next_after(pair[0]), Some(pair[1]), "{row}");
            assert_eq!(calendar.next_after(pair[1] - 1), Some(pair[1]), "{row}");
        }
    }
}

#[test]
fn equal_schedules_are_stored_alike_and_invalid_ones_are_rejected() {
    let checked = |timing| spec(timing).checked(START).map(|spec| spec.timing);
    let typed = cron(" 30  2 * *\t*\n", "europe/berlin");
    assert_eq!(checked(typed), Ok(cron("30 2 * * *", "Europe/Berlin")));
    assert_eq!(checked(every(999)), Err(InvalidSchedule::Interval));
    let zone = checked(cron("* * * * *", "Berlin"));
    assert_eq!(zone, Err(InvalidSchedule::Zone));
    let never = checked(cron("0 0 30 2 *", "UTC"));
    assert_eq!(never, Err(InvalidSchedule::Never));
    let short = checked(cron("30 2 * *", "UTC"));
    assert!(matches!(short, Err(InvalidSchedule::Cron(_))));
}

/// A schedule with its partition.
struct Runner {
    schedule: Schedule,
    position: Option<SchedulePosition>,
    is_busy: bool,
    /// The due times of the jobs, since [`START`].
    jobs: Vec<i64>,
}

impl Runner {
    fn new(timing: Timing) -> Self {
        Self {
            schedule: Schedule {
                spec: spec(timing),
                author: None,
                pause: None,
                since_ms: START,
            },
            position: None,
            is_busy: false,
            jobs: Vec::new(),
        }
    }

    fn at(&mut self, now: i64) {
        self.between(now, now, now);
    }

    fn between(&mut self, earliest: i64, now: i64, latest: i64) {
        let clock = Clock {
            earliest_ms: START + earliest,
            now_ms: START + now,
            latest_ms: START + latest,
        };
        let calendar = Calendar::new(&self.schedule.spec.timing).unwrap();
        while let Some(step) = (self.schedule).step(&calendar, self.position, self.is_busy, clock) {
            let job = step.job_ms.map(|due_ms| ScheduledJob {
                offset: Offset(0),
                due_ms,
            });
            self.jobs.extend(job.map(|job| job.due_ms - START));
            self.position = Some(SchedulePosition {
                last_job: job.or(step.position.last_job),
                ..step.position
            });
        }
    }

    fn skipped(&self) -> u64 {
        self.position.unwrap().skipped
    }
}

#[test]
fn one_job_or_none_stands_for_the_times_of_an_outage() {
    let minutes = 2 * COUNTED_TIMES_MAX.cast_signed();
    for timing in [every(60 * SECOND), cron("* * * * *", "UTC")] {
        let mut once = Runner::new(timing.clone());
        once.at(minutes * 60 * SECOND + 30 * SECOND);
        assert_eq!(once.jobs, [minutes * 60 * SECOND]);
        assert_eq!(once.skipped(), minutes.unsigned_abs() - 1);

        let mut skip = Runner::new(timing);
        skip.schedule.spec.missed = Missed::Skip;
        skip.at(150 * SECOND);
        skip.at(183 * SECOND);
        assert_eq!((skip.skipped(), skip.jobs), (2, vec![180 * SECOND]));
    }
}

#[test]
fn a_time_is_skipped_while_the_last_job_is_unfinished_unless_that_is_allowed() {
    let mut runner = Runner::new(every(SECOND));
    runner.at(SECOND);
    runner.is_busy = true;
    runner.at(2 * SECOND);
    runner.schedule.spec.overlap = Overlap::Allow;
    runner.at(3 * SECOND);
    assert_eq!(runner.skipped(), 1);
    assert_eq!(runner.jobs, [SECOND, 3 * SECOND]);
}

#[test]
fn a_paused_schedule_has_no_due_times() {
    let mut runner = Runner::new(every(HOUR));
    runner.schedule.pause = Some(Pause::Requested);
    runner.at(HOUR);
    runner.schedule.pause = None;
    runner.schedule.since_ms = START + 2 * HOUR + 1;
    runner.at(2 * HOUR + 2);
    runner.at(3 * HOUR);
    assert_eq!((runner.skipped(), runner.jobs), (0, vec![3 * HOUR]));
}

#[test]
fn a_clock_that_jumps_back_repeats_nothing() {
    let mut runner = Runner::new(every(HOUR));
    runner.at(100 * HOUR);
    for hour in 0..=101 {
        runner.between(hour * HOUR, hour * HOUR, (100 + hour) * HOUR);
    }
    assert_eq!(runner.jobs, [100 * HOUR, 101 * HOUR]);
}

#[test]
fn a_schedule_continues_after_a_clock_was_ahead_and_passes_over_the_jobs_of_that_clock() {
    for (ahead, expected) in [(3, [3, 1, 2, 4].as_slice()), (9000, &[9000, 1, 2, 3, 4])] {
        let mut runner = Runner::new(every(HOUR));
        runner.between(0, ahead * HOUR, ahead * HOUR);
        for hour in 0..=4 {
            runner.at(hour * HOUR + 1);
        }
        let hours = Vec::from_iter(runner.jobs.iter().map(|due| due / HOUR));
        assert_eq!(hours, expected);
    }
}

#[test]
fn a_schedule_that_was_set_by_a_clock_that_was_ahead_runs_after_its_correction() {
    let mut runner = Runner::new(every(HOUR));
    runner.schedule.since_ms = START + 400 * DAY;
    runner.at(1);
    runner.at(HOUR);
    assert_eq!(runner.jobs, [HOUR]);
}

#[test]
fn only_the_times_that_a_clock_has_reached_are_passed_over_if_it_was_wrong_from_its_start() {
    let mut runner = Runner::new(every(HOUR));
    runner.schedule.since_ms = START + 3 * HOUR - 1;
    runner.at(3 * HOUR);
    for hour in 0..=4 {
        runner.at(hour * HOUR + 1);
    }
    assert_eq!(runner.jobs, [3 * HOUR, HOUR, 2 * HOUR, 4 * HOUR]);
}

#[test]
fn an_outage_that_ends_after_an_early_job_does_not_repeat_it() {
    let mut runner = Runner::new(every(60 * SECOND));
    runner.between(0, 600 * SECOND, 600 * SECOND);
    runner.at(10 * SECOND);
    runner.at(630 * SECOND);
    assert_eq!(runner.jobs, [600 * SECOND, 540 * SECOND]);
}

#[test]
fn a_near_and_a_far_jump_do_not_silence_the_times_between_them() {
    let year = 365 * 86_400 * SECOND;
    let mut runner = Runner::new(every(60 * SECOND));
    runner.between(0, 600 * SECOND, 600 * SECOND);
    runner.at(10 * SECOND);
    runner.between(10 * SECOND, year, year);
    runner.at(20 * SECOND);
    runner.at(700 * SECOND);
    assert_eq!(runner.jobs, [600 * SECOND, year, 660 * SECOND]);
}

#[test]
fn a_job_at_an_uncertain_time_does_not_silence_the_times_until_an_early_job() {
    let mut runner = Runner::new(every(HOUR));
    runner.between(0, 4 * HOUR, 4 * HOUR);
    runner.at(1);
    // A node that has not yet heard the other clocks takes 1970 for possible.
    runner.between(-START, HOUR, HOUR);
    for hour in 2..=5 {
        runner.at(hour * HOUR);
    }
    let hours = Vec::from_iter(runner.jobs.iter().map(|due| due / HOUR));
    assert_eq!(hours, [4, 1, 2, 3, 5]);
}
