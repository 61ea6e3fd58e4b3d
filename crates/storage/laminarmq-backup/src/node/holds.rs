//! Lets retention and compaction wait for the backup, unless the disk fills or the backup has failed for too long.
//!
//! No point depends on a hold: an upload notices what was trimmed or compacted, and then copies a new base.

use super::agent::Agent;
use super::host::until;
use crate::limits::{CHECK_INTERVAL, HOLD_TIME_MAX};
use laminarmq_core::shard::backup::ShardRequest;
use laminarmq_replica::LogIndex;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

pub async fn run_holds(agent: &Agent) -> Infallible {
    let mut announcements = agent.heard.subscribe();
    loop {
        let holds = agent.may_hold();
        agent.update_holds().await;
        let reversed = async {
            while agent.may_hold() == holds {
                agent.host.sleep(CHECK_INTERVAL).await;
            }
        };
        until(reversed, announcements.changed()).await;
        if holds && !agent.may_hold() {
            tracing::warn!(
                "retention and compaction no longer wait for the backup, because a disk is filling or there was no restore point for a day; see `laminarmq backup status`"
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
    }

    fn may_hold(&self) -> bool {
        let heard = self.heard.borrow();
        let waited = self.host.now().mono.saturating_sub(heard.ends_at);
        waited < HOLD_TIME_MAX && !heard.is_short_of_space && !self.host.is_short_of_space()
    }
}
