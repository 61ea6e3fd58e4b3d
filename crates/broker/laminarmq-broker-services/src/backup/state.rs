//! The backup of a node, as its services see it.

use crate::backup::limits::{
    LAST_POINT_DELAY, LAST_POINT_POLL, MISSED_POINTS_MAX, POINT_PROBE_WAIT_MAX, POINT_WAIT_MAX,
    SLOW_POINT_WAIT_MAX, STALLED_PROBE_WAIT_MAX,
};
use futures_util::future::join;
use laminarmq_backup::{Agent, Bucket, Summary};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::config::BackupConfig;
use laminarmq_broker_node::disk::shared::DataDisk;
use laminarmq_bucket::Location;
use laminarmq_replica::{GroupId, Offset};
use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

pub struct Backup {
    pub location: Location,
    pub(crate) bucket: Bucket,
    pub disk: Arc<DataDisk>,
    /// Its task owns it, because it refers to the node.
    agent: OnceLock<Weak<Agent>>,
    /// The last point at the time of the last wait in vain.
    stalled_after: AtomicU64,
    /// The topics that have last lost records without a point, each with the uptime of the agent.
    missed_points: Mutex<VecDeque<(Duration, String)>>,
    has_missed_last_point: AtomicBool,
    /// One request at a time lists points.
    pub(super) listing: tokio::sync::Mutex<()>,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup({})", self.location)
    }
}

impl Backup {
    /// It sends no request, so a store that is down does not prevent a start.
    pub fn open(config: &BackupConfig) -> Result<Option<Arc<Self>>, String> {
        let Some(location) = config.parsed_location()? else {
            return Ok(None);
        };
        let disk = Arc::new(DataDisk::default());
        let bucket =
            laminarmq_bucket::open(&location, config.key_file.as_deref(), Some(disk.clone()))
                .map_err(|error| error.to_string())?;
        Ok(Some(Arc::new(Self {
            location,
            bucket,
            disk,
            agent: OnceLock::new(),
            stalled_after: AtomicU64::new(u64::MAX),
            missed_points: Mutex::default(),
            has_missed_last_point: AtomicBool::new(false),
            listing: tokio::sync::Mutex::default(),
        })))
    }

    /// `None` while the node starts or stops.
    pub(crate) fn agent(&self) -> Option<Arc<Agent>> {
        self.agent.get()?.upgrade()
    }

    pub(crate) fn set_agent(&self, agent: &Arc<Agent>) {
        assert!(
            self.agent.set(Arc::downgrade(agent)).is_ok(),
            "a node has one agent"
        );
    }

    /// Whether the last point has the records before this offset.
    pub(crate) fn covers(&self, group: GroupId, end: Offset) -> bool {
        self.agent()
            .and_then(|it| it.end_offset(group))
            .unwrap_or_default()
            >= end
    }

    /// Waits briefly for a point. It logs and remembers each of the topics that are about to lose records without one.
    pub(crate) async fn precede_deletion(&self, topics: &[&str]) {
        if topics.is_empty() {
            return;
        }
        let agent = self.agent();
        let point = match &agent {
            Some(agent) => self.await_point(agent, patience_of_deletion(agent)).await,
            None => None,
        };
        let saved = agent.as_ref().zip(point);
        let is_saved = |topic: &str| {
            saved
                .as_ref()
                .is_some_and(|(agent, point)| agent.has_topic_in(point, topic))
        };
        for topic in topics.iter().filter(|topic| !is_saved(topic)) {
            tracing::warn!(
                topic,
                "deleting records that the backup may lack, because it has not written a complete point in time; see `laminarmq backup status`"
            );
            let mut missed = self.missed();
            if missed.len() == MISSED_POINTS_MAX {
                missed.pop_front();
            }
            missed.extend(
                agent
                    .as_ref()
                    .map(|agent| (agent.uptime(), (*topic).to_owned())),
            );
        }
    }

    /// The topics that have lost records without a point within this time.
    pub(crate) fn missed_points(&self, within: Duration) -> BTreeSet<String> {
        let since = self
            .agent()
            .map_or(Duration::MAX, |agent| agent.uptime().saturating_sub(within));
        let missed = self.missed();
        let recent = missed.iter().filter(|(at, _)| *at >= since);
        recent.map(|(_, topic)| topic.clone()).collect()
    }

    fn missed(&self) -> MutexGuard<'_, VecDeque<(Duration, String)>> {
        self.missed_points.lock().expect("no holder panics")
    }

    /// Waits for a complete point with all that this node has acknowledged. `now_ms` is a time after it has stopped to take requests.
    /// With `has_peers`, other nodes may stop at the same time, and the point that they have asked for will do.
    pub(crate) async fn precede_shutdown(&self, now_ms: i64, has_peers: bool) -> bool {
        let Some(agent) = self.agent() else {
            return false;
        };
        let known_ms = agent.status().last_complete_ms;
        let announced = async {
            while agent.status().last_complete_ms <= known_ms.max(Some(now_ms)) {
                pause(LAST_POINT_POLL).await;
            }
        };
        let demanded = async {
            loop {
                match agent.request_point_before_deletion().await {
                    Ok(point) if point.is_complete() => return,
                    // A node that has stopped may have led the round or some partitions.
                    _ => pause(LAST_POINT_DELAY).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = demanded => true,
            () = announced, if has_peers => true,
            () = patience_of_deletion(&agent) => false,
        }
    }

    pub(crate) fn set_last_point_missed(&self) {
        self.has_missed_last_point.store(true, Ordering::Relaxed);
    }

    /// Whether the stop of this node has ended the majority of its cluster without a last point.
    pub fn has_missed_last_point(&self) -> bool {
        self.has_missed_last_point.load(Ordering::Relaxed)
    }

    /// Waits for a new point until `patience` ends. After a wait in vain, it waits only if the store responds.
    async fn await_point(&self, agent: &Agent, patience: impl Future) -> Option<Summary> {
        let last_point = || agent.status().last_point.map_or(0, |point| point.number);
        if self.stalled_after.load(Ordering::Relaxed) == last_point()
            && !agent.probe_store(STALLED_PROBE_WAIT_MAX).await
        {
            return None;
        }
        let point = tokio::select! {
            point = agent.request_point_before_deletion() => point.ok(),
            _ = patience => None,
        };
        if point.is_none() {
            self.stalled_after.store(last_point(), Ordering::Relaxed);
        }
        point
    }
}

/// Ends when a deletion must proceed without its point. On a slow link, the writes in progress alone can take seconds.
async fn patience_of_deletion(agent: &Agent) {
    pause(POINT_WAIT_MAX.saturating_sub(POINT_PROBE_WAIT_MAX)).await;
    let probe = agent.probe_store(POINT_PROBE_WAIT_MAX);
    let (responds, ()) = join(probe, pause(POINT_PROBE_WAIT_MAX)).await;
    if responds {
        pause(SLOW_POINT_WAIT_MAX.saturating_sub(POINT_WAIT_MAX)).await;
    }
}
