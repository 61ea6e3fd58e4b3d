//! Continuous backups. Each node runs the real agent, and each point is restored and checked at the moment when it appears in the store.
//!
//! ```text
//! host        the interfaces of an agent, which turn its calls into requests
//! executor    polls the tasks of an agent
//! agents      performs those requests
//! store       the objects, and the faults of requests for them
//! points      checks each change of the store
//! recovery    makes a data directory of a point
//! restored    starts a node with it, and reads everything
//! checker     compares that with what clients know
//! coverage    counts the forms in which points have their logs
//! keys        a compacted topic, with its producer and its group
//! rivals      a second cluster on the same prefix
//! tiers       tiered topics, in a scenario of their own
//! tier_growth tells a slow upload of tiers from one that is stuck
//! ```

mod agents;
mod checker;
mod coverage;
pub(crate) mod executor;
pub(crate) mod host;
mod keys;
mod points;
mod recovery;
mod restored;
pub(crate) mod rivals;
pub(crate) mod store;

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_backup::Config;
use laminarmq_replica::GroupId;

use self::agents::AgentEvent;
pub(super) use self::agents::{Agents, Process};
use self::checker::Acknowledgements;
pub(super) use self::checker::{Contents, Partition};
pub(super) use self::keys::{Compaction, KEYS};
use self::points::Points;
use self::rivals::{Author, Rival};
use self::store::{ObjectStore, StoreRequest};
use super::transactions::TransactionClients;
use super::world::{Changes, Event, World};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::tiering::TierEvent;
pub(super) use crate::nodes::tiering::Tiers;
use crate::nodes::tiering::growth::TierGrowth;
use crate::random::Random;
use crate::scenario::Plan;

/// The time for the points that follow the last growth of a tier.
const CATCH_UP_MILLIS: u64 = 60_000;

/// What exists once, beside the original cluster.
pub(super) struct Backups {
    /// For further clusters, which have no faults.
    plan: Plan,
    pub(crate) store: ObjectStore,
    points: Points,
    tier_growth: TierGrowth,
    acknowledged: Acknowledgements,
    /// The greatest log start offset of any replica.
    log_starts: BTreeMap<GroupId, u64>,
    /// The number of acknowledged records of [`KEYS`].
    keys_end: u64,
    pub(crate) rival: Rival,
    /// Whether disks become so full that nodes release their holds.
    pub(super) has_shortages: bool,
    /// Whether nodes join and leave, and partitions move. Such a run takes several times as long.
    pub(super) has_operator: bool,
}

pub(super) enum BackupEvent {
    Agent(AgentEvent),
    /// It arrives at the store.
    Store(StoreRequest),
    WriteKeys,
    Compact,
    Fault,
    RunRival,
    Tier(TierEvent),
}

impl From<BackupEvent> for Event {
    fn from(event: BackupEvent) -> Self {
        Self::Backup(Box::new(event))
    }
}

/// Blocks are so small, and times so short, that a run has what takes weeks otherwise.
fn choose_config(random: &mut Random) -> Config {
    Config {
        location: "simulated".to_owned(),
        cluster_id: Author::Original.name().to_owned(),
        interval: Duration::from_millis(random.pick(&[700, 1_500, 2_500])),
        retention: random
            .pick(&[Some(4), Some(8), Some(14), None])
            .map(Duration::from_secs),
        block_bytes: random.pick(&[400, 1_500, 4_000, 16_000]),
        concurrent_writes: random.pick(&[2, 8]),
        tail_age: Duration::from_secs(random.pick(&[1, 4, 60])),
        upload_time: Duration::from_millis(random.pick(&[150, 5_000, 5_000])),
    }
}

impl World {
    /// Half of the seeds have queues.
    pub(super) fn prepare_backups(&mut self, plan: &Plan) {
        if self.random.per_mille(500) {
            self.prepare_queues();
        }
        self.transactions = TransactionClients::new();
        let mut plan = Plan {
            faults_millis: 0,
            keep_all: false,
            ..plan.clone()
        };
        let faults = &mut plan.network_faults;
        (faults.loss, faults.repeat, faults.late) = (0, 0, 0);
        let random = &mut self.random;
        self.fault_every_millis *= random.pick(&[1, 2]);
        self.agents = Some(Agents::new(
            choose_config(random),
            random.pick(&[3, 40, 120]),
        ));
        self.backups = Some(Box::new(Backups {
            plan,
            store: ObjectStore::new(random.pick(&[0, 10, 60])),
            points: Points::default(),
            tier_growth: TierGrowth::default(),
            acknowledged: Acknowledgements::default(),
            log_starts: BTreeMap::new(),
            keys_end: 0,
            rival: Rival::new(random.pick(&[
                None,
                Some(Author::Copy),
                Some(Author::Copy),
                Some(Author::Restored),
            ])),
            has_shortages: random.per_mille(500),
            has_operator: self.changes == Changes::Redundant,
        }));
        for event in [
            BackupEvent::WriteKeys,
            BackupEvent::Compact,
            BackupEvent::Fault,
        ] {
            self.within(500, event.into());
        }
    }

    pub(crate) fn backups(&mut self) -> &mut Backups {
        self.backups.as_mut().expect("this is the original cluster")
    }

    pub(super) fn on_backup_event(&mut self, event: BackupEvent) -> Result<(), Broken> {
        match event {
            BackupEvent::Agent(event) => self.on_agent_event(event),
            BackupEvent::Store(request) => self.serve_store_request(request)?,
            BackupEvent::WriteKeys => self.write_keys(),
            BackupEvent::Compact => self.compact_keys()?,
            BackupEvent::RunRival => self.run_rival()?,
            BackupEvent::Tier(event) => self.on_tier_event(&event)?,
            BackupEvent::Fault => {
                self.within(1_000, BackupEvent::Fault.into());
                self.inject_backup_fault();
                self.restart_lost_history()?;
            }
        }
        Ok(())
    }

    fn inject_backup_fault(&mut self) {
        if self.is_calm() {
            return;
        }
        let until = self.clock.now().after_millis(self.random.below(5_000));
        match self.random.below(100) {
            0..3 => {
                self.note(format_args!("the store is down until {until:?}"));
                self.counts.store_outages += 1;
                self.backups().store.down_until = until;
            }
            3..20 if self.backups().has_shortages => {
                let id = self.random.pick(&self.ids);
                self.note(format_args!("{id} is short of space until {until:?}"));
                self.agents().short_until.insert(id, until);
            }
            20..35 => self.copy_cluster(),
            35..60 if self.tiers.is_some() => {
                let id = self.random.pick(&self.ids);
                self.note(format_args!(
                    "{id} needs the space of tiered records until {until:?}"
                ));
                self.agents().crowded_until.insert(id, until);
            }
            60..85 if self.tiers.is_some() => self.lose_tier_object(until),
            85 if self.tiers.is_some() => self.cut_off_from_store(),
            _ => {}
        }
    }

    /// From now on, complete points must have these records.
    pub(super) fn expect_in_backups(
        &mut self,
        topic: &str,
        partition: usize,
        records: impl IntoIterator<Item = (u64, String)>,
    ) {
        if let Some(backups) = &mut self.backups {
            backups
                .acknowledged
                .add_records(self.clock.now(), topic, partition, records);
        }
    }

    pub(super) fn record_log_start(&mut self, group: GroupId, start: u64) {
        if let Some(backups) = &mut self.backups {
            let known = backups.log_starts.entry(group).or_default();
            *known = start.max(*known);
        }
    }

    /// The time until which the backup may still be catching up with the records of tiered topics.
    pub(super) fn catch_up_end(&self) -> Time {
        let growth = self
            .backups
            .as_ref()
            .map(|backups| backups.tier_growth.last);
        growth.map_or(Time::default(), |last| last.after_millis(CATCH_UP_MILLIS))
    }

    /// Returns the reason unless a complete point has followed the last fault.
    pub(super) fn missing_point(&self) -> Option<String> {
        let last = self.backups.as_ref()?.points.last_complete;
        (last < self.calm_at).then(|| {
            let errors = self.ids.iter().filter_map(|id| self.backup_error(*id));
            format!(
                "no complete point since {last:?}: {:?}",
                Vec::from_iter(errors)
            )
        })
    }
}
