//! A full disk on which overwriting the zeros of the journal needs space.

use super::Node;
use crate::{GroupId, PersistStep};

fn fill(node: &Node) {
    node.dir.writes_left.set(Some(0));
}

#[test]
fn frame_without_space_is_replaced_by_syncs_of_the_segments() {
    let mut node = Node::with("abc");
    fill(&node);
    node.write("d");
    assert_eq!(node.in_segments(), "abcd");
    node.write("e");
    assert_eq!(node.in_segments(), "abcde");
    node.dir.writes_left.set(None);
    node.write("f");
    assert_eq!([node.in_segments(), node.durable()], ["abcde", "abcdef"]);
}

#[test]
fn revocation_needs_no_space() {
    let mut node = Node::with("abcd");
    fill(&node);
    node.truncate(2);
    node.persist();
    assert_eq!(node.durable(), "ab");
}

#[test]
fn release_needs_no_space() {
    let mut node = Node::with("abc");
    fill(&node);
    node.checkpoint();
    assert_eq!(node.contents().logs().count(), 0);
    assert_eq!(node.durable(), "abc");
}

#[test]
fn full_disk_completes_a_running_checkpoint_whose_end_releases_nothing_else() {
    let mut node = Node::with("abc");
    node.journal.begin_checkpoint();
    let mut running = node.journal.take_checkpoint().unwrap();
    let first = node.switch_log(GroupId(2));
    node.write("xy");
    fill(&node);
    node.write("z");
    let synced = super::open(first.env().crashed_copy(|_| false));
    assert_eq!(
        [super::letters(&synced), node.in_segments()],
        ["abc", "xyz"]
    );

    node.dir.writes_left.set(None);
    node.write("w");
    node.journal.begin_checkpoint();
    assert!(!running.step(1).unwrap());
    node.journal.release(Ok(())).unwrap();
    assert_eq!(node.durable(), "xyzw");
}

#[test]
fn full_disk_does_not_hide_a_failed_sync() {
    for fails_in_checkpoint in [false, true] {
        let mut node = Node::with("abc");
        node.journal.begin_checkpoint();
        let mut running = node.journal.take_checkpoint().unwrap();
        node.write("d");
        node.log.env().fail_sync(Some(0));
        if fails_in_checkpoint {
            running.step(1).unwrap_err();
        }
        fill(&node);
        node.append("e");
        let mut job = node.job();
        node.journal.commit(&mut [&mut job]).unwrap_err();
        assert_eq!(job.next_step(), PersistStep::Done);
        assert!(job.finish().state.is_err());
        assert_eq!(node.durable(), "abcd");
    }
}
