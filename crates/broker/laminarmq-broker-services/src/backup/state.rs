//! The backup of a node, as its services see it.

use crate::backup::limits::POINT_WAIT_MAX;
use laminarmq_backup::{Agent, Bucket};
use laminarmq_broker_node::config::BackupConfig;
use laminarmq_broker_node::disk::shared::DataDisk;
use laminarmq_bucket::Location;
use laminarmq_replica::{GroupId, Offset};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use tokio::time::timeout;

pub struct Backup {
    pub location: Location,
    pub(crate) bucket: Bucket,
    pub disk: Arc<DataDisk>,
    /// Its task owns it, because it refers to the node.
    agent: OnceLock<Weak<Agent>>,
    /// The last point at the time of the last wait in vain.
    stalled_after: AtomicU64,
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
            listing: tokio::sync::Mutex::default(),
        })))
    }

    /// `None` while the node starts or stops, and until the cluster has the feature level.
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

    /// Waits briefly for a point. Without one, it logs each of the topics that are about to lose records.
    pub(crate) async fn precede_deletion(&self, topics: &[&str]) {
        if self.await_point().await {
            return;
        }
        for topic in topics {
            tracing::warn!(
                topic,
                "deleting records that the backup may lack, because it has not written a complete point in time; see `laminarmq backup status`"
            );
        }
    }

    pub(crate) async fn precede_shutdown(&self) {
        if !self.await_point().await {
            tracing::warn!(
                "the backup may lack the latest records, because it has not written a complete point in time; it continues after the next start"
            );
        }
    }

    /// Waits briefly, and returns whether there is a new complete point. It does not wait if the backup is known to be stalled.
    async fn await_point(&self) -> bool {
        let Some(agent) = self.agent() else {
            return false;
        };
        let last_point = || agent.status().last_point.map_or(0, |point| point.number);
        if self.stalled_after.load(Ordering::Relaxed) == last_point() {
            return false;
        }
        let point = timeout(POINT_WAIT_MAX, agent.request_point()).await;
        let is_complete = matches!(point, Ok(Ok(point)) if point.is_complete());
        if !is_complete {
            self.stalled_after.store(last_point(), Ordering::Relaxed);
        }
        is_complete
    }
}
