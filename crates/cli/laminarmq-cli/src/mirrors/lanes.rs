//! Assigns the partitions to lanes by their leaders, so that a node that fails delays only its own partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use laminarmq_client::{Client, Topic, clock};

use super::context::Mirror;
use super::hold::Hold;
use super::lane::{Lane, Link};
use super::limits::{
    FETCHED_BYTES, LANE_BYTES_MAX, LANE_BYTES_MIN, LANES_PER_PAIR, RETRY_PAUSE, SCAN_INTERVAL,
};
use super::partition::{Partition, Route};

/// Copies the records of all followed topics. Never returns.
pub(super) async fn run(mirror: &Mirror) {
    tokio::join!(follow_leaders(mirror), run_rounds(mirror));
}

async fn run_rounds(mirror: &Mirror) {
    let mut rounds = FuturesUnordered::new();
    let mut running = BTreeSet::new();
    let mut links = BTreeMap::<Lane, Link>::new();
    loop {
        let due = due_partitions(mirror, &running);
        let lanes = (due.len() + running.len()).max(1) as u64;
        let bytes_max = (mirror.rate.unwrap_or(u64::MAX).min(FETCHED_BYTES) / lanes)
            .clamp(LANE_BYTES_MIN, LANE_BYTES_MAX);
        for (lane, mut partitions) in due {
            running.insert(lane);
            partitions.sort_by_key(|partition| partition.progress.borrow().served_ms);
            set_busy(&partitions, true);
            let link = links.remove(&lane);
            rounds.push(async move {
                let link = lane.run(mirror, link, &partitions, bytes_max).await;
                set_busy(&partitions, false);
                (lane, link)
            });
        }
        tokio::select! {
            Some((lane, link)) = rounds.next() => {
                running.remove(&lane);
                links.extend(link.map(|link| (lane, link)));
            }
            () = clock::pause(RETRY_PAUSE) => {}
        }
    }
}

fn set_busy(partitions: &[Rc<Partition>], is_busy: bool) {
    for partition in partitions {
        partition.is_busy.set(is_busy);
    }
}

fn due_partitions(mirror: &Mirror, running: &BTreeSet<Lane>) -> BTreeMap<Lane, Vec<Rc<Partition>>> {
    let now_ms = mirror.now_ms();
    let mut due = BTreeMap::<Lane, Vec<_>>::new();
    for partition in mirror.live_partitions() {
        let progress = partition.progress.borrow();
        let is_paused = progress
            .trouble
            .as_ref()
            .is_some_and(|trouble| now_ms < trouble.retry_ms);
        let is_due = !is_paused && !partition.is_busy.get() && !partition.is_finished();
        let Some(route) = progress.route.filter(|_| is_due) else {
            continue;
        };
        let spread =
            usize::from(partition.topic.target_id[15]) + partition.number.unsigned_abs() as usize;
        let lane = Lane {
            source: route.source,
            target: route.target,
            number: spread % LANES_PER_PAIR,
        };
        if !running.contains(&lane) {
            due.entry(lane).or_default().push(Rc::clone(&partition));
        }
    }
    due
}

async fn follow_leaders(mirror: &Mirror) {
    loop {
        let partitions = mirror.live_partitions();
        let (source, target) = tokio::join!(
            topics_by_name(&mirror.source.client),
            topics_by_name(&mirror.target.client)
        );
        for partition in partitions {
            let route = match (&source, &target) {
                (Ok(source), Ok(target)) => route_of(&partition, source, target),
                // The lanes find out whether the known leaders still work.
                (Err(hold), _) | (_, Err(hold)) => partition
                    .progress
                    .borrow()
                    .route
                    .ok_or_else(|| hold.clone()),
            };
            partition.progress.borrow_mut().route = route.as_ref().ok().copied();
            if let Err(hold) = route {
                partition.fail(hold, mirror.now_ms());
                mirror.stale_routes.notify_one();
            }
        }
        clock::pause(RETRY_PAUSE).await;
        tokio::select! {
            () = mirror.stale_routes.notified() => {}
            () = clock::pause(5 * SCAN_INTERVAL) => {}
        }
    }
}

pub(super) async fn topics_by_name(client: &Client) -> Result<BTreeMap<String, Topic>, Hold> {
    let topics = client.topics().await?.into_iter();
    Ok(topics.map(|topic| (topic.name.clone(), topic)).collect())
}

fn route_of(
    partition: &Partition,
    source: &BTreeMap<String, Topic>,
    target: &BTreeMap<String, Topic>,
) -> Result<Route, Hold> {
    let leader_in = |topics: &BTreeMap<String, Topic>, cluster: &str| {
        let topic = topics.get(&partition.topic.name);
        let found = topic.and_then(|topic| {
            topic
                .partitions
                .get(partition.number.unsigned_abs() as usize)
        });
        let leader = found.and_then(|found| Some((found.leader?, found.leader_epoch)));
        leader.ok_or_else(|| {
            Hold::Unavailable(format!("the partition has no leader in the {cluster}"))
        })
    };
    let (source, source_epoch) = leader_in(source, "source")?;
    let (target, _) = leader_in(target, "target")?;
    Ok(Route {
        source,
        source_epoch,
        target,
    })
}
