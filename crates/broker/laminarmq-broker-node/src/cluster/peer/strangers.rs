//! Remembers the nodes that have tried to open a link to this one, and do not belong to its cluster.
//!
//! Such a node has this address for a member of its own cluster, and tries again for as long as that is so. Nothing here is
//! authenticated, so it only leads to a report, or keeps a cluster from beginning.

use super::NodeId;
use crate::limits::{STRANGER_SILENCE_MAX, STRANGERS_MAX};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

/// The monotonic time of the last attempt, by the id that the node has claimed and its address.
#[derive(Debug, Default)]
pub(super) struct Strangers(Mutex<BTreeMap<(NodeId, IpAddr), Duration>>);

impl Strangers {
    pub(super) fn record(&self, node: NodeId, host: IpAddr, now: Duration) {
        let mut attempts = self.0.lock().expect("no holder panics");
        attempts.retain(|_, last| is_recent(*last, now));
        let stranger = (node, host.to_canonical());
        if attempts.len() < STRANGERS_MAX || attempts.contains_key(&stranger) {
            attempts.insert(stranger, now);
        }
    }

    /// Returns those that are still trying.
    pub(super) fn recent(&self, now: Duration) -> Vec<(NodeId, IpAddr)> {
        let attempts = self.0.lock().expect("no holder panics");
        let recent = attempts.iter().filter(|(_, last)| is_recent(**last, now));
        recent.map(|(stranger, _)| *stranger).collect()
    }
}

fn is_recent(last: Duration, now: Duration) -> bool {
    now.saturating_sub(last) < STRANGER_SILENCE_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn only_strangers_that_keep_trying_are_remembered() {
        let strangers = Strangers::default();
        for node in (1..).filter_map(NodeId::new).take(2 * STRANGERS_MAX) {
            strangers.record(node, HOST, Duration::ZERO);
        }
        assert_eq!(strangers.recent(Duration::ZERO).len(), STRANGERS_MAX);
        strangers.record(NodeId::ALONE, HOST, STRANGER_SILENCE_MAX / 2);
        let recent = strangers.recent(STRANGER_SILENCE_MAX);
        assert_eq!(recent, [(NodeId::ALONE, HOST)]);
        assert_eq!(strangers.recent(2 * STRANGER_SILENCE_MAX), []);
    }
}
