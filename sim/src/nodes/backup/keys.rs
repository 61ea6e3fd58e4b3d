//! A compacted topic. Its only producer numbers its records, and repeats each batch until it is acknowledged. So the last number in a log
//! determines the value of each key. A group commits the number of acknowledged records at once.
//!
//! The producer is not idempotent, because compaction makes fillers of such batches only in longer logs.

use laminarmq::RewrittenSegment;
use laminarmq_coordinator::groups::{Answer, Commit, NewOffset, OffsetKey, Request};
use laminarmq_kafka::Uuid;
use laminarmq_kafka::batch::Compression;
use laminarmq_replica::GroupId;
use laminarmq_shard::{Ack, Append, Input};
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::GROUPS_TOPIC;

use super::BackupEvent;
use crate::checkers::Broken;
use crate::compaction::Compacting;
use crate::nodes::engine::{AppendCall, GroupReply};
use crate::nodes::world::World;
use crate::producer::{Cleanup, build};

pub(in crate::nodes) const KEYS: &str = "keys";
pub(super) const READER: &str = "reader";
pub(super) const BATCH_RECORDS: u64 = 2;

/// A pass of one node.
pub(in crate::nodes) struct Compaction {
    pub(in crate::nodes) group: GroupId,
    pass: Compacting,
    /// It is installed in the next step.
    written: RewrittenSegment,
}

/// Some values are larger than a small block.
pub(super) fn value_at(number: u64) -> String {
    let padding = if number % 41 == 40 { 900 } else { 0 };
    format!("{number}.{}", "x".repeat(padding))
}

impl World {
    pub(super) fn write_keys(&mut self) {
        if self.is_calm() {
            return;
        }
        self.within(150, BackupEvent::WriteKeys.into());
        let Some((id, group, _)) = self.connect(KEYS, 0) else {
            return;
        };
        let first = self.backups().keys_end;
        let end = first + BATCH_RECORDS;

        let values = Vec::from_iter((first..end).map(value_at));
        self.running(id).inputs.push(Input::Append(Append {
            group,
            batch: build(&values, Compression::None, None, Cleanup::Compact),
            ack: Ack::Quorum { min_in_sync: 1 },
            roll_before_ms: None,
            ids: None,
            reply: Some(AppendCall::Keys { end }),
        }));
    }

    pub(in crate::nodes) fn on_keys_stored(&mut self, end: u64) -> Result<(), Broken> {
        let (now, backups) = (self.clock.now(), self.backups());
        if end <= backups.keys_end {
            return Ok(());
        }
        backups.keys_end = end;
        backups.acknowledged.keys_ends.push((now, end));
        let Some((id, group, _)) = self.connect(GROUPS_TOPIC, 0) else {
            return Ok(());
        };
        let offset = NewOffset {
            key: OffsetKey {
                topic: Uuid([3; 16]),
                partition: 0,
            },
            offset: end.cast_signed(),
            leader_epoch: -1,
            metadata: None,
        };
        let commit = Commit {
            generation: -1,
            offsets: vec![offset],
            ..Commit::default()
        };
        self.coordinate(id, group, |it, now, out| {
            it.handle(
                READER,
                Request::Commit(commit),
                GroupReply::Reader(end),
                now,
                out,
            );
        })
    }

    pub(in crate::nodes) fn on_reader_commit(&mut self, offset: u64, answer: &Answer) {
        if matches!(answer, Answer::Commit(Ok(()))) {
            let now = self.clock.now();
            self.backups()
                .acknowledged
                .reader_offsets
                .push((now, offset));
        }
    }

    /// A node installs the segment that it has written, or begins a pass, and writes the next segment.
    pub(super) fn compact_keys(&mut self) -> Result<(), Broken> {
        if self.is_calm() {
            return Ok(());
        }
        self.within(600 / self.ids.len() as u64, BackupEvent::Compact.into());
        let id = self.random.pick(&self.ids);
        let Some(group) = self
            .group_of(KEYS, 0)
            .filter(|it| self.replica(id, *it).is_some())
        else {
            return Ok(());
        };
        let pass = match self.running(id).compaction.take() {
            Some(compaction) => self.install_segment(id, compaction)?,
            None => self.begin_pass(id, group)?,
        };
        // An error ends the pass. If it is that of a sync, the next step of the node ends that too.
        if let Some(mut pass) = pass
            && let Ok(Some(written)) = pass.next(false)
        {
            self.running(id).compaction = Some(Compaction {
                group,
                pass,
                written,
            });
        }
        Ok(())
    }

    fn begin_pass(&mut self, id: NodeId, group: GroupId) -> Result<Option<Compacting>, Broken> {
        self.running(id)
            .inputs
            .push(Input::ReportCompaction { group });
        let offered = self.compactable(id, group)?;
        Ok(offered.and_then(|offered| Compacting::of(offered).ok()))
    }

    fn install_segment(
        &mut self,
        id: NodeId,
        Compaction {
            group,
            pass,
            written,
        }: Compaction,
    ) -> Result<Option<Compacting>, Broken> {
        let (base, segment) = (written.base_index(), Box::new(written));
        let is_used = self.ask_shard(id, |reply| Input::InstallCompacted {
            group,
            segment,
            reply,
        })? == Some(true);
        self.note(format_args!(
            "{id} installs the compacted segment {base}: {is_used}"
        ));
        self.counts.compacted += u64::from(is_used);
        Ok(is_used.then_some(pass))
    }
}
