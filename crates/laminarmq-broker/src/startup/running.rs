//! A node that serves, and its shutdown.

use super::threads::Engine;
use futures_util::future::BoxFuture;
use laminarmq_broker_http::{Health, HttpServer, Phase};
use laminarmq_broker_node::base::failure::{BrokerFailure, FailStop};
use laminarmq_broker_node::base::log_levels::LogLevels;
use laminarmq_broker_node::base::supervisor::{Supervisor, blocking};
use laminarmq_broker_node::cluster::ClusterHandle;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::limits::FAILED_SYNC_MARK_WAIT_MAX;
use laminarmq_broker_node::net::LocalName;
use laminarmq_broker_services::configs::retention;
use laminarmq_broker_services::monitoring::StartFile;
use laminarmq_metadata::Image;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A running broker. Dropping it without [`Running::shutdown`] stops the broker shortly afterwards without
/// waiting for pending requests. Acknowledged records are kept.
#[derive(Debug)]
pub struct Running {
    pub(super) kafka_addrs: Vec<SocketAddr>,
    pub(super) log_levels: LogLevels,
    pub(super) image: watch::Receiver<Arc<Image>>,
    pub(super) health: Health,
    pub(super) start_file: StartFile,
    pub(super) http: Option<HttpServer>,
    pub(super) has_http_api: bool,
    pub(super) dir: Arc<DataDir>,
    pub(super) failure: FailStop,
    pub(super) backup: Option<Arc<laminarmq_broker_services::backup::Backup>>,
    pub(super) workers: Workers,
}

/// What runs in a node, in the order in which it stops.
#[derive(Debug)]
pub(super) struct Workers {
    pub(super) tasks: Supervisor,
    /// The tasks without which the requests in progress could not end.
    pub(super) carriers: Supervisor,
    /// `None` before its start and after its stop.
    pub(super) engine: Option<Engine>,
    pub(super) cluster: ClusterHandle,
    pub(super) _local_name: Option<LocalName>,
}

impl Workers {
    pub(super) async fn stop(&mut self) {
        self.tasks.stop().await;
        self.carriers.stop().await;
        if let Some(engine) = self.engine.take() {
            engine.stop().await;
        }
        self.cluster.stop().await;
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(engine) = self.engine.take() {
            engine.stop_in_background();
        }
    }
}

impl Running {
    /// The first of [`Running::kafka_addrs`]: an IPv4 address, if there is one.
    #[must_use]
    pub fn kafka_addr(&self) -> SocketAddr {
        self.kafka_addrs[0]
    }

    /// All addresses that accept Kafka clients: for each listener, one for each address of its host name, IPv4
    /// first.
    #[must_use]
    pub fn kafka_addrs(&self) -> &[SocketAddr] {
        &self.kafka_addrs
    }

    /// The first of [`Running::http_addrs`], if there is an HTTP port.
    #[must_use]
    pub fn http_addr(&self) -> Option<SocketAddr> {
        self.http_addrs().first().copied()
    }

    /// All addresses of the HTTP port, IPv4 first. Empty if HTTP is disabled.
    #[must_use]
    pub fn http_addrs(&self) -> &[SocketAddr] {
        self.http.as_ref().map_or(&[], HttpServer::addresses)
    }

    /// Whether the HTTP port serves the API and the console.
    #[must_use]
    pub fn has_http_api(&self) -> bool {
        self.has_http_api
    }

    /// The cluster id. For a single-node broker: 22 random characters.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.dir.meta().cluster_id
    }

    /// Id of this node in the cluster.
    #[must_use]
    pub fn node_id(&self) -> i32 {
        self.dir.meta().node_id
    }

    /// The data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        self.dir.root()
    }

    /// The log levels of this node, which clients can change.
    #[must_use]
    pub fn log_levels(&self) -> LogLevels {
        self.log_levels.clone()
    }

    /// Logs the topics with a retention of unknown origin whose records expire before this age. `None`: all whose records expire.
    #[doc(hidden)]
    pub fn warn_of_earlier_expiry(&self, age: Option<Duration>) {
        let image = Arc::clone(&self.image.borrow());
        retention::warn_of_earlier_expiry(&image, age);
    }

    /// Reports the node as ready after the file of `serve --apply`. Unless `is_complete`, health has a reminder.
    #[doc(hidden)]
    pub fn finish_file(&self, is_complete: bool) {
        self.start_file.finish(is_complete);
        self.health.set_applying(false);
    }

    /// Waits until the broker fails. It acknowledges nothing from then on.
    pub async fn failed(&self) -> BrokerFailure {
        let failure = self.failure.wait().await;
        record_failure(&self.dir, &failure).await;
        failure
    }

    /// Shuts the broker down: stops accepting requests, completes those that were read, syncs all data and
    /// unlocks the data directory. An error means that data could not be synced, now or earlier.
    pub async fn shutdown(self) -> Result<(), BrokerFailure> {
        self.stopping().await
    }

    /// Boxed, so that it is compiled in this crate and not in each one that awaits it.
    #[inline(never)]
    fn stopping(self) -> BoxFuture<'static, Result<(), BrokerFailure>> {
        Box::pin(self.stop())
    }

    async fn stop(mut self) -> Result<(), BrokerFailure> {
        tracing::info!("shutting down the broker");
        self.health.enter(Phase::Stopping);
        self.workers.stop().await;
        if let Some(http) = self.http.take() {
            http.close().await;
        }
        let failure = self.failure.get();
        if let Some(failure) = &failure {
            record_failure(&self.dir, failure).await;
        }
        let dir = Arc::clone(&self.dir);
        let lost_directory = blocking(move || dir.put_back_lost_files()).await;
        if let Some(failure) = lost_directory.flatten().or(failure) {
            return Err(failure);
        }
        let dir = Arc::clone(&self.dir);
        let closed = blocking(move || {
            if let Err(error) = dir.save_time() {
                tracing::debug!(%error, "cannot save the time");
            }
            dir.close().map_err(|error| BrokerFailure::of(&error))
        });
        closed
            .await
            .unwrap_or_else(|| Err(BrokerFailure::new("the runtime ended")))?;
        if self
            .backup
            .is_some_and(|backup| backup.has_missed_last_point())
        {
            return Err(BrokerFailure {
                reason: String::from(
                    "the backup may lack the latest records, because it has not written a complete point in time",
                ),
                kind: crate::FailureKind::IncompleteBackup,
            });
        }
        Ok(())
    }
}

/// Lets the next start know about a failed sync. The disk may hang, so the wait is limited.
pub(super) async fn record_failure(dir: &Arc<DataDir>, failure: &BrokerFailure) {
    if failure.is_failed_sync() {
        let dir = Arc::clone(dir);
        let marked = blocking(move || dir.shutdown_state().mark_failed_sync());
        let _ = tokio::time::timeout(FAILED_SYNC_MARK_WAIT_MAX, marked).await;
    }
}
