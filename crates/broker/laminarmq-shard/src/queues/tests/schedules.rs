//! The positions of schedules.

use super::*;
use crate::queues::ScheduleRequest;
use crate::queues::schedules::{Round, ScheduleStatus};
use laminarmq_types::queues::schedules::{
    Calendar, Clock, Missed, Overlap, Schedule, ScheduleSpec, Timing, key_of,
};

impl Queue {
    fn ask_schedules(&mut self, request: ScheduleRequest) -> Result<Answer<MemEnv>, ShardError> {
        let input = QueueInput::Schedules(request, 0);
        self.cluster
            .input(self.node, Input::Queue(ONE, Box::new(input)));
        self.cluster.queue_answers.pop().unwrap()
    }

    fn status(&mut self) -> ScheduleStatus {
        let request = ScheduleRequest::Read {
            queue: Arc::clone(&self.group),
            keys: vec![key_of("often")],
        };
        match self.ask_schedules(request) {
            Ok(Answer::Schedules(statuses)) => statuses[0],
            _ => panic!("no status"),
        }
    }

    /// Takes the step of a schedule of each second from this status. Returns the offset of its job.
    fn step(&mut self, status: ScheduleStatus, now_ms: i64) -> Result<Option<u64>, ShardError> {
        let spec = ScheduleSpec {
            timing: Timing::Every { interval_ms: 1000 },
            value: "sweep".to_owned(),
            headers: [].into(),
            missed: Missed::Once,
            overlap: Overlap::Skip,
        };
        let calendar = Calendar::new(&spec.timing).unwrap();
        let schedule = Schedule {
            spec,
            author: None,
            pause: None,
            since_ms: 0,
        };
        let clock = Clock {
            earliest_ms: now_ms,
            now_ms,
            latest_ms: now_ms,
        };
        let mut round = Round::new(clock, now_ms);
        round.add("often", &schedule, &calendar, status);
        let parts = round.finish();
        let Some((batch, changes)) = parts.jobs else {
            return self
                .ask_schedules(ScheduleRequest::Move(parts.moves))
                .map(|_| None);
        };
        let append = Append {
            group: ONE,
            batch: validate(batch, &BatchLimits::default()).unwrap(),
            ack: QUORUM,
            roll_before_ms: None,
            ids: Some(changes),
            reply: 0,
        };
        self.cluster.input(self.node, Input::Append(append));
        self.cluster.appended().remove(0).1.map(Some)
    }
}

#[test]
fn repeated_step_makes_no_second_job_also_at_the_next_leader() {
    let mut queue = Queue::with(Policy::QUEUE, 2);
    let first = queue.status();
    assert_eq!(queue.step(first, 1000), Ok(Some(2)));
    assert_eq!(queue.step(first, 1000), Err(ShardError::NotAvailable));
    queue.fail_over();
    assert_eq!(queue.step(first, 1000), Err(ShardError::NotAvailable));
    let position = queue.status().position.unwrap();
    assert_eq!(
        (position.done_ms, position.last_job.unwrap().offset),
        (1000, Offset(2))
    );
}

#[test]
fn time_is_skipped_and_counted_once_until_the_last_job_is_finished() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    queue.step(ScheduleStatus::default(), 1000).unwrap();
    queue.take(LEASE, 1);
    let busy = queue.status();
    assert_eq!(queue.step(busy, 2000), Ok(None));
    assert_eq!(queue.step(busy, 2000), Err(ShardError::NotAvailable));
    queue.end(&[0], Outcome::Accept).unwrap();
    let free = queue.status();
    assert_eq!(free.position.unwrap().skipped, 1);
    assert_eq!(queue.step(free, 3000), Ok(Some(1)));
}
