//! Scripted faults, for situations that random faults rarely create.
//!
//! A script replaces the random faults of a run. Its steps wait for a state of the group, so the seed changes only the timing, the
//! workload and the settings of the replicas. All steps are within the fault model: without a canary, the run passes.

use laminarmq_replica::{DirectoryOrigin, Flush, Replica};

use crate::checkers::Broken;
use crate::clock::Time;
use crate::cluster::Cluster;
use crate::directories::Copy;
use crate::disk::Disk;
use crate::faults::SLOWEST_TICK_MICROS;
use crate::membership::successor;
use crate::network::NetworkFaults;
use crate::scenario::Plan;
use crate::sending::May;

/// Enough for the longest script, which waits for the replacement of a replica.
const SCRIPT_MILLIS: u64 = 3_000;
/// A hidden loss can leave producers at a sequence gap, where they retry until this timeout. That is slow to simulate.
const HIDDEN_LOSS_SETTLE_MILLIS: u64 = 2_000;
/// The first producer of the workload that is idempotent.
const IDEMPOTENT_PRODUCER: usize = 1;

/// A sequence of faults for three replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Script {
    /// The only follower with the latest commits loses its disk, and the leader is isolated.
    WipeAfterCommit,
    /// As above, but the follower gets an older copy of its directory.
    RestoreAfterCommit,
    /// As above, but the follower loses power.
    CrashAfterCommit,
    /// A replica loses power after its vote has elected a leader, which is isolated.
    CrashAfterVote,
    /// With `flush=os`, the host of a follower crashes.
    HostCrash,
    /// A producer repeats its requests at an isolated leader, whose successor overwrites them.
    OverwrittenRetry,
    /// An isolated leader has a slow clock, so it still serves reads when its successor does.
    StaleLeader,
    /// A follower loses its disk, and gets it back after its replica was replaced.
    ReturnedDisk,
}

/// A node, by its role at the last [`Step::AwaitLeader`].
#[derive(Clone, Copy, Debug)]
enum Role {
    Leader,
    Follower,
    OtherFollower,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Waits until all replicas have the term of a leader and have applied entries. Assigns the roles.
    AwaitLeader,
    /// Waits until one of the followers is elected.
    AwaitSuccessor,
    /// Waits for the commit of an entry that no log had after the previous step.
    AwaitCommit,
    /// Waits until no request is in flight, and all replicas have applied all entries.
    AwaitIdle,
    /// Waits until the new replica of a wiped node is a voter. It takes over the role.
    AwaitReplacement(Role),
    /// Replaces any earlier network partition.
    Isolate(Role),
    Heal,
    TransferLeadership(Role),
    CutPower(Role),
    SlowClock(Role),
    /// The node gets an empty disk, or the one that it has lost earlier.
    Wipe(Role),
    CopyDirectory(Role),
    RestoreDirectory(Role),
    /// Until the end of the faults, only [`Step::Produce`] sends requests.
    PauseProducers,
    /// An idempotent producer connects to the node, repeats its unacknowledged batches, and sends new ones. It has no timeout.
    Produce(Role),
}

impl Script {
    fn steps(self) -> &'static [Step] {
        use {Role::*, Step::*};
        match self {
            Self::WipeAfterCommit => &[
                AwaitLeader,
                Isolate(OtherFollower),
                AwaitCommit,
                Isolate(Leader),
                Wipe(Follower),
            ],
            Self::RestoreAfterCommit => &[
                AwaitLeader,
                CopyDirectory(Follower),
                Isolate(OtherFollower),
                AwaitCommit,
                Isolate(Leader),
                RestoreDirectory(Follower),
            ],
            Self::CrashAfterCommit => &[
                AwaitLeader,
                Isolate(OtherFollower),
                AwaitCommit,
                Isolate(Leader),
                CutPower(Follower),
            ],
            Self::CrashAfterVote => &[
                PauseProducers,
                // The disk of the canary performs the first syncs of `raft-state`, so the vote must be a later one.
                AwaitLeader,
                TransferLeadership(Follower),
                AwaitSuccessor,
                AwaitLeader,
                AwaitIdle,
                Isolate(OtherFollower),
                TransferLeadership(Follower),
                AwaitSuccessor,
                Isolate(Follower),
                CutPower(Leader),
            ],
            Self::HostCrash => &[
                AwaitLeader,
                Isolate(OtherFollower),
                AwaitCommit,
                Heal,
                CutPower(Follower),
            ],
            Self::OverwrittenRetry => &[
                PauseProducers,
                AwaitLeader,
                AwaitIdle,
                Isolate(Leader),
                Produce(Leader),
                Produce(Leader),
                AwaitSuccessor,
                Heal,
            ],
            Self::StaleLeader => &[AwaitLeader, SlowClock(Leader), Isolate(Leader)],
            Self::ReturnedDisk => &[
                AwaitLeader,
                Wipe(Follower),
                AwaitReplacement(Follower),
                Wipe(Follower),
            ],
        }
    }

    /// Removes the faults from a plan that would interfere with the steps.
    pub(crate) fn plan(self, plan: Plan) -> Plan {
        Plan {
            script: Some(self),
            faults_millis: SCRIPT_MILLIS,
            settle_millis: if plan.hide_data_loss {
                HIDDEN_LOSS_SETTLE_MILLIS
            } else {
                plan.settle_millis
            },
            fault_every_millis: None,
            trim_every_millis: None,
            quiesce_ticks: 0,
            network_faults: NetworkFaults {
                loss: 0,
                late: 0,
                ..plan.network_faults
            },
            flush: if self == Self::HostCrash {
                Flush::Os
            } else {
                Flush::Sync
            },
            ..plan
        }
    }
}

/// How far a script has run.
#[derive(Default)]
pub(crate) struct Progress {
    steps_done: usize,
    /// Node ids in the order of [`Role`].
    ids: Vec<u64>,
    /// The last index of the longest log after the previous step.
    last_index: u64,
    copy: Option<Copy>,
}

impl Cluster {
    /// Performs the steps that are due. Called after each event, so that a fault can precede the next message.
    pub(crate) fn advance_script(&mut self) -> Result<(), Broken> {
        let Some(script) = self.plan.script.filter(|_| !self.calm) else {
            return Ok(());
        };
        let steps = script.steps();
        while let Some(&step) = steps.get(self.script.steps_done)
            && self.is_due(step)
        {
            self.note(format_args!("script: {step:?}"));
            self.perform_step(step)?;
            self.script.steps_done += 1;
            self.script.last_index = self.last_index();
            self.counts.scripts += u64::from(self.script.steps_done == steps.len());
        }
        Ok(())
    }

    fn is_due(&self, step: Step) -> bool {
        match step {
            Step::AwaitLeader => self.has_established_leader(),
            Step::AwaitSuccessor => self
                .leaders()
                .iter()
                .any(|id| *id != self.id_of(Role::Leader)),
            Step::AwaitCommit => self.invariants.committed.len() > self.script.last_index,
            Step::AwaitIdle => {
                let last_index = self.last_index();
                self.workload.waiting.is_empty()
                    && self
                        .replicas()
                        .all(|replica| replica.applied_index().get() == last_index)
            }
            Step::AwaitReplacement(_) => self.all_know_the_members(),
            _ => true,
        }
    }

    fn perform_step(&mut self, step: Step) -> Result<(), Broken> {
        match step {
            Step::AwaitLeader => {
                let leaders = self.leaders();
                self.script.ids = self.nodes.keys().copied().collect();
                self.script.ids.sort_by_key(|id| !leaders.contains(id));
            }
            Step::AwaitSuccessor | Step::AwaitCommit | Step::AwaitIdle => {}
            Step::AwaitReplacement(role) => {
                self.script.ids[role as usize] = successor(self.id_of(role));
            }
            Step::Isolate(role) => {
                self.network.heal();
                self.isolate(self.id_of(role));
            }
            Step::Heal => {
                self.network.heal();
            }
            Step::TransferLeadership(role) => {
                self.transfer_leadership(self.id_of(Role::Leader), self.id_of(role))?;
            }
            Step::CutPower(role) if self.forgets() => self.crash_host(self.id_of(role)),
            Step::CutPower(role) => self.power_cut(self.id_of(role), "power loss"),
            Step::SlowClock(role) => self.set_tick(self.id_of(role), SLOWEST_TICK_MICROS),
            Step::Wipe(role) => self.wipe(self.id_of(role)),
            Step::CopyDirectory(role) => {
                let origin = DirectoryOrigin {
                    is_copied: true,
                    was_closed: false,
                };
                self.script.copy = Some(self.copy_of(self.id_of(role), origin));
            }
            Step::RestoreDirectory(role) => {
                let copy = self.script.copy.take().expect("an earlier step made it");
                self.restore(self.id_of(role), copy);
            }
            Step::PauseProducers => self.quiet_until = Time::default().after_millis(SCRIPT_MILLIS),
            Step::Produce(role) => self.reconnect_and_produce(self.id_of(role))?,
        }
        Ok(())
    }

    fn reconnect_and_produce(&mut self, id: u64) -> Result<(), Broken> {
        self.workload
            .timeout(IDEMPOTENT_PRODUCER, u64::MAX, &mut self.counts);
        self.workload.producers[IDEMPOTENT_PRODUCER].leader = id;
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        let up = node.up.as_mut().expect("no step has stopped it");
        self.workload.produce(
            IDEMPOTENT_PRODUCER,
            May::SendNew,
            node.lifetime,
            self.clock.now(),
            &mut up.replica,
            &mut self.counts,
        )?;
        self.pump(id)
    }

    fn has_established_leader(&self) -> bool {
        let Some(leader) = self.replicas().find(|replica| replica.is_leader()) else {
            return false;
        };
        let follows = |replica: &Replica<Disk>| {
            replica.leader_epoch() == leader.leader_epoch() && replica.applied_index().get() > 0
        };
        leader.is_watermark_known() && self.all_know_the_members() && self.replicas().all(follows)
    }

    fn id_of(&self, role: Role) -> u64 {
        self.script.ids[role as usize]
    }

    fn replicas(&self) -> impl Iterator<Item = &Replica<Disk>> {
        let running = self.nodes.values().filter_map(|node| node.up.as_ref());
        running.map(|up| &up.replica)
    }

    fn last_index(&self) -> u64 {
        let indexes = self.replicas().map(|replica| replica.log().end_index() - 1);
        indexes.max().unwrap_or(0)
    }
}
