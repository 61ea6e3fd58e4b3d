//! Startup and shutdown of a broker.
//!
//! ```text
//! startup:   bind ports -> serve HTTP -> lock the data directory -> (connect to other nodes) -> start shards and
//!            flusher -> replay metadata, open partitions -> listen, ready
//! shutdown:  not ready -> accept no connections and requests -> complete pending requests -> stop groups ->
//!            stop controller -> close the logs -> stop flusher -> disconnect from other nodes ->
//!            unlock the data directory -> close the HTTP port
//! ```

use crate::budget::{Descriptors, Memory, byte_budget};
use crate::cluster::{self, ClusterHandle};
use crate::config::BrokerConfig;
use crate::context::Context;
use crate::controller::ProducerIds;
use crate::data_dir::{DataDir, Owner};
use crate::discovery::Discovery;
use crate::engine::{self, Engine, Joined, Started};
use crate::env::Env;
use crate::failure::{BrokerFailure, FailStop};
use crate::http::{AppState, Health, HttpServer, Phase, Serving};
use crate::limits::DRAIN_WAIT_MAX;
use crate::listeners::Listeners;
use crate::log_levels::LogLevels;
use crate::metrics::Metrics;
use crate::net::Listener;
use crate::peer::PeerLimits;
use crate::ports::Ports;
use crate::sockets::{Admission, ListenError, Port, Sockets};
use crate::start_error::StartError;
use crate::{
    clock_checks, compaction, features, membership, preferred_leaders, retention, scrub,
    space_keeper,
};
use laminarmq::OpenFiles;
use laminarmq_core::time::millis;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;

/// Starts brokers.
#[derive(Debug)]
pub struct Broker;

/// A running broker. Dropping it without [`Running::shutdown`] stops the broker shortly afterwards without
/// waiting for pending requests. Acknowledged records are kept.
#[derive(Debug)]
pub struct Running {
    kafka_addrs: Vec<SocketAddr>,
    log_levels: LogLevels,
    health: Health,
    http: Option<HttpServer>,
    dir: Arc<DataDir>,
    failure: FailStop,
    stop: watch::Sender<bool>,
    listener: JoinHandle<()>,
    /// The thread of the compaction. `None` after the shutdown has started.
    compaction: Option<thread::JoinHandle<()>>,
    /// `None` after the shutdown has started.
    engine: Option<Engine>,
    cluster_handle: Option<ClusterHandle>,
}

impl Broker {
    /// Opens the data directory, recovers every partition and starts serving. Must be called on a tokio
    /// runtime with the I/O and time drivers enabled.
    pub async fn start(config: BrokerConfig) -> Result<Running, StartError> {
        Self::start_with(config, Env::system()).await
    }

    /// Like [`Broker::start`], with the given sources of time and randomness.
    pub async fn start_with(mut config: BrokerConfig, env: Env) -> Result<Running, StartError> {
        config.validate()?;
        let mut discovery = Discovery::begin(&mut config, &env).await?;
        let nodes = config
            .expected_nodes()
            .max(discovery.as_ref().map_or(1, Discovery::nodes));
        let memory = Memory::share_out(&mut config, nodes);
        let descriptors = config.share_descriptors(nodes)?;
        tracing::info!(
            memory = config.limits.memory,
            connections = descriptors.connections,
            log_files = descriptors.log_files,
            partitions = config.limits.partitions,
            "resource limits of the process; see --memory and the limit of open files"
        );
        let began = env.monotonic();
        tracing::info!(
            version = config.build.version,
            commit = config.build.commit,
            data_dir = %config.data_dir.display(),
            "starting the broker"
        );
        let failure = FailStop::new();
        let health = Health::new(failure.clone());
        let metrics = Arc::new(Metrics::new(&env, config.build.clone()));
        let state = Arc::new(AppState::new(health.clone(), Arc::clone(&metrics)));
        let Ports { kafka, http, peers } =
            Ports::reserve(&config, &state, descriptors.http).await?;
        if let (Some(discovery), Some(cluster), Some(port)) =
            (&mut discovery, &mut config.cluster, &peers)
        {
            discovery.join(cluster, port.addresses()[0].port()).await?;
        }
        let parts = Parts {
            config: config.clone(),
            env: env.clone(),
            health: health.clone(),
            failure: failure.clone(),
            metrics: Arc::clone(&metrics),
            descriptors,
            memory,
        };
        let (stop, stopping) = watch::channel(false);
        let listeners = Listeners::new(&config, &kafka);
        let clients = listeners.all()[0].for_other_nodes.clone();
        let (dir, mut cluster_handle) = join(&parts, discovery.zip(peers), &listeners).await?;
        let cluster = cluster_handle.as_ref().map(|m| m.cluster.clone());
        let joined = cluster.clone().map(|cluster| Joined { cluster, clients });
        let opening = open(parts, Arc::clone(&dir), joined).await;
        let (engine, started) = match opening {
            Ok(opened) => opened,
            Err(error) => {
                leave(cluster_handle).await;
                return Err(error);
            }
        };
        if let Some(cluster_handle) = &cluster_handle {
            cluster_handle.begin(&engine.router(), &stopping);
            tokio::spawn(cluster::watch_rejections(
                cluster_handle.cluster.clone(),
                failure.clone(),
                stopping.clone(),
            ));
            tokio::spawn(cluster::report_epochs(
                cluster_handle.cluster.clone(),
                failure.clone(),
                stopping.clone(),
            ));
        }
        // Started here, because opening the partitions may need the reserve.
        tokio::spawn(space_keeper::run(
            Arc::clone(dir.space()),
            engine.router(),
            cluster.clone(),
            stopping.clone(),
        ));
        let image = match started.await {
            Ok(Ok(image)) => image,
            Ok(Err(error)) => {
                let _ = engine.stop().await;
                leave(cluster_handle).await;
                // Prefers the failure that happened first.
                return Err(failure.get().map_or(error.into(), StartError::from));
            }
            Err(_) => {
                let _ = engine.stop().await;
                leave(cluster_handle).await;
                let reason = || BrokerFailure {
                    reason: "the controller stopped".to_owned(),
                };
                return Err(failure.get().unwrap_or_else(reason).into());
            }
        };
        let sockets = match Sockets::open(kafka, LISTEN_BACKLOG) {
            Ok(sockets) => sockets,
            Err(ListenError { address, source }) => {
                let _ = engine.stop().await;
                leave(cluster_handle).await;
                return Err(StartError::Listen { address, source });
            }
        };
        let kafka_addrs = sockets.addresses().to_vec();
        if dir.shutdown_state().was_unclean() {
            tokio::spawn(mark_recovered(
                Arc::clone(&dir),
                failure.clone(),
                stopping.clone(),
            ));
        }
        let context = Context {
            frame_bytes: byte_budget(config.limits.bytes_in_flight),
            fetch_bytes: byte_budget(config.limits.fetch_bytes_in_flight),
            batch_jobs: Arc::new(Semaphore::new(memory.searches)),
            memory,
            config,
            env,
            time: dir.time(),
            cluster_id: dir.meta().cluster_id.clone(),
            node_id: dir.meta().node_id,
            image,
            router: engine.router(),
            controller: engine.controller(),
            groups: engine.groups(),
            producer_ids: ProducerIds::default(),
            cluster,
            listeners,
            stopping,
            failure: failure.clone(),
            metrics,
        };
        let context = Arc::new(context);
        state.serve(Serving {
            context: Arc::clone(&context),
            flusher: engine.flusher(),
            files: engine.files(),
            descriptors,
            space: Arc::clone(dir.space()),
        });
        let compacting = compaction::run(Arc::clone(&context), Arc::clone(&dir));
        let compaction = engine::spawn(
            "compaction",
            compacting,
            &failure,
            "the compaction panicked",
        );
        let compaction = match compaction {
            Ok(thread) => thread,
            Err(error) => {
                let _ = engine.stop().await;
                leave(cluster_handle).await;
                return Err(StartError::Thread(error));
            }
        };
        let (image, took) = (context.image(), context.env.monotonic() - began);
        tokio::spawn(retention::run(Arc::clone(&context)));
        tokio::spawn(scrub::run(Arc::clone(&context)));
        tokio::spawn(preferred_leaders::run(Arc::clone(&context)));
        tokio::spawn(features::run(Arc::clone(&context)));
        tokio::spawn(clock_checks::run(Arc::clone(&context), Arc::clone(&dir)));
        if let Some(handle) = &mut cluster_handle {
            membership::start(&context, handle, Arc::clone(dir.space())).await;
        }
        let admission = Admission::new(descriptors.connections);
        tokio::spawn(Arc::clone(&admission).watch(context.stopping.clone()));
        let listener = Listener::new(sockets, Arc::clone(&context), admission);
        let listener = tokio::spawn(listener.run(DRAIN_WAIT_MAX));
        health.enter(Phase::Serving);
        tracing::info!(
            address = %kafka_addrs[0],
            http = http.as_ref().map(|http| http.addresses()[0].to_string()),
            cluster_id = dir.meta().cluster_id,
            topics = image.topics().count(),
            partitions = image.topics().map(|t| t.topic.partitions.len()).sum::<usize>(),
            took_ms = millis(took),
            "the broker is ready to accept connections"
        );
        Ok(Running {
            log_levels: LogLevels::new(
                &context.config.log_levels,
                context.node_id.unsigned_abs(),
                context.image.clone(),
            ),
            kafka_addrs,
            health,
            http,
            dir,
            failure,
            stop,
            listener,
            compaction: Some(compaction),
            engine: Some(engine),
            cluster_handle,
        })
    }
}

/// Opens the data directory and, in a cluster, connects to the other nodes.
async fn join(
    parts: &Parts,
    peers: Option<(Discovery, Port)>,
    listeners: &Listeners,
) -> Result<(Arc<DataDir>, Option<ClusterHandle>), StartError> {
    let (config, env) = (parts.config.clone(), parts.env.clone());
    let (root, for_open) = (config.data_dir.clone(), env.clone());
    let (Some(cluster), Some((discovery, peers))) = (&config.cluster, peers) else {
        let dir = blocking(move || Ok(DataDir::open(&root, &for_open, &Owner::alone())?)).await?;
        return Ok((Arc::new(dir), None));
    };
    let settings = cluster.clone();
    let (mut dir, book) =
        blocking(move || Ok(discovery.open(&root, &settings, &for_open)?)).await?;
    let sockets = peers.open(LISTEN_BACKLOG).map_err(StartError::peers)?;
    let limits = PeerLimits {
        handshakes: parts.descriptors.handshakes,
        queue_bytes: parts.memory.peer_queue_bytes,
        ..PeerLimits::default()
    };
    let clients = listeners.by_name();
    let joining = cluster::join(cluster, book, clients, sockets, limits, &env, &mut dir);
    let cluster_handle = joining.await?;
    Ok((Arc::new(dir), Some(cluster_handle)))
}

/// After a host crash: records when all entries that may have been lost are recovered.
async fn mark_recovered(dir: Arc<DataDir>, failure: FailStop, mut stopping: watch::Receiver<bool>) {
    let recovered = tokio::select! {
        recovered = dir.mark_recovered() => recovered,
        _ = stopping.wait_for(|stop| *stop) => return,
    };
    if let Err(error) = recovered {
        failure.set(&error.to_string());
    }
}

async fn leave(cluster_handle: Option<ClusterHandle>) {
    if let Some(cluster_handle) = cluster_handle {
        cluster_handle.stop().await;
    }
}

/// The arguments of [`Engine::start`].
struct Parts {
    config: BrokerConfig,
    env: Env,
    health: Health,
    failure: FailStop,
    metrics: Arc<Metrics>,
    descriptors: Descriptors,
    memory: Memory,
}

/// Starts the threads.
async fn open(
    parts: Parts,
    dir: Arc<DataDir>,
    joined: Option<Joined>,
) -> Result<(Engine, Started), StartError> {
    blocking(move || {
        let Parts {
            config,
            env,
            health,
            failure,
            metrics,
            descriptors,
            memory: _,
        } = parts;
        health.enter(Phase::Recovering);
        let files = OpenFiles::within(descriptors.log_files);
        Engine::start(&config, &env, &dir, &failure, &metrics, files, joined)
    })
    .await
}

/// Runs blocking disk I/O outside of the async tasks.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| {
            let reason = match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => "the runtime ended".to_owned(),
            };
            Err(BrokerFailure { reason }.into())
        })
}

/// Maximum number of connections that the kernel queues until they are accepted.
const LISTEN_BACKLOG: u32 = 1024;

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

    /// Waits until the broker fails. It acknowledges nothing from then on.
    pub async fn failed(&self) -> BrokerFailure {
        self.failure.wait().await
    }

    /// Shuts the broker down: stops accepting requests, completes those that were read, syncs all data and
    /// unlocks the data directory. An error means that data could not be synced, now or earlier.
    pub async fn shutdown(mut self) -> Result<(), BrokerFailure> {
        tracing::info!("shutting down the broker");
        self.health.enter(Phase::Stopping);
        let _ = self.stop.send(true);
        // A panic of the listener has already been reported. The data is still closed properly.
        let _ = (&mut self.listener).await;
        if let Some(compaction) = self.compaction.take() {
            // A panic has already been reported. Joining a thread blocks.
            let _ = tokio::task::spawn_blocking(|| compaction.join()).await;
        }
        let engine = self.engine.take().expect("only the shutdown takes it");
        engine.stop().await;
        leave(self.cluster_handle.take()).await;
        if let Some(http) = self.http.take() {
            http.close().await;
        }
        if let Some(failure) = self.failure.get() {
            return Err(failure);
        }
        let dir = Arc::clone(&self.dir);
        let closed = blocking(move || {
            if let Err(error) = dir.save_time() {
                tracing::debug!(%error, "cannot save the time");
            }
            dir.close().map_err(StartError::from)
        });
        let closed = closed.await;
        closed.map_err(|error| BrokerFailure {
            reason: error.to_string(),
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(engine) = self.engine.take() {
            let _ = self.stop.send(true);
            self.listener.abort();
            engine.stop_in_background();
        }
    }
}
