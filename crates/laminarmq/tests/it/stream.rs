//! Streams on real files.

mod kills;
mod model;
#[cfg(target_os = "linux")]
mod process;
mod queue;

use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use laminarmq::{Append, Error, Follower, Log, StoredLog, Stream, poll_ready};

fn first_store(dir: &Path) -> std::fs::File {
    std::fs::File::options()
        .write(true)
        .open(dir.join(format!("{:020}.log", 0)))
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_append_while_a_consumer_waits_for_them() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    let mut billing = log.consumer("billing").unwrap();
    let consumed = tokio::spawn(async move {
        let mut counts = [0; 16];
        while let Some(record) = billing.next().await {
            let value = record.unwrap().value;
            assert_eq!(value[1], counts[usize::from(value[0])]);
            counts[usize::from(value[0])] += 1;
        }
        billing.commit().await.unwrap();
        counts
    });
    for (task, log) in (0..16).zip(std::iter::repeat(log)) {
        tokio::spawn(async move {
            for number in 0..20 {
                log.append([task, number]).unwrap().await.unwrap();
            }
        });
    }
    assert_eq!(consumed.await.unwrap(), [20; 16]);
}

#[test]
fn dropped_stream_is_closed_cleanly_and_opens_as_a_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = Log::open(&dir).unwrap();
    poll_ready(log.append(Append {
        flags: 0xff,
        key: 7,
        ..Append::default()
    }))
    .unwrap();
    assert!(matches!(Stream::open(&dir), Err(Error::InUse { .. })));
    drop(log);
    drop(
        Stream::open(&dir)
            .unwrap()
            .append_batch(["a", "b"])
            .unwrap(),
    );
    let log = Log::open(&dir).unwrap();
    assert!(log.recovery().is_clean());
    assert_eq!(log.end_index(), 3);
}

#[test]
fn follower_sees_only_published_records_and_notices_another_stream() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(
        Follower::open(&dir).unwrap_err().kind(),
        ErrorKind::NotFound
    );
    Stream::open(&dir)
        .unwrap()
        .append("a")
        .unwrap()
        .wait()
        .unwrap();
    let follower = Follower::open(&dir).unwrap();
    // The first record of a batch, as a killed writer leaves it.
    poll_ready(Log::open(&dir).unwrap().append(Append {
        flags: 0x80,
        ..Append::default()
    }))
    .unwrap();
    assert!(matches!(
        follower.read(1).wait(),
        Err(Error::PastEnd { .. })
    ));
    let reader = follower.reader(..2);
    assert_eq!(reader.iter().next().unwrap().unwrap().value, "a");
    let log = Stream::open(&dir).unwrap();
    log.append("b").unwrap().wait().unwrap();
    assert_eq!(
        Vec::from_iter(reader.iter().map(|record| record.unwrap().value)),
        ["b"]
    );
    std::fs::remove_dir_all(&dir).unwrap();
    assert!(matches!(log.close().wait(), Err(Error::Stopped(_))));
    Stream::open(&dir)
        .unwrap()
        .append_batch(["x"; 3])
        .unwrap()
        .wait()
        .unwrap();
    assert!(matches!(follower.read(2).wait(), Err(Error::Replaced)));
}

#[test]
fn long_value_passes_in_chunks_and_holds_up_no_other_append() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::builder(&dir).max_record_bytes(1000).open().unwrap();
    let long = Vec::from_iter((0..200_000_u32).flat_map(u32::to_le_bytes));
    assert!(matches!(
        log.append(&long),
        Err(Error::AppendTooLarge { .. })
    ));
    assert!(matches!(
        log.append_batch(std::iter::repeat("")),
        Err(Error::AppendTooLarge { .. })
    ));
    log.value_writer().write_all(&long).unwrap();
    let mut writer = log.value_writer();
    writer.write_all(&long).unwrap();
    assert_eq!(log.append("short").unwrap().wait().unwrap(), 0);
    assert_eq!(writer.finish().unwrap().wait().unwrap(), 1);
    assert!(matches!(
        log.reader(1..).iter().next(),
        Some(Err(Error::RecordTooLarge {
            index: 1,
            bytes: 800_000,
            ..
        }))
    ));
    let mut read = Vec::new();
    log.value_reader(1).read_to_end(&mut read).unwrap();
    assert!(read == long && Follower::open(&dir).unwrap().read(1).wait().unwrap().value == long);
}

#[test]
fn corrupt_last_records_are_not_taken_for_a_partial_write() {
    let dir = tempfile::tempdir().unwrap();
    Stream::open(&dir)
        .unwrap()
        .append_batch([[7; 944]; 3])
        .unwrap()
        .wait()
        .unwrap();
    std::fs::remove_file(dir.path().join(format!("{:020}.index", 0))).unwrap();
    first_store(dir.path()).write_all_at(b"x", 1070).unwrap();
    assert!(
        !StoredLog::in_dir(&dir)
            .unwrap()
            .verify(&mut |_| {})
            .unwrap()
            .is_sound()
    );
    assert!(matches!(Stream::open(&dir), Err(Error::Corrupt(damage)) if damage.index == 1));
    let log = Stream::builder(&dir).allow_corruption().open().unwrap();
    let reader = log.reader(..);
    assert!(matches!(
        Vec::from_iter(reader.iter().take(3))[..],
        [Ok(_), Err(Error::Corrupt(_)), Err(Error::Corrupt(_))]
    ));
    reader.seek(2);
    assert_eq!(reader.iter().next().unwrap().unwrap().index, 2);
    assert_eq!(
        Follower::open(&dir).unwrap().read(2).wait().unwrap().index,
        2
    );
    log.trim(2).wait().unwrap();
    assert!(
        StoredLog::in_dir(&dir)
            .unwrap()
            .verify(&mut |_| {})
            .unwrap()
            .is_sound()
    );
    drop(log);
    assert_eq!(
        Stream::open(&dir).unwrap().read(2).wait().unwrap().value,
        [7; 944][..]
    );
}

#[test]
fn size_stays_near_its_limit() {
    const LIMIT: u64 = 1 << 20;
    let dir = tempfile::tempdir_in(crate::common::fast_dir()).unwrap();
    let log = Stream::builder(&dir).max_bytes(LIMIT).open().unwrap();
    for _ in 0..4000 {
        drop(log.append([7; 920]).unwrap());
    }
    log.flush().wait().unwrap();
    let retained = (log.end_index() - log.start_index()) * 1024;
    assert!(
        (LIMIT - 1024..LIMIT * 3 / 2).contains(&retained),
        "{retained}"
    );
}

#[test]
fn consumer_has_any_name_and_one_handle() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    let names = Vec::from_iter((10..40).map(|number| format!("../\0é\n{number}")));
    let consumers = Vec::from_iter(names.iter().map(|name| log.consumer(name).unwrap()));
    assert!(matches!(
        log.consumer(&names[0]),
        Err(Error::ConsumerInUse { .. })
    ));
    assert!(matches!(
        log.remove_consumer(&names[0]).wait(),
        Err(Error::ConsumerInUse { .. })
    ));
    assert!(matches!(
        log.consumer(&"n".repeat(256)),
        Err(Error::InvalidName)
    ));
    assert!(matches!(
        consumers[0].commit_at(1).wait(),
        Err(Error::PastEnd { .. })
    ));
    log.close().wait().unwrap();
    assert!(matches!(consumers[0].commit().wait(), Err(Error::Closed)));
    assert!(
        Stream::open(&dir)
            .unwrap()
            .consumers()
            .into_keys()
            .eq(names)
    );
}

#[test]
fn append_to_a_replaced_segment_is_not_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    let (store, copy) = (
        dir.path().join(format!("{:020}.log", 0)),
        dir.path().join("copy"),
    );
    log.append("kept").unwrap().wait().unwrap();
    std::fs::copy(&store, &copy).unwrap();
    std::fs::rename(copy, store).unwrap();
    assert!(matches!(
        log.append("lost").and_then(laminarmq::Pending::wait),
        Err(Error::Stopped(_))
    ));
    assert_eq!(Stream::open(&dir).unwrap().end_index(), 1);
}

#[test]
fn lost_or_corrupt_positions_need_consent() {
    let dir = tempfile::tempdir().unwrap();
    for content in [&[][..], &[7; 1024]] {
        Stream::open(&dir).unwrap().consumer("a").unwrap();
        std::fs::write(dir.path().join("stream.positions"), content).unwrap();
        assert_eq!(
            Stream::open(&dir).unwrap_err().kind(),
            ErrorKind::InvalidData
        );
        assert!(
            Stream::builder(&dir)
                .allow_corruption()
                .open()
                .unwrap()
                .consumers()
                .is_empty()
        );
    }
}

#[test]
fn reader_from_the_start_reports_the_deletion_of_its_first_records() {
    let dir = tempfile::tempdir().unwrap();
    let log = Stream::open(&dir).unwrap();
    let reader = log.reader(..);
    drop(log.append_batch(["a", "b"]).unwrap());
    log.trim(1).wait().unwrap();
    assert!(matches!(
        reader.iter().next(),
        Some(Err(Error::Deleted { index: 0, start: 1 }))
    ));
}

#[test]
fn follower_resumes_only_in_the_stream_of_its_index() {
    let dir = tempfile::tempdir().unwrap();
    let create = |records| {
        std::fs::remove_dir_all(&dir).unwrap();
        drop(Stream::open(&dir).unwrap().append_batch(vec!["a"; records]));
        Follower::open(&dir).unwrap()
    };
    let first = create(3);
    assert_eq!(first.first_at_or_after_time(i64::MAX).wait().unwrap(), 3);
    assert!(matches!(
        first.resume(first.id(), 4).wait(),
        Err(Error::PastEnd { .. })
    ));
    let reader = first.resume(first.id(), 2).wait().unwrap();
    assert_eq!(reader.iter().next().unwrap().unwrap().index, 2);
    assert!(matches!(
        create(9).resume(first.id(), 3).wait(),
        Err(Error::Replaced)
    ));
    assert!(matches!(
        Vec::from_iter(reader.iter().take(3))[..],
        [Err(Error::Replaced)]
    ));
}
