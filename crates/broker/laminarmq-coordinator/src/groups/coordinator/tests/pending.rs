//! Offsets in transactions, beside other commits, deletions and restores.

use super::*;
use Step::{Abort, Delete, DeleteGroup, End, Lower, Pending, Plain};
use laminarmq_types::transactions::{
    self, Ending, Outcome, Participant, Producer, Protocol, Transaction, Verdict,
};

#[derive(Debug, Clone, Copy)]
enum Step {
    /// A producer sends an offset in its transaction.
    Pending(i64, i64),
    End(i64),
    Abort(i64),
    Plain(i64),
    Delete,
    DeleteGroup,
    Lower(i64),
}

impl Bench {
    fn perform(&mut self, step: Step) {
        let commit = |offset| commit_of(-1, member(""), &[(key(1, 0), offset)]);
        match step {
            Pending(id, offset) => self.send_pending(id, commit(offset)),
            End(id) => self.mark(id, Outcome::Commit),
            Abort(id) => self.mark(id, Outcome::Abort),
            Plain(offset) => _ = self.send("g", Request::Commit(commit(offset))),
            Delete => {
                let topics = vec![("t".to_owned(), vec![key(1, 0)])];
                self.send("g", Request::DeleteOffsets { topics });
            }
            DeleteGroup => _ = self.send("g", Request::Delete),
            Lower(end) => {
                self.call(|it, _, out| it.lower_offsets(&[(key(1, 0), end)].into(), 0, out));
            }
        }
    }

    fn send_pending(&mut self, id: i64, commit: Commit) {
        let join = transactions::Join {
            transactional_id: id.to_string(),
            coordinator: 0,
            producer: Producer { id, epoch: 0 },
            participant: Participant {
                topic: key(9, 0).topic,
                partition: 0,
            },
            protocol: Protocol::Version2,
        };
        self.send("g", Request::CommitInTransaction(commit, Box::new(join)));
        let ticket = self.coordinator.take_inquiries()[0].ticket;
        let open = Transaction {
            producer_id: id,
            producer_epoch: 0,
            number: 1,
            coordinator: 0,
            started_ms: 0,
        };
        self.call(|it, now, out| it.on_verdict(ticket, Ok(Verdict::Open(open)), now, out));
    }

    fn mark(&mut self, producer_id: i64, outcome: Outcome) {
        let ending = Ending {
            producer_id,
            producer_epoch: 0,
            number: 1,
            outcome,
            decided_ms: 0,
        };
        self.next_reply += 1;
        let reply = self.next_reply;
        self.call(|it, _, out| it.mark(&ending, reply, out));
    }
}

/// Runs the steps with a crash after each, and with all but the first in flight together. The clock runs backwards.
fn assert_result(steps: &[Step], expected: Option<i64>) {
    for crashes in [true, false] {
        let mut bench = Bench::new();
        for step in steps {
            bench.perform(*step);
            bench.now.wall_ms -= 10;
            bench.commits = crashes;
            if crashes {
                bench.crash();
            }
        }
        bench.commit_all();
        assert_eq!(bench.fetch("g"), expected, "{steps:?}, crashes: {crashes}");
        assert!(bench.coordinator.state.pending.is_empty());
    }
}

#[test]
fn the_offset_that_was_sent_last_counts() {
    assert_result(&[Pending(1, 10), Pending(2, 20), End(2), End(1)], Some(20));
    assert_result(&[Pending(2, 10), Pending(1, 20), End(2), End(1)], Some(20));
    assert_result(
        &[Pending(1, 10), Pending(2, 20), Abort(2), End(1)],
        Some(10),
    );
    assert_result(&[Pending(1, 10), Plain(5), End(1)], Some(5));
    assert_result(
        &[Pending(1, 10), Plain(5), Pending(2, 7), End(2), End(1)],
        Some(7),
    );
    assert_result(&[Pending(1, 10), Plain(5), Pending(1, 7), End(1)], Some(7));
    assert_result(&[Pending(1, 10), End(1), Plain(5), End(1)], Some(5));
}

#[test]
fn a_deletion_includes_pending_offsets() {
    for deletion in [Delete, DeleteGroup] {
        assert_result(&[Pending(1, 10), deletion, End(1)], None);
        assert_result(&[Plain(5), Pending(1, 10), deletion, End(1)], None);
        assert_result(
            &[Pending(1, 10), deletion, Pending(1, 12), End(1)],
            Some(12),
        );
    }
}

#[test]
fn a_restore_lowers_only_offsets_that_are_ahead() {
    assert_result(&[Plain(30), Lower(10)], Some(10));
    assert_result(&[Plain(7), Lower(10)], Some(7));
    assert_result(&[Pending(1, 30), Lower(10), End(1)], Some(10));
}
