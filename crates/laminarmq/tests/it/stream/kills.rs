//! Kills a program with three producers and two consumers. The test starts itself as that program, which reports each step in a line.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use laminarmq::{Follower, Stream};

const DIR: &str = "LAMINARMQ_TEST_STREAM_DIR";
const BATCH: u64 = 5;
const KILLS: usize = 100;

/// One write, so that a kill leaves no partial line. The program ends with the test that reads its lines.
fn report(event: &str, subject: u64, index: u64) {
    if std::io::stderr()
        .write_all(format!("{event} {subject} {index}\n").as_bytes())
        .is_err()
    {
        std::process::exit(1);
    }
}

fn value(batch: u64, number: u64) -> Vec<u8> {
    [batch, number]
        .map(u64::to_le_bytes)
        .as_flattened()
        .repeat(100)
}

fn run_until_killed(log: &Stream) {
    std::thread::scope(|threads| {
        for producer in 0..3 {
            threads.spawn(move || {
                let first = u64::from(std::process::id()) << 32 | producer << 30;
                for batch in first..u64::MAX {
                    let appended = log.append_batch((0..BATCH).map(|number| value(batch, number)));
                    report("appended", batch, appended.unwrap().wait().unwrap().start);
                }
            });
        }
        for number in 0..2 {
            threads.spawn(move || {
                let consumer = log.consumer(&number.to_string()).unwrap();
                for record in &consumer {
                    report("handled", number, record.unwrap().index);
                    if consumer.position().is_multiple_of(7 + number) {
                        consumer.commit().wait().unwrap();
                        report("committed", number, consumer.position());
                    }
                }
            });
        }
    });
}

#[derive(Default)]
struct Reports {
    /// The acknowledged batches, by their first index.
    batches: BTreeMap<u64, u64>,
    handled: BTreeMap<u64, u64>,
    committed: BTreeMap<u64, u64>,
}

impl Reports {
    fn check(&mut self, line: &str) {
        let [event, subject, index] = Vec::from_iter(line.split(' '))[..] else {
            panic!("{line}")
        };
        let (subject, index) = (subject.parse().unwrap(), index.parse().unwrap());
        match event {
            "appended" => assert_eq!(self.batches.insert(index, subject), None),
            "committed" => drop(self.committed.insert(subject, index)),
            _ => {
                let next = self.handled.insert(subject, index + 1).unwrap_or(0);
                assert!(index <= next, "a record was skipped: {line}");
                assert!(
                    Some(&index) >= self.committed.get(&subject),
                    "a commit was lost: {line}"
                );
            }
        }
    }
}

#[test]
fn kills_lose_no_append_split_no_batch_and_skip_no_record() {
    if let Some(dir) = std::env::var_os(DIR) {
        return run_until_killed(&Stream::builder(dir).segment_bytes(200_000).open().unwrap());
    }
    let dir = tempfile::tempdir().unwrap();
    drop(Stream::open(&dir).unwrap());
    let follower = Follower::open(&dir).unwrap();
    let (following, mut followed) = (follower.reader(..), Vec::new());
    let mut reports = Reports::default();
    for kill in 0..KILLS {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["stream::kills::", "--nocapture"])
            .env(DIR, dir.path());
        let mut program = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        for (count, line) in BufReader::new(program.stderr.take().unwrap())
            .lines()
            .enumerate()
        {
            if count == kill {
                program.kill().unwrap();
            }
            reports.check(&line.unwrap());
        }
        assert_eq!(program.wait().unwrap().code(), None);
        let new = following.position()..follower.bounds().wait().unwrap().end;
        followed.extend(new.zip(&following).map(|(_, record)| record.unwrap().value));
    }
    let log = Stream::open(&dir).unwrap();
    let stored = Vec::from_iter(
        log.reader(..log.end_index())
            .iter()
            .map(|record| record.unwrap().value),
    );
    assert!(
        stored.starts_with(&followed)
            && reports.committed.len() == 2
            && !reports.batches.is_empty()
    );
    for (count, records) in (0..).zip(stored.chunks(usize::try_from(BATCH).unwrap())) {
        let found = u64::from_le_bytes(*records[0].first_chunk().unwrap());
        let batch = reports.batches.remove(&(count * BATCH)).unwrap_or(found);
        assert!(
            records == Vec::from_iter((0..BATCH).map(|number| value(batch, number))),
            "batch {count}"
        );
    }
    assert_eq!(reports.batches, BTreeMap::new());
}
