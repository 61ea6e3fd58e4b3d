//! Lets retention and compaction wait for the backup, unless the disk fills or the backup has failed for too long.
//!
//! No point depends on a hold: an upload notices what was trimmed or compacted, and then copies a new base.

use super::agent::Agent;
use super::host::until;
use crate::limits::{CHECK_INTERVAL, HOLD_SAVE_STEP, HOLD_TIME_MAX};
use laminarmq_replica::LogIndex;
use laminarmq_types::backup::ShardRequest;
use laminarmq_types::time::millis;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

pub async fn run_holds(agent: &Agent) -> Infallible {
    let mut announcements = agent.heard.subscribe();
    let mut saved_ms = agent.host.saved_hold_start();
    loop {
        let holds = agent.may_hold();
        agent.update_holds().await;
        let start_ms = agent.heard.borrow().hold_start_ms;
        if saved_ms.is_none_or(|saved_ms| start_ms.abs_diff(saved_ms) >= millis(HOLD_SAVE_STEP)) {
            agent.host.save_hold_start(start_ms).await;
            saved_ms = Some(start_ms);
        }
        let reversed = async {
            while agent.may_hold() == holds {
                agent.host.sleep(CHECK_INTERVAL).await;
            }
        };
        until(reversed, announcements.changed()).await;
        if holds && !agent.may_hold() {
            tracing::warn!(
                "retention and compaction no longer wait for the backup, because a disk is filling or there was no complete restore point for a day; see `laminarmq backup status`"
            );
        }
    }
}

impl Agent {
    /// Call it once before retention and compaction start.
    pub async fn update_holds(&self) {
        let request = if self.may_hold() {
            let mut firsts = BTreeMap::new();
            for (group, (index, _)) in &self.heard.borrow().ends {
                firsts.insert(*group, *index);
            }
            let exempt = self.host.layout().exempt;
            firsts.extend(exempt.into_iter().map(|group| (group, LogIndex(u64::MAX))));
            ShardRequest::Hold(firsts)
        } else {
            ShardRequest::Release
        };
        self.host.ask_shards(Arc::new(request)).await;
        let store = ShardRequest::SetStore(self.heard.borrow().store());
        self.host.ask_shards(Arc::new(store)).await;
        let limits = ShardRequest::LimitEvictions(self.status().tier_check);
        self.host.ask_shards(Arc::new(limits)).await;
        let tiers = self.heard.borrow().tiers.clone();
        if let Some(tiers) = tiers {
            let request = ShardRequest::SecureTiers(tiers);
            self.host.ask_shards(Arc::new(request)).await;
        }
    }

    /// Whether retention and compaction wait for the next point.
    pub fn may_hold(&self) -> bool {
        let heard = self.heard.borrow();
        // A time in the future counts too, since a wrong clock would let them wait for ever.
        let waited_ms = self.host.now().wall_ms.abs_diff(heard.hold_start_ms);
        // After a long stop, the first point comes before the retention catches up.
        let awaits_first_round = !heard.has_round && self.uptime() < self.config.upload_time;
        let is_in_time = waited_ms < millis(HOLD_TIME_MAX) || awaits_first_round;
        is_in_time && !heard.is_short_of_space && !self.host.is_short_of_space()
    }
}
