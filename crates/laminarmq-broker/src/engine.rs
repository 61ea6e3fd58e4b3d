//! The threads of a broker below the network layer: shards, flusher, controller and group coordinator.

use crate::cluster::Cluster;
use crate::config::{BrokerConfig, HostPort};
use crate::controller::{
    Controller, ControllerError, ControllerHandle, ControllerWiring, Events, LocalPartitions,
    Opener, Request,
};
use crate::data_dir::DataDir;
use crate::env::Env;
use crate::failure::FailStop;
use crate::flusher::{FlushThreads, Flusher};
use crate::groups::{GroupService, GroupsHandle, GroupsWiring, ServiceRequest};
use crate::limits::{
    APPLIED_QUEUE_LEN, FILES_TEND_EVERY, GROUP_EVENTS_LEN, MAILBOX_LEN, SHARDS_MAX,
};
use crate::metrics::Metrics;
use crate::routing::Router;
use crate::runtime::{Removals, ShardThread, ShardWiring};
use crate::start_error::StartError;
use laminarmq::OpenFiles;
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::{CreatePolicy, Image};
use laminarmq_core::shard::Input;
use laminarmq_replica::{RaftStateFile, StateDir};
use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use tokio::runtime;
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

/// See the module documentation. Must be stopped, not dropped.
#[derive(Debug)]
pub(crate) struct Engine {
    router: Arc<Router>,
    controller: ControllerHandle,
    controller_thread: JoinHandle<()>,
    groups: GroupsHandle,
    groups_thread: JoinHandle<()>,
    shards: Vec<ShardThread>,
    flush: FlushThreads,
    flusher: Flusher,
    /// The files of all partitions.
    files: OpenFiles,
    files_thread: JoinHandle<()>,
    removals_thread: JoinHandle<()>,
    /// Stops these two threads.
    stop_files: watch::Sender<bool>,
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
        joined: Option<Joined>,
    ) -> Result<(Self, Started), StartError> {
        let journal = RaftStateFile::open(StateDir::new(dir.root()))?;
        let saved: Vec<_> = journal.groups().cloned().collect();
        let (mailboxes, receivers): (Vec<_>, Vec<_>) = (0..shard_count(config))
            .map(|_| mpsc::channel(MAILBOX_LEN))
            .unzip();
        let router = Arc::new(Router::new(mailboxes));
        let cluster = joined.as_ref().map(|joined| joined.cluster.clone());
        let flusher = Flusher::new(Arc::clone(metrics));
        let (applied_sender, applied) = mpsc::channel(APPLIED_QUEUE_LEN);
        let (events_sender, events) = mpsc::channel(GROUP_EVENTS_LEN);
        let (image_sender, image) = watch::channel(Arc::new(Image::default()));
        // An error here means that the process cannot start threads. Those already started stop with it.
        let flush = flusher
            .start(config.flush_threads, journal, &router, failure)
            .map_err(StartError::Thread)?;
        let removals = Arc::new(Removals::default());
        let mut shards = Vec::with_capacity(receivers.len());
        for (number, mailbox) in receivers.into_iter().enumerate() {
            let wiring = ShardWiring {
                number,
                mailbox,
                router: Arc::clone(&router),
                flusher: flusher.clone(),
                removals: Arc::clone(&removals),
                applied: applied_sender.clone(),
                groups: events_sender.clone(),
                failure: failure.clone(),
                cluster: cluster.clone(),
                space: Arc::clone(dir.space()),
            };
            shards.push(ShardThread::spawn(wiring).map_err(StartError::Thread)?);
        }
        // Started before the controller, because it receives the committed commands while the partitions
        // are opened.
        let wiring = GroupsWiring {
            config: config.groups.clone(),
            env: env.clone(),
            time: dir.time(),
            router: Arc::clone(&router),
            image,
            events,
            failure: failure.clone(),
        };
        let (groups, requests) = GroupService::channel();
        let service = GroupService::new(wiring, requests).run();
        let groups_thread = spawn("groups", service, failure, "the group coordinator panicked")
            .map_err(StartError::Thread)?;
        let tail_cache_bytes = config.limits.tail_cache_bytes;
        let policy = policy(config, dir, cluster.as_ref());
        let opener = Opener::new(
            Arc::clone(dir),
            env.clone(),
            policy.node,
            &policy.nodes,
            saved,
            tail_cache_bytes,
            files.clone(),
        );
        let (stop_files, stopping) = watch::channel(false);
        let removing = removals.run(failure.clone(), stopping.clone());
        let removals_thread = spawn(
            "removals",
            removing,
            failure,
            "the removal of segments panicked",
        )
        .map_err(StartError::Thread)?;
        let tend = tend_files(files.clone(), failure.clone(), stopping);
        let files_thread = spawn(
            "files",
            tend,
            failure,
            "the thread that closes files panicked",
        )
        .map_err(StartError::Thread)?;
        let wiring = ControllerWiring {
            local: LocalPartitions {
                opener,
                router: Arc::clone(&router),
                flusher: flusher.clone(),
                node: policy.node,
                replicas: Mutex::default(),
                leaders: cluster.map(|cluster| cluster.leaders),
            },
            policy,
            env: env.clone(),
            events: Events::new(applied),
            image: image_sender,
            failure: failure.clone(),
            cluster: joined.map(|Joined { cluster, clients }| (cluster, clients)),
        };
        let (controller, requests) = Controller::channel();
        let (started_sender, started) = oneshot::channel();
        let run = run_controller(wiring, requests, started_sender);
        let controller_thread = spawn("controller", run, failure, "the controller panicked")
            .map_err(StartError::Thread)?;
        let _dir = Arc::clone(dir);
        Ok((
            Self {
                router,
                controller,
                controller_thread,
                groups,
                groups_thread,
                shards,
                flush,
                flusher,
                files,
                files_thread,
                removals_thread,
                stop_files,
                _dir,
            },
            started,
        ))
    }

    pub(crate) fn router(&self) -> Arc<Router> {
        Arc::clone(&self.router)
    }

    pub(crate) fn controller(&self) -> ControllerHandle {
        self.controller.clone()
    }

    pub(crate) fn groups(&self) -> GroupsHandle {
        self.groups.clone()
    }

    pub(crate) fn flusher(&self) -> Flusher {
        self.flusher.clone()
    }

    pub(crate) fn files(&self) -> OpenFiles {
        self.files.clone()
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
        let _ = self.controller.0.blocking_send(Request::Stop);
        let _ = self.controller_thread.join();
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
        self.flush.finish();
        let _ = self.stop_files.send(true);
        let _ = self.files_thread.join();
        let _ = self.removals_thread.join();
    }
}

/// Periodically syncs and closes idle files. Full segments are synced first.
async fn tend_files(files: OpenFiles, failure: FailStop, mut stopping: watch::Receiver<bool>) {
    while timeout(FILES_TEND_EVERY, stopping.wait_for(|stop| *stop))
        .await
        .is_err()
    {
        if let Err(error) = files.tend() {
            return failure.set(&error.to_string());
        }
    }
}

/// Starts a thread that runs a single future. It has its own runtime for timers, because the runtime of the
/// process may end before the work does, as it does when the broker fails.
pub(crate) fn spawn(
    name: &str,
    work: impl Future<Output = ()> + Send + 'static,
    failure: &FailStop,
    if_it_panics: &'static str,
) -> io::Result<JoinHandle<()>> {
    let guard = failure.clone().on_panic(if_it_panics);
    let runtime = runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(move || {
        let _guard = guard;
        runtime.block_on(work);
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

fn policy(config: &BrokerConfig, dir: &DataDir, joined: Option<&Cluster>) -> CreatePolicy {
    let node = NodeId::new(dir.meta().node_id).expect("the directory is this node's");
    let cluster = config.cluster.as_ref();
    CreatePolicy {
        node,
        nodes: joined.map_or(vec![node], |it| {
            it.nodes.with(|registry| registry.founders.clone())
        }),
        registry: Default::default(),
        without_directory: Vec::new(),
        default_replication: cluster.map_or(1, |cluster| cluster.default_replication.into()),
        default_partitions: config.default_partitions,
        defaults: config.topic_defaults(),
        partitions_max: config.limits.partitions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use std::time::Duration;
    use tokio::time::timeout;

    #[test]
    fn timers_work_after_starting_runtime_has_shut_down() {
        let failure = FailStop::new();
        let (gone, is_gone) = oneshot::channel();
        let work = async move {
            let () = is_gone.await.unwrap();
            let _ = timeout(Duration::from_millis(1), pending::<()>()).await;
        };
        let runtime = runtime::Runtime::new().unwrap();
        let thread = runtime.block_on(async { spawn("work", work, &failure, "it panicked") });
        runtime.shutdown_background();
        gone.send(()).unwrap();
        thread.unwrap().join().unwrap();
        assert!(!failure.is_set());
    }
}
