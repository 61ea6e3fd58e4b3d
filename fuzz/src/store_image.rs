//! Images of a log's files: one or two stores, and optionally an index. Opening returns an error or a log. An
//! independent reader must find every record of the log in the stores with correct checksums. Without an
//! index the log was scanned, so it can be read from start to end.
//!
//! Input: a mode, the lengths of the two stores (16 bits each, little-endian), and the three files; the index
//! has the remaining bytes. Bits of the mode: 0 corrects the CRCs of the stores, 1 also their links, 2 the
//! CRCs of the index, 3 selects the second store for the index.

use std::collections::BTreeMap;

use laminarmq::test_util::model::{append, recs};
use laminarmq::{
    Append, FlushPolicy, IndexCache, Log, LogOptions, MemEnv, Part, Rewrite, StoredLog, poll_ready,
};

use crate::store::{self, Stored};

pub(crate) const OPTIONS: LogOptions = LogOptions {
    initial_index: 0,
    segment_bytes: 2048,
    auto_roll: true,
    record_bytes_max: 64 << 10,
    flush: FlushPolicy::OnRequest,
    index_cache: IndexCache::Recent,
    write_ahead: false,
};

/// Number of records at each end of a log that are read one by one.
const READS: u64 = 100;

/// More records than an input has chunks. A gap may stand for billions.
const SCANNED: usize = 200;

/// The base index of a store without a valid header.
const BASE: u64 = 10;

/// Opens the image, reads all records, appends one, and opens the log again.
pub fn check(input: &[u8]) {
    let [mode, a, b, c, d, files @ ..] = input else {
        return;
    };
    let split = |files: &mut &[u8], length| {
        let (file, rest) = files.split_at(files.len().min(length));
        *files = rest;
        file.to_vec()
    };
    let mut rest = files;
    let mut stores = [[*a, *b], [*c, *d]]
        .map(|length| split(&mut rest, usize::from(u16::from_le_bytes(length))));
    let mut index = rest.to_vec();
    if mode & 1 != 0 {
        stores
            .iter_mut()
            .for_each(|store| store::correct_crcs(store, mode & 2 != 0));
    }
    if mode & 4 != 0 {
        store::correct_index_crcs(&mut index);
    }

    let disk = MemEnv::new();
    let mut expected = BTreeMap::new();
    for (number, bytes) in stores.into_iter().enumerate() {
        if number > 0 && bytes.is_empty() {
            continue;
        }
        let base = store::base_index(&bytes).unwrap_or(BASE);
        let found = if index.is_empty() {
            store::records(&bytes)
        } else {
            store::records_anywhere(&bytes)
        };
        expected.entry(base).or_insert_with(Vec::new).extend(found);
        disk.set_file(base, Part::Store, Some(bytes));
        if number == usize::from(mode & 8 != 0) && !index.is_empty() {
            disk.set_file(base, Part::Index, Some(index.clone()));
        }
    }
    let has_index = !index.is_empty();

    let stored = StoredLog::in_memory(&disk);
    let _ = stored.inspect();
    let verified = stored.verify(&mut |_| {});
    if let Ok(records) = stored.records(0) {
        for record in records.map_while(Result::ok).take(SCANNED) {
            let record = Stored::from(record);
            let found = expected
                .values()
                .flatten()
                .any(|span| span.contains(&record));
            assert!(found, "{record:?} is in no store");
        }
    }

    let opened = poll_ready(Log::open_with(disk.clone(), OPTIONS));
    if !has_index {
        let is_corrupt = verified
            .as_ref()
            .map(|report| report.first_damage().is_some());
        assert_eq!(
            matches!(is_corrupt, Ok(false)),
            opened.is_ok(),
            "{verified:?} {:?}",
            opened.err()
        );
    }
    let Ok(mut log) = opened else { return };

    let mut last = None;
    let (start, end) = (log.start_index(), log.end_index());
    let mut segment_of = BTreeMap::new();
    for info in log.segments() {
        segment_of.insert(info.base_index, info.end_index);
    }
    let near_end = end.saturating_sub(READS).max(start);
    for index in (start..end.min(start.saturating_add(READS))).chain(near_end..end) {
        let (&base, _) = segment_of
            .range(..=index)
            .next_back()
            .expect("a segment has it");
        match poll_ready(log.read(index)) {
            Ok(record) => {
                let record = Stored::from(record);
                let found = expected
                    .get(&base)
                    .is_some_and(|all| all.iter().any(|span| span.contains(&record)));
                assert_eq!(record.index, index);
                assert!(found, "{record:?} is not in store {base}");
                last = Some(record);
            }
            Err(error) => assert!(has_index, "{index} in {start}..{end}: {error}"),
        }
    }
    let key = last.as_ref().map_or(0, |record| record.key);
    for probe in [0, key, u64::MAX] {
        if let Ok(Some(entry)) = poll_ready(log.last_with_key_at_most(probe)) {
            assert!(entry.key <= probe && (start..end).contains(&entry.index));
        }
    }
    for probe in [i64::MIN, 0, 1020, i64::MAX] {
        if let Ok(Some(entry)) = poll_ready(log.first_at_or_after_time(probe)) {
            assert!(entry.max_timestamp >= probe && (start..end).contains(&entry.index));
        }
    }
    if let Ok(mut stream) = log.stream(start..) {
        for _ in 0..READS {
            if !matches!(poll_ready(stream.next()), Ok(Some(_))) {
                break;
            }
        }
    }

    let record = Append {
        key: u64::MAX,
        timestamp: 5,
        value: &[b"one", b" more"],
        ..Append::default()
    };
    let Ok(added) = poll_ready(log.append(record)) else {
        return;
    };
    assert_eq!(added, end);
    poll_ready(log.close()).expect("nothing fails in memory");
    let log = poll_ready(Log::open_with(disk, OPTIONS)).expect("a cleanly closed log");
    assert_eq!((log.start_index(), log.end_index()), (start, end + 1));
    let read = poll_ready(log.read(added)).expect("it was appended");
    assert_eq!(read.value, "one more");
    if let (Some(last), Some(index)) = (last, end.checked_sub(1))
        && last.index == index
    {
        let read = poll_ready(log.read(index)).expect("it was read before");
        assert_eq!(Stored::from(read), last);
    }
}

/// One unclosed segment, two segments of which one is sealed, and a sparse segment.
pub fn seeds() -> Vec<Vec<u8>> {
    let one = MemEnv::new();
    let mut log = poll_ready(Log::open_with(one.clone(), OPTIONS)).expect("an empty disk");
    append(&mut log, &recs(0..5, 20)).expect("appended");
    let two = MemEnv::new();
    let mut log = poll_ready(Log::open_with(two.clone(), OPTIONS)).expect("an empty disk");
    append(&mut log, &recs(0..5, 20)).expect("appended");
    poll_ready(log.sync()).expect("synced");
    poll_ready(log.roll()).expect("rolled");
    append(&mut log, &recs(5..8, 10)).expect("appended");
    let open = image(&two);
    poll_ready(log.close()).expect("closed");

    let mut images = vec![image(&one), open, image(&two)];
    let without_index = |(first, second, _)| (first, second, Vec::new());
    images.push(without_index(image(&two)));
    let mut log = poll_ready(Log::open_with(two.clone(), OPTIONS)).expect("a closed log");
    let rewrite = log.rewrite(0).expect("a sealed segment").sparse();
    let rewritten = rewrite.run(true, |record| match record.index {
        1..4 => Rewrite::Remove { kind: 7 },
        _ => Rewrite::Keep,
    });
    log.install(rewritten.expect("rewritten"))
        .expect("installed");
    poll_ready(log.close()).expect("closed");
    images.extend([image(&two), without_index(image(&two))]);
    let mut seeds = Vec::new();
    for (first, second, index) in images {
        let length = |file: &[u8]| u16::try_from(file.len()).expect("short").to_le_bytes();
        for mode in [0, 5, 7] {
            let head = [&[mode][..], &length(&first), &length(&second)].concat();
            seeds.push([&head[..], &first, &second, &index].concat());
        }
    }
    seeds
}

/// The stores of the first two segments, and the index of the first one.
fn image(disk: &MemEnv) -> (Vec<u8>, Vec<u8>, Vec<u8>) {
    let file = |base, part| disk.file(base, part).unwrap_or_default();
    let second = file(5, Part::Store);
    (file(0, Part::Store), second, file(0, Part::Index))
}
