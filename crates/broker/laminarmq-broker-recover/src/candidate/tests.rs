use super::*;
use laminarmq::{Append, Log, LogOptions, poll_ready};
use laminarmq_replica::{GroupId, Membership, ReplicaId};
use std::fs;
use tempfile::TempDir;

/// A log with one entry for each of these terms, of which the first `commit` are known to be committed.
struct Copy {
    dir: TempDir,
    state: GroupState,
}

impl Copy {
    /// Each term has its own segment.
    fn new(terms: &[u32], commit: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions {
            initial_index: 1,
            ..LogOptions::default()
        };
        let mut log = Log::open_dir(dir.path(), options).unwrap();
        let mut before = terms[0];
        for (number, term) in (1..).zip(terms) {
            if *term != before {
                poll_ready(log.roll()).unwrap();
            }
            before = *term;
            let value = value(number);
            let append = Append {
                term: *term,
                kind: EntryKind::Command.as_u8(),
                value: &[value.as_bytes()],
                ..Append::default()
            };
            assert_eq!(poll_ready(log.append(append)).unwrap(), number);
        }
        poll_ready(log.close()).unwrap();
        let members = Membership::of_voters([1, 2, 3].map(ReplicaId));
        let mut state = GroupState::first(GroupId(1), ReplicaId(1), members);
        state.commit = LogIndex(commit);
        Self { dir, state }
    }

    /// Changes a byte in the middle of an entry.
    fn corrupt(&self, entry: u64) {
        let path = self.dir.path().join("00000000000000000001.log");
        let mut bytes = fs::read(&path).unwrap();
        let value = value(entry);
        let at = bytes
            .windows(value.len())
            .position(|at| at == value.as_bytes());
        bytes[at.unwrap()] ^= 1;
        fs::write(path, bytes).unwrap();
    }

    /// Removes the segment that begins with this entry.
    fn without_segment(self, entry: u64) -> Self {
        for part in ["log", "index"] {
            let name = format!("{entry:020}.{part}");
            fs::remove_file(self.dir.path().join(name)).unwrap();
        }
        self
    }

    fn candidate(&self) -> Candidate {
        let log = StoredLog::in_dir(self.dir.path()).unwrap();
        let read = Candidate::read(self.dir.path(), log, Some(&self.state)).unwrap();
        read.expect("a log")
    }
}

fn value(entry: u64) -> String {
    format!("entry {entry:03}")
}

/// Returns the number of the chosen copy, and its end.
fn chosen(copies: &[&Copy]) -> (usize, u64) {
    let candidates = copies.iter().map(|copy| copy.candidate()).collect();
    let choice = choose(candidates, &Meter::new(0, &|_| {})).expect("a choice");
    println!("{:?}", choice.notes);
    let is_it = |copy: &&Copy| copy.dir.path() == choice.log.path;
    (copies.iter().position(is_it).unwrap(), choice.log.end)
}

#[test]
fn latest_term_wins_over_longest_log() {
    let long = Copy::new(&[1, 1, 1, 1, 1], 1);
    let new = Copy::new(&[1, 1, 2], 1);
    assert_eq!(chosen(&[&long, &new]), (1, 4));
    let longer = Copy::new(&[1, 1, 2, 2], 1);
    assert_eq!(chosen(&[&long, &new, &longer]), (2, 5));
}

/// The leader of term 4 has committed the second entry on a majority that is lost now. The leader of term 3 never had one.
#[test]
fn committed_entry_is_kept_although_another_log_has_a_later_term() {
    let committed = Copy::new(&[1, 2], 2);
    let later = Copy::new(&[1, 3, 3], 1);
    assert_eq!(chosen(&[&later, &committed]), (1, 3));
    let unknown = Copy::new(&[1, 2], 1);
    assert_eq!(chosen(&[&later, &unknown]), (0, 4));
}

#[test]
fn corrupt_log_counts_up_to_the_corruption() {
    let corrupt = Copy::new(&[1; 10], 10);
    corrupt.corrupt(6);
    assert_eq!(chosen(&[&corrupt]), (0, 6));
    let shorter = Copy::new(&[1; 8], 3);
    assert_eq!(chosen(&[&corrupt, &shorter]), (1, 9));
    let shortest = Copy::new(&[1; 4], 3);
    assert_eq!(chosen(&[&shortest, &corrupt]), (1, 6));
}

/// In the backup of a running broker, some of the segments are missing that were deleted meanwhile.
#[test]
fn log_counts_from_the_last_missing_segment_on() {
    let old = Copy::new(&[1, 1, 2], 3);
    let backup = || Copy::new(&[1, 1, 2, 3, 3], 1).without_segment(3);
    let backup = [backup(), backup()];
    assert_eq!(chosen(&[&old, &backup[0]]), (1, 6));
    let log = backup[0].candidate();
    assert_eq!((log.start.index.get(), log.end), (4, 6));
    // A complete copy is better than an equal one without its start.
    let complete = Copy::new(&[1, 1, 2, 3, 3], 1);
    assert_eq!(chosen(&[&backup[0], &complete, &backup[1]]), (1, 6));
}

/// A backup has an older state than its log, whose first entries were deleted meanwhile.
#[test]
fn entries_before_a_later_start_are_committed_with_an_unknown_term() {
    let backup = Copy::new(&[1, 1, 2, 2], 1).without_segment(1);
    let longer = Copy::new(&[1, 1, 2, 2, 2], 1);
    assert_eq!(chosen(&[&backup, &longer]), (1, 6));
    let stale = Copy::new(&[1, 3, 3, 3, 3], 1);
    assert_eq!(chosen(&[&stale, &backup]), (1, 5));
}
