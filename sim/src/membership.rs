//! Membership of the group: the leader replaces lost replicas step by step.
//!
//! A replica that may have lost acknowledged entries permanently is removed. Its node gets a new id, and joins as a
//! learner: with an empty disk, or with one that was replaced earlier or is an older copy, whose log it takes over. Once it has caught
//! up, one change makes it a voter and removes the old id. If only the latest entries may be missing, the replica
//! keeps its disk and its id, and is in doubt. Faults remove replicas only while the group is complete: all nodes are
//! voters, no membership change is in progress, no disk is suspect, and no other replica is in doubt. More would be
//! outside of the model.

use laminarmq_replica::{
    Flush, LogIndex, MemberStep, Membership, MembershipAt, MembershipChange, Offset, ReplicaId,
    Token, TrimTo,
};
use laminarmq_shard::next_membership_change;
use laminarmq_types::ids::NodeId;

use crate::checkers::Broken;
use crate::cluster::{Cluster, Event};
use crate::disk::Disk;
use crate::history::Deletion;
use crate::node::Node;

/// Lower tokens belong to clients.
pub(crate) const OWN_TOKENS: u64 = 1 << 40;

/// The replica id of the same node in its next incarnation.
pub(crate) fn successor(id: u64) -> u64 {
    id + (1 << 32)
}

impl Cluster {
    /// The latest membership that any node knows.
    fn newest_members(&self) -> Option<&MembershipAt> {
        let up = self.nodes.values().filter_map(|node| node.up.as_ref());
        up.map(|up| up.replica.membership())
            .max_by_key(|members| members.index)
    }

    /// Whether the group is complete.
    pub(crate) fn is_complete(&self) -> bool {
        self.has_all_voters() && self.nodes.values().all(|it| !it.marks.is_suspect())
    }

    /// Whether the group is complete, apart from corrupt logs.
    pub(crate) fn has_all_voters(&self) -> bool {
        let ids: Vec<_> = self.nodes.keys().copied().map(ReplicaId).collect();
        let are_healthy = self
            .nodes
            .values()
            .all(|node| node.born && !node.is_restored);
        let members = self.newest_members().map(|newest| &newest.members);
        are_healthy && members == Some(&Membership::of_voters(ids))
    }

    /// Whether every node is running, is not in doubt, and knows that the group is complete, so that a
    /// replica may be lost permanently.
    pub(crate) fn all_know_the_members(&self) -> bool {
        let mut ids = self.nodes.keys();
        self.is_complete() && ids.all(|id| self.is_sure_and_knows_the_members(*id))
    }

    /// Whether a node may lose acknowledged entries and keep its id: the others have them.
    pub(crate) fn all_others_know_the_members(&self, id: u64) -> bool {
        let mut others = self.nodes.keys().filter(|other| **other != id);
        self.is_complete() && others.all(|other| self.is_sure_and_knows_the_members(*other))
    }

    /// If only one node knows that the last change has ended, and loses that information, the others still
    /// wait for the old voters.
    fn is_sure_and_knows_the_members(&self, id: u64) -> bool {
        let node = &self.nodes[&id];
        let known = node.up.as_ref().map(|up| up.replica.membership());
        !node.in_doubt && known.is_some() && known == self.newest_members()
    }

    /// The disk of a node, or its content, is lost. The node returns with another replica id.
    pub(crate) fn lose(&mut self, id: u64, why: &str) {
        self.note(format_args!("{id} is lost: {why}"));
        self.take_down(id);
        if self.plan.wiped_votes {
            // The canary: the node starts as if it were new, and no other node knows better.
            for node in self.nodes.values_mut() {
                node.epochs.forget(id);
            }
            let known = self.founders();
            let disk = Disk::new(self.plan.disk_faults);
            let lifetime = self.nodes[&id].lifetime;
            let mut node = Node::new(id, &known, &self.plan, disk, &mut self.starts);
            node.lifetime = lifetime;
            self.nodes.insert(id, node);
            self.start_later(id);
            return;
        }
        let node = NodeId::of(ReplicaId(id));
        let disk = match self.replaced_disks.remove(&node) {
            Some(disk) => {
                self.counts.returned_disks += 1;
                disk
            }
            None => Disk::new(self.plan.disk_faults),
        };
        let lost = &self.nodes[&id];
        if !lost.marks.is_suspect() {
            // If it is full: [`Event::FreeSpace`] finds only the disks of present nodes.
            lost.disk.fill(None);
            self.replaced_disks.insert(node, lost.disk.clone());
        }
        self.replace(id, why, disk);
    }

    /// A node returns with this disk and a new replica id.
    pub(crate) fn replace(&mut self, id: u64, why: &str, disk: Disk) -> &mut Node {
        self.nodes.remove(&id);
        let up: Vec<_> = self
            .nodes
            .values()
            .filter_map(|node| node.up.as_ref())
            .map(|up| up.replica.membership().clone())
            .collect();
        let known = if up.is_empty() {
            self.founders()
        } else {
            let at = self.faults.below(up.len() as u64);
            up[usize::try_from(at).expect("an index")].clone()
        };
        let new = successor(id);
        let node = Node::new(new, &known, &self.plan, disk, &mut self.starts);
        self.nodes.insert(new, node);
        self.workload
            .set_nodes(self.nodes.keys().copied().collect());
        self.note(format_args!(
            "{new} replaces {id}, {why}, and knows {known:?}"
        ));
        self.start_later(new);
        self.nodes.get_mut(&new).expect("it was just added")
    }

    pub(crate) fn founders(&self) -> MembershipAt {
        let ids = self.plan.nodes.iter().copied().map(ReplicaId);
        MembershipAt {
            index: LogIndex(0),
            members: Membership::of_voters(ids),
        }
    }

    /// One step towards a complete group, by every leader.
    pub(crate) fn change_members(&mut self) -> Result<(), Broken> {
        let pause = self.timing.between(50_000, 400_000);
        self.clock.in_micros(pause, Event::ChangeMembers);
        for id in self.leaders() {
            let replica = &self.nodes[&id].up.as_ref().expect("a leader").replica;
            let current: Vec<_> = self.nodes.keys().copied().map(ReplicaId).collect();
            let is_caught_up = |id| replica.is_caught_up(id);
            let Some(change) =
                next_membership_change(replica.members(), &current, replica.id(), is_caught_up)
            else {
                continue;
            };
            let token = self.own_token();
            let up = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut());
            let replica = &mut up.expect("a leader").replica;
            if replica.propose_membership(&change, token).is_ok() {
                match &change {
                    MembershipChange::Enter(steps) => match steps[0] {
                        MemberStep::Learner(_) => self.counts.learners += 1,
                        _ => self.counts.promotions += 1,
                    },
                    MembershipChange::Leave => {}
                }
                self.note(format_args!("{id} proposes {change:?}"));
                self.pump(id)?;
            }
        }
        Ok(())
    }

    /// Deletes records at the leaders.
    pub(crate) fn trim(&mut self) -> Result<(), Broken> {
        let Some(every) = self.plan.trim_every_millis.filter(|_| !self.calm) else {
            return Ok(());
        };
        let pause = self.timing.between(every / 2, every * 2) * 1000;
        self.clock.in_micros(pause, Event::Trim);
        for id in self.leaders() {
            let token = self.own_token();
            let up = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut());
            let replica = &mut up.expect("a leader").replica;
            let (start, end) = (replica.start_offset().get(), replica.high_watermark().get());
            if start >= end {
                continue;
            }
            let offset = end - self.timing.below(end - start) / self.timing.pick(&[1, 4, 16]);
            let to = TrimTo::Offset(Offset(offset));
            // A broker does both only for full disks, but they must be safe at any time.
            let early = (replica.plan_early_trim(to)).filter(|_| self.timing.per_mille(300));
            let is_early = early.is_some_and(|trim| replica.trim_early(trim));
            replica.announce_start(|_| true);
            replica.align_starts();
            let early_start = is_early.then(|| replica.start_offset().get());
            self.workload.history.early_starts.extend(early_start);
            self.counts.early_trims += u64::from(is_early);
            if replica.propose_trim(to, token).is_ok() || is_early {
                self.counts.trims += 1;
                self.trims.insert(token.get(), offset);
                let history = &mut self.workload.history;
                history.to_delete = history.to_delete.max(offset);
                self.note(format_args!("{id} is to delete what is before {offset}"));
                self.pump(id)?;
            }
        }
        Ok(())
    }

    /// A proposal of the simulator itself was committed.
    pub(crate) fn own_committed(&mut self, id: u64, token: Token) {
        if let Some(before) = self.trims.remove(&token.get()) {
            let now = self.clock.now();
            self.note(format_args!("deleted before {before}"));
            let node = &self.nodes[&id];
            let replica = &node.up.as_ref().expect("it just advanced").replica;
            let by = (id, node.lifetime, replica.leader_epoch().get());
            let deletion = Deletion {
                at: now,
                by,
                before,
            };
            self.workload.history.deletions.push(deletion);
        }
    }

    fn own_token(&mut self) -> Token {
        self.own_tokens += 1;
        Token(OWN_TOKENS + self.own_tokens)
    }

    pub(crate) fn leaders(&self) -> Vec<u64> {
        let is_leader = |node: &&Node| node.up.as_ref().is_some_and(|up| up.replica.is_leader());
        let leaders = self.nodes.values().filter(is_leader);
        leaders.map(|node| node.id).collect()
    }

    /// Whether a host crash loses acknowledged entries.
    pub(crate) fn forgets(&self) -> bool {
        self.plan.flush == Flush::Os
    }
}
