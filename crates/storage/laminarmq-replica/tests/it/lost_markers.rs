//! Logs with transactions that lose entries of which there is no copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use laminarmq::{Part, poll_ready};
use laminarmq_kafka::batch::Outcome;
use laminarmq_replica::{Corruption, FetchError, ProposeError, ReplicaConfig};

use crate::common::{self, Group, Node, config, random};
use crate::fillers::compact;
use crate::transactions::{begin, committed, end, read_committed, try_write};

const HEADER_BYTES: u64 = 56;

/// What is destroyed of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    /// A bit of this byte of its value, modulo its length.
    Bit(u64),
    Value,
    /// Its header and the index of its segment.
    Header,
    /// The value of every third entry, and the header of the others.
    Mixed,
}

/// A group, and what its clients have done.
struct History {
    group: Group,
    /// The producer and the entry of each record. Its value is the index of the entry.
    open: Vec<(i64, u64)>,
    committed: BTreeSet<u64>,
    sequences: BTreeMap<i64, i32>,
}

impl History {
    /// Each word is an entry, from index 2 on: a producer's `b`egin, `w`rite, `c`ommit or `a`bort, a checkpoint of the `p`roducers,
    /// or `x`, a batch without a producer. `|` begins a segment.
    fn of(voters: &[u64], script: &str) -> Self {
        let mut group = Group::new(voters.iter().map(|id| {
            Node::new(ReplicaConfig {
                campaigns_first: *id == 1,
                ..config(*id, voters)
            })
        }));
        assert_eq!(group.elect(), 1);
        let mut history = Self {
            group,
            open: Vec::new(),
            committed: BTreeSet::new(),
            sequences: BTreeMap::new(),
        };
        for word in script.split_whitespace() {
            history.perform(word);
        }
        history
    }

    fn perform(&mut self, word: &str) {
        let node = self.group.node(1);
        let id = word[1..].parse().unwrap_or(0);
        let index = node.replica.log().end_index();
        match &word[..1] {
            "b" => begin(node, id, 0),
            "w" => {
                let sequence = self.sequences.entry(id).or_default();
                let value = index.to_string();
                try_write(node, (id, 0, *sequence), &value, &value).unwrap();
                *sequence += 1;
                self.open.push((id, index));
            }
            "c" => {
                end(node, id, Outcome::Commit);
                let ended = self.open.extract_if(.., |(producer, _)| *producer == id);
                self.committed.extend(ended.map(|(_, index)| index));
            }
            "a" => {
                end(node, id, Outcome::Abort);
                self.open.retain(|(producer, _)| *producer != id);
            }
            "p" => drop(node.replica.prepare_close()),
            "x" => node.propose(0, 3),
            _ => node.replica.roll_next(),
        }
        self.group.settle();
    }

    /// A copy of node 1 that has lost these entries.
    fn without(&self, entries: &[u64], harm: Harm) -> Node {
        let original = &self.group.nodes[&1];
        let mut node = Node::new(original.config.clone());
        node.disk = original.disk.copy();
        node.saved.clone_from(&original.saved);
        lose(&mut node, entries, harm);
        node
    }
}

fn lose(node: &mut Node, entries: &[u64], harm: Harm) {
    let mut log = common::log(&node.disk);
    // The next segment proves that all entries were durable.
    poll_ready(log.roll()).unwrap();
    let locate = |index: &u64| {
        let segment = log.segments().find(|it| *index < it.end_index).unwrap();
        (segment.base_index, poll_ready(log.entry(*index)).unwrap())
    };
    let located: Vec<_> = entries.iter().map(locate).collect();
    poll_ready(log.close()).unwrap();
    for (segment, entry) in located {
        let value = entry.position + HEADER_BYTES;
        let bytes = match harm {
            Harm::Bit(byte) => value + byte % entry.length..value + byte % entry.length + 1,
            Harm::Value => value..value + entry.length,
            Harm::Mixed if entry.index % 3 == 0 => value..value + entry.length,
            Harm::Header | Harm::Mixed => {
                node.disk.set_file(segment, Part::Index, None);
                entry.position..value
            }
        };
        for byte in bytes {
            node.disk
                .flip_bits(segment, Part::Store, byte.try_into().unwrap(), 1);
        }
    }
    node.restart_damaged();
    for index in entries {
        let error = poll_ready(node.replica.log().read(*index)).unwrap_err();
        node.replica
            .report_corruption(Corruption::of(&error).unwrap());
        node.settle();
    }
}

/// Returns the number of undecided transactions that the operator saw.
fn discard(node: &mut Node) -> u32 {
    let damage = node.replica.damage().unwrap();
    for _ in 0..=damage.segments {
        node.replica.discard_lost(&damage.lost).unwrap();
        node.settle();
    }
    assert_eq!(node.replica.damage(), None);
    damage.undecided_transactions
}

/// The records of transactions among these values.
fn entries_of(values: &[String]) -> Vec<u64> {
    values.iter().filter_map(|it| it.parse().ok()).collect()
}

fn visible(node: &Node) -> Vec<u64> {
    let values = committed(node, 1 << 20);
    assert_eq!(committed(node, 1), values, "with one batch per fetch");
    entries_of(&values)
}

#[test]
fn a_discarded_abort_stays_an_abort() {
    for tail in ["", "p"] {
        let history = History::of(&[1], &format!("b1 w1 c1 b1 w1 a1 b1 w1 c1 {tail}"));
        for (harm, undecided) in [(Harm::Bit(54), 0), (Harm::Value, 0), (Harm::Header, 1)] {
            let mut node = history.without(&[7], harm);
            let (values, error) = read_committed(&node, 0, 1 << 20);
            assert_eq!(values, ["3"]);
            assert!(matches!(error, Some(FetchError::Lost(_))), "{error:?}");
            assert_eq!(discard(&mut node), undecided);
            assert_eq!(visible(&node), [3, 9]);
        }
    }
}

#[test]
fn the_last_marker_keeps_its_outcome_whichever_byte_is_corrupt() {
    let history = History::of(&[1], "b2 w2 b1 w1 c1");
    for byte in 0..120 {
        let mut node = history.without(&[6], Harm::Bit(byte));
        assert_eq!(discard(&mut node), 0);
        end(&mut node, 2, Outcome::Commit);
        node.settle();
        assert_eq!(visible(&node), [3, 5], "byte {byte}");
    }
}

#[test]
fn a_transaction_that_may_be_open_is_left_to_its_coordinator() {
    let mut node = History::of(&[1], "b1 w1 c1").without(&[4], Harm::Header);
    assert_eq!(discard(&mut node), 0);
    assert_eq!(node.replica.transaction_of(1).map(|it| it.number), Some(1));
    end(&mut node, 1, Outcome::Commit);
    node.settle();
    assert_eq!(visible(&node), [3]);
}

#[test]
fn an_open_transaction_that_may_include_an_aborted_one_cannot_commit() {
    let mut node = History::of(&[1], "b1 w1 c1 b1 w1 a1 b1 w1").without(&[7, 8], Harm::Header);
    assert_eq!(
        try_write(&mut node, (1, 0, 3), "k", "v"),
        Err(ProposeError::HandingOver)
    );
    assert_eq!(discard(&mut node), 1);
    end(&mut node, 1, Outcome::Commit);
    node.settle();
    assert_eq!(visible(&node), [3]);
}

#[test]
fn a_last_transaction_without_its_begin_and_its_marker_is_undecided() {
    let mut node = History::of(&[1], "b1 w1 c1 b1 w1 a1").without(&[5, 7], Harm::Header);
    assert_eq!(discard(&mut node), 1);
    assert_eq!(node.replica.open_transactions().count(), 0);
    assert_eq!(visible(&node), [3]);
}

#[test]
fn followers_copy_the_replacement_of_a_marker() {
    let mut group = History::of(&[1, 2, 3], "b1 w1 b2 w2 c2 a1 | b1 w1 c1 p").group;
    for node in group.nodes.values_mut() {
        lose(node, &[7, 8], Harm::Value);
    }
    for _ in 0..500 {
        group.tick();
        for node in group.nodes.values_mut() {
            // Only the leader accepts it, once all have replied.
            let listed = node.replica.damage().map(|it| it.lost).unwrap_or_default();
            let _ = node.replica.discard_lost(&listed);
        }
    }
    for node in group.nodes.values() {
        assert_eq!((node.replica.damage(), visible(node)), (None, vec![5, 9]));
    }
}

fn compact_fully(node: &mut Node) {
    for _ in 0..3 {
        compact(node);
        if let Some(ticket) = node.replica.sync_sealed() {
            node.replica.on_sealed_synced(ticket.run()).unwrap();
        }
    }
}

#[test]
fn a_marker_that_compaction_has_removed_is_not_taken_for_a_lost_one() {
    let mut history = History::of(&[1], "b1 w1 c1 x | b2 w2 p");
    compact_fully(history.group.node(1));
    for word in ["a2", "b1", "w1", "c1"] {
        history.perform(word);
    }
    let mut node = history.without(&[8, 9], Harm::Value);
    assert_eq!(discard(&mut node), 0);
    assert_eq!(visible(&node), [3, 11]);
}

/// Interleaved transactions of three producers. A last one proves that all have ended.
fn script(seed: u64) -> String {
    let mut random = random(seed);
    let mut below = |bound| (random.next_u64() >> 20) % bound;
    let mut open = BTreeSet::new();
    let mut words = Vec::new();
    for _ in 0..26 {
        let id = 1 + below(1 + seed % 3);
        words.push(match below(14) {
            0 => "p".to_owned(),
            1 => "x".to_owned(),
            2 | 3 => "|".to_owned(),
            _ if open.insert(id) => format!("b{id} w{id}"),
            4..8 => format!("w{id}"),
            draw => {
                open.remove(&id);
                format!("{}{id}", if draw < 11 { "c" } else { "a" })
            }
        });
    }
    words.extend(open.iter().map(|id| format!("c{id}")));
    words.join(" ") + " b9 w9 c9"
}

/// The records of the transactions that have their marker among the entries. Only these may be undecided.
fn ended_among(node: &Node, lost: &[u64]) -> BTreeSet<u64> {
    let log = node.replica.log();
    let mut open = BTreeMap::<i64, Vec<u64>>::new();
    let mut ended = BTreeSet::new();
    for entry in (1..log.end_index()).map(|index| poll_ready(log.read(index)).unwrap()) {
        let Ok(header) = laminarmq_kafka::batch::BatchHeader::parse(&entry.value) else {
            continue;
        };
        let records = open.entry(header.producer_id).or_default();
        records.push(entry.index);
        if header.attributes.is_control() {
            ended.extend(records.drain(..).filter(|_| lost.contains(&entry.index)));
        }
    }
    ended
}

fn check_loss(history: &History, lost: &[u64], harm: Harm) {
    println!("loses {lost:?}: {harm:?}");
    let mut node = history.without(lost, harm);
    let is_committed = |index: &u64| history.committed.contains(index);
    for offset in (0..node.replica.high_watermark().get()).step_by(2) {
        let (values, _) = read_committed(&node, offset, 400);
        assert!(entries_of(&values).iter().all(is_committed), "{values:?}");
    }
    let undecided = discard(&mut node);
    assert!(undecided == 0 || lost.len() > 1 || matches!(harm, Harm::Header | Harm::Mixed));
    assert_eq!(node.replica.open_transactions().count(), 0);
    let seen = visible(&node);
    assert!(seen.iter().all(is_committed), "{seen:?}");
    let ended = ended_among(&history.group.nodes[&1], lost);
    for index in &history.committed {
        let may_lack = lost.contains(index) || (undecided > 0 && ended.contains(index));
        assert!(may_lack || seen.contains(index), "{index} is hidden");
    }
    compact_fully(&mut node);
    node.restart(true);
    node.settle();
    assert_eq!(visible(&node), seen, "after compaction");
}

#[test]
fn no_loss_shows_an_aborted_record_or_silently_hides_a_committed_one() {
    const SEEDS: Range<u64> = 1..3;
    for seed in SEEDS {
        println!("{}", script(seed));
        let mut random = random(seed);
        let history = History::of(&[1], &script(seed));
        let end = history.group.nodes[&1].replica.log().end_index() - 3;
        for first in 2..end {
            for pattern in [&[0][..], &[0, 1], &[0, 1, 2, 3, 4], &[0, 1, 3, 4, 7]] {
                let lost = pattern.iter().map(|it| first + it).filter(|it| *it < end);
                let lost: Vec<_> = lost.collect();
                let harms = [Harm::Bit(first * 7), Harm::Value, Harm::Header, Harm::Mixed];
                let drawn = usize::try_from(random.next_u64() >> 30).unwrap();
                check_loss(&history, &lost, harms[drawn % harms.len()]);
            }
        }
    }
}
