//! Streams on a simulated disk: power losses, stalls and the clock. The tests on real files are in `tests/it/stream`.

mod model;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};

use super::files::Disk;
use super::limits::URGENT_WORKERS;
use super::state_file::StateFile;
use crate::{Error, MemEnv, Part, SegmentEnv, StoredLog, Stream, StreamBuilder, poll_ready};

#[derive(Default)]
struct Content {
    cached: Vec<u8>,
    synced: Vec<u8>,
    syncs: u64,
    failing_sync: Option<u64>,
    is_full: bool,
}

#[derive(Clone, Default)]
struct MemStateFile(Arc<Mutex<Content>>);

impl MemStateFile {
    /// Less than a sector is kept at a time, so blocks can be partly written.
    fn crashed(&self, keep: &mut impl FnMut() -> bool) -> Self {
        let content = self.0.lock().unwrap();
        let mut synced = content.synced.clone();
        synced.resize(content.cached.len(), 0);
        for (old, new) in synced.chunks_mut(256).zip(content.cached.chunks(256)) {
            if keep() {
                old.copy_from_slice(new);
            }
        }
        Self(Arc::new(Mutex::new(Content {
            cached: synced.clone(),
            synced,
            ..Content::default()
        })))
    }
}

impl StateFile for MemStateFile {
    fn read(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.lock().unwrap().cached.clone())
    }

    fn write(&mut self, position: usize, bytes: &[u8]) -> io::Result<()> {
        let Content {
            cached, is_full, ..
        } = &mut *self.0.lock().unwrap();
        if *is_full {
            return Err(ErrorKind::StorageFull.into());
        }
        cached.resize(cached.len().max(position + bytes.len()), 0);
        cached[position..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut content = self.0.lock().unwrap();
        content.syncs += 1;
        if content.failing_sync == Some(content.syncs - 1) {
            return Err(ErrorKind::Other.into());
        }
        content.synced = content.cached.clone();
        Ok(())
    }

    fn is_lost(&self) -> bool {
        false
    }

    fn close(&mut self) {}

    fn reopen(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Default)]
struct Machine {
    segments: MemEnv,
    end: MemStateFile,
    positions: MemStateFile,
    uptime: Arc<Mutex<Duration>>,
}

impl Machine {
    fn open(&self, settings: &StreamBuilder) -> Result<Stream, Error> {
        let uptime = Arc::clone(&self.uptime);
        settings.open_on(Disk {
            env: self.segments.clone(),
            open_files: crate::OpenFiles::default(),
            stored: StoredLog::in_memory(&self.segments),
            end_file: Box::new(self.end.clone()),
            positions_file: Box::new(self.positions.clone()),
            dir: "unused".into(),
            lock: Arc::default(),
            uptime: Box::new(move || *uptime.lock().unwrap()),
        })
    }

    /// Lets time pass until the system's clock shows this time.
    fn wait_until(&self, now_ms: i64) {
        let passed_ms = now_ms.abs_diff(self.segments.now_ms());
        *self.uptime.lock().unwrap() += Duration::from_millis(passed_ms);
        self.segments.set_now_ms(now_ms);
    }

    /// Keeps none of the unsynced writes for the seed 0, all for 1, and otherwise most.
    fn after_power_loss(&self, seed: u64) -> Self {
        let mut state = seed;
        let mut keep = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            seed == 1 || (seed > 1 && state >> 62 > 0)
        };
        Self {
            segments: self.segments.crashed_copy(|_| keep()),
            end: self.end.crashed(&mut keep),
            positions: self.positions.crashed(&mut keep),
            uptime: Arc::default(),
        }
    }

    fn used_bytes(&self) -> u64 {
        let bases = poll_ready(self.segments.clone().list()).unwrap();
        let files = bases.iter().flat_map(|base| {
            [Part::Store, Part::Index].map(|part| self.segments.file(*base, part))
        });
        files.flatten().map(|file| file.len() as u64).sum()
    }
}

const BATCH: u64 = 3;

fn settings() -> StreamBuilder {
    Stream::builder("unused")
}

fn queue_settings() -> StreamBuilder {
    settings()
        .segment_bytes(3000)
        .max_bytes(0)
        .keep_unconsumed()
}

fn value(index: u64) -> Vec<u8> {
    (!index).to_le_bytes().repeat(70)
}

#[derive(Default)]
struct Witness {
    acknowledged: u64,
    handled: BTreeMap<&'static str, u64>,
    committed: BTreeMap<&'static str, u64>,
}

fn work(machine: &Machine, witness: &mut Witness) -> Result<(), Error> {
    for _ in 0..2 {
        let log = machine.open(&queue_settings())?;
        let consumers = [
            ("slow", log.consumer("slow")?, 2),
            ("fast", log.consumer("fast")?, 3),
        ];
        for _ in 0..5 {
            let end = log.end_index();
            witness.acknowledged = log.append_batch((end..end + BATCH).map(value))?.wait()?.end;
            for (name, consumer, count) in &consumers {
                for record in consumer.iter().take(*count) {
                    witness.handled.insert(name, record?.index + 1);
                }
                consumer.commit().wait()?;
                witness.committed.insert(name, consumer.position());
            }
        }
        log.close().wait()?;
    }
    Ok(())
}

fn check(machine: &Machine, witness: &Witness) {
    let log = machine.open(&queue_settings()).unwrap();
    let end = log.end_index();
    assert!(
        end >= witness.acknowledged,
        "an acknowledged append is lost"
    );
    assert_eq!(end % BATCH, 0, "a batch is incomplete");
    assert_eq!(log.append(value(end)).unwrap().wait().unwrap(), end);
    for name in ["slow", "fast"] {
        let consumer = log.consumer(name).unwrap();
        let [least, most] = [&witness.committed, &witness.handled]
            .map(|positions| positions.get(name).copied().unwrap_or(0));
        assert!(
            (least..=most).contains(&consumer.position()),
            "{name} is at {}",
            consumer.position()
        );
        for (index, record) in (consumer.position()..=end).zip(&consumer) {
            assert_eq!(record.unwrap().value, value(index));
        }
    }
}

#[test]
fn power_loss_at_every_sync_keeps_appends_batches_and_positions() {
    let faults: [fn(&Machine, u64); 3] = [
        |machine, sync| machine.segments.fail_sync(Some(sync)),
        |machine, sync| machine.positions.0.lock().unwrap().failing_sync = Some(sync),
        |machine, sync| machine.end.0.lock().unwrap().failing_sync = Some(sync),
    ];
    for (fail, least) in faults.into_iter().zip([20, 20, 4]) {
        for sync in 0.. {
            let (machine, mut witness) = (Machine::default(), Witness::default());
            fail(&machine, sync);
            let result = work(&machine, &mut witness);
            for seed in [0, 1]
                .into_iter()
                .chain((1..8).map(|mix| mix * 1000 + sync))
            {
                let crashed = machine.after_power_loss(seed);
                // The recovery is interrupted too.
                crashed.segments.fail_sync(Some(seed / 1000));
                drop(crashed.open(&queue_settings()));
                check(&crashed.after_power_loss(seed), &witness);
            }
            if result.is_ok() {
                assert!(sync >= least, "a failed sync was not reported");
                break;
            }
        }
    }
}

#[test]
fn stalled_disk_blocks_no_call_and_fills_the_buffer() {
    let machine = Machine::default();
    let log = machine
        .open(&settings().buffer_bytes(9500).max_record_bytes(1000))
        .unwrap();
    let stall = machine.end.0.lock().unwrap();
    let syncs = machine.segments.syncs();
    let mut awaited = Vec::from_iter((0..100).map(|_| log.append([0; 936]).unwrap()));
    assert_eq!(
        (0..100)
            .take_while(|_| log.append([0; 936]).is_ok())
            .count(),
        20
    );
    assert!(matches!(log.append(""), Err(Error::BufferFull)));
    let mut consumer = log.consumer("a").unwrap();
    assert!(block_on(poll_once(log.ready())).is_none());
    assert!(block_on(poll_once(&mut awaited[0])).is_none());
    assert!(block_on(poll_once(consumer.next())).is_none());
    assert!(block_on(poll_once(consumer.commit())).is_none());
    drop(stall);
    log.ready().wait().unwrap();
    log.flush().wait().unwrap();
    assert!(
        awaited
            .into_iter()
            .map(|append| append.wait().unwrap())
            .eq(0..100)
    );
    assert_eq!(consumer.lag(), 120);
    assert!(machine.segments.syncs() - syncs <= 2);
}

#[test]
fn failed_sync_stops_appends_and_ends_readers() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    log.append("durable").unwrap().wait().unwrap();
    machine.segments.fail_sync(Some(0));
    assert!(matches!(
        log.append("not durable").unwrap().wait(),
        Err(Error::Stopped(_))
    ));
    assert!(matches!(log.append(""), Err(Error::Stopped(_))));
    assert!(matches!(
        Vec::from_iter(&log.reader(..))[..],
        [Ok(_), Err(Error::Stopped(_))]
    ));
    assert!(matches!(log.close().wait(), Err(Error::Stopped(_))));
}

#[test]
fn full_disk_is_reported_and_freed_by_consumers() {
    let machine = Machine::default();
    let log = machine
        .open(&settings().max_bytes(0).keep_unconsumed())
        .unwrap();
    let consumer = log.consumer("a").unwrap();
    log.append_batch((0..200).map(value))
        .unwrap()
        .wait()
        .unwrap();
    machine.segments.set_capacity(Some(machine.used_bytes()));
    assert_eq!(
        log.append("a").unwrap().wait().unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    log.flush().wait().unwrap();
    drop(log.append("b").unwrap());
    assert_eq!(
        log.flush().wait().unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    consumer.commit_at(200).wait().unwrap();
    machine.wait_until(1000);
    log.flush().wait().unwrap();
    assert_eq!(log.append("c").unwrap().wait().unwrap(), 200);
}

#[test]
fn records_get_timestamps_and_expire_without_further_appends() {
    let machine = Machine::default();
    let log = machine
        .open(&settings().max_age(Duration::from_secs(80)))
        .unwrap();
    let consumer = log.consumer("late").unwrap();
    for second in 1..200_u32 {
        machine.wait_until(i64::from(second) * 1000);
        if second <= 100 {
            let index = log.append("a").unwrap().wait().unwrap();
            assert_eq!(
                log.read(index).wait().unwrap().timestamp,
                i64::from(second) * 1000
            );
        }
        log.flush().wait().unwrap();
        let expired = |age| u64::from(second.saturating_sub(age).min(100));
        assert!(
            (expired(93)..=expired(81)).contains(&log.start_index()),
            "{second}: {log:?}"
        );
    }
    log.append("new").unwrap().wait().unwrap();
    drop(log);
    assert!(matches!(
        Vec::from_iter(&consumer)[..],
        [
            Err(Error::Deleted {
                index: 0,
                start: 100
            }),
            Ok(_)
        ]
    ));
}

#[test]
fn reader_reports_a_deletion_that_is_not_published_yet() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    log.append_batch((0..5).map(value)).unwrap().wait().unwrap();
    log.close().wait().unwrap();
    let mut files = poll_ready(crate::Log::open_with(
        machine.segments,
        crate::LogOptions::default(),
    ))
    .unwrap();
    poll_ready(files.truncate_prefix(3)).unwrap();
    files.reclaim().unwrap();
    assert!(matches!(
        Vec::from_iter(&log.reader(0..))[..],
        [Err(Error::Deleted { index: 0, start: 3 }), Ok(_), Ok(_)]
    ));
}

#[test]
fn trim_that_would_run_out_of_space_changes_nothing() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    log.append("").unwrap().wait().unwrap();
    machine.segments.set_capacity(Some(machine.used_bytes()));
    assert_eq!(
        log.trim(1).wait().unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    assert_eq!(
        log.append("").unwrap().wait().unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    machine.segments.set_capacity(None);
    assert_eq!(log.append("").unwrap().wait().unwrap(), 1);
    assert_eq!(log.start_index(), 0);
}

#[test]
fn full_disk_deletes_the_segment_that_exceeds_max_bytes() {
    let machine = Machine::default();
    let log = machine.open(&settings().max_bytes(240_000)).unwrap();
    machine.segments.set_capacity(Some(360_000));
    let append = || log.append(vec![7; 100_000]).unwrap().wait().is_ok();
    assert_eq!([(); 5].map(|()| append()), [true, true, true, false, true]);
    assert_eq!(log.start_index(), 1);
}

#[test]
fn record_from_a_wrong_clock_expires() {
    let machine = Machine::default();
    machine.segments.set_now_ms(1 << 40);
    let log = machine
        .open(&settings().max_age(Duration::from_secs(80)))
        .unwrap();
    log.append("a").unwrap().wait().unwrap();
    machine.segments.set_now_ms(9000);
    for (now_ms, start) in [(10_000, 0), (89_000, 0), (91_000, 1)] {
        machine.wait_until(now_ms);
        log.flush().wait().unwrap();
        assert_eq!(log.start_index(), start, "{now_ms}");
    }
}

#[test]
fn setting_the_clock_forward_does_not_age_new_records() {
    let machine = Machine::default();
    machine.segments.set_now_ms(1000);
    let log = machine
        .open(&settings().max_age(Duration::from_secs(80)))
        .unwrap();
    log.append("a").unwrap().wait().unwrap();
    machine.segments.set_now_ms(1 << 40);
    for (passed_ms, start) in [(2000, 0), (79_000, 0), (81_000, 1)] {
        machine.wait_until((1 << 40) + passed_ms);
        log.flush().wait().unwrap();
        assert_eq!(log.start_index(), start, "{passed_ms}");
    }
}

#[test]
fn each_handle_reports_a_lost_append_once() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    let [loser, other] = [log.clone(), log.clone()];
    machine.segments.set_capacity(Some(machine.used_bytes()));
    drop(loser.append("lost").unwrap());
    other.flush().wait().unwrap_err();
    machine.segments.set_capacity(None);
    assert_eq!(other.append("a").unwrap().wait().unwrap(), 0);
    assert_eq!(
        loser.append("b").unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    assert_eq!(loser.append("b").unwrap().wait().unwrap(), 1);
    loser.flush().wait().unwrap();
    let later = log.clone();
    later.flush().wait().unwrap();
    log.close().wait().unwrap_err();
    log.close().wait().unwrap();
}

#[test]
fn appends_that_are_queued_behind_a_failed_one_fail_too() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    machine.segments.set_capacity(Some(10_000));
    let stall = machine.end.0.lock().unwrap();
    let calls = machine.segments.calls();
    let written = log.append_batch(["a"]).unwrap();
    let lost = log.append([0; 70_000]).unwrap();
    let same_round = log.append("b").unwrap();
    while machine.segments.calls() == calls {
        std::thread::yield_now();
    }
    let next_round = log.append_at(3, ["c"]).unwrap();
    drop(stall);
    assert_eq!(written.wait().unwrap(), 0..1);
    assert!(lost.wait().is_err() && same_round.wait().is_err() && next_round.wait().is_err());
    assert_eq!(log.append_at(1, ["d"]).unwrap().wait().unwrap(), 1..2);
}

#[test]
fn blocked_streams_do_not_stop_another_one() {
    let machines = Vec::from_iter((0..URGENT_WORKERS + 3).map(|_| Machine::default()));
    let logs = Vec::from_iter(machines.iter().map(|it| it.open(&settings()).unwrap()));
    let stalls = Vec::from_iter(machines[1..].iter().map(|it| it.end.0.lock().unwrap()));
    for log in &logs[1..] {
        drop(log.append("blocked").unwrap());
    }
    block_on(logs[0].append("a").unwrap()).unwrap();
    assert_eq!(block_on(logs[0].read(0)).unwrap().value, "a");
    drop(stalls);
}

#[test]
fn readers_of_the_tail_share_one_read() {
    let machine = Machine::default();
    let log = machine.open(&settings()).unwrap();
    let mut readers = Vec::from_iter((0..100).map(|_| log.reader(..)));
    log.append("a").unwrap().wait().unwrap();
    let values = Vec::from_iter(
        (readers.iter_mut()).map(|reader| block_on(reader.next()).unwrap().unwrap().value),
    );
    assert!(
        values
            .iter()
            .all(|value| value.as_ptr() == values[0].as_ptr())
    );
}

#[test]
fn replay_begins_at_the_first_record_at_or_after_a_time() {
    let machine = Machine::default();
    let log = machine.open(&settings().segment_bytes(2000)).unwrap();
    let times = [50, 10, 20, 90, 30, 20, 60, 40, 70, 10, 95, 80, 15];
    for (index, time) in (0..).zip(times) {
        machine.segments.set_now_ms(time);
        log.append(value(index)).unwrap().wait().unwrap();
    }
    let check = |start: u64| {
        for time in 0..100 {
            let found = (0..)
                .zip(times)
                .find(|(index, other)| *index >= start && *other >= time);
            let expected = found.map_or(13, |(index, _)| index);
            assert_eq!(
                log.first_at_or_after_time(time).wait().unwrap(),
                expected,
                "{time}"
            );
        }
    };
    check(0);
    log.trim(1).wait().unwrap();
    check(1);
    // Without the index of the writer, it searches the files, as a follower does.
    log.close().wait().unwrap();
    check(1);
}

#[test]
fn failed_commit_is_repeated_and_fails_the_close() {
    let machine = Machine::default();
    let log = machine.open(&settings().max_unconsumed_bytes(1)).unwrap();
    let consumer = log.consumer("a").unwrap();
    let fail_commit = |index| {
        log.append("a").unwrap().wait().unwrap();
        machine.positions.0.lock().unwrap().is_full = true;
        consumer.commit_at(index).wait().unwrap_err();
    };
    consumer.commit().wait().unwrap();
    fail_commit(1);
    machine.positions.0.lock().unwrap().is_full = false;
    machine.wait_until(1000);
    log.flush().wait().unwrap();
    assert_eq!(log.unconsumed_bytes(), 0);
    fail_commit(2);
    assert_eq!(
        log.close().wait().unwrap_err().kind(),
        ErrorKind::StorageFull
    );
}
