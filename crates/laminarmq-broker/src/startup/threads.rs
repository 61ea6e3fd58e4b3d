//! The threads of a broker below the network layer: shards, flusher, controller and group coordinator.

use crate::startup::error::StartError;
use laminarmq::{OpenFiles, WriteBehind};
use laminarmq_broker_engine::controller::{
    Controller, ControllerError, ControllerHandle, ControllerWiring, Events, LocalPartitions,
    Opener, ProducerIds, Request,
};
use laminarmq_broker_engine::coordinators::{
    CoordinatorService, CoordinatorWiring, GroupsHandle, ServiceRequest,
};
use laminarmq_broker_engine::errands::{Errand, Errands};
use laminarmq_broker_engine::flusher::{FlushThreads, Flusher, NodeJournal};
use laminarmq_broker_engine::shards::{DiskJobs, ShardThread, ShardWiring};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::failure::{BrokerFailure, FailStop};
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::base::supervisor::{Work, spawn_thread};
use laminarmq_broker_node::cluster::Cluster;
use laminarmq_broker_node::config::{BrokerConfig, HostPort, Memory};
use laminarmq_broker_node::disk::data_dir::{DataDir, FileWatch, JournalDir};
use laminarmq_broker_node::limits::{
    APPLIED_QUEUE_LEN, FILES_TEND_EVERY, GROUP_EVENTS_LEN, MAILBOX_LEN, SHARDS_MAX, journal,
};
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_broker_services::queues::Queues;
use laminarmq_metadata::host::LogEvent;
use laminarmq_metadata::{CreatePolicy, Image, MetadataState};
use laminarmq_replica::{RaftStateFile, StateDir};
use laminarmq_shard::Input;
use laminarmq_shard::queues::QueueBudget;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::registry::Registry;
use std::io;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

/// Receives the metadata once the controller has started, or the error of its start.
pub(crate) type Started = oneshot::Receiver<Result<watch::Receiver<Arc<Image>>, ControllerError>>;

/// The identity of a node in its cluster.
pub(crate) struct Joined {
    pub(crate) cluster: Cluster,
    /// The address for clients of this node.
    pub(crate) clients: HostPort,
}

/// The running threads. Must be stopped, not dropped.
#[derive(Debug)]
pub(crate) struct Engine {
    controller: ControllerHandle,
    controller_thread: JoinHandle<()>,
    groups: GroupsHandle,
    groups_thread: JoinHandle<()>,
    producer_ids: Arc<ProducerIds>,
    storage: Storage,
    /// Keeps the data directory locked until all threads have stopped.
    _dir: Arc<DataDir>,
}

impl Engine {
    /// Starts all threads. The controller opens the metadata and the partitions; the receiver reports when
    /// it is done.
    pub(crate) fn start(
        config: &BrokerConfig,
        env: &Env,
        dir: &Arc<DataDir>,
        failure: &FailStop,
        metrics: &Arc<Metrics>,
        files: OpenFiles,
        Joined { cluster, clients }: Joined,
    ) -> Result<(Self, Started), StartError> {
        let shared = SharedFiles::open(config, env, dir, &files)?;

        let policy = policy(config, &cluster);
        let saved = shared.states.groups().cloned().collect();
        let opener = Opener::new(
            Arc::clone(dir),
            env.clone(),
            policy.node,
            cluster.nodes.with(Registry::clone),
            saved,
            files.clone(),
            shared.write_behind.clone(),
        );
        // An error below means that the process cannot start threads. Those already started stop with it.
        let storage = Storage::start(config, dir, shared, failure, metrics, files, &cluster);
        let (storage, applied, events) = storage.map_err(StartError::Thread)?;
        let (image_sender, image) = watch::channel(first_image(&policy));
        let producer_ids = Arc::default();
        // Started before the controller, because it receives the committed commands while the partitions
        // are opened.
        let wiring = CoordinatorWiring {
            config: config.groups.clone(),
            producer_ids: Arc::clone(&producer_ids),
            errands: storage.errands.clone(),
            env: env.clone(),
            time: dir.time(),
            router: Arc::clone(&storage.router),
            image,
            events,
            failure: failure.clone(),
            metrics: Arc::clone(metrics),
        };
        let (groups, requests) = CoordinatorService::channel();
        let service = CoordinatorService::new(wiring, requests).run();
        let groups_thread = spawn_thread("groups", failure, service).map_err(StartError::Thread)?;
        let wiring = ControllerWiring {
            local: LocalPartitions {
                opener,
                router: Arc::clone(&storage.router),
                flusher: storage.flusher.clone(),
                node: policy.node,
                replicas: Mutex::default(),
                leaders: Arc::clone(&cluster.leaders),
            },
            policy,
            first_level: first_level(config),
            env: env.clone(),
            events: applied,
            image: image_sender,
            failure: failure.clone(),
            clients: cluster.has_port.then_some(clients),
            cluster,
        };
        let (controller, requests) = Controller::channel(&wiring.cluster);
        let (started_sender, started) = oneshot::channel();
        let run = Box::pin(run_controller(wiring, requests, started_sender));
        let engine = Self {
            controller,
            controller_thread: spawn_thread("controller", failure, run)
                .map_err(StartError::Thread)?,
            groups,
            groups_thread,
            storage,
            producer_ids,
            _dir: Arc::clone(dir),
        };
        Ok((engine, started))
    }

    pub(crate) fn queues(&self) -> Arc<Queues> {
        Arc::clone(&self.storage.queues)
    }

    pub(crate) fn router(&self) -> Arc<Router> {
        Arc::clone(&self.storage.router)
    }

    pub(crate) fn controller(&self) -> ControllerHandle {
        self.controller.clone()
    }

    pub(crate) fn groups(&self) -> GroupsHandle {
        self.groups.clone()
    }

    pub(crate) fn producer_ids(&self) -> Arc<ProducerIds> {
        Arc::clone(&self.producer_ids)
    }

    pub(crate) fn take_errands(&mut self) -> mpsc::Receiver<Errand> {
        self.storage
            .errands_to_run
            .take()
            .expect("one task runs them")
    }

    pub(crate) fn flusher(&self) -> Flusher {
        self.storage.flusher.clone()
    }

    pub(crate) fn files(&self) -> OpenFiles {
        self.storage.files.clone()
    }

    /// Completes pending work of the controller, closes all logs and joins all threads.
    pub(crate) async fn stop(self) {
        // Joining threads blocks, so it runs on the pool for blocking work.
        let _ = tokio::task::spawn_blocking(|| self.stop_now()).await;
    }

    /// Like [`Engine::stop`], but does not wait for it.
    pub(crate) fn stop_in_background(self) {
        // If no thread can be created, the process is about to exit anyway.
        let _ = std::thread::Builder::new()
            .name("stop".to_owned())
            .spawn(|| self.stop_now());
    }

    fn stop_now(self) {
        // An error of a send below means that the receiver has already stopped.
        let _ = self.groups.0.blocking_send(ServiceRequest::Stop);
        let _ = self.groups_thread.join();
        let _ = self.controller.requests.blocking_send(Request::Stop);
        let _ = self.controller_thread.join();
        self.storage.stop();
    }
}

/// The files that all replicas write to.
struct SharedFiles {
    states: RaftStateFile<StateDir>,
    journal: NodeJournal,
    write_behind: WriteBehind,
    watch: FileWatch,
}

impl SharedFiles {
    fn open(
        config: &BrokerConfig,
        env: &Env,
        dir: &Arc<DataDir>,
        logs: &OpenFiles,
    ) -> Result<Self, StartError> {
        let mut states = RaftStateFile::open(StateDir::new(dir.root()))?;
        dir.replay_journal(&mut states)?;
        dir.restore().raise_terms(&mut states, env.now_ms())?;
        let disk_bytes = dir.space().numbers().measure.total;
        let pieces_bytes = Memory::of_pieces(config);
        let limits = journal::limits(disk_bytes, config.limits.memory, pieces_bytes);
        let place = JournalDir::new(dir.root(), Arc::clone(dir.space()))
            .with_deletions(dir.removals().deletions());
        let env = env.clone();
        let journal = NodeJournal::new(place, limits, Box::new(move || env.next_u64()));
        Ok(Self {
            states,
            journal,
            write_behind: dir.space().write_behind(pieces_bytes),
            watch: FileWatch::new(Arc::clone(dir), logs.clone())?,
        })
    }
}

/// The threads that own the logs and their files.
#[derive(Debug)]
struct Storage {
    router: Arc<Router>,
    queues: Arc<Queues>,
    shards: Vec<ShardThread>,
    flush: FlushThreads,
    flusher: Flusher,
    /// The files of all partitions.
    files: OpenFiles,
    file_threads: FileThreads,
    errands: Errands,
    /// Until the task that runs them has started.
    errands_to_run: Option<mpsc::Receiver<Errand>>,
    jobs: Arc<DiskJobs>,
    job_threads: Vec<JoinHandle<()>>,
}

impl Storage {
    /// Also returns what the shards send to the controller and to the group coordinators.
    fn start(
        config: &BrokerConfig,
        dir: &DataDir,
        shared: SharedFiles,
        failure: &FailStop,
        metrics: &Arc<Metrics>,
        files: OpenFiles,
        cluster: &Cluster,
    ) -> io::Result<(Self, Events, mpsc::Receiver<LogEvent>)> {
        let (mailboxes, receivers): (Vec<_>, Vec<_>) = (0..shard_count(config))
            .map(|_| mpsc::channel(MAILBOX_LEN))
            .unzip();
        let router = Arc::new(Router::new(mailboxes));
        let flusher = Flusher::new(
            Arc::clone(&router),
            Arc::clone(dir.space()),
            Arc::clone(dir.budget()),
            (shared.write_behind, files.clone(), config.direct_writes),
            Arc::clone(metrics),
            failure.clone(),
        );
        let flush = flusher.start(config.flush_threads, shared.states, shared.journal)?;
        let (applied_sender, applied) = mpsc::channel(APPLIED_QUEUE_LEN);
        let (events_sender, events) = mpsc::channel(GROUP_EVENTS_LEN);
        let removals = Arc::clone(dir.removals());
        let jobs = DiskJobs::new();
        let (errands, errands_to_run) = Errands::channel();
        let job_threads = jobs.start(&router, failure)?;
        let queues = Arc::new(Queues::new(QueueBudget::new(Memory::of_queues(config))));
        let shard = |(number, mailbox)| {
            let wiring = ShardWiring {
                number,
                caches: Memory::caches_of_shard(config, router.shard_count()),
                queue_budget: Arc::clone(&queues.budget),
                queue_observer: queues.signals.clone(),
                router: Arc::clone(&router),
                flusher: flusher.clone(),
                removals: Arc::clone(&removals),
                jobs: Arc::clone(&jobs),
                applied: applied_sender.clone(),
                groups: events_sender.clone(),
                errands: errands.clone(),
                failure: failure.clone(),
                cluster: cluster.clone(),
                space: Arc::clone(dir.space()),
            };
            ShardThread::spawn(wiring, mailbox)
        };
        let shards = receivers
            .into_iter()
            .enumerate()
            .map(shard)
            .collect::<io::Result<_>>()?;
        let file_threads = FileThreads::start(dir, files.clone(), shared.watch, &router, failure)?;
        let storage = Self {
            router,
            shards,
            flush,
            flusher,
            files,
            file_threads,
            errands,
            errands_to_run: Some(errands_to_run),
            jobs,
            job_threads,
            queues,
        };
        Ok((storage, Events::new(applied), events))
    }

    fn stop(self) {
        self.file_threads.watch.keep_lost_files();
        let mut closing = Vec::with_capacity(self.shards.len());
        for shard in 0..self.shards.len() {
            let (reply, closed) = oneshot::channel();
            let _ = self.router.send_blocking(shard, Input::Close { reply });
            closing.push(closed);
        }
        for closed in closing {
            // The shard has already reported a failure.
            let _ = closed.blocking_recv();
        }
        for shard in self.shards {
            shard.join();
        }
        self.jobs.close();
        for thread in self.job_threads {
            let _ = thread.join();
        }
        self.flush.finish();
        self.file_threads.stop();
    }
}

/// The threads that watch, close and delete files.
#[derive(Debug)]
struct FileThreads {
    watch: FileWatch,
    threads: [JoinHandle<()>; 2],
    stop: watch::Sender<bool>,
}

impl FileThreads {
    fn start(
        dir: &DataDir,
        files: OpenFiles,
        watched: FileWatch,
        router: &Router,
        failure: &FailStop,
    ) -> io::Result<Self> {
        let (stop, stopping) = watch::channel(false);
        let removing = Box::pin(Arc::clone(dir.removals()).run(failure.clone(), stopping.clone()));
        let tending = tend_files(files, watched.clone(), router, failure, stopping);
        Ok(Self {
            watch: watched,
            threads: [
                spawn_thread("files", failure, tending)?,
                spawn_thread("removals", failure, removing)?,
            ],
            stop,
        })
    }

    fn stop(self) {
        let _ = self.stop.send(true);
        for thread in self.threads {
            let _ = thread.join();
        }
    }
}

/// Periodically looks for lost files, and syncs and closes idle ones. Full segments are synced first.
fn tend_files(
    files: OpenFiles,
    mut watched: FileWatch,
    router: &Router,
    failure: &FailStop,
    mut stopping: watch::Receiver<bool>,
) -> Work {
    let probe = router.disk.probe("syncing idle log files", None);
    let failure = failure.clone();
    Box::pin(async move {
        while timeout(FILES_TEND_EVERY, stopping.wait_for(|stop| *stop))
            .await
            .is_err()
        {
            let tend = || files.tend().err().map(|error| BrokerFailure::of(&error));
            if let Some(cause) = probe.during(|| watched.check().or_else(tend)) {
                return failure.stop(&cause);
            }
        }
    })
}

async fn run_controller(
    wiring: ControllerWiring,
    requests: mpsc::Receiver<Request>,
    started: oneshot::Sender<Result<watch::Receiver<Arc<Image>>, ControllerError>>,
) {
    match Controller::open(wiring).await {
        Ok(controller) => {
            if started.send(Ok(controller.image())).is_ok() {
                controller.run(requests).await;
            }
        }
        // The receiver is dropped only if the start was aborted.
        Err(error) => drop(started.send(Err(error))),
    }
}

fn shard_count(config: &BrokerConfig) -> usize {
    match config.shards {
        0 => std::thread::available_parallelism()
            .map_or(1, usize::from)
            .min(SHARDS_MAX),
        count => count,
    }
}

/// The feature level of a new cluster.
fn first_level(config: &BrokerConfig) -> FeatureLevel {
    match config.finalize_upgrade_delay {
        Some(_) => FeatureLevel::SUPPORTED,
        None => FeatureLevel::PREVIOUS,
    }
}

fn first_image(policy: &CreatePolicy) -> Arc<Image> {
    let mut image = Image::default();
    image.set_dynamic_configs(
        policy.inherited_configs(&MetadataState::new()),
        Arc::default(),
    );
    Arc::new(image)
}

fn policy(config: &BrokerConfig, joined: &Cluster) -> CreatePolicy {
    let cluster = config.cluster.as_ref();
    CreatePolicy {
        node: joined.me,
        nodes: joined.nodes.with(|registry| registry.founders.clone()),
        registry: Default::default(),
        without_directory: Vec::new(),
        default_replication: cluster.map_or(1, |cluster| cluster.default_replication.into()),
        default_partitions: config.default_partitions,
        defaults: config.topic_defaults(),
        default_configs: config.default_configs.by_broker_names(),
        partitions_max: config.limits.partitions,
        has_backup: config.backup.location.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Broker;

    struct PanicsOnDrop;

    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            panic!("in a step");
        }
    }

    #[tokio::test]
    async fn panic_in_a_step_on_another_thread_stops_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let config = BrokerConfig {
            data_dir: dir.path().into(),
            ..BrokerConfig::for_tests()
        };
        let running = Broker::start(config).await.unwrap();
        let router = &running.workers.engine.as_ref().unwrap().storage.router;
        let mut input = Input::Release(Box::new(PanicsOnDrop));
        while let Some(rest) = router.step_here(0, input) {
            input = rest;
            tokio::task::yield_now().await;
        }
        let reason = running.failed().await.reason;
        assert!(reason.contains("`shard-0` panicked: in a step"), "{reason}");
    }
}
