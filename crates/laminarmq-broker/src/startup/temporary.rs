//! A broker for a test.

use super::{Broker, StartError};
use laminarmq_broker_node::config::BrokerConfig;
use laminarmq_broker_node::disk::data_dir::DataDirError;
use std::fs::Permissions;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use tempfile::TempDir;
use tokio::runtime;
use tokio::sync::oneshot;

/// Many tests run at the same time, each with its own broker.
const NETWORK_THREADS: usize = 2;

/// A broker with free ports and a temporary directory. Dropping it stops the broker, and deletes that directory.
///
/// It has its own threads, so a test needs no runtime, and may have any.
///
/// ```no_run
/// let broker = laminarmq_broker::TempBroker::start()?;
/// let bootstrap_servers = broker.kafka_addr().to_string();
/// # Ok::<(), laminarmq_broker::StartError>(())
/// ```
#[derive(Debug)]
pub struct TempBroker {
    addresses: Addresses,
    // Fields are dropped in this order, so the broker has stopped before its files are deleted.
    _worker: Worker,
    directory: TempDir,
}

#[derive(Debug)]
struct Addresses {
    kafka: SocketAddr,
    http: Option<SocketAddr>,
}

/// The signal that stops the broker, and its thread. They are set until the drop.
#[derive(Debug)]
struct Worker(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl TempBroker {
    /// Starts a broker with [`BrokerConfig::for_tests`], and blocks until it accepts clients.
    pub fn start() -> Result<Self, StartError> {
        Self::start_with(BrokerConfig::for_tests())
    }

    /// The same with other settings. Their data directory is not used.
    pub fn start_with(mut config: BrokerConfig) -> Result<Self, StartError> {
        let directory = temporary_data_dir()?;
        directory.path().clone_into(&mut config.data_dir);
        let (report, started) = sync_channel(1);
        let (stop, stopped) = oneshot::channel();
        let work = move || {
            if let Err(error) = run(config, &report, stopped) {
                let _ = report.send(Err(error));
            }
        };
        let thread = thread::Builder::new()
            .name("temp-broker".to_owned())
            .spawn(work)
            .map_err(StartError::Thread)?;
        let worker = Worker(Some((stop, thread)));
        let addresses = started.recv().expect("the start does not panic")?;
        Ok(Self {
            addresses,
            _worker: worker,
            directory,
        })
    }

    /// The address for Kafka clients.
    #[must_use]
    pub fn kafka_addr(&self) -> SocketAddr {
        self.addresses.kafka
    }

    /// The address of the HTTP API, the schema registry and the console, unless the settings have no HTTP port.
    #[must_use]
    pub fn http_addr(&self) -> Option<SocketAddr> {
        self.addresses.http
    }

    /// The temporary directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        self.directory.path()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // Its panic was printed already, and a second one here would abort the tests.
            let _ = thread.join();
        }
    }
}

fn run(
    config: BrokerConfig,
    report: &SyncSender<Result<Addresses, StartError>>,
    stopped: oneshot::Receiver<()>,
) -> Result<(), StartError> {
    let runtime = runtime::Builder::new_multi_thread()
        .worker_threads(NETWORK_THREADS)
        .enable_all()
        .build()
        .map_err(StartError::Thread)?;
    let broker = runtime.block_on(Broker::start(config))?;
    let _ = report.send(Ok(Addresses {
        kafka: broker.kafka_addr(),
        http: broker.http_addr(),
    }));
    let _ = stopped.blocking_recv();
    if let Err(failure) = runtime.block_on(broker.shutdown()) {
        tracing::error!(%failure, "the temporary broker has failed");
    }
    runtime.shutdown_background();
    Ok(())
}

/// Creates a new directory that only this user can read.
pub fn temporary_data_dir() -> Result<TempDir, DataDirError> {
    let created = tempfile::Builder::new()
        .prefix("laminarmq-temp-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir();
    created.map_err(|error| {
        DataDirError::io(
            "create a temporary directory in",
            &std::env::temp_dir(),
            error,
        )
    })
}
