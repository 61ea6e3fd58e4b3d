//! Compaction of a log: the newest record of each key stays, and nothing else changes.

use bytes::{Bytes, BytesMut};
use laminarmq::{Append, Installed, Log, LogOptions, MemEnv, Part, SegmentRewrite, poll_ready};
use laminarmq_kafka::batch::{
    BatchBuilder, BatchHeader, BatchLimits, Compression, HEAD_BYTES, NewRecord, records,
    retain_records, set_base_offset_and_epoch,
};
use laminarmq_replica::AbortSearch;
use laminarmq_replica::compaction::{
    Backlog, CompactionPolicy, Pass, PassError, PassRules, ResumePoint,
};
use laminarmq_replica::{EntryKind, LogIndex};
use std::collections::BTreeMap;

const ALWAYS: CompactionPolicy = CompactionPolicy {
    min_dirty_millionths: 0,
    min_lag_ms: 0,
    max_lag_ms: u64::MAX,
};

const RULES: PassRules = PassRules {
    now_ms: 1_000,
    delete_retention_ms: 500,
    compacted_by_all: LogIndex(u64::MAX),
    checkpoint: LogIndex(0),
    limits: BatchLimits {
        batch_bytes_max: 1 << 20,
        decompressed_bytes_max: 1 << 20,
    },
    memory: 1 << 20,
    secret: [3, 4],
};

/// A record: offset, key, value.
type Kept = (i64, String, Option<String>);

struct Partition {
    log: Log<MemEnv>,
    next_offset: u64,
    resume: Option<ResumePoint>,
}

impl Partition {
    fn new() -> Self {
        let log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default())).unwrap();
        Self {
            log,
            next_offset: 0,
            resume: None,
        }
    }

    fn batch(&mut self, codec: Compression, given: &[(&str, Option<&str>)]) {
        let mut builder = BatchBuilder::new(codec);
        for (key, value) in given {
            let record = NewRecord {
                timestamp: 10,
                key: Some(key.as_bytes()).filter(|key| !key.is_empty()),
                value: value.map(str::as_bytes),
                headers: &[],
            };
            builder.push(&record).unwrap();
        }
        let mut batch = BytesMut::from(&builder.build()[..]);
        let head = batch.first_chunk_mut::<HEAD_BYTES>().unwrap();
        set_base_offset_and_epoch(head, self.next_offset.cast_signed(), 1);
        self.append(EntryKind::Data, &batch);
        self.next_offset += given.len() as u64;
    }

    fn append(&mut self, kind: EntryKind, value: &[u8]) {
        let append = Append {
            term: 1,
            kind: kind.as_u8(),
            key: self.next_offset,
            timestamp: 10,
            value: &[value],
            ..Append::default()
        };
        poll_ready(self.log.append(append)).unwrap();
    }

    /// Ends the segment, so that it can be compacted.
    fn seal(&mut self) {
        poll_ready(self.log.roll()).unwrap();
        poll_ready(self.log.sync()).unwrap();
    }

    fn segments(&self) -> Vec<SegmentRewrite<MemEnv>> {
        let bases = self.log.segments().map(|segment| segment.base_index);
        bases.filter_map(|base| self.log.rewrite(base)).collect()
    }

    /// Runs one pass, and returns the number of rewritten segments.
    fn compact(&mut self, rules: PassRules) -> usize {
        let segments = self.segments();
        let infos = segments.iter().map(SegmentRewrite::info);
        let backlog = Backlog::of(infos, &ALWAYS, rules.now_ms);
        let pace = &mut |_| true;
        let mut pass = Pass::begin(
            &segments,
            AbortSearch::in_whole(&self.log),
            &backlog,
            self.resume,
            rules,
            pace,
        )
        .unwrap();
        let mut installed = 0;
        for segment in segments.into_iter().take(pass.segments()) {
            if let Some(rewritten) = pass.rewrite(segment, pace).unwrap() {
                assert_eq!(self.log.install(rewritten.segment).unwrap(), Installed::Yes);
                installed += 1;
            }
        }
        self.resume = pass.resume_point();
        installed
    }

    /// All records, and the range of offsets of each batch.
    fn read(&self) -> (Vec<Kept>, Vec<(i64, i64)>) {
        let (mut kept, mut ranges) = (Vec::new(), Vec::new());
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        for index in self.log.start_index()..self.log.end_index() {
            let entry = poll_ready(self.log.read(index)).unwrap();
            if entry.kind != EntryKind::Data.as_u8() {
                continue;
            }
            laminarmq_kafka::batch::verify(&entry.value).unwrap();
            let batch = records(&entry.value, &BatchLimits::default()).unwrap();
            ranges.push((batch.header().base_offset, batch.header().next_offset()));
            for record in batch {
                let record = record.unwrap();
                assert_eq!(record.timestamp, 10);
                let key = record.key.map(text).unwrap_or_default();
                kept.push((record.offset, key, record.value.map(text)));
            }
        }
        (kept, ranges)
    }

    fn offsets(&self) -> Vec<i64> {
        self.read().0.iter().map(|kept| kept.0).collect()
    }
}

/// The newest record of each key among those that may be compacted, and all later records.
fn newest(all: &[Kept], compactable: i64) -> Vec<Kept> {
    let mut newest = BTreeMap::new();
    for (offset, key, _) in all.iter().filter(|kept| kept.0 < compactable) {
        newest.insert(key.clone(), *offset);
    }
    let is_kept = |(offset, key, _): &&Kept| {
        *offset >= compactable || key.is_empty() || newest[key] == *offset
    };
    all.iter().filter(is_kept).cloned().collect()
}

/// Three full segments and a write segment, with keys in all of them.
fn filled() -> Partition {
    let mut partition = Partition::new();
    let mut value = 0;
    for segment in 0..4 {
        for (number, codec) in Compression::ALL.into_iter().enumerate() {
            let records = (0..4).map(|n| {
                value += 1;
                let key = (number * 3 + n * segment) % 7;
                (
                    if key == 6 {
                        String::new()
                    } else {
                        format!("k{key}")
                    },
                    value.to_string(),
                )
            });
            let records: Vec<_> = records.collect();
            let records = records
                .iter()
                .map(|(key, value)| (&key[..], Some(&value[..])));
            partition.batch(codec, &records.collect::<Vec<_>>());
            partition.append(EntryKind::Command, b"not a batch");
        }
        if segment < 3 {
            partition.seal();
        }
    }
    partition
}

#[test]
fn newest_record_of_each_key_stays_at_its_offset() {
    let mut partition = filled();
    let (before, ranges) = partition.read();
    assert_eq!(partition.compact(RULES), 3);
    let want = newest(&before, 60);
    assert!(want.len() < before.len());
    assert_eq!(partition.read(), (want, ranges));
    assert!(partition.log.segments().take(3).all(|it| it.is_compacted));
    // Nothing is left to do.
    assert_eq!(partition.compact(RULES), 0);
}

#[test]
fn keys_that_do_not_fit_into_memory_take_several_passes() {
    let mut partition = Partition::new();
    let keys: Vec<_> = (0..100).map(|n| format!("k{n}")).collect();
    for round in 0..2 {
        for key in &keys {
            partition.batch(Compression::None, &[(key, Some("v")), (key, Some("w"))]);
        }
        if round == 0 {
            partition.seal();
        }
    }
    partition.seal();
    let (before, _) = partition.read();
    // Room for 28 keys.
    let rules = PassRules {
        memory: 32 * 40,
        ..RULES
    };
    let mut passes = 0;
    while partition.log.segments().take(2).any(|it| !it.is_compacted) {
        partition.compact(rules);
        passes += 1;
        assert!(passes < 20, "it makes progress");
    }
    assert_eq!(partition.read().0, newest(&before, 400));
}

#[test]
fn tombstones_are_removed_after_their_retention_once_all_members_have_compacted() {
    let mut partition = Partition::new();
    partition.batch(Compression::None, &[("a", Some("1")), ("b", Some("1"))]);
    partition.batch(Compression::Lz4, &[("a", None), ("c", Some("1"))]);
    partition.seal();
    let at = |now_ms, by_all| PassRules {
        now_ms,
        compacted_by_all: LogIndex(by_all),
        ..RULES
    };
    for (now_ms, by_all) in [(2_000, 2), (2_499, 2), (9_000, 1)] {
        partition.compact(at(now_ms, by_all));
        assert_eq!(partition.offsets(), [1, 2, 3]);
    }
    partition.compact(at(2_500, 2));
    assert_eq!(partition.offsets(), [1, 3]);
}

#[test]
fn deleted_keys_do_not_return_with_a_segment_from_before_their_compaction() {
    // The smaller map takes several passes.
    for memory in [RULES.memory, 0] {
        let disk = MemEnv::new();
        let open = || poll_ready(Log::open_with(disk.clone(), LogOptions::default())).unwrap();
        let mut partition = Partition {
            log: open(),
            ..Partition::new()
        };
        let keys: Vec<_> = (0..40).map(|key| key.to_string()).collect();
        let mut write = |value| {
            partition.batch(
                Compression::None,
                &Vec::from_iter(keys.iter().map(|key| (key.as_str(), value))),
            );
            partition.seal();
            partition.compact(RULES);
        };
        write(Some("old"));
        let copied = [Part::Store, Part::Index].map(|part| (part, disk.file(0, part)));
        write(None);
        poll_ready(partition.log.close()).unwrap();
        for (part, bytes) in copied {
            disk.set_file(0, part, bytes);
        }
        partition.log = open();
        assert_eq!(partition.offsets().len(), 80);
        while partition.compact(PassRules {
            now_ms: 9_000,
            memory,
            ..RULES
        }) > 0
        {}
        assert_eq!(partition.read().0, []);
    }
}

#[test]
fn corrupt_batch_keeps_its_records_and_all_tombstones() {
    let mut partition = Partition::new();
    partition.append(EntryKind::Data, b"not a batch at all");
    partition.batch(Compression::None, &[("a", Some("1")), ("a", None)]);
    partition.seal();
    for now_ms in [1_000, 1_000_000, 2_000_000] {
        partition.compact(PassRules { now_ms, ..RULES });
    }
    let second = poll_ready(partition.log.read(1)).unwrap();
    let kept = records(&second.value, &BatchLimits::default()).unwrap();
    assert_eq!(
        kept.map(|record| record.unwrap().offset)
            .collect::<Vec<_>>(),
        [1]
    );
    assert_eq!(
        poll_ready(partition.log.read(0)).unwrap().value,
        "not a batch at all"
    );
}

#[test]
fn stopped_pass_changes_nothing() {
    let partition = filled();
    let before = partition.read();
    let segments = partition.segments();
    let backlog = Backlog::of(segments.iter().map(SegmentRewrite::info), &ALWAYS, 1_000);
    let stopped = Pass::begin(
        &segments,
        AbortSearch::in_whole(&partition.log),
        &backlog,
        None,
        RULES,
        &mut |_| false,
    );
    assert!(matches!(stopped, Err(PassError::Stopped)));
    let mut pass = Pass::begin(
        &segments,
        AbortSearch::in_whole(&partition.log),
        &backlog,
        None,
        RULES,
        &mut |_| true,
    )
    .unwrap();
    for segment in segments {
        let stopped = pass.rewrite(segment, &mut |_| false);
        assert!(matches!(stopped, Err(PassError::Stopped)));
    }
    assert_eq!(partition.read(), before);
}

fn first_header(partition: &Partition) -> BatchHeader {
    let entry = poll_ready(partition.log.read(partition.log.start_index())).unwrap();
    BatchHeader::parse(&entry.value).unwrap()
}

#[test]
fn tombstones_that_are_retained_for_centuries_get_no_horizon() {
    for delete_retention_ms in [i64::MAX.unsigned_abs(), 1 << 62, 10_000_000_000_000] {
        let mut partition = Partition::new();
        partition.batch(Compression::None, &[("a", Some("1")), ("b", None)]);
        partition.seal();
        partition.compact(PassRules {
            delete_retention_ms,
            ..RULES
        });
        assert_eq!(first_header(&partition).delete_horizon_ms(), None);
        assert_eq!(partition.offsets(), [0, 1]);
        partition.compact(RULES);
        assert_eq!(first_header(&partition).delete_horizon_ms(), Some(1_500));
    }
}

#[test]
fn distant_horizon_of_an_earlier_version_is_removed() {
    for codec in Compression::ALL {
        let mut written = Partition::new();
        written.batch(codec, &[("a", Some("1")), ("b", None)]);
        let batch = poll_ready(written.log.read(written.log.start_index())).unwrap();
        let distant = retain_records(&batch.value, &RULES.limits, Some(i64::MAX), |_| true);
        let mut partition = Partition::new();
        partition.append(EntryKind::Data, &distant.unwrap().unwrap());
        partition.seal();
        let for_ever = PassRules {
            delete_retention_ms: i64::MAX.unsigned_abs(),
            ..RULES
        };
        assert_eq!(partition.compact(for_ever), 1);
        let header = first_header(&partition);
        assert_eq!(
            (header.delete_horizon_ms(), header.base_timestamp),
            (None, 10)
        );
        assert_eq!(partition.read(), written.read());
        assert_eq!(partition.compact(for_ever), 0);
    }
}
