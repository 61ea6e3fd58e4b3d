//! Sends the in-sync replicas (ISR) of the groups that this node leads to the other nodes, so that the
//! metadata of every node reports the same ISR.
//!
//! - A node receives the changes since the last update, at most once every [`ISR_UPDATE_INTERVAL`]. Changes
//!   that are reverted within that time are not sent.
//! - It receives the full state periodically, and after an update that failed, because it may have been
//!   restarted.

use super::{Next, Recipient, Report, Scope, change_of, to_each_node};
use crate::cluster::{Cluster, Isr, LeaderCache, Rpc, encode_isrs};
use crate::limits::{ISR_UPDATE_GROUPS_MAX, ISR_UPDATE_INTERVAL, LEADER_UPDATE_FULL_INTERVAL};
use bytes::Bytes;
use laminarmq_replica::GroupId;
use laminarmq_types::ids::NodeId;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

pub async fn report(cluster: Cluster) {
    to_each_node(&cluster, |to| InSync::new(&cluster.leaders, cluster.me, to)).await;
}

/// The way to one node, which tests replace.
trait Link: Send + Sync + 'static {
    /// Returns whether the node has acknowledged the update.
    fn send(&self, update: Bytes) -> impl Future<Output = bool> + Send;
}

impl Link for Recipient {
    async fn send(&self, update: Bytes) -> bool {
        self.update(Rpc::IsrUpdate, update).await
    }
}

struct InSync<L> {
    to: L,
    leaders: Arc<LeaderCache>,
    me: NodeId,
    changes: watch::Receiver<u64>,
    /// The ISR that the node has received, by group.
    sent: HashMap<GroupId, Isr>,
}

impl<L> InSync<L> {
    fn new(leaders: &Arc<LeaderCache>, me: NodeId, to: L) -> Self {
        Self {
            to,
            leaders: Arc::clone(leaders),
            me,
            changes: leaders.isr_changes(),
            sent: HashMap::new(),
        }
    }
}

impl<L: Link> Report for InSync<L> {
    const MIN_INTERVAL: Duration = ISR_UPDATE_INTERVAL;

    async fn send(&mut self, scope: Scope) -> Next {
        self.changes.mark_unchanged();
        let mut sent = std::mem::take(&mut self.sent);
        if scope == Scope::All {
            sent.clear();
        }
        let led = self.leaders.isrs_of(self.me);
        let changed = led
            .iter()
            .filter(|(group, now)| sent.get(group) != Some(now));
        let changed: Vec<_> = changed.cloned().collect();
        for update in changed.chunks(ISR_UPDATE_GROUPS_MAX) {
            if !self.to.send(encode_isrs(update)).await {
                return Next::Within(ISR_UPDATE_INTERVAL);
            }
        }
        self.sent = led.into_iter().collect();
        Next::Within(LEADER_UPDATE_FULL_INTERVAL)
    }

    async fn changed(&mut self) {
        change_of(&mut self.changes).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::decode_isrs;
    use crate::cluster::reports::keep_informed;
    use laminarmq_replica::Term;
    use std::sync::Mutex;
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

    impl Link for (Arc<Listening>, NodeId) {
        async fn send(&self, bytes: Bytes) -> bool {
            let (others, to) = (&self.0, self.1);
            let groups = decode_isrs(&bytes).expect("its bytes");
            let [(group, at)] = &groups[..] else {
                panic!("one group is led: {groups:?}");
            };
            let mut heard = others.heard.lock().unwrap();
            heard.push(Received {
                to,
                at: Instant::now(),
                group: *group,
                in_sync: at.nodes.len(),
            });
            heard.len() >= others.hears
        }
    }

    fn start_report(leaders: &Arc<LeaderCache>, others: &Arc<Listening>, to: i32) {
        let link = (Arc::clone(others), node(to));
        tokio::spawn(keep_informed(InSync::new(leaders, node(1), link)));
    }

    async fn until(start: Instant, millis: u64) {
        sleep_until(start + Duration::from_millis(millis)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn flapping_replica_is_reported_once_per_interval() {
        let leaders = Arc::new(LeaderCache::new());
        let group = GroupId(5);
        leaders.learn_isr(group, at(&[1, 2, 3]), node(1));
        // Groups that another node leads are not sent.
        leaders.learn_isr(GroupId(6), at(&[2, 3]), node(2));
        let start = Instant::now();
        let (heard, hears) = (Mutex::new(Vec::new()), 0);
        let others = Arc::new(Listening { heard, hears });
        start_report(&leaders, &others, 2);
        start_report(&leaders, &others, 3);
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
        let leaders = Arc::new(LeaderCache::new());
        leaders.learn_isr(GroupId(5), at(&[1, 2]), node(1));
        let (heard, hears) = (Mutex::new(Vec::new()), 3);
        let others = Arc::new(Listening { heard, hears });
        let start = Instant::now();
        start_report(&leaders, &others, 2);
        until(start, 4_500).await;
        assert_eq!(others.heard().len(), 3);
    }
}
