//! Replicas whose logs are corrupt, and their repair.

use std::ops::Range;

use bytes::Bytes;
use laminarmq::{Part, Rewrite, SegmentInfo, poll_ready};
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use laminarmq_replica::{
    Copies, Corruption, DiscardError, FetchError, Jobs, LogIndex, LogPoint, Offset, OpenError,
    PeerBody, PeerMessage, ProposeError, Proposed, RepairRequest, ReplicaConfig, ReplicaId, Role,
    Term, Token, TrimTo,
};

use crate::common::{Group, Node, checked, config};

/// Each has two records, and is the entry after its number, because the first entry is a no-op.
const BATCHES: u64 = 40;
const HEADER_BYTES: usize = 56;
/// More than a repair and a late election take.
const TICKS: usize = 150;

fn node(id: u64, voters: &[u64]) -> Node {
    Node::new(ReplicaConfig {
        segment_bytes: 1_024,
        tail_cache_bytes: 0,
        campaigns_first: id == 1,
        ..config(id, voters)
    })
}

/// A group that node 1 leads.
fn filled(voters: &[u64]) -> Group {
    let mut group = Group::new(voters.iter().map(|id| node(*id, voters)));
    assert_eq!(group.elect(), 1);
    for token in 0..BATCHES {
        group.node(1).propose(token, 2);
        group.settle();
    }
    group.tick();
    group
}

fn segment(node: &Node, number: usize) -> SegmentInfo {
    node.replica.log().segments().nth(number).unwrap()
}

/// Flips a bit at this distance from the start of an entry's header.
fn flip(node: &Node, index: u64, byte: usize) {
    let log = node.replica.log();
    let base = log
        .segments()
        .find(|it| index < it.end_index)
        .unwrap()
        .base_index;
    let position = usize::try_from(poll_ready(log.entry(index)).unwrap().position).unwrap();
    node.disk.flip_bits(base, Part::Store, position + byte, 1);
}

/// Flips a bit of a value, and reports it as a fetch would.
fn corrupt(node: &mut Node, index: u64) {
    flip(node, index, HEADER_BYTES + 1);
    let error = poll_ready(node.replica.log().read(index)).unwrap_err();
    node.replica
        .report_corruption(Corruption::of(&error).unwrap());
}

fn delete(node: &Node, number: usize) {
    for part in [Part::Store, Part::Index] {
        node.disk
            .set_file(segment(node, number).base_index, part, None);
    }
}

fn offsets(index: u64) -> Range<Offset> {
    Offset((index - 2) * 2)..Offset((index - 1) * 2)
}

fn ticks(group: &mut Group) {
    (0..TICKS).for_each(|_| group.tick());
}

/// Ticks while these nodes are cut off.
fn ticks_without(group: &mut Group, away: &[u64]) {
    for _ in 0..TICKS {
        for node in group.nodes.values_mut() {
            node.replica.tick();
        }
        group.settle_without(|from, to, _| away.contains(&from.get()) || away.contains(&to.get()));
    }
}

fn leader(group: &Group) -> u64 {
    let leaders = group.nodes.iter().filter(|(_, it)| it.replica.is_leader());
    *leaders
        .max_by_key(|(_, it)| it.replica.leader_epoch())
        .unwrap()
        .0
}

fn assert_whole(group: &mut Group, values: &[(i64, String)]) {
    for node in group.nodes.values_mut() {
        assert_eq!(node.replica.damage(), None, "{}", node.config.replica);
        assert_eq!(node.values(values[0].0.unsigned_abs()), values);
        // The strict way of opening a log accepts the files.
        node.restart(true);
    }
}

#[test]
fn a_corrupt_leader_hands_over_and_is_repaired() {
    let mut group = filled(&[1, 2, 3]);
    let values = group.node(1).values(0);
    for index in [3, 20, BATCHES + 1] {
        let id = leader(&group);
        corrupt(group.node(id), index);
        (0..4).for_each(|_| group.tick());
        assert_ne!(leader(&group), id, "before an election timeout");
        ticks(&mut group);
    }
    assert_whole(&mut group, &values);
}

#[test]
fn corrupt_write_segment_on_a_full_disk_is_repaired_once_there_is_room() {
    let mut group = filled(&[1, 2, 3]);
    let values = group.node(1).values(0);
    let follower = group.node(2);
    let written = follower.replica.log().segments().last().unwrap();
    (written.base_index..written.end_index).for_each(|index| flip(follower, index, 9));
    follower.replica.release_spare_blocks().unwrap();
    follower.disk.set_capacity(Some(0));
    group.node(1).propose(BATCHES, 2);
    group.settle();
    // It drops the batch that it cannot write, and reads its log again.
    ticks_without(&mut group, &[2]);
    let follower = group.node(2);
    assert!(follower.replica.upkeep_waits_for_room());
    follower.replica.retry_upkeep();
    follower.settle();
    assert!(follower.replica.upkeep_waits_for_room());

    follower.disk.set_capacity(None);
    follower.replica.retry();
    ticks(&mut group);
    let with_last_batch = group.node(1).values(0);
    assert_eq!(with_last_batch.len(), values.len() + 2);
    assert_whole(&mut group, &with_last_batch);
}

#[test]
fn three_damaged_replicas_become_whole_after_a_restart_of_all() {
    let mut group = filled(&[1, 2, 3]);
    let values = group.node(1).values(0);
    for id in 1..=3 {
        delete(group.node(id), usize::try_from(id - 1).unwrap());
        group.node(id).restart_damaged();
        assert!(group.node(id).replica.is_damaged());
    }
    ticks(&mut group);
    leader(&group);
    assert_whole(&mut group, &values);
}

#[test]
fn a_damaged_replica_votes_but_does_not_lead_while_a_whole_one_can() {
    let mut group = filled(&[1, 2, 3]);
    corrupt(group.node(2), 5);
    // Node 3 would campaign later than node 2.
    group.node(3).config.election_ticks *= 2;
    group.node(3).restart(false);
    for _ in 0..TICKS {
        for node in group.nodes.values_mut() {
            node.replica.tick();
        }
        group
            .settle_without(|from, to, it| from.get() == 1 || to.get() == 1 || it.body.is_repair());
        assert_eq!(group.node(2).replica.role(), Role::Follower);
    }
    assert!(group.node(2).replica.is_damaged() && group.node(3).replica.is_leader());
}

#[test]
fn only_listed_records_without_a_copy_are_discarded() {
    let mut group = filled(&[1, 2, 3]);
    let mut values = group.node(1).values(0);
    for id in 1..=3 {
        corrupt(group.node(id), 3);
        corrupt(group.node(id), 3 + id);
    }
    ticks_without(&mut group, &[3]);
    let id = leader(&group);
    assert_eq!(
        group.node(id).replica.discard_lost(&[offsets(3)]),
        Err(DiscardError::MayHaveCopy)
    );
    ticks(&mut group);
    for node in group.nodes.values_mut() {
        node.restart_damaged();
        assert_eq!(node.replica.damage().unwrap().lost, [offsets(3)]);
    }
    ticks(&mut group);
    let id = leader(&group);
    assert_eq!(
        group.node(id).replica.discard_lost(&[offsets(4)]),
        Err(DiscardError::Changed)
    );
    group.node(id).replica.discard_lost(&[offsets(3)]).unwrap();
    ticks(&mut group);
    values.drain(2..4);
    assert_whole(&mut group, &values);
}

/// Whether a fetch at each offset returns the record there.
fn readable(node: &Node) -> Vec<bool> {
    let read = |offset| match node.replica.fetch(node.query(offset, 1 << 20)) {
        Ok(plan) => {
            let first =
                laminarmq_kafka::batch::BatchHeader::parse(&plan.read().unwrap()[0]).unwrap();
            assert!((first.base_offset..first.next_offset()).contains(&offset.cast_signed()));
            true
        }
        Err(FetchError::Lost(lost)) if lost.contains(&Offset(offset)) => false,
        Err(error) => panic!("at {offset}: {error}"),
    };
    (0..BATCHES * 2).map(read).collect()
}

#[test]
fn a_sole_replica_loses_only_the_damaged_ranges() {
    let mut group = filled(&[1]);
    let node = group.node(1);
    let (mut values, deleted) = (node.values(0), segment(node, 2));
    flip(node, 3, 9);
    node.disk.set_file(1, Part::Index, None);
    delete(node, 2);
    node.restart_damaged();
    node.settle();
    let lost = [
        offsets(3),
        offsets(deleted.base_index).start..offsets(deleted.end_index).start,
    ];
    let is_kept = |offset: u64| !lost.iter().any(|it| it.contains(&Offset(offset)));
    assert_eq!(node.replica.damage().unwrap().lost, lost);
    assert_eq!(
        readable(node),
        (0..BATCHES * 2).map(is_kept).collect::<Vec<_>>()
    );
    node.propose(BATCHES, 1);
    node.settle();
    values.extend(node.values(BATCHES * 2));
    for _ in 0..2 {
        node.replica.discard_lost(&lost).unwrap();
        node.settle();
    }
    values.retain(|(offset, _)| is_kept(offset.unsigned_abs()));
    assert_whole(&mut group, &values);
}

/// Closes the log, so that its footer proves that the last entry was durable, and corrupts that.
fn corrupt_end(node: &mut Node) {
    flip(node, node.replica.log().end_index() - 1, HEADER_BYTES + 70);
    let (log, state) = std::mem::replace(&mut node.replica, self::node(1, &[1]).replica).close();
    poll_ready(log.close()).unwrap();
    node.saved = Some(state);
    node.restart_damaged();
}

#[test]
fn a_sole_replica_reuses_no_offset_of_a_corrupt_last_batch() {
    let mut group = filled(&[1]);
    let node = group.node(1);
    corrupt_end(node);
    node.settle();
    assert_eq!(node.replica.damage().unwrap().lost, [offsets(BATCHES + 1)]);
    assert_eq!(node.replica.end_offset(), Offset(BATCHES * 2));
}

#[test]
fn a_replica_that_drops_a_corrupt_end_is_in_doubt() {
    let mut group = filled(&[1, 2, 3]);
    // Only nodes 1 and 2 have the last batch, and node 2 does not know that it is committed.
    group.node(1).propose(BATCHES, 2);
    let has_entries = |it: &PeerMessage| it.payload_bytes() > 0;
    group.settle_without(|_, to, it| to.get() == 3 || (to.get() == 2 && !has_entries(it)));
    let values = group.node(1).values(0);
    assert_eq!(values.len() as u64, BATCHES * 2 + 2);
    corrupt_end(group.node(2));
    ticks_without(&mut group, &[1]);
    assert!(!group.node(2).replica.is_leader() && !group.node(3).replica.is_leader());
    ticks(&mut group);
    assert_whole(&mut group, &values);
}

#[test]
fn copies_come_only_from_a_log_that_has_the_anchor() {
    let mut group = filled(&[1, 2, 3]);
    let mut ask = |term, is_committed| {
        let request = RepairRequest {
            nonce: 7,
            first: LogIndex(5),
            end: LogIndex(6),
            anchor: LogPoint {
                index: LogIndex(6),
                term: Term(term),
            },
            is_committed,
        };
        let message = PeerMessage {
            term: Term(1),
            body: PeerBody::RepairRequest(request),
        };
        group.node(2).replica.step(ReplicaId(3), message).unwrap();
        match group.node(2).settle().pop().unwrap().1.body {
            PeerBody::RepairReply(reply) => reply.copies,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(ask(2, false), Copies::OtherLog);
    for copies in [ask(1, false), ask(2, true)] {
        assert!(matches!(copies, Copies::Entries(entries) if entries.len() == 1));
    }
}

#[test]
fn lost_entries_that_were_never_committed_are_replaced() {
    let mut group = filled(&[1, 2, 3]);
    for token in 100..104 {
        group.node(1).propose(token, 2);
        group.settle_without(|_, _, _| true);
    }
    corrupt(group.node(1), BATCHES + 3);
    ticks_without(&mut group, &[1]);
    let id = leader(&group);
    for token in 200..204 {
        group.node(id).propose(token, 1);
    }
    ticks(&mut group);
    let values = group.node(id).values(0);
    assert_eq!(values.len() as u64, BATCHES * 2 + 4);
    assert_whole(&mut group, &values);
}

#[test]
fn a_delayed_append_does_not_truncate_entries_after_lost_ones() {
    let mut group = filled(&[1, 2, 3]);
    // The lost entries end with a term, so that their terms are guessed wrongly.
    group.node(1).replica.roll_next();
    group.node(1).propose(BATCHES, 2);
    let (mut delayed, mut saved) = (None, group.node(2).saved.clone());
    group.settle_without(|_, to, it| {
        if to.get() == 2 && it.payload_bytes() > 0 {
            delayed = Some(it.clone());
        }
        false
    });
    group.node(1).replica.transfer_leadership(ReplicaId(3));
    group.settle();
    group.node(3).propose(BATCHES + 1, 2);
    group.settle();
    let node = group.node(2);
    let (end, term) = (node.replica.log().end_index(), node.replica.leader_epoch());
    flip(node, BATCHES + 2, 9);
    saved.iter_mut().for_each(|it| it.term = term);
    node.saved = saved;
    node.restart_damaged();
    let delayed = PeerMessage {
        term,
        ..delayed.unwrap()
    };
    assert!(node.replica.step(ReplicaId(3), delayed).is_err());
    node.settle();
    assert_eq!(node.replica.log().end_index(), end);
}

#[test]
fn a_state_machine_stalls_at_a_lost_command_and_gets_each_one_once() {
    let with_commands = |id| {
        let config = ReplicaConfig {
            state_machine: true,
            ..node(id, &[1, 2, 3]).config
        };
        Node::new(config)
    };
    let mut group = Group::new([1, 2, 3].map(with_commands));
    assert_eq!(group.elect(), 1);
    for token in 0..BATCHES {
        let command = Bytes::from(format!("command {token:040}"));
        group
            .node(1)
            .replica
            .propose_command(command, Token(token))
            .unwrap();
        group.settle();
    }
    flip(group.node(2), 5, HEADER_BYTES + 1);
    group.node(2).restart_damaged();
    ticks_without(&mut group, &[2]);
    let node = group.node(2);
    assert_eq!(
        (node.seen.commands.len(), node.replica.role()),
        (3, Role::Follower)
    );
    assert!(node.replica.damage().unwrap().is_stalled);
    ticks(&mut group);
    assert_eq!(group.nodes[&2].seen.commands, group.nodes[&3].seen.commands);
}

#[test]
fn entries_that_the_others_have_trimmed_are_not_needed() {
    let mut group = filled(&[1, 2, 3]);
    let saved = group.node(2).saved.clone();
    group
        .node(1)
        .replica
        .propose_trim(TrimTo::Offset(Offset(50)), Token(0))
        .unwrap();
    ticks(&mut group);
    let values = group.node(1).values(50);
    // Its state is older than its log, and does not even know that the deleted entries were committed.
    group.node(2).saved = saved;
    group
        .node(2)
        .saved
        .iter_mut()
        .for_each(|it| it.commit = LogIndex(0));
    group.node(2).restart_damaged();
    assert!(group.node(2).replica.damage().unwrap().is_stalled);
    ticks(&mut group);
    assert_eq!(group.node(2).replica.start_offset(), Offset(50));
    assert_whole(&mut group, &values);
}

fn compact(node: &mut Node) {
    for segment in node.replica.compactable() {
        let rewritten = segment.run(true, |_| Rewrite::Keep).unwrap();
        assert!(node.replica.install_compacted(rewritten).unwrap());
    }
    let ticket = node.replica.sync_sealed().unwrap();
    node.replica.on_sealed_synced(ticket.run()).unwrap();
    node.replica.report_compaction();
}

#[test]
fn a_repair_withdraws_the_progress_of_compaction() {
    let mut group = filled(&[1, 2, 3]);
    for id in [1, 2] {
        compact(group.node(id));
    }
    group.settle();
    // Node 2 copies an entry from node 3, which has not compacted it, and only while the leader knows that.
    corrupt(group.node(2), 3);
    for _ in 0..4 {
        group.node(2).replica.tick();
        group.settle_without(|from, to, _| from.get() == 1 || to.get() == 1);
    }
    assert!(group.node(2).replica.is_damaged());
    ticks(&mut group);
    assert!(!group.node(2).replica.is_damaged() && !segment(group.node(2), 0).is_compacted);
    compact(group.node(3));
    group.settle();
    assert_eq!(leader(&group), 1);
    assert_eq!(group.node(1).replica.compacted_by_all(), LogIndex(0));
}

#[test]
fn a_leader_that_has_lost_a_batch_does_not_store_its_retry() {
    let idempotent = || {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(Some(ProducerStamp {
            id: 7,
            epoch: 0,
            base_sequence: 0,
        }));
        builder.push(&NewRecord::default()).unwrap();
        checked(builder.build())
    };
    let mut group = filled(&[1, 2, 3]);
    group
        .node(1)
        .replica
        .propose_batch(idempotent(), Token(100))
        .unwrap();
    group.node(1).propose(101, 1);
    group.settle();
    for id in [2, 3] {
        corrupt(group.node(id), BATCHES + 2);
    }
    ticks_without(&mut group, &[1]);
    let id = leader(&group);
    assert_eq!(
        group
            .node(id)
            .replica
            .propose_batch(idempotent(), Token(102)),
        Err(ProposeError::HandingOver)
    );
    ticks(&mut group);
    let id = leader(&group);
    let retried = group
        .node(id)
        .replica
        .propose_batch(idempotent(), Token(103));
    assert!(
        matches!(retried, Ok(Proposed::Duplicate { .. })),
        "{retried:?}"
    );
}

#[test]
fn stored_entries_are_sent_only_after_a_job_has_read_them() {
    let mut group = filled(&[1, 2, 3]);
    group.node(1).propose(BATCHES, 2);
    group.settle_without(|_, to, _| to.get() == 3);
    group.node(1).config.jobs = Jobs::Background;
    group.node(1).restart(false);
    group.node(2).replica.set_reluctant(true);
    // The group runs no jobs, so they stay in flight.
    ticks(&mut group);
    assert_eq!(
        (leader(&group), group.node(3).replica.end_offset()),
        (1, Offset(BATCHES * 2))
    );
    for _ in 0..3 {
        for job in std::mem::take(&mut group.node(1).jobs) {
            assert!(!job.is_long());
            group.node(1).replica.on_job_done(job.run()).unwrap();
        }
        group.settle();
    }
    assert_eq!(group.node(3).replica.end_offset(), Offset(BATCHES * 2 + 2));
}

#[test]
fn a_sole_voter_does_not_replace_commands_that_its_learner_may_have() {
    let mut config = node(1, &[1]).config;
    config.state_machine = true;
    config.members.learners.push(ReplicaId(2));
    let mut node = Node::new(config);
    node.settle();
    // The last segment has more than the last write.
    for token in 0..BATCHES + 4 {
        let command = Bytes::from(format!("command {token:040}"));
        node.replica.propose_command(command, Token(token)).unwrap();
        node.settle();
    }
    delete(&node, node.replica.log().segments().count() - 1);
    let refused = node.try_restart_damaged();
    assert!(matches!(refused, Err(OpenError::EndLost)), "{refused:?}");
}

#[test]
fn no_snapshot_is_sent_while_the_offset_of_the_first_entry_is_lost() {
    let mut group = filled(&[1, 2, 3]);
    for token in 0..BATCHES {
        group.node(1).propose(token, 2);
        group.settle_without(|_, to, _| to.get() == 3);
    }
    let inside_batch = TrimTo::Offset(Offset(BATCHES * 3 + 1));
    group
        .node(1)
        .replica
        .propose_trim(inside_batch, Token(0))
        .unwrap();
    ticks_without(&mut group, &[3]);
    let values = group.node(1).values(BATCHES * 3 + 2);
    let node = group.node(1);
    let first = segment(node, 0).base_index;
    flip(node, node.replica.log().start_index(), 9);
    node.disk.set_file(first, Part::Index, None);
    node.restart_damaged();
    for _ in 0..TICKS {
        for id in [1, 3] {
            group.node(id).replica.tick();
        }
        group.settle_without(|from, to, it| {
            assert!(!matches!(it.body, PeerBody::Snapshot { .. }), "{it:?}");
            from.get() == 2 || to.get() == 2
        });
    }
    assert!(group.node(1).replica.is_damaged());
    ticks(&mut group);
    assert_whole(&mut group, &values);
}

#[test]
fn the_high_watermark_does_not_include_a_corrupt_end_that_is_dropped() {
    let mut group = filled(&[1, 2, 3]);
    let node = group.node(2);
    corrupt_end(node);
    assert_eq!(node.replica.high_watermark(), offsets(BATCHES + 1).start);
}
