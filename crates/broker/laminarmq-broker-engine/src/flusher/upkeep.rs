//! The thread that does the background work of the journal, within the budget of the disk.

use super::jobs::{JournalJob, Upkeep, UpkeepDone};
use super::shared::Shared;
use laminarmq_broker_node::base::disk_watch::Probe;
use laminarmq_broker_node::disk::budget::Urgency;
use laminarmq_broker_node::limits::journal::{
    CHECKPOINT_STEP_LEN, PRESSURE_BEHIND, PRESSURE_CRITICAL, PRESSURE_PER_HASTE,
};
use std::sync::atomic::Ordering::Relaxed;

impl Upkeep {
    /// Calls `pause` between its steps, which returns the pressure on the journal.
    pub(super) fn run(self, probe: &Probe, mut pause: impl FnMut() -> u64) -> UpkeepDone {
        match self {
            Self::Checkpoint(mut checkpoint) => {
                let mut pressure = 0;
                loop {
                    match probe.during(|| checkpoint.step(step_len(pressure))) {
                        Ok(true) => pressure = pause(),
                        last => return UpkeepDone::Checkpoint(last.map(drop)),
                    }
                }
            }
            Self::Extension(it) => UpkeepDone::Extension(probe.during(|| it.run())),
        }
    }
}

pub(super) fn run(shared: &Shared) {
    let probe = shared
        .router
        .disk
        .probe("syncing the logs of the journal", None);
    while let Some(upkeep) = shared.upkeep.pop() {
        let mut began = shared.budget.now();
        let mut pause = || {
            shared.budget.pause_after(began, urgency(shared));
            began = shared.budget.now();
            shared.pressure.load(Relaxed)
        };
        let done = upkeep.run(&probe, &mut pause);
        shared.journal.push(JournalJob::UpkeepDone(done));
        pause();
    }
}

/// The number of stores that a checkpoint syncs at a time. Longer steps slow the producers down evenly. A full journal would stop them
/// until their logs are synced.
fn step_len(pressure: u64) -> usize {
    if pressure < PRESSURE_BEHIND {
        return 1;
    }
    let haste = 1 + pressure.saturating_sub(PRESSURE_CRITICAL) / PRESSURE_PER_HASTE;
    CHECKPOINT_STEP_LEN * usize::try_from(haste).expect("the pressure is a percentage")
}

fn urgency(shared: &Shared) -> Urgency {
    match shared.pressure.load(Relaxed) {
        _ if shared.upkeep.is_closed() => Urgency::Critical,
        PRESSURE_CRITICAL.. => Urgency::Critical,
        PRESSURE_BEHIND.. => Urgency::Behind,
        _ => Urgency::Normal,
    }
}
