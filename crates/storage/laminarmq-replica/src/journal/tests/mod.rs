mod copy_on_write;
mod disk;
mod pieces;

use std::time::Duration;

use laminarmq::{Append, Log, LogOptions, MemEnv, Part, WriteBehind, poll_ready};

use super::*;
use crate::persist_job::{JournalUse, PersistId};
use crate::state::tests::sample;
use crate::{GroupId, PersistJob, PersistStep, RaftStateFile, StateDir};
use disk::{Dir, File};

const GROUP: GroupId = GroupId(1);
const LIMITS: JournalLimits = JournalLimits {
    part_bytes: 4096,
    copy_bytes: 400,
    pieces: PieceLimits {
        bytes: 1000,
        delay: Duration::from_secs(1),
        total_bytes: 10_000,
    },
};

/// A journal with one log. A record is a letter; capitals are too large for the journal.
struct Node {
    dir: Dir,
    journal: Journal<Dir, MemEnv>,
    group: GroupId,
    log: Log<MemEnv>,
    write_behind: WriteBehind,
}

fn open(env: MemEnv) -> Log<MemEnv> {
    poll_ready(Log::open_with(env, LogOptions::default())).unwrap()
}

fn letters(log: &Log<MemEnv>) -> String {
    let letter = |index| char::from(poll_ready(log.read(index)).unwrap().value[0]);
    (log.start_index()..log.end_index()).map(letter).collect()
}

impl Node {
    /// The first record of a segment is never copied.
    fn with(records: &str) -> Self {
        Self::within(LIMITS, records)
    }

    fn within(limits: JournalLimits, records: &str) -> Self {
        let (dir, mut salts) = (Dir::default(), 1..);
        let journal = Journal::new(dir.clone(), limits, Box::new(move || salts.next().unwrap()));
        let mut node = Self {
            dir,
            journal,
            group: GROUP,
            log: open(MemEnv::new()),
            write_behind: WriteBehind::new(1 << 20, |_| true),
        };
        node.write(records);
        node
    }

    fn append(&mut self, records: &str) -> bool {
        records.bytes().all(|letter| {
            let value = vec![
                letter;
                if letter.is_ascii_uppercase() {
                    500
                } else {
                    100
                }
            ];
            let record = Append {
                value: &[&value],
                ..Append::default()
            };
            poll_ready(self.log.append_behind(&[record], &self.write_behind)).is_ok()
        })
    }

    fn truncate(&mut self, from: u64) {
        poll_ready(self.log.truncate_suffix(from)).unwrap();
    }

    fn job(&mut self) -> Box<PersistJob<MemEnv>> {
        let ticket = self.log.sync_ticket();
        let journal = JournalUse::next(&mut self.log, Some(&"t-0".into()));
        Box::new(PersistJob::new(
            PersistId(0),
            self.group,
            ticket,
            None,
            journal,
        ))
    }

    fn run(&mut self, mut job: Box<PersistJob<MemEnv>>) {
        self.journal.commit(&mut [&mut job]).unwrap();
        job.sync_log();
        self.journal.commit(&mut [&mut job]).unwrap();
        if let Some(done) = job.finish().log {
            self.log.complete(done).unwrap();
        }
    }

    fn persist(&mut self) {
        let job = self.job();
        self.run(job);
    }

    fn write(&mut self, records: &str) {
        for letter in records.split_inclusive(|_| true) {
            self.append(letter);
            self.persist();
        }
    }

    fn checkpoint(&mut self) {
        self.journal.begin_checkpoint();
        if let Some(mut checkpoint) = self.journal.take_checkpoint() {
            while checkpoint.step(1).unwrap() {}
            self.journal.release(Ok(())).unwrap();
        }
    }

    fn write_pieces(&mut self, now: Duration) {
        self.journal.pieces().update(now);
        if let Some(pieces) = self.journal.pieces().take_due(now) {
            pieces.run().unwrap();
        }
    }

    /// Continues with a new log, and returns the previous one.
    fn switch_log(&mut self, group: GroupId) -> Log<MemEnv> {
        self.group = group;
        std::mem::replace(&mut self.log, open(MemEnv::new()))
    }

    fn extend(&mut self) {
        while let Some(extension) = self.journal.take_extension().unwrap() {
            self.journal.extended(extension.run()).unwrap();
        }
    }

    fn contents(&self) -> JournalContents<File> {
        JournalContents::read(&self.dir).unwrap()
    }

    fn replay(&self, env: &MemEnv) -> Option<Replayed> {
        let contents = self.contents();
        let log = contents.logs().next()?;
        let mut store = File::with(env.file(log.segment, Part::Store)?);
        let replayed = contents.replay(log, &mut store).unwrap();
        env.set_file(log.segment, Part::Store, Some(store.synced.take()));
        Some(replayed)
    }

    fn after_crash(&self, mut keep: impl FnMut() -> bool) -> String {
        assert_eq!(self.contents().corruption(), None);
        let env = self.log.env().crashed_copy(|_| keep());
        self.replay(&env);
        letters(&open(env))
    }

    fn durable(&self) -> String {
        self.after_crash(|| false)
    }

    fn in_segments(&self) -> String {
        letters(&open(self.log.env().crashed_copy(|_| false)))
    }

    /// The records in the page cache of the segments.
    fn written(&self) -> String {
        letters(&open(self.log.env().copy()))
    }

    fn flip(&self, name: &str, byte: usize) {
        self.dir.files.borrow()[name].synced.borrow_mut()[byte] ^= 1;
    }
}

#[test]
fn small_appends_survive_a_power_loss_without_a_sync_of_their_segment() {
    let node = Node::with("abc");
    assert_eq!([node.in_segments(), node.durable()], ["a", "abc"]);
    assert_eq!(node.log.durable_index(), 3);
}

#[test]
fn small_append_behind_a_large_one_syncs_the_segment() {
    let mut node = Node::with("ab");
    node.append("Cd");
    node.persist();
    node.write("e");
    assert_eq!([node.in_segments(), node.durable()], ["abCd", "abCde"]);
}

#[test]
fn part_is_released_after_its_segments_are_synced() {
    let mut node = Node::with("abc");
    node.checkpoint();
    assert_eq!(
        (node.contents().logs().count(), node.journal.bytes()),
        (0, 0)
    );
    assert_eq!(node.in_segments(), "abc");
}

#[test]
fn revoked_copies_do_not_return() {
    let mut node = Node::with("abcd");
    node.truncate(2);
    node.persist();
    assert_eq!(node.durable(), "ab");
}

#[test]
fn replay_stops_at_a_replaced_record() {
    let mut node = Node::with("abcd");
    node.truncate(2);
    node.append("x");
    node.job().sync_log();
    assert_eq!(node.durable(), "abx");
}

#[test]
fn replay_does_not_write_into_another_log() {
    let (mut node, other) = (Node::with("abc"), Node::with("x").log.env().copy());
    assert_eq!(node.replay(&other), Some(Replayed::Incomplete));
    assert_eq!(letters(&open(other)), "x");
    node.journal.revoke(&[GROUP]).unwrap();
    assert_eq!(node.replay(Node::with("a").log.env()), None);
}

#[test]
fn job_whose_log_was_truncated_meanwhile_syncs_the_segment() {
    let mut node = Node::with("a");
    node.append("bc");
    let job = node.job();
    node.truncate(2);
    node.append("X");
    node.run(job);
    assert_eq!(node.in_segments(), "abX");
}

#[test]
fn append_after_a_failed_write_syncs_the_segment() {
    let mut node = Node::with("ab");
    node.log.env().fail_call(Some(0));
    node.write_behind = WriteBehind::new(0, |_| false);
    assert!(!node.append("x"));
    node.write("c");
    assert_eq!(node.in_segments(), "abc");
}

#[test]
fn full_journal_and_full_disk_still_take_revocations() {
    for is_full in [false, true] {
        let mut node = Node::with("ab");
        node.dir.is_full.set(is_full);
        node.write("cdefghijklmnopqrstuvwxyz");
        assert_eq!(node.in_segments().len(), 26);
        node.truncate(1);
        node.persist();
        assert_eq!(node.durable(), "a");
        let bytes: usize = node
            .dir
            .files
            .borrow()
            .values()
            .map(|it| it.synced.borrow().len())
            .sum();
        assert_eq!(bytes, if is_full { 1 } else { 2 } * (4096 + 512));
    }
}

#[test]
fn nothing_succeeds_after_a_failed_sync() {
    let mut node = Node::with("ab");
    for is_broken in [true, false] {
        node.dir.is_broken.set(is_broken);
        node.append("c");
        let mut job = node.job();
        node.journal.commit(&mut [&mut job]).unwrap_err();
        assert_eq!(job.next_step(), PersistStep::Done);
        assert!(
            job.finish()
                .state
                .unwrap_err()
                .to_string()
                .starts_with("journal: syncing ")
        );
    }
    let mut node = Node::with("ab");
    node.journal.begin_checkpoint();
    node.journal
        .release(Err(io::Error::other("the disk is gone")))
        .unwrap_err();
    assert_eq!(node.durable(), "ab");
}

#[test]
fn flipped_bit_before_the_last_frame_is_reported_or_harmless() {
    let node = Node::with("abcdefgh");
    for (name, end) in [("journal-0", 4096), ("journal-1", 1024)] {
        for byte in (0..end).step_by(3) {
            node.flip(name, byte);
            assert!(
                node.contents().corruption().is_some() || node.durable() == "abcdefgh",
                "{name} {byte}"
            );
            node.flip(name, byte);
        }
    }
    node.flip("journal-1", 1100);
    assert_eq!(node.durable(), "abcdefg");
}

#[test]
fn doubts_are_saved_when_the_journal_is_emptied() {
    let (mut node, root) = (Node::with("abc"), tempfile::tempdir().unwrap());
    let states = || RaftStateFile::open(StateDir::new(root.path())).unwrap();
    states().save([sample(1, 1), sample(2, 1)]).unwrap();
    node.contents()
        .finish(&mut node.dir, &mut states(), |group| group == GROUP)
        .unwrap();
    assert!(states().groups().map(|it| it.in_doubt).eq([true, false]));
    let lengths = JOURNAL_FILES.map(|name| node.dir.files.borrow()[name].synced.borrow().len());
    assert_eq!(lengths, [0, 0]);
}

#[test]
fn power_loss_after_any_change_keeps_persisted_entries() {
    for seed in 0..150u64 {
        let mut state = seed;
        let mut below = |bound: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) % bound
        };
        let (mut node, mut promised) = (Node::with(""), String::new());
        for (second, letter) in (0..60).zip(('a'..='z').cycle()) {
            match below(15) {
                0 => {
                    node.truncate(node.log.end_index().saturating_sub(below(4)));
                    promised.truncate(letters(&node.log).len());
                }
                1 => poll_ready(node.log.roll()).unwrap(),
                2 => node.checkpoint(),
                3 => assert!(node.append(&letter.to_uppercase().to_string())),
                4 => node.extend(),
                5 => node.write_pieces(Duration::from_secs(second)),
                6 => node.dir.writes_left.set(Some(below(3))),
                7 => node.dir.writes_left.set(None),
                _ => assert!(node.append(&letter.to_string())),
            }
            let found = node.after_crash(|| below(2) == 0);
            assert!(
                found.starts_with(&promised),
                "seed {seed}: {found} lacks {promised}"
            );
            if below(4) > 0 {
                node.persist();
                promised = letters(&node.log);
                assert_eq!(node.after_crash(|| below(2) == 0), promised, "seed {seed}");
            }
        }
    }
}

#[test]
fn next_part_does_not_begin_in_a_file_that_is_being_extended() {
    let mut node = Node::with("abcde");
    let extension = node.journal.take_extension().unwrap().unwrap();
    node.write("fghij");
    assert_eq!(node.in_segments(), "abcdefghij");
    node.journal.extended(extension.run()).unwrap();
    node.write("k");
    assert_eq!(
        [node.in_segments(), node.durable()],
        ["abcdefghij", "abcdefghijk"]
    );
}

#[test]
fn journal_continues_in_an_extended_file_instead_of_writing_zeros() {
    let mut node = Node::within(
        JournalLimits {
            part_bytes: 8 << 20,
            ..LIMITS
        },
        "a",
    );
    for _ in 0..1100 {
        node.write("b");
        node.extend();
    }
    let lengths = JOURNAL_FILES.map(|name| node.dir.files.borrow()[name].synced.borrow().len());
    assert_eq!(lengths, [(512 << 10) + 512, (2 << 20) + 512]);
    assert_eq!([node.in_segments().len(), node.durable().len()], [1, 1101]);
}

#[test]
fn erasure_removes_copies_only_after_their_checkpoint() {
    let has_copy = |node: &Node, letter: u8| {
        let files = node.dir.files.borrow();
        let has_record = |bytes: &[u8]| bytes.windows(100).any(|it| it == [letter; 100]);
        files.values().any(|file| has_record(&file.synced.borrow()))
    };
    let mut node = Node::with("abcd");
    // The next part begins before the release, and so takes the other file.
    node.journal.begin_checkpoint();
    node.write("ef");
    node.checkpoint();
    assert!(has_copy(&node, b'c'), "a released part stays in its file");

    node.journal.erase();
    node.extend();
    assert_eq!(b"ce".map(|it| has_copy(&node, it)), [false, true]);
    assert_eq!(node.durable(), "abcdef");

    let mut checkpoint = node.journal.take_checkpoint().unwrap();
    node.write("g");
    node.extend();
    assert_eq!(node.durable(), "abcdefg");
    while checkpoint.step(1).unwrap() {}
    node.journal.release(Ok(())).unwrap();
    node.extend();
    assert_eq!(b"ef".map(|it| has_copy(&node, it)), [false; 2]);
    assert_eq!(node.durable(), "abcdefg");
}
