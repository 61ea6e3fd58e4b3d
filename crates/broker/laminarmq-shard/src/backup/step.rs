//! Answers the requests of a backup, and pauses what would tear its restore point.

use crate::backup::{BackupInput, BackupOutput};
use crate::step::Shard;
use crate::{Input, Output, QueueInput, ShardTypeConfig};
use laminarmq_replica::{GroupId, LogIndex, ReplicaId, Term};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{LeaderReport, ShardAnswer, ShardRequest};
use laminarmq_types::limits::{BACKUP_PAUSE_INPUTS_MAX, BACKUP_PAUSE_TICKS_MAX};
use laminarmq_types::tiering::TierReport;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Pause<O: ShardTypeConfig> {
    round: u64,
    ticks_left: u32,
    coordinators: BTreeSet<GroupId>,
    /// The partitions that the shard led when it began.
    terms: BTreeMap<GroupId, Term>,
    delayed: Vec<Input<O>>,
}

impl<O: ShardTypeConfig> Shard<O> {
    pub(crate) fn take_backup_input(
        &mut self,
        input: BackupInput<O::Env>,
        out: &mut Vec<Output<O>>,
    ) {
        let output = match input {
            BackupInput::Ask(_, reply) if self.rejection().is_some() => {
                BackupOutput::Answer(reply, ShardAnswer::default())
            }
            BackupInput::Ask(request, reply) => {
                BackupOutput::Answer(reply, self.answer(&request, out))
            }
            BackupInput::Export(export, reply) => {
                let partition = self.settled_partition(export.group, out);
                BackupOutput::Exported(reply, partition.and_then(|(it, _)| it.export(&export)))
            }
        };
        out.push(Output::Backup(Box::new(output)));
    }

    fn answer(&mut self, request: &ShardRequest, out: &mut Vec<Output<O>>) -> ShardAnswer {
        let mut answer = ShardAnswer::default();
        match request {
            ShardRequest::Pause {
                round,
                coordinators,
            } => self.begin_pause(*round, coordinators, out),
            ShardRequest::Resume { round } => {
                if self.pause_of(*round).is_some() {
                    self.resume(out);
                }
            }
            ShardRequest::Report { round, groups } => {
                for &group in groups {
                    self.settle_if_dirty(group, out);
                    answer
                        .reports
                        .extend(self.report(group, *round).map(|it| (group, it)));
                }
            }
            ShardRequest::Terms => answer.terms = self.terms_of_followers(),
            ShardRequest::Hold(firsts) => self.set_holds(Some(firsts)),
            ShardRequest::Release => self.set_holds(None),
            ShardRequest::Tiers(groups) => answer.tiers = self.report_tiers(groups),
            ShardRequest::ChangeTiers(changes) => {
                for (group, change) in changes {
                    if let Ok((partition, token)) = self.partition(*group) {
                        partition.change_tier(change, token);
                    }
                }
            }
            ShardRequest::SecureTiers(tiers) => {
                self.secured_tiers = Some(tiers.clone());
                self.each_partition(|partition| {
                    let secured = tiers.get(&partition.replica().group());
                    partition.secure_tier(secured.copied().unwrap_or_default())
                });
            }
            ShardRequest::LimitEvictions(check) => {
                self.tier_check.clone_from(check);
                self.each_partition(|partition| partition.limit_evictions(check));
            }
            ShardRequest::SetStore(store) => {
                self.store.clone_from(store);
                self.each_partition(|partition| {
                    partition.store.clone_from(store);
                    partition.hand_over_if_cut_off()
                });
            }
            ShardRequest::Evict(node, eviction, groups) => {
                let mut token = self.token;
                self.each_partition(|partition| {
                    groups.contains(&partition.replica().group())
                        && partition.evict_for(*node, *eviction, &mut token)
                });
                self.token = token;
            }
        }
        answer
    }

    fn report(&self, group: GroupId, round: u64) -> Option<LeaderReport> {
        let partition = self.reader(group).ok()?;
        let replica = partition.replica();
        let (bounds, tier) = partition.bounds()?;
        Some(LeaderReport {
            bounds,
            tier,
            leader: replica.id(),
            term: replica.leader_epoch(),
            members: replica.members().clone(),
            is_paused: self
                .pause_of(round)
                .is_some_and(|it| self.has_led_during(it, group)),
            has_share_groups: !replica.ledgers().is_empty(),
        })
    }

    fn report_tiers(&mut self, groups: &BTreeSet<GroupId>) -> Vec<(GroupId, TierReport)> {
        let mut reports = Vec::new();
        for partition in self.partitions.iter_mut() {
            let group = partition.group;
            if groups.contains(&group) || partition.replica().tier().is_some() {
                reports.extend(partition.report_tier().map(|report| (group, report)));
            }
        }
        reports
    }

    fn terms_of_followers(&self) -> Vec<(GroupId, ReplicaId, Term)> {
        let replicas = self.partitions.iter().map(|it| it.replica());
        let followers = replicas.filter(|it| !it.is_leader() && !it.is_in_doubt());
        followers
            .map(|it| (it.group(), it.id(), it.leader_epoch()))
            .collect()
    }

    fn set_holds(&mut self, firsts: Option<&BTreeMap<GroupId, LogIndex>>) {
        self.has_holds = firsts.is_some();
        self.partitions.mark_if(|partition| {
            let first = firsts.map(|all| all.get(&partition.group).copied().unwrap_or_default());
            partition.set_hold(first, &mut self.token)
        });
    }

    fn begin_pause(
        &mut self,
        round: u64,
        coordinators: &BTreeSet<GroupId>,
        out: &mut Vec<Output<O>>,
    ) {
        self.resume(out);
        let replicas = self.partitions.iter().map(|it| it.replica());
        let leaders = replicas.filter(|it| it.is_leader());
        self.pause = Some(Pause {
            round,
            ticks_left: BACKUP_PAUSE_TICKS_MAX,
            coordinators: coordinators.clone(),
            terms: leaders.map(|it| (it.group(), it.leader_epoch())).collect(),
            delayed: Vec::new(),
        });
        out.push(Output::NeedsTicks);
    }

    fn pause_of(&self, round: u64) -> Option<&Pause<O>> {
        self.pause.as_ref().filter(|it| it.round == round)
    }

    fn has_led_during(&self, pause: &Pause<O>, group: GroupId) -> bool {
        self.replica(group)
            .is_some_and(|it| it.is_leader() && pause.terms.get(&group) == Some(&it.leader_epoch()))
    }

    pub(crate) fn pauses_coordinator(&self, group: GroupId) -> bool {
        self.pause
            .as_ref()
            .is_some_and(|it| it.coordinators.contains(&group) && it.terms.contains_key(&group))
    }

    /// Only outcomes matter, but the requests of a worker must keep their order.
    pub(crate) fn pauses_queue(&self, group: GroupId, input: &QueueInput<O>) -> bool {
        self.pause.as_ref().is_some_and(|pause| {
            matches!(input, QueueInput::Request(..) | QueueInput::Mirror(..))
                && pause.terms.contains_key(&group)
        })
    }

    pub(crate) fn delay(&mut self, group: GroupId, input: Input<O>, out: &mut Vec<Output<O>>) {
        let is_intact = self
            .pause
            .as_ref()
            .is_some_and(|it| self.has_led_during(it, group));
        match &mut self.pause {
            Some(pause) if is_intact && pause.delayed.len() < BACKUP_PAUSE_INPUTS_MAX => {
                pause.delayed.push(input);
            }
            _ => {
                self.resume(out);
                self.take(input, out);
            }
        }
    }

    pub(crate) fn tick_pause(&mut self, out: &mut Vec<Output<O>>) {
        match &mut self.pause {
            Some(pause) if pause.ticks_left > 1 => {
                pause.ticks_left -= 1;
                out.push(Output::NeedsTicks);
            }
            _ => self.resume(out),
        }
    }

    pub(crate) fn resume(&mut self, out: &mut Vec<Output<O>>) {
        let Some(mut pause) = self.pause.take() else {
            return;
        };
        for input in std::mem::take(&mut pause.delayed) {
            match input {
                // It was decided on a state that another leader may have changed.
                Input::Command { group, reply, .. } if !self.has_led_during(&pause, group) => {
                    let result = Err(ShardError::NotLeader);
                    out.push(Output::Proposed { reply, result });
                }
                input => self.take(input, out),
            }
        }
    }
}
