use std::ops::Range;

use bytes::Bytes;

use super::*;
use crate::{EntryKind, LogIndex, Payload, PeerEntry, Term};

/// An append with entries of 10 bytes.
fn append(to: u64, indexes: Range<u64>, commit: u64) -> (ReplicaId, PeerMessage) {
    let term = Term(1);
    let entry = |index| PeerEntry {
        index: LogIndex(index),
        term,
        kind: EntryKind::Command,
        flags: 0,
        payload: Payload::whole(Bytes::from_static(&[7; 10])),
    };
    let index = LogIndex(indexes.start - 1);
    let body = PeerBody::Append {
        prev: LogPoint { index, term },
        commit: LogIndex(commit),
        entries: indexes.map(entry).collect(),
    };
    (ReplicaId(to), PeerMessage { term, body })
}

fn sent(
    bytes_max: usize,
    messages: impl IntoIterator<Item = (ReplicaId, PeerMessage)>,
) -> Vec<(ReplicaId, PeerMessage)> {
    let mut outbox = Outbox::new(bytes_max);
    for (to, message) in messages {
        outbox.push(to, message);
    }
    outbox.into_messages()
}

#[test]
fn consecutive_appends_are_joined_for_each_peer() {
    let messages = [
        append(2, 5..6, 3),
        append(3, 5..5, 3),
        append(2, 6..7, 3),
        append(3, 5..6, 3),
        append(2, 7..7, 4),
    ];
    assert_eq!(
        sent(100, messages),
        [append(2, 5..7, 4), append(3, 5..6, 3)]
    );
}

#[test]
fn other_messages_are_sent_as_they_are() {
    let mut later_term = append(2, 6..7, 3);
    later_term.1.term = Term(2);
    let mut transfer = append(2, 6..6, 3);
    transfer.1.body = PeerBody::TimeoutNow;
    for rest in [
        vec![append(2, 7..8, 3)],
        vec![append(2, 5..6, 3)],
        vec![later_term],
        vec![transfer, append(2, 6..7, 3)],
    ] {
        let messages = [vec![append(2, 5..6, 3)], rest].concat();
        assert_eq!(sent(100, messages.clone()), messages);
    }
}

#[test]
fn joined_appends_are_bounded() {
    let single = |end| (2..end).map(|index| append(2, index..index + 1, 1));
    assert_eq!(
        sent(31, single(7)),
        [append(2, 2..5, 1), append(2, 5..7, 1)]
    );
    let full = 2 + APPEND_ENTRIES_MAX as u64;
    let want = [append(2, 2..full, 1), append(2, full..full + 1, 1)];
    assert_eq!(sent(usize::MAX, single(full + 1)), want);
}
