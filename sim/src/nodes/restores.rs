//! Backs up all nodes while they run, and restores them while the clients go on.
//!
//! Each group is copied at a time of its own, on all nodes at once. For three nodes, that stands for the one log that `cluster recover`
//! chooses. A single node may get a snapshot instead, which it takes for a crash.

use super::directory::PartitionDirectory;
use super::engine::GroupReply;
use super::transactions::{Caller, OUTPUTS};
use super::world::{Event, World};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use laminarmq_coordinator::groups::{Answer, Commit, NewOffset, OffsetKey, Request};
use laminarmq_kafka::Uuid;
use laminarmq_replica::{GroupId, GroupState, RaftStateFile};
use laminarmq_types::ids::NodeId;
use laminarmq_types::restore::{ORIGIN_MS, term_after};
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeMap;

/// A group that keeps up with the first partition of the outputs until the first restore.
const READER: &str = "reader";
const READER_KEY: OffsetKey = OffsetKey {
    topic: Uuid([3; 16]),
    partition: 0,
};

#[derive(Default)]
pub(super) struct Restores {
    phase: Phase,
    is_snapshot: bool,
    backup: BTreeMap<(NodeId, GroupId), (Disk, GroupState)>,
    /// The groups that the backup still lacks.
    uncopied: Vec<GroupId>,
    count: u64,
    /// Messages from before the last restore may be in flight until then. Their connections have ended.
    stale_until: Time,
    /// The end of the reader's partition when clients were last admitted again.
    end: Option<i64>,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Starting,
    Copying,
    Running,
    Fencing,
    Lowering,
}

#[derive(Clone, Copy)]
pub(super) enum RestoreCall {
    Fence,
    Lower,
    Commit,
    ReadBefore,
    ReadAfter,
}

impl Restores {
    pub(super) fn admits_clients(&self) -> bool {
        !matches!(self.phase, Phase::Fencing | Phase::Lowering)
    }

    pub(super) fn admits_messages(&self, now: Time) -> bool {
        now >= self.stale_until
    }
}

impl World {
    pub(super) fn prepare_restores(&mut self) {
        self.transactions = super::transactions::TransactionClients::new();
        self.topics.producers.clear();
        self.groups
            .members
            .iter_mut()
            .for_each(|it| it.is_done = true);
        self.fault_every_millis *= 3;
        let is_snapshot = self.ids.len() == 1 && self.random.per_mille(400);
        self.restores = Some(Restores {
            is_snapshot,
            ..Restores::default()
        });
        self.within(10_000, Event::Restore);
    }

    fn restores(&mut self) -> &mut Restores {
        self.restores.as_mut().expect("the scenario has restores")
    }

    pub(super) fn continue_restores(&mut self) -> Result<(), Broken> {
        self.within(400, Event::Restore);
        if self.restores().count == 0 {
            self.commit_as_reader()?;
        }
        let per_mille = if self.restores().count == 0 { 100 } else { 15 };
        let phase = self.restores().phase;
        match phase {
            Phase::Starting if self.counts.commits > 0 && self.incomplete().is_none() => {
                self.begin_backup();
            }
            Phase::Copying if self.incomplete().is_none() => self.continue_backup(),
            Phase::Running if !self.is_calm() && self.random.per_mille(per_mille) => {
                self.restore()?;
            }
            Phase::Fencing => {
                for id in self.ids.clone() {
                    self.coordinate_transactions(id, |it, _, out| {
                        it.fence_all(Caller::Restore(RestoreCall::Fence), out);
                    });
                }
            }
            Phase::Lowering => self.lower_reader()?,
            Phase::Starting | Phase::Copying | Phase::Running => {}
        }
        Ok(())
    }

    fn begin_backup(&mut self) {
        self.note("a backup begins");
        self.transactions.backup_begins();
        for id in self.ids.clone() {
            self.write_pieces(id);
        }
        self.restores().uncopied = self.nodes[&self.ids[0]]
            .directory
            .partitions
            .keys()
            .copied()
            .collect();
        self.restores().phase = Phase::Copying;
    }

    fn continue_backup(&mut self) {
        for group in std::mem::take(&mut self.restores().uncopied) {
            if !self.restores().is_snapshot && self.random.per_mille(750) {
                self.restores().uncopied.push(group);
                continue;
            }
            self.note(format_args!("g{group} is copied"));
            for id in self.ids.clone() {
                let log = self.nodes[&id].directory.partitions[&group].log.copy();
                let state = self
                    .running(id)
                    .states
                    .get(group)
                    .cloned()
                    .expect("it has saved its members");
                self.restores().backup.insert((id, group), (log, state));
            }
        }
        if self.restores().uncopied.is_empty() {
            self.restores().phase = Phase::Running;
        }
    }

    fn restore(&mut self) -> Result<(), Broken> {
        for id in self.ids.clone() {
            self.kill(id, "it is restored");
            self.restore_directory(id)?;
        }
        self.leaders.clear();
        self.counts.repeated_restores += self.restores().count.min(1);
        self.restores().count += 1;
        self.restores().stale_until =
            Time(self.clock.now().0 + self.network.network_faults.longest_delay());
        if self.restores().is_snapshot {
            self.counts.unnoticed_restores += 1;
            self.transactions.restore_unnoticed();
            return Ok(());
        }
        self.counts.node_restores += u64::from(self.ids.len() == 1);
        self.counts.cluster_restores += u64::from(self.ids.len() > 1);
        self.transactions.restore();
        (self.restores().phase, self.restores().end) = (Phase::Fencing, None);
        Ok(())
    }

    fn restore_directory(&mut self, id: NodeId) -> Result<(), Broken> {
        let (root, wall_ms) = (
            Disk::new(self.disk_faults),
            ORIGIN_MS + self.clock.now().millis().cast_signed(),
        );
        let restores = self.restores.as_ref().expect("the scenario has restores");
        let (directory, mut states) = (
            &mut self
                .nodes
                .get_mut(&id)
                .expect("a node of this cluster")
                .directory,
            Vec::new(),
        );
        for (group, PartitionDirectory { log, .. }) in &mut directory.partitions {
            let (copy, state) = &restores.backup[&(id, *group)];
            *log = root.another_log(Some(copy));
            states.push(if restores.is_snapshot {
                state.clone()
            } else {
                GroupState {
                    term: term_after(state.term, wall_ms),
                    vote: None,
                    ..state.clone()
                }
            });
        }
        directory.root = root.clone();
        let mut file = RaftStateFile::open(root).map_err(|error| error.to_string())?;
        file.save(states).map_err(|error| error.to_string())
    }

    /// The end of the reader's partition, if a leader knows it.
    fn readable_end(&self) -> Option<i64> {
        let group = self.group_of(OUTPUTS, 0)?;
        let leaders = self
            .ids
            .iter()
            .filter_map(|id| self.replica(*id, group))
            .filter(|it| it.is_leader() && it.is_watermark_known());
        leaders
            .map(|it| it.high_watermark().get().cast_signed())
            .max()
    }

    /// The nodes whose coordinator of groups is active, with its partition.
    fn group_coordinators(&self) -> Vec<(NodeId, GroupId)> {
        let active = |id: &NodeId| {
            let group = self.group_of(GROUPS_TOPIC, 0)?;
            self.engine(*id)?
                .coordinators
                .get(&group)?
                .is_active()
                .then_some((*id, group))
        };
        self.ids.iter().filter_map(active).collect()
    }

    fn ask_as_reader(
        &mut self,
        call: RestoreCall,
        request: impl Fn() -> Request,
    ) -> Result<(), Broken> {
        self.group_coordinators()
            .into_iter()
            .try_for_each(|(id, group)| {
                self.coordinate(id, group, |it, now, out| {
                    it.handle(
                        READER,
                        request(),
                        GroupReply::Transaction(Caller::Restore(call)),
                        now,
                        out,
                    );
                })
            })
    }

    fn commit_as_reader(&mut self) -> Result<(), Broken> {
        let Some(offset) = self.readable_end() else {
            return Ok(());
        };
        self.ask_as_reader(RestoreCall::Commit, || {
            let offsets = vec![NewOffset {
                key: READER_KEY,
                offset,
                leader_epoch: -1,
                metadata: None,
            }];
            Request::Commit(Commit {
                generation: -1,
                offsets,
                ..Commit::default()
            })
        })
    }

    fn lower_reader(&mut self) -> Result<(), Broken> {
        let Some(end) = self.restores().end.or(self.readable_end()) else {
            return Ok(());
        };
        self.restores().end = Some(end);
        self.ask_as_reader(RestoreCall::ReadBefore, || Request::Fetch { keys: None })?;
        self.group_coordinators()
            .into_iter()
            .try_for_each(|(id, group)| {
                let reply = GroupReply::Transaction(Caller::Restore(RestoreCall::Lower));
                self.coordinate(id, group, |it, _, out| {
                    it.lower_offsets(&[(READER_KEY, end)].into(), reply, out);
                })
            })
    }

    pub(super) fn on_reconciled(&mut self, call: RestoreCall) {
        self.restores().phase = match (call, self.restores().phase) {
            (RestoreCall::Fence, Phase::Fencing) => Phase::Lowering,
            (RestoreCall::Lower, Phase::Lowering) => Phase::Running,
            (_, phase) => phase,
        };
    }

    pub(super) fn on_reader_response(
        &mut self,
        call: RestoreCall,
        answer: Answer,
    ) -> Result<(), Broken> {
        match (answer, self.restores().end) {
            (Answer::Commit(Ok(())), _) => self.on_reconciled(call),
            (Answer::Fetch(Ok(found)), Some(end)) => {
                let is_ahead = found
                    .iter()
                    .flat_map(|(_, it)| it)
                    .any(|it| it.offset > end);
                if is_ahead && matches!(call, RestoreCall::ReadAfter) {
                    return Err(format!(
                        "a group skips the records that were written after a restore, from offset {end}"
                    ));
                }
                self.counts.groups_ahead += u64::from(is_ahead);
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn check_reader(&mut self) -> Result<(), Broken> {
        match self.restores {
            Some(_) => self.ask_as_reader(RestoreCall::ReadAfter, || Request::Fetch { keys: None }),
            None => Ok(()),
        }
    }
}
