//! Finds disk operations that do not return, and tells the shards which nodes have slow disks.
//!
//! - It counts samples and reads no clock, so a process that was frozen is not taken for a hung disk.
//! - It waits neither for the disk nor for a shard.

use laminarmq_broker_node::base::disk_watch::{Hang, Operation};
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::cluster::Cluster;
use laminarmq_broker_node::limits::{HUNG_DISK_WARNING_TICKS, TICK};
use laminarmq_metadata::cluster::{DiskState, SLOW_AFTER_TICKS, SlowDisk};
use laminarmq_shard::Input;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::{MissedTickBehavior, interval};

/// The operations of the last sample, each with the number of earlier samples that contained it.
#[derive(Debug, Default)]
struct Ages(BTreeMap<Operation, u32>);

impl Ages {
    fn update(&mut self, sample: Vec<Operation>) {
        let aged = |operation| {
            let age = self
                .0
                .get(&operation)
                .map_or(0, |age| age.saturating_add(1));
            (operation, age)
        };
        self.0 = sample.into_iter().map(aged).collect();
    }

    fn hung(&self) -> impl Iterator<Item = (&Operation, u32)> {
        let all = self.0.iter().map(|(operation, age)| (operation, *age));
        all.filter(|(_, age)| *age >= SLOW_AFTER_TICKS)
    }
}

/// Watches the data directory `root` until the broker stops.
pub async fn run(root: PathBuf, router: Arc<Router>, cluster: Cluster) {
    let mut sent = vec![Arc::default(); router.shard_count()];
    sample(&root, &router, |state, age, disk, ages| {
        let is_reminder = age > 0 && age.is_multiple_of(HUNG_DISK_WARNING_TICKS);
        if state != router.disk.state() || is_reminder {
            log(&root, state, &router.disk.hang(), disk, !cluster.is_alone());
        }
        // Clients that have no other node to turn to wait for the disk, and get no errors.
        let has_others = !cluster.is_alone();
        cluster.slow_disks.set_own(if has_others {
            state
        } else {
            DiskState::Working
        });
        for shard in 0..router.shard_count() {
            router.set_blocked(
                shard,
                has_others
                    && ages
                        .hung()
                        .any(|(operation, _)| operation.shard == Some(shard)),
            );
        }
        inform_shards(&router, &cluster.slow_nodes(), &mut sent);
    })
    .await;
}

/// Calls `report` at each tick, before the router has the new state. Its second argument is the age of the oldest operation, in ticks.
async fn sample(
    root: &Path,
    router: &Router,
    mut report: impl FnMut(DiskState, u32, &SlowDisk, &Ages),
) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut ages = Ages::default();
    let mut disk = SlowDisk::default();

    loop {
        ticks.tick().await;
        ages.update(router.disk.sample(root));
        let oldest = ages.hung().max_by_key(|(_, age)| *age);
        if let Some((operation, age)) = oldest {
            let operation = operation.to_string();
            let duration = TICK * age;
            router.disk.set_hang(Hang {
                operation,
                duration,
            });
        }
        let age = oldest.map_or(0, |(_, age)| age);
        let state = disk.tick(age);
        report(state, age, &disk, &ages);
        if state != router.disk.state() {
            router.disk.set_state(state);
        }
    }
}

/// `sent` has the last list that each shard was sent. One whose mailbox is full gets the new list at a later tick.
fn inform_shards(router: &Router, nodes: &Arc<[NodeId]>, sent: &mut [Arc<[NodeId]>]) {
    for (shard, sent) in sent.iter_mut().enumerate() {
        if sent != nodes
            && let Ok(place) = router.try_reserve(shard)
        {
            place.send(Input::SlowDisks(Arc::clone(nodes)));
            *sent = Arc::clone(nodes);
        }
    }
}

fn log(root: &Path, state: DiskState, hang: &Hang, disk: &SlowDisk, is_in_cluster: bool) {
    let path = root.display();
    let operation = &hang.operation;
    let seconds = hang.duration.as_secs();
    let wait_seconds = (TICK * disk.wait_ticks()).as_secs();
    match (state, is_in_cluster) {
        (DiskState::Hung, true) => tracing::warn!(
            %path, operation, seconds,
            "the disk hangs: this node hands over each leadership for which a majority with working disks exists; check the \
             disk and the kernel's log"
        ),
        (DiskState::Hung, false) => tracing::warn!(
            %path, operation, seconds,
            "the disk hangs: writes wait until it responds; check the disk and the kernel's log"
        ),
        (DiskState::Recovering, true) => tracing::info!(
            %path, operation, seconds, wait_seconds,
            "the disk responds again: this node takes leaderships after a wait"
        ),
        (DiskState::Recovering, false) => {
            tracing::info!(%path, operation, seconds, "the disk responds again");
        }
        (DiskState::Working, _) => tracing::info!(%path, "the disk no longer counts as slow"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::base::disk_watch::{DiskWatch, on_path};
    use laminarmq_broker_node::base::env::pause;
    use tokio::sync::mpsc;

    #[test]
    fn only_one_long_operation_is_hung() {
        let (watch, mut ages) = (DiskWatch::default(), Ages::default());
        let probe = watch.probe("a write", Some(3));
        let mut sample = || {
            ages.update(watch.sample(Path::new("/busy")));
            ages.hung().map(|(it, _)| it.shard).next()
        };
        let many = 0..2 * SLOW_AFTER_TICKS;
        assert!(many.clone().all(|_| probe.during(&mut sample).is_none()));
        let hung = probe.during(|| many.clone().find_map(|_| sample()));
        assert_eq!((hung, sample()), (Some(Some(3)), None));
    }

    #[tokio::test(start_paused = true)]
    async fn small_file_of_the_own_directory_hangs_and_recovers() {
        let router = Arc::new(Router::new(vec![mpsc::channel(1).0]));
        let sampled = Arc::clone(&router);
        tokio::spawn(async move { sample(Path::new("/own"), &sampled, |_, _, _, _| {}).await });
        let _other = on_path("writing", Path::new("/other/epoch.json"));
        pause(TICK * 2 * SLOW_AFTER_TICKS).await;
        assert_eq!(router.disk.state(), DiskState::Working);

        let own = on_path("writing", Path::new("/own/a"));
        // As in a frozen process, time passes without samples.
        pause(TICK * 2).await;
        tokio::time::advance(TICK * 10 * SLOW_AFTER_TICKS).await;
        pause(TICK * 2).await;
        assert_eq!(router.disk.state(), DiskState::Working);
        let next = async || {
            let before = router.disk.state();
            while router.disk.state() == before {
                pause(TICK).await;
            }
            router.disk.state()
        };
        assert_eq!(next().await, DiskState::Hung);
        assert_eq!(router.disk.hang().operation, "writing /own/a");
        drop(own);
        assert_eq!(next().await, DiskState::Recovering);
        assert_eq!(next().await, DiskState::Working);
    }
}
