use super::*;
use crate::envelope::Lane;
use laminarmq_replica::{EntryKind, LogPoint, Payload, PeerEntry, PeerMessage, ReplicaId};

type Queue = SendQueue<Vec<u8>>;

const LIMITS: QueueLimits = QueueLimits {
    len: 100,
    bytes: 10_000,
    write_len: 10,
    write_bytes: 500,
    keeps_order_of_calls: true,
};
const SLICES: Option<usize> = Some(100);

fn message(group: u64, body: PeerBody) -> Item<Vec<u8>> {
    Item::Message(Envelope {
        group: GroupId(group),
        from: ReplicaId(1),
        to: ReplicaId(2),
        lane: Lane::Live,
        message: PeerMessage {
            term: Term(1),
            body,
        },
    })
}

fn append(group: u64, index: u64, bytes: usize) -> Item<Vec<u8>> {
    let entry = PeerEntry {
        index: LogIndex(index),
        term: Term(1),
        kind: EntryKind::Command,
        flags: 0,
        payload: Payload::whole(vec![0; bytes].into()),
    };
    let body = PeerBody::Append {
        prev: LogPoint {
            index: LogIndex(index - 1),
            term: Term(1),
        },
        commit: LogIndex(0),
        entries: vec![entry],
    };
    message(group, body)
}

fn heartbeat(group: u64) -> Item<Vec<u8>> {
    let commit = LogIndex(0);
    message(group, PeerBody::Heartbeat { commit })
}

fn queue_of(limits: QueueLimits, items: impl IntoIterator<Item = Item<Vec<u8>>>) -> Queue {
    let mut queue = Queue::new(limits);
    for item in items {
        queue.push(item).unwrap();
    }
    queue
}

/// "3.1" is the entry 1 of the group 3.
fn name(item: &Item<Vec<u8>>) -> String {
    match (item, item.span()) {
        (Item::Message(envelope), Some(span)) => format!("{}.{}", envelope.group, span.last),
        (Item::Message(envelope), None) => envelope.group.to_string(),
        (Item::Call(call), _) => format!("call{}", call.len()),
        (Item::Alive, _) => "alive".to_owned(),
    }
}

/// The items that one write has or begins, and whether it has anything.
fn write(queue: &mut Queue, allowance: Option<usize>) -> (Vec<String>, bool) {
    let mut items = Vec::new();
    let slice = queue.next_write(allowance, &mut items);
    let has_any = slice.is_some() || !items.is_empty();
    items.extend(slice.and_then(|slice| slice.begins));
    (items.iter().map(name).collect(), has_any)
}

fn rest(queue: &mut Queue) -> Vec<String> {
    let mut names = Vec::new();
    while !queue.is_empty() {
        let (written, has_any) = write(queue, SLICES);
        assert!(has_any);
        names.extend(written);
    }
    assert!(queue.flows.is_empty() && queue.message_bytes + queue.call_bytes == 0);
    names
}

#[test]
fn heartbeats_pass_entries_and_a_full_window() {
    let items = [
        append(1, 1, 10),
        message(1, PeerBody::TimeoutNow),
        heartbeat(2),
        Item::Alive,
    ];
    let mut queue = queue_of(LIMITS, items);
    assert_eq!(write(&mut queue, None).0, ["2", "alive"]);
    assert!(!write(&mut queue, None).1);
    assert_eq!(rest(&mut queue), ["1.1", "1"]);
}

#[test]
fn quiet_group_passes_the_slices_of_busy_ones() {
    let busy = (1..=2).flat_map(|index| (1..=3).map(move |group| append(group, index, 1000)));
    let mut queue = queue_of(LIMITS, busy);
    assert_eq!(write(&mut queue, SLICES).0, ["1.1"]);
    queue.push(append(1, 3, 1)).unwrap();
    queue.push(append(9, 1, 10)).unwrap();
    assert_eq!(write(&mut queue, SLICES).0, ["9.1"]);
    assert_eq!(rest(&mut queue), ["2.1", "3.1", "1.2", "2.2", "3.2", "1.3"]);
}

#[test]
fn quiet_group_is_next_at_any_point_of_a_round() {
    for writes in 0..120 {
        // Each busy group ends with a message without bytes, whose turn is that of its entry.
        let busy = |group| [append(group, 1, 800), message(group, PeerBody::TimeoutNow)];
        let mut queue = queue_of(LIMITS, (1..=12).flat_map(busy));
        for _ in 0..writes {
            write(&mut queue, SLICES);
        }
        queue.push(append(99, 1, 10)).unwrap();
        let (written, _) = write(&mut queue, SLICES);
        assert!(written.contains(&"99.1".to_owned()), "{writes} {written:?}");
    }
}

#[test]
fn slices_add_up_to_their_item() {
    let mut queue = queue_of(LIMITS, [append(1, 1, 250), append(2, 1, 250)]);
    let slices = [(); 4].map(|()| queue.next_write(SLICES, &mut Vec::new()).unwrap());
    assert_eq!(
        slices.map(|it| (it.begins.is_some(), it.bytes, it.is_last)),
        [
            (true, 100, false),
            (false, 100, false),
            (false, 50, true),
            (true, 100, false)
        ]
    );
}

#[test]
fn small_items_do_not_starve_a_large_one() {
    let mut queue = queue_of(LIMITS, [append(1, 1, 1000), append(1, 2, 1000)]);
    let begins_second = (1..200).any(|index| {
        queue.push(append(2, index, 100)).unwrap();
        write(&mut queue, SLICES).0.contains(&"1.2".to_owned())
    });
    assert!(begins_second);
}

#[test]
fn full_queue_drops_the_end_of_the_longest_flow() {
    let mut queue = queue_of(LIMITS, (1..=4).map(|index| append(1, index, 2500)));
    queue.push(append(2, 1, 10)).unwrap();
    assert_eq!(queue.take_dropped(), 1);
    // It would fit, but the follower would reject it.
    queue.push(append(1, 5, 10)).unwrap();
    assert_eq!(rest(&mut queue), ["2.1", "1.1", "1.2", "1.3"]);
    assert_eq!(queue.take_dropped(), 1);
}

#[test]
fn repeated_entries_are_queued_once() {
    let items = [1, 2, 3, 2, 2].map(|index| append(1, index, 1000));
    assert_eq!(rest(&mut queue_of(LIMITS, items)), ["1.2"]);
}

#[test]
fn calls_keep_their_order_if_the_lane_needs_it() {
    let calls = || [500, 5].map(|bytes| Item::Call(vec![0; bytes]));
    assert_eq!(rest(&mut queue_of(LIMITS, calls())), ["call500", "call5"]);
    let limits = QueueLimits {
        keeps_order_of_calls: false,
        ..LIMITS
    };
    assert_eq!(rest(&mut queue_of(limits, calls())), ["call5", "call500"]);
}

#[test]
fn queue_is_limited_but_takes_any_single_item() {
    let large = [append(1, 1, 50_000), Item::Call(vec![0; 50_000])];
    let mut queue = queue_of(LIMITS, large);
    assert_eq!(queue.push(Item::Call(vec![0])), Err(Full));
    assert_eq!(rest(&mut queue), ["1.1", "call50000"]);

    let mut queue = queue_of(LIMITS, (0..100).map(heartbeat));
    assert_eq!(queue.push(Item::Alive), Err(Full));
    assert_eq!(write(&mut queue, SLICES).0.len(), LIMITS.write_len);
    assert_eq!(queue.clear(), 90);
}
