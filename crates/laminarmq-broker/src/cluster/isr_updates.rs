//! Sends the in-sync replicas (ISR) of the groups that this node leads to the other nodes, so that the
//! metadata of every node reports the same ISR.
//!
//! - A node receives the changes since the last update, at most once every [`ISR_UPDATE_INTERVAL`]. Changes
//!   that are reverted within that time are not sent.
//! - It receives the full state periodically, and after an update that failed, because it may have been
//!   restarted.

use super::rpc::GroupIsr;
use super::{Cluster, Isr, LeaderCache, Rpc, encode_isrs};
use crate::limits::{ISR_UPDATE_GROUPS_MAX, ISR_UPDATE_INTERVAL, LEADER_UPDATE_FULL_INTERVAL};
use bytes::Bytes;
use laminarmq_core::ids::NodeId;
use laminarmq_replica::GroupId;
use std::collections::{BTreeMap, HashMap};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The ISR that was last sent to a node, by group.
type Sent = HashMap<GroupId, Isr>;

/// Sends updates to other nodes.
pub(super) trait Others {
    /// Sends an update to a node. Returns whether the node has acknowledged it.
    fn send(&self, node: NodeId, bytes: Bytes) -> impl Future<Output = bool> + Send;
}

impl Others for Cluster {
    async fn send(&self, node: NodeId, bytes: Bytes) -> bool {
        self.update(node, Rpc::IsrUpdate, bytes).await
    }
}

/// Runs until the broker stops.
pub(super) async fn run(
    leaders: &LeaderCache,
    me: NodeId,
    nodes: impl Fn() -> Vec<NodeId>,
    mut stopping: watch::Receiver<bool>,
    others: &impl Others,
) {
    let mut changes = leaders.isr_changes();
    let mut sent = BTreeMap::<NodeId, Sent>::new();
    let mut pace = interval(ISR_UPDATE_INTERVAL);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => return,
            _ = pace.tick() => {}
        }
        changes.mark_unchanged();
        let led = leaders.isrs_of(me);
        let mut all_acknowledged = true;
        let nodes = nodes();
        sent.retain(|node, _| nodes.contains(node));
        for node in &nodes {
            let sent = sent.entry(*node).or_default();
            all_acknowledged &= send_changes(&led, sent, *node, others).await;
        }
        if !all_acknowledged {
            continue;
        }
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => return,
            // The sender is part of `leaders`, so it is not dropped while this runs.
            change = timeout(LEADER_UPDATE_FULL_INTERVAL, changes.changed()) => if change.is_err() {
                sent.clear();
            },
        }
    }
}

/// Sends a node the changes since the last update. Returns whether the node has acknowledged them.
async fn send_changes(
    led: &[GroupIsr],
    sent: &mut Sent,
    node: NodeId,
    others: &impl Others,
) -> bool {
    let is_changed = |(group, now): &&GroupIsr| sent.get(group) != Some(now);
    let changed: Vec<_> = led.iter().filter(is_changed).cloned().collect();
    for update in changed.chunks(ISR_UPDATE_GROUPS_MAX) {
        if !others.send(node, encode_isrs(update)).await {
            sent.clear();
            return false;
        }
        sent.extend(update.iter().cloned());
    }
    // Drop the groups that this node no longer leads.
    if sent.len() > led.len() {
        *sent = led.iter().cloned().collect();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::decode_isrs;
    use laminarmq_replica::Term;
    use std::sync::Mutex;
    use std::time::Duration;
    use tokio::time::{Instant, sleep_until};

    fn node(number: i32) -> NodeId {
        NodeId::new(number).expect("positive")
    }

    fn at(nodes: &[i32]) -> Isr {
        Isr {
            term: Term(4),
            nodes: nodes.iter().map(|number| node(*number)).collect(),
        }
    }

    /// The first group of an update.
    #[derive(Debug, Clone)]
    struct Received {
        to: NodeId,
        at: Instant,
        group: GroupId,
        in_sync: usize,
    }

    struct Listening {
        heard: Mutex<Vec<Received>>,
        /// The number of the first update that is acknowledged.
        hears: usize,
    }

    impl Listening {
        fn heard(&self) -> Vec<Received> {
            self.heard.lock().unwrap().clone()
        }
    }

    impl Others for Listening {
        async fn send(&self, to: NodeId, bytes: Bytes) -> bool {
            let groups = decode_isrs(&bytes).expect("its bytes");
            let [(group, at)] = &groups[..] else {
                panic!("one group is led: {groups:?}");
            };
            let mut heard = self.heard.lock().unwrap();
            heard.push(Received {
                to,
                at: Instant::now(),
                group: *group,
                in_sync: at.nodes.len(),
            });
            heard.len() >= self.hears
        }
    }

    async fn until(start: Instant, millis: u64) {
        sleep_until(start + Duration::from_millis(millis)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn flapping_replica_is_reported_once_per_interval() {
        let leaders = LeaderCache::new();
        let group = GroupId(5);
        leaders.learn_isr(group, at(&[1, 2, 3]), node(1));
        // Groups that another node leads are not sent.
        leaders.learn_isr(GroupId(6), at(&[2, 3]), node(2));
        let start = Instant::now();
        let (heard, hears) = (Mutex::new(Vec::new()), 0);
        let others = Listening { heard, hears };
        let (stop, stopping) = watch::channel(false);
        let sending = run(
            &leaders,
            node(1),
            || vec![node(2), node(3)],
            stopping,
            &others,
        );
        let flapping = async {
            for step in 1..=40 {
                until(start, step * 100).await;
                let nodes: &[i32] = if step % 2 == 1 { &[1, 2] } else { &[1, 2, 3] };
                leaders.learn_isr(group, at(nodes), node(1));
            }
            leaders.learn_isr(group, at(&[1]), node(1));
            until(start, 5_900).await;
            let last = others.heard().pop().expect("they were sent");
            assert_eq!(last.in_sync, 1, "the last word, a second later at most");
            let before = others.heard().len();
            until(start, 20_000).await;
            assert!(others.heard().len() > before, "everything, now and then");
            stop.send(true).expect("it runs");
        };
        tokio::join!(sending, flapping);
        for to in [2, 3] {
            let heard = others.heard();
            let heard = heard.into_iter().filter(|heard| heard.to == node(to));
            let of: Vec<_> = heard.collect();
            assert!(of.iter().all(|heard| heard.group == group));
            assert_eq!(of[0].in_sync, 3);
            assert_eq!(of.last().expect("some").in_sync, 1);
            let gaps = of.windows(2).map(|two| two[1].at - two[0].at);
            assert!(gaps.min() >= Some(ISR_UPDATE_INTERVAL), "{of:?}");
            assert!((3..12).contains(&of.len()), "{of:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_isr_update_is_retried() {
        let leaders = LeaderCache::new();
        leaders.learn_isr(GroupId(5), at(&[1, 2]), node(1));
        let (heard, hears) = (Mutex::new(Vec::new()), 3);
        let others = Listening { heard, hears };
        let (stop, stopping) = watch::channel(false);
        let start = Instant::now();
        let stopping_later = async {
            until(start, 4_500).await;
            stop.send(true).expect("it runs");
        };
        let sending = run(&leaders, node(1), || vec![node(2)], stopping, &others);
        tokio::join!(sending, stopping_later);
        assert_eq!(others.heard().len(), 3);
    }
}
