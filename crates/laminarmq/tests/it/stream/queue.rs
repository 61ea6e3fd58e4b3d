//! A stream as a queue: its bound, batches, and acknowledgements.

use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use laminarmq::{Error, Record, Stream};

const FOR_EVER: Duration = Duration::MAX;

fn indexes(batch: Option<Result<Vec<Record>, Error>>) -> Vec<u64> {
    Vec::from_iter(batch.unwrap().unwrap().iter().map(|record| record.index))
}

#[test]
fn full_stream_rejects_appends_until_its_slowest_consumer_commits() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        Stream::builder(&dir)
            .max_unconsumed_bytes(3000)
            .open()
            .unwrap()
    };
    let log = open();
    let accepted = (0..9).take_while(|_| log.append([0; 896]).is_ok());
    assert_eq!(accepted.count(), 3);
    drop(log);
    let log = open();
    let [fast, slow] = ["fast", "slow"].map(|name| log.consumer(name).unwrap());
    let mut ready = log.ready();
    fast.commit_at(3).wait().unwrap();
    assert!(block_on(poll_once(&mut ready)).is_none());
    assert!(matches!(
        log.append(""),
        Err(Error::Full {
            bytes: 3000,
            max: 3000
        })
    ));
    drop(slow.commit_at(1));
    ready.wait().unwrap();
    assert_eq!((log.size_bytes(), log.unconsumed_bytes()), (3000, 2000));
    drop(log.append([0; 896]).unwrap());
    let ready = log.ready();
    let waiting = std::thread::spawn(|| ready.wait());
    log.close().wait().unwrap();
    assert!(matches!(waiting.join().unwrap(), Err(Error::Closed)));
}

#[test]
fn queue_has_long_segments_and_an_empty_one_no_reserve() {
    let dir = tempfile::tempdir_in(crate::common::fast_dir()).unwrap();
    let log = Stream::builder(&dir)
        .max_bytes(0)
        .keep_unconsumed()
        .open()
        .unwrap();
    let files = || std::fs::read_dir(&dir).unwrap().count();
    assert_eq!(files(), 4);
    for _ in 0..20 {
        log.append(vec![0; 40_000]).unwrap().wait().unwrap();
    }
    assert_eq!(files(), 6);
}

#[test]
fn batch_ends_at_its_count_its_size_its_wait_or_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::builder(&dir).max_record_bytes(1000).open().unwrap();
    log.append_batch([[0; 10]; 8]).unwrap().wait().unwrap();
    let reader = log.reader(..);
    let next = |records, bytes, wait| reader.batches(records, bytes, wait).next();
    assert_eq!(indexes(next(2, 1000, FOR_EVER)), [0, 1]);
    assert_eq!(indexes(next(9, 29, FOR_EVER)), [2, 3]);
    assert_eq!(indexes(next(9, 0, FOR_EVER)), [4]);
    assert_eq!(indexes(next(9, 1000, Duration::from_millis(5))), [5, 6, 7]);
    assert_eq!(indexes(next(9, 1000, Duration::from_millis(5))), []);
    drop(log.append("a").unwrap());
    let mut long = log.value_writer();
    long.write_chunk([0; 2000]).wait().unwrap();
    long.finish().unwrap().wait().unwrap();
    assert_eq!(indexes(next(9, 1000, Duration::ZERO)), [8]);
    assert!(matches!(
        next(9, 1000, FOR_EVER),
        Some(Err(Error::RecordTooLarge { index: 9, .. }))
    ));
    reader.seek(10);
    drop(log.append("last").unwrap());
    drop(log);
    assert_eq!(indexes(next(9, 1000, FOR_EVER)), [10]);
    assert!(next(9, 1000, FOR_EVER).is_none());
}

#[test]
fn records_of_a_cancelled_batch_are_neither_lost_nor_committed() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    let mut consumer = log.consumer("a").unwrap();
    for _ in 0..10 {
        log.append("a").unwrap().wait().unwrap();
        assert!(block_on(poll_once(consumer.next_batch(11, 1000, FOR_EVER))).is_none());
    }
    consumer.commit().wait().unwrap();
    assert_eq!(log.consumers()["a"], 0);
    drop(log.append("a").unwrap());
    let batch = block_on(consumer.next_batch(11, 1000, FOR_EVER));
    assert_eq!(indexes(batch), Vec::from_iter(0..11));
}

#[test]
fn skipped_records_need_no_acknowledgement_and_repeated_ones_another() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    log.append_batch([""; 9]).unwrap().wait().unwrap();
    log.trim(2).wait().unwrap();
    let consumer = log.consumer("a").unwrap();
    let committer = consumer.committer();
    let position_after = |index| {
        committer.ack(index).wait().unwrap();
        log.consumers()["a"]
    };
    consumer.seek(0);
    assert!(matches!(
        consumer.iter().next(),
        Some(Err(Error::Deleted { .. }))
    ));
    assert_eq!(consumer.iter().take(2).count(), 2);
    consumer.seek(6);
    assert_eq!(consumer.iter().take(2).count(), 2);
    assert_eq!([7, 3, 2].map(position_after), [2, 2, 6]);
    consumer.seek(5);
    assert_eq!(consumer.iter().next().unwrap().unwrap().index, 5);
    consumer.seek(8);
    assert_eq!([5, 6].map(position_after), [6, 8]);
    assert!(matches!(
        committer.ack(9).wait(),
        Err(Error::PastEnd { .. })
    ));
    drop(consumer);
    assert!(matches!(
        log.consumer("a"),
        Err(Error::ConsumerInUse { .. })
    ));
    drop(committer);
    assert_eq!(log.consumer("a").unwrap().position(), 8);
}

#[test]
fn one_of_several_appends_at_an_index_succeeds() {
    let dir = tempfile::tempdir().unwrap();
    Stream::open(&dir)
        .unwrap()
        .append("a")
        .unwrap()
        .wait()
        .unwrap();
    let log = Stream::open(&dir).unwrap();
    let first = log.append_at(1, ["b", "c"]).unwrap();
    for expected in [0, 1, 2, 4] {
        assert!(matches!(
            log.append_at(expected, ["x"]),
            Err(Error::Conflict { next: 3, .. })
        ));
    }
    assert_eq!(log.append_at(3, ["d"]).unwrap().wait().unwrap(), 3..4);
    assert_eq!(first.wait().unwrap(), 1..3);
}
