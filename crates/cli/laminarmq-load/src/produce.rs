//! Producers of the load generator. Each thread serves the connections of several producers.
//!
//! After an interruption a thread reconnects all of its producers, and sends their unacknowledged batches again. The latency of
//! these batches includes the interruption.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use laminarmq_client::blocking::SILENCE_MAX;
use laminarmq_client::clock;
use laminarmq_text::failure::Failure;
use rustix::event::{PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::leaders::{Outage, Stop};
use super::pipeline::{Answers, Batch, Pipeline};
use super::report::{Produced, record};
use super::schedule::Schedule;
use super::values::Mark;

/// Size of a read of responses.
const ANSWERS_BYTES: usize = 32 << 10;

/// Opens the connections of the producers with these numbers.
pub(super) type Connect<'a> = &'a (dyn Fn(Range<u32>) -> Result<Vec<Pipeline>, Stop> + Sync);

/// State shared by all producers of a run.
pub(super) struct Load<'a> {
    pub(super) run: u64,
    pub(super) batch_records: u32,
    pub(super) record_bytes: usize,
    /// Maximum number of batches in flight per connection.
    pub(super) in_flight: usize,
    pub(super) schedule: &'a Schedule,
    /// Number of acknowledged records.
    pub(super) done: &'a AtomicU64,
}

/// The connected producers of one thread.
pub(super) struct Worker<'a> {
    producers: Range<u32>,
    connect: Connect<'a>,
    pipelines: Vec<Pipeline>,
    /// The pipeline that gets the next batch, if it has room.
    turn: usize,
    /// Batches that were claimed, and are not due yet or must be sent again.
    waiting: VecDeque<Batch>,
    is_schedule_over: bool,
    produced: Produced,
}

/// Connects the producers. They use at most half of the cores, because the broker may run on the same machine.
pub(super) fn workers(producers: u32, connect: Connect<'_>) -> Result<Vec<Worker<'_>>, Failure> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let threads = u32::try_from(cores / 2).map_or(producers, |half| half.clamp(1, producers));
    let worker = |number| {
        let producers = number * producers / threads..(number + 1) * producers / threads;
        Ok(Worker {
            pipelines: Outage::default().retry(0, || connect(producers.clone()))?,
            producers,
            connect,
            turn: 0,
            waiting: VecDeque::new(),
            is_schedule_over: false,
            produced: Produced::default(),
        })
    };
    (0..threads).map(worker).collect()
}

/// Runs all workers to the end of the schedule. The first failure stops the others.
pub(super) fn run(workers: Vec<Worker<'_>>, load: &Load<'_>) -> Result<Produced, Failure> {
    let failed = &AtomicBool::new(false);
    let work = |worker: Worker<'_>| {
        let result = worker.run(load, failed);
        result.inspect_err(|_| failed.store(true, Ordering::Relaxed))
    };
    thread::scope(|scope| {
        let threads = workers
            .into_iter()
            .map(|worker| scope.spawn(move || work(worker)));
        let mut produced = Produced::default();
        for thread in threads.collect::<Vec<_>>() {
            produced.merge(&thread.join().expect("a producer does not panic")?);
        }
        produced.value_bytes = produced.records * load.record_bytes as u64;
        Ok(produced)
    })
}

impl Worker<'_> {
    fn run(mut self, load: &Load<'_>, failed: &AtomicBool) -> Result<Produced, Failure> {
        let mut outage = Outage::default();
        while let Err(stop) = self.exchange(load, failed) {
            // Without responses of a broker it is unknown which batches to send again.
            if !matches!(self.pipelines[0].answers, Answers::Kafka { .. }) {
                return Err(stop.into_failure());
            }
            for batch in self.pipelines.drain(..).flat_map(Pipeline::close) {
                self.produced.resent += u64::from(load.batch_records);
                self.waiting.push_front(batch);
            }
            let records = self.produced.records;
            outage.wait(stop, records)?;
            self.pipelines = outage.retry(records, || (self.connect)(self.producers.clone()))?;
        }
        Ok(self.produced)
    }

    /// Sends batches and reads responses until the schedule is complete.
    fn exchange(&mut self, load: &Load<'_>, failed: &AtomicBool) -> Result<(), Stop> {
        let mut buffer = vec![0; ANSWERS_BYTES];
        while !failed.load(Ordering::Relaxed) {
            self.send(load)?;
            let has_more = !self.is_schedule_over || !self.waiting.is_empty();
            if !has_more && self.pipelines.iter().all(Pipeline::is_idle) {
                break;
            }
            let can_send = has_more && self.pipelines.iter().any(|it| it.has_room(load.in_flight));
            let until_due = |batch: &Batch| batch.since.saturating_duration_since(clock::now());
            let pause = can_send.then(|| self.waiting.front().map_or(Duration::ZERO, until_due));
            let readable = self.wait(pause);
            for number in readable.map_err(|error| Stop::lost("no response to a batch", &error))? {
                let produced = &mut self.produced;
                let mut arrived = None;
                self.pipelines[number].receive(&mut buffer, |batch| {
                    let now = *arrived.get_or_insert_with(clock::now);
                    record(
                        &mut produced.latency,
                        now.saturating_duration_since(batch.since),
                    );
                    load.count(produced, now);
                })?;
            }
        }
        for pipeline in self
            .pipelines
            .iter_mut()
            .filter(|it| it.answers == Answers::Silent && it.is_idle())
        {
            pipeline.confirm()?;
            self.produced.elapsed = clock::now().saturating_duration_since(load.schedule.start());
        }
        Ok(())
    }

    /// Gives the batches that are due to the connections with room, in turn. Writes once to each connection.
    fn send(&mut self, load: &Load<'_>) -> Result<(), Stop> {
        let count = self.pipelines.len();
        let timestamp = clock::wall_ms();
        for number in (self.turn..self.turn + count).map(|number| number % count) {
            let mut time = None;
            self.pipelines[number].keep_session()?;
            while self.pipelines[number].has_room(load.in_flight) {
                let now = *time.get_or_insert_with(clock::now);
                let Some(batch) = self.due(load, now) else {
                    break;
                };
                let pipeline = &mut self.pipelines[number];
                self.produced.wire_bytes += pipeline.push(batch, timestamp) as u64;
                if pipeline.answers == Answers::Silent {
                    load.count(&mut self.produced, now);
                }
                self.turn = number + 1;
            }
            self.pipelines[number].flush()?;
            // Without acknowledgements, no event follows the last write before a renewal.
            self.pipelines[number].keep_session()?;
        }
        Ok(())
    }

    /// Returns the next batch, if it is due.
    fn due(&mut self, load: &Load<'_>, now: Instant) -> Option<Batch> {
        if self.waiting.is_empty() && !self.is_schedule_over {
            self.waiting.extend(load.claim(now));
            self.is_schedule_over = self.waiting.is_empty();
        }
        self.waiting.pop_front_if(|batch| batch.since <= now)
    }

    /// Waits until a socket is ready, or for `pause`. Returns the numbers of the readable connections.
    fn wait(&self, pause: Option<Duration>) -> io::Result<Vec<usize>> {
        let mut sockets: Vec<_> = self.pipelines.iter().map(Pipeline::interest).collect();
        let throttled = self
            .pipelines
            .iter()
            .map(|it| it.throttle.remaining())
            .max();
        let silence = SILENCE_MAX + throttled.unwrap_or_default();
        let timeout = pause.map_or(silence, |pause| pause.min(silence));
        let timeout = Timespec::try_from(timeout).expect("a throttle time is limited");
        match poll(&mut sockets, Some(&timeout)) {
            Ok(0) if pause.is_none() => return Err(ErrorKind::TimedOut.into()),
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        // A read reports the errors of a socket.
        let is_readable =
            |number: &usize| !(sockets[*number].revents() - PollFlags::OUT).is_empty();
        Ok((0..sockets.len()).filter(is_readable).collect())
    }
}

impl Load<'_> {
    fn claim(&self, now: Instant) -> Option<Batch> {
        let claim = self.schedule.claim(now)?;
        let since = claim.due.unwrap_or(now);
        let due = since.saturating_duration_since(self.schedule.start());
        let first = Mark {
            run: self.run,
            number: claim.first_record,
            due_ns: u64::try_from(due.as_nanos()).unwrap_or(u64::MAX),
        };
        Some(Batch { first, since })
    }

    /// Counts a batch that is complete at `now`.
    fn count(&self, produced: &mut Produced, now: Instant) {
        let records = u64::from(self.batch_records);
        produced.records += records;
        produced.elapsed = now.saturating_duration_since(self.schedule.start());
        self.done.fetch_add(records, Ordering::Relaxed);
    }
}
