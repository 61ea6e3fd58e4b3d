//! When the appends that wait in memory are written.

use std::time::Duration;

use super::{GROUP, LIMITS, Node};
use crate::GroupId;
use crate::journal::{JournalLimits, PieceLimits};

const DELAY: Duration = LIMITS.pieces.delay;
/// A small record with its header.
const RECORD_BYTES: usize = 100 + 56;

fn node(bytes: usize, total_bytes: usize) -> Node {
    let limits = JournalLimits {
        part_bytes: 1 << 20,
        pieces: PieceLimits {
            bytes,
            total_bytes,
            ..LIMITS.pieces
        },
        ..LIMITS
    };
    Node::within(limits, "")
}

#[test]
fn small_appends_survive_sigkill_without_a_write_of_their_segment() {
    let node = Node::with("abcd");
    assert_eq!(node.written(), "ab");
    assert_eq!(node.after_crash(|| true), "abcd");
}

#[test]
fn checkpoint_writes_the_pieces_that_it_releases() {
    let mut node = Node::with("abcd");
    node.checkpoint();
    assert_eq!(node.durable(), "abcd");
}

#[test]
fn piece_is_written_a_fixed_time_after_its_first_copy() {
    let mut node = node(usize::MAX, usize::MAX);
    node.write("abc");
    node.write_pieces(Duration::ZERO);
    node.write("d");
    node.write_pieces(DELAY / 2);
    assert_eq!(node.written(), "ab");
    assert_eq!(node.journal.pieces().deadline(), Some(DELAY));
    node.write_pieces(DELAY);
    assert_eq!([node.written(), node.in_segments()], ["abcd", "a"]);
    assert_eq!(node.journal.pieces().deadline(), None);
    node.write("e");
    let pieces = node.journal.pieces();
    assert!(pieces.update(3 * DELAY) && !pieces.update(3 * DELAY));
    assert_eq!(pieces.deadline(), Some(4 * DELAY));
}

#[test]
fn logs_that_begin_together_are_due_at_different_times_within_the_delay() {
    let mut node = node(usize::MAX, usize::MAX);
    for group in 2..10 {
        node.switch_log(GroupId(group));
        node.write("abc");
    }
    let mut deadlines = Vec::new();
    node.write_pieces(Duration::ZERO);
    while let Some(deadline) = node.journal.pieces().deadline() {
        node.write_pieces(deadline);
        deadlines.push(deadline);
    }
    assert_eq!(deadlines.len(), 8);
    assert!(deadlines.iter().all(|it| *it > DELAY / 2 && *it <= DELAY));
}

#[test]
fn piece_is_written_while_the_checkpoint_of_its_log_waits() {
    let mut node = Node::with("abc");
    node.write_pieces(Duration::ZERO);
    node.journal.begin_checkpoint();
    node.write_pieces(DELAY);
    assert_eq!(node.written(), "abc");
}

#[test]
fn full_piece_is_written_at_once() {
    let mut node = node(3 * RECORD_BYTES, usize::MAX);
    for (letter, written) in [
        ("abc", "ab"),
        ("d", "abcd"),
        ("ef", "abcd"),
        ("g", "abcdefg"),
    ] {
        node.write(letter);
        node.write_pieces(Duration::ZERO);
        assert_eq!(node.written(), written);
    }
}

#[test]
fn largest_pieces_are_written_first_if_memory_is_short() {
    let mut node = node(usize::MAX, 7 * RECORD_BYTES);
    node.write("abc");
    let small = node.switch_log(GroupId(GROUP.get() + 1));
    node.write("abcdef");
    node.write_pieces(Duration::ZERO);
    assert_eq!(node.written(), "ab");
    node.write("g");
    node.write_pieces(Duration::ZERO);
    assert_eq!(node.written(), "abcdefg");
    node.log = small;
    assert_eq!(node.written(), "ab");
}

#[test]
fn nothing_is_released_after_a_failed_write_of_a_piece() {
    let mut node = Node::with("abcd");
    node.write_pieces(Duration::ZERO);
    node.log.env().fail_call(Some(0));
    assert!(
        node.journal
            .pieces()
            .take_due(DELAY)
            .unwrap()
            .run()
            .is_err()
    );
    node.journal.begin_checkpoint();
    let synced = node.journal.take_checkpoint().unwrap().step(1);
    assert!(node.journal.release(synced.map(drop)).is_err());
    assert_eq!(node.durable(), "abcd");
}
