//! The steps of a start.

use super::blocking::blocking;
use super::discovery::{ClusterSearch, Discovery, Founding, announce_during};
use super::ports::Ports;
use super::running::{Running, Workers, record_failure};
use super::threads::{Engine, Joined, Started};
use super::{StartError, background, secured, security, topics};
use futures_util::future::BoxFuture;
use laminarmq::OpenFiles;
use laminarmq_broker_http::{AppState, Health, HttpServer, Phase, Serving};
use laminarmq_broker_kafka::relay;
use laminarmq_broker_node::base::budget::Descriptors;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::failure::{BrokerFailure, FailStop};
use laminarmq_broker_node::base::log_levels::LogLevels;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::cluster::control::health::TWO_REPLICAS;
use laminarmq_broker_node::cluster::control::{ConnectionLimit, LimitSource};
use laminarmq_broker_node::cluster::peer::PeerLimits;
use laminarmq_broker_node::cluster::{self, BootstrapError, Cluster, ClusterHandle, StartingNodes};
use laminarmq_broker_node::config::{BrokerConfig, Memory};
use laminarmq_broker_node::disk::data_dir::{DataDir, Owner};
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_broker_node::net::listeners::Listeners;
use laminarmq_broker_node::net::tls::ServerTls;
use laminarmq_broker_node::net::{Admission, Gate, ListenError, LocalName, Port, Sockets};
use laminarmq_broker_services::backup::Backup;
use laminarmq_broker_services::founding;
use laminarmq_broker_services::mirrors::MirrorReports;
use laminarmq_broker_services::schemas::Schemas;
use laminarmq_broker_services::security::Security;
use laminarmq_broker_services::tiering::Tiering;
use laminarmq_broker_services::topic_restore::TopicRestores;
use laminarmq_broker_services::topics::InternalTopics;
use laminarmq_broker_services::{
    Clients, Disk, NodeContext, RequestBudgets, power_loss, reconciliation,
};
use laminarmq_metadata::Image;
use laminarmq_types::time::millis;
use std::future::pending;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Maximum number of connections that the kernel queues until they are accepted.
const LISTEN_BACKLOG: u32 = 1024;

/// Starts brokers.
#[derive(Debug)]
pub struct Broker;

impl Broker {
    /// Opens the data directory, recovers every partition and starts serving. Must be called on a tokio
    /// runtime with the I/O and time drivers enabled.
    pub async fn start(config: BrokerConfig) -> Result<Running, StartError> {
        Self::start_with(config, Env::system()).await
    }

    /// Like [`Broker::start`], with the given sources of time and randomness.
    pub async fn start_with(config: BrokerConfig, env: Env) -> Result<Running, StartError> {
        Self::starting(config, env, false).await
    }

    /// Like [`Broker::start`]. With `has_file`, probes and health report a start in progress until [`Running::finish_file`].
    #[doc(hidden)]
    pub async fn start_for_file(
        config: BrokerConfig,
        has_file: bool,
    ) -> Result<Running, StartError> {
        Self::starting(config, Env::system(), has_file).await
    }

    /// An `async fn` is compiled in each crate that awaits it, with all futures that it awaits or spawns. Without this box,
    /// that would be most of the broker.
    #[inline(never)]
    fn starting(
        config: BrokerConfig,
        env: Env,
        has_file: bool,
    ) -> BoxFuture<'static, Result<Running, StartError>> {
        Box::pin(Self::check_and_attempt(config, env, has_file))
    }

    async fn check_and_attempt(
        config: BrokerConfig,
        env: Env,
        has_file: bool,
    ) -> Result<Running, StartError> {
        config.validate()?;
        secured::before_start(&config).await?;
        let attempt = |founding| {
            Box::pin(Self::attempt(
                config.clone(),
                env.clone(),
                founding,
                has_file,
            ))
        };
        match attempt(Founding::Allowed).await {
            Err(StartError::Bootstrap(BootstrapError::MissedCluster)) => {
                tracing::info!("the other nodes have a cluster already; joining it");
                attempt(Founding::RuledOut).await
            }
            // The directory has recorded the loss. The node needs new replica ids before it opens any replica.
            Err(error) if error.is_state_lost() => attempt(Founding::Allowed).await,
            result => result,
        }
    }

    async fn attempt(
        mut config: BrokerConfig,
        env: Env,
        founding: Founding,
        has_file: bool,
    ) -> Result<Running, StartError> {
        let starting = LocalName::starting();
        // Before the discovery replaces the configured nodes.
        let gate = Gate::new(&config);
        let mut discovery = Discovery::begin(&mut config, &env, founding).await?;
        let mut start = Start::new(config, env, gate, discovery.as_ref())?;
        start.health.set_applying(has_file);
        let Ports { kafka, http, peers } = Ports::reserve(
            &start.config,
            &start.gate,
            &start.http,
            start.descriptors.http,
        )
        .await?;
        start.http_address = http.as_ref().map(|server| server.addresses()[0]);
        let local_name = LocalName::of_listener(kafka[0].addresses()[0]);
        drop(starting);
        if let (Some(discovery), Some(cluster), Some(port)) =
            (&mut discovery, &mut start.config.cluster, &peers)
        {
            discovery.join(cluster, port.addresses()[0].port()).await?;
        }
        let listeners = Listeners::new(&start.config, &kafka);
        let moved = discovery
            .as_ref()
            .and_then(|it| it.new_location(&start.config));
        let opening = Box::pin(start.open_directory(discovery.zip(peers), &listeners));
        let (dir, cluster) = match announce_during(moved, &kafka, opening).await {
            Ok(opened) => opened,
            Err(error) => {
                release_port(http).await;
                return Err(error);
            }
        };
        let mut workers = Workers {
            tasks: Supervisor::new(start.failure.clone()),
            carriers: Supervisor::new(start.failure.clone()),
            engine: None,
            cluster,
            _local_name: local_name,
        };
        match start.serve(&mut workers, &dir, listeners, kafka).await {
            Ok((node, kafka_addrs)) => Ok(start.finish(&node, workers, dir, kafka_addrs, http)),
            Err(error) => {
                workers.stop().await;
                if let Some(failure) = start.failure.get() {
                    record_failure(&dir, &failure).await;
                }
                if error.is_state_lost() && start.failure.get().is_none() {
                    release_port(http).await;
                    let reason = error.to_string();
                    blocking(move || Ok(dir.discard_raft_state(&reason)?)).await?;
                }
                Err(match error {
                    // Prefers the failure that happened first.
                    StartError::Controller(_) | StartError::Failed(_) => {
                        start.failure.get().map_or(error, StartError::from)
                    }
                    error => error,
                })
            }
        }
    }
}

/// Frees the HTTP port for the next attempt.
async fn release_port(http: Option<HttpServer>) {
    if let Some(http) = http {
        http.close().await;
    }
}

/// What exists from the beginning of a start.
#[derive(Clone)]
struct Start {
    config: BrokerConfig,
    env: Env,
    /// By the monotonic clock.
    began: Duration,
    descriptors: Descriptors,
    connection_limit: ConnectionLimit,
    memory: Memory,
    failure: FailStop,
    health: Health,
    metrics: Arc<Metrics>,
    gate: Arc<Gate>,
    http: Arc<AppState>,
    /// Known once the ports are reserved.
    http_address: Option<SocketAddr>,
    tls: Arc<ServerTls>,
    backup: Option<Arc<Backup>>,
}

/// Finds out what has set the limit, from the setting and from what the memory and then the descriptors have left of it.
fn connection_limit(wanted: usize, by_memory: usize, connections: usize) -> ConnectionLimit {
    let set_by = if connections < by_memory {
        LimitSource::OpenFiles
    } else if by_memory < wanted {
        LimitSource::Memory
    } else {
        LimitSource::Setting
    };
    ConnectionLimit {
        connections,
        set_by,
    }
}

impl Start {
    /// Divides the memory and the file descriptors.
    fn new(
        mut config: BrokerConfig,
        env: Env,
        gate: Arc<Gate>,
        discovery: Option<&Discovery>,
    ) -> Result<Self, StartError> {
        let nodes = config
            .expected_nodes()
            .max(discovery.map_or(1, Discovery::nodes));
        let wanted_connections = config.limits.connections;
        let memory = Memory::share_out(&mut config, nodes);
        let descriptors = config
            .share_descriptors(nodes)?
            .with_pending_logins(memory.pending_logins)
            .with_commands();
        let connection_limit = connection_limit(
            wanted_connections,
            config.limits.connections,
            descriptors.connections,
        );
        tracing::info!(
            memory = config.limits.memory,
            connections = descriptors.connections,
            log_files = descriptors.log_files,
            partitions = config.limits.partitions,
            "resource limits of the process; see --memory and the limit of open files"
        );
        tracing::info!(
            version = config.build.version,
            commit = config.build.commit,
            data_dir = %config.data_dir.display(),
            "starting the broker"
        );
        let cluster = config.cluster.as_ref();
        if nodes > 2 && cluster.is_some_and(|cluster| cluster.default_replication == 2) {
            tracing::warn!("new topics get two replicas by default: {TWO_REPLICAS}");
        }
        let failure = FailStop::new();
        let health = Health::new(failure.clone());
        let metrics = Arc::new(Metrics::new(&env, config.build.clone()));
        let tls = Arc::new(ServerTls::new(&config, &env).map_err(StartError::Security)?);
        let http = AppState::new(
            &config,
            Arc::clone(&tls),
            health.clone(),
            Arc::clone(&metrics),
        );
        Ok(Self {
            gate,
            http: Arc::new(http),
            http_address: None,
            backup: Backup::open(&config.backup).map_err(StartError::Backup)?,
            tls,
            began: env.monotonic(),
            config,
            env,
            descriptors,
            connection_limit,
            memory,
            failure,
            health,
            metrics,
        })
    }

    /// Opens the data directory and connects to the other nodes.
    async fn open_directory(
        &self,
        mut peers: Option<(Discovery, Port)>,
        listeners: &Listeners,
    ) -> Result<(Arc<DataDir>, ClusterHandle), StartError> {
        let root = self.config.data_dir.clone();
        let env = self.env.clone();
        let keys = self.config.security_dir();
        let search = peers
            .as_mut()
            .and_then(|(discovery, _)| discovery.search.take());
        let ((mut dir, nodes), sockets) = match self.config.cluster.clone().zip(peers) {
            Some((settings, (discovery, port))) => (
                blocking(move || discovery.open((&root, keys), &settings, &env)).await?,
                port.open(LISTEN_BACKLOG).map_err(StartError::peers)?,
            ),
            None => (
                blocking(move || open_alone(&root, keys, &env)).await?,
                Sockets::default(),
            ),
        };
        let handle = self
            .connect(nodes, sockets, listeners, &mut dir, search)
            .await?;
        Ok((Arc::new(dir), handle))
    }

    async fn connect(
        &self,
        nodes: StartingNodes,
        sockets: Sockets,
        listeners: &Listeners,
        dir: &mut DataDir,
        search: Option<ClusterSearch>,
    ) -> Result<ClusterHandle, BootstrapError> {
        let limits = PeerLimits {
            handshakes: self.descriptors.handshakes,
            queue_bytes: self.memory.peer_queue_bytes,
            ..PeerLimits::default()
        };
        let clients = listeners.by_name();
        let port = (sockets, Arc::clone(&self.gate), limits);
        let own = dir.meta().clone();
        let missed = async {
            match &search {
                Some(search) => search.wait_for_missed_cluster(&own).await,
                None => pending().await,
            }
        };
        let joined =
            cluster::join(nodes, clients, port, &self.env, &self.failure, dir, missed).await;
        // A secured cluster may have refused the key of this node before the search has found it.
        if let (Err(BootstrapError::Join { .. }), Some(search)) = (&joined, &search)
            && search.finds_missed_cluster(&own).await
        {
            return Err(BootstrapError::MissedCluster);
        }
        joined
    }

    /// Opens the partitions and starts to serve. Returns the addresses for Kafka clients. After an error, the caller stops
    /// `workers`.
    async fn serve(
        &self,
        workers: &mut Workers,
        dir: &Arc<DataDir>,
        listeners: Listeners,
        kafka: Vec<Port>,
    ) -> Result<(Arc<NodeContext>, Vec<SocketAddr>), StartError> {
        let cluster = workers.cluster.cluster.clone();
        // Nothing may expire by a clock that was not compared yet.
        dir.time().compare(cluster.others(), &[]);
        let (engine, started) = self.start_engine(dir, cluster.clone(), &listeners).await?;
        let engine = workers.engine.insert(engine);
        let tasks = &mut workers.tasks;
        workers.cluster.begin(engine.router());
        background::start_cluster(tasks, &cluster, &engine.router(), &self.failure);
        background::start_disk_checks(tasks, dir, engine.router(), cluster.clone());
        let image = started
            .await
            .map_err(|_| BrokerFailure::new("the controller stopped"))??;
        let sockets = Sockets::open(kafka, LISTEN_BACKLOG)
            .map_err(|ListenError { address, source }| StartError::Listen { address, source })?;
        let node = self.context(dir, engine, image, cluster, listeners, tasks)?;
        background::start_transactions(&mut workers.carriers, &node, engine.take_errands());
        tasks.spawn("power losses", power_loss::run(Arc::clone(&node)));
        // Before any client can write, also over HTTP.
        reconciliation::reconcile(&node).await;
        // Before any consumer can read its offsets.
        power_loss::wait_for_leaders(&node).await;
        background::start_monitoring(tasks, &node);
        self.http.serve(Serving {
            context: Arc::clone(&node),
            api: self
                .config
                .has_http_api(dir.knows_http_api())
                .then(|| background::start_api(tasks, &node)),
            flusher: engine.flusher(),
            files: engine.files(),
            descriptors: self.descriptors,
        });

        founding::prepare(&node, dir).await;
        let backup = laminarmq_broker_services::backup::task::prepare(&node, dir).await;
        background::start_periodic(tasks, &node, dir).map_err(StartError::Thread)?;
        background::start_membership(tasks, &node, &mut workers.cluster).await;
        security::prepare(tasks, &node, dir).await?;
        topics::create_missing(tasks, &node).await?;
        background::start_backup(tasks, &node, backup).map_err(StartError::Thread)?;
        let addresses = sockets.addresses().to_vec();
        background::start_listener(tasks, &node, sockets);
        Ok((node, addresses))
    }

    async fn start_engine(
        &self,
        dir: &Arc<DataDir>,
        cluster: Cluster,
        listeners: &Listeners,
    ) -> Result<(Engine, Started), StartError> {
        let clients = listeners.all()[0].for_other_nodes.clone();
        let joined = Joined { cluster, clients };
        let it = self.clone();
        let dir = Arc::clone(dir);
        self.health.enter(Phase::Recovering);
        blocking(move || {
            let files = OpenFiles::within(it.descriptors.log_files);
            Engine::start(
                &it.config,
                &it.env,
                &dir,
                &it.failure,
                &it.metrics,
                files,
                joined,
            )
        })
        .await
    }

    fn context(
        &self,
        dir: &DataDir,
        engine: &Engine,
        image: watch::Receiver<Arc<Image>>,
        cluster: Cluster,
        listeners: Listeners,
        tasks: &Supervisor,
    ) -> Result<Arc<NodeContext>, StartError> {
        Ok(Arc::new(NodeContext {
            security: Security::new(&self.config, Arc::clone(&self.tls))
                .map_err(StartError::Security)?,
            tiering: Tiering::new(
                &self.config.backup,
                &self.memory,
                self.env.clone(),
                engine.router(),
                image.clone(),
            ),
            budgets: RequestBudgets::new(&self.config.limits, &self.memory),
            memory: self.memory,
            config: self.config.clone(),
            env: self.env.clone(),
            time: dir.time(),
            cluster_id: dir.meta().cluster_id.clone(),
            node_id: dir.meta().node_id,
            image,
            router: engine.router(),
            controller: engine.controller(),
            groups: engine.groups(),
            producer_ids: engine.producer_ids(),
            reconciliation: Arc::clone(dir.restore()),
            backup: self.backup.clone(),
            topic_restores: TopicRestores::default(),
            mirrors: MirrorReports::new(self.env.monotonic()),
            internal_topics: InternalTopics::default(),
            cluster,
            clients: Clients {
                listeners,
                api_address: self
                    .http_address
                    .filter(|_| self.config.has_http_api(dir.knows_http_api())),
                admission: Admission::new(
                    self.descriptors.connections,
                    self.descriptors.pending_logins,
                    self.descriptors.commands,
                ),
                limit: self.connection_limit,
            },
            stopping: tasks.stopping(),
            failure: self.failure.clone(),
            metrics: Arc::clone(&self.metrics),
            founding: founding::Founding::default(),
            monitoring: Arc::default(),
            queues: engine.queues(),
            schemas: Schemas::new(self.memory.schema_bytes, self.memory.schema_jobs),
            handlers: &relay::Handlers,
            disk: Disk {
                topics: dir.topics(),
                space: Arc::clone(dir.space()),
                budget: Arc::clone(dir.budget()),
                majority_losses: Arc::clone(dir.majority_losses()),
            },
        }))
    }

    /// Reports the node as ready.
    fn finish(
        self,
        node: &NodeContext,
        workers: Workers,
        dir: Arc<DataDir>,
        kafka_addrs: Vec<SocketAddr>,
        http: Option<HttpServer>,
    ) -> Running {
        let image = node.image();
        if self.health.is_applying() {
            node.monitoring.start_file.begin();
        }
        self.health.enter(Phase::Serving);
        tracing::info!(
            address = %kafka_addrs[0],
            http = http.as_ref().map(|http| http.addresses()[0].to_string()),
            cluster_id = node.cluster_id,
            topics = image.topics().count(),
            partitions = image.topics().map(|t| t.topic.partitions.len()).sum::<usize>(),
            took_ms = millis(self.env.monotonic() - self.began),
            "the broker is ready to accept connections"
        );
        Running {
            start_file: node.monitoring.start_file.clone(),
            log_levels: LogLevels::new(
                &node.config.log_levels,
                node.node_id.unsigned_abs(),
                node.image.clone(),
            ),
            kafka_addrs,
            image: node.image.clone(),
            has_http_api: self.http.has_api(),
            health: self.health,
            http,
            dir,
            failure: self.failure,
            backup: node.backup.clone(),
            workers,
        }
    }
}

/// Opens the data directory of a node without a port for others. Blocks.
fn open_alone(
    root: &Path,
    security_dir: PathBuf,
    env: &Env,
) -> Result<(DataDir, StartingNodes), StartError> {
    let dir = DataDir::open(root, env, &Owner::alone())?;
    let nodes = StartingNodes::alone(&dir, security_dir, env).map_err(StartError::Security)?;
    Ok((dir, nodes))
}
