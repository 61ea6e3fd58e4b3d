//! The node and the store as an agent sees them. A call leaves a request, and waits for its reply. A dropped reply is a lost one.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, ready, select};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryFutureExt};
use laminarmq::Record;
use laminarmq_backup::{
    AttachedFiles, AttachmentError, Creation, FreeSpace, Host, Layout, Listed, StableBatches,
    Store, StoreError,
};
use laminarmq_coordinator::transactions::Decisions;
use laminarmq_metadata::Topic;
use laminarmq_replica::{FetchPlan, FetchQuery, GroupId, Isolation, Offset};
use laminarmq_shard::backup::BackupInput;
use laminarmq_shard::{Input, Read, ReadFrom};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{
    BackupClaims, BackupCommand, Export, Exported, ShardAnswer, ShardRequest,
};
use laminarmq_types::ids::NodeId;
use laminarmq_types::time::Now;
use laminarmq_types::transactions::SavedDecisions;
use tokio::sync::oneshot::{self, Sender};

use super::store::{Operation, Response, slice};
use crate::clock::Time;
use crate::disk::{Disk, lock};
use crate::nodes::controller::settings_of;
use crate::nodes::engine::{ReadCall, Simulated};
use crate::nodes::world::START_MS;
use crate::random::Random;
use crate::trace::Hash;

const COMMIT_WAIT_MAX: Duration = Duration::from_secs(1);
/// The size of its disk as an agent sees it. The free part follows from the faults, not from the files.
const DISK_BYTES: u64 = 100_000;

pub(super) enum HostRequest {
    Sleep(Duration, Sender<()>),
    Call(NodeId, Bytes, Sender<Bytes>),
    /// The response to a call of that node.
    Respond(NodeId, Bytes, Sender<Bytes>),
    Commit(BackupCommand, Sender<()>),
    Shard(BackupInput<Disk>),
    ReadStable(StableRead),
    Store(Operation, Sender<Response>),
}

pub(in crate::nodes) struct StableRead {
    pub(crate) group: GroupId,
    pub(crate) query: FetchQuery,
    reply: Sender<Result<FetchPlan<Disk>, ShardError>>,
}

impl StableRead {
    pub(super) fn fail_as_corrupt(self) {
        let error = ShardError::Unreadable("a checksum differs".to_owned());
        // The task may have ended.
        let _ = self.reply.send(Err(error));
    }

    pub(super) fn into_input(self) -> Input<Simulated> {
        let read = Read {
            group: self.group,
            query: self.query,
            epoch: None,
            from: ReadFrom::LeaderLog,
        };
        Input::Read {
            reads: vec![read],
            reply: ReadCall::Agent(self.reply),
        }
    }
}

/// The state of the node when its tasks are polled.
#[derive(Default)]
pub(super) struct View {
    pub(super) now: Time,
    pub(super) leader: Option<NodeId>,
    pub(super) peers: Vec<NodeId>,
    pub(super) topics: Vec<Arc<Topic>>,
    pub(super) claims: BackupClaims,
    pub(super) is_short_of_space: bool,
    /// Whether it needs the space of tiered records.
    pub(super) is_crowded: bool,
    /// Set on copies of the data directories, whose retention would delete objects of the original cluster.
    pub(super) suspends_expiry: bool,
}

pub(super) struct SimulatedHost {
    pub(super) id: NodeId,
    pub(super) random: Mutex<Random>,
    pub(super) view: Mutex<View>,
    pub(super) requests: Mutex<Vec<HostRequest>>,
}

impl SimulatedHost {
    fn request<T: Send + 'static>(
        &self,
        request: impl FnOnce(Sender<T>) -> HostRequest,
    ) -> BoxFuture<'static, Option<T>> {
        let (reply, response) = oneshot::channel();
        lock(&self.requests).push(request(reply));
        response.map(Result::ok).boxed()
    }

    fn pick<T: Copy>(&self, from: &[T]) -> T {
        lock(&self.random).pick(from)
    }

    fn pause(&self, millis: &[u64]) -> BoxFuture<'_, ()> {
        self.sleep(Duration::from_millis(self.pick(millis)))
    }

    async fn ask_store(&self, operation: Operation) -> Result<Response, StoreError> {
        let response = self
            .request(|reply| HostRequest::Store(operation, reply))
            .await;
        if response.is_none() {
            self.pause(&[1, 20, 200]).await;
        }
        response.ok_or_else(|| StoreError::Transient("the store does not respond".to_owned()))
    }

    /// A list is no snapshot: each half of it is of another time, and in a random order.
    async fn names_below(&self, prefix: String) -> Result<Vec<Listed>, StoreError> {
        let salt = self.random().to_le_bytes();
        let rank = |object: &Listed| Hash::of(&[&salt, object.name.as_bytes()]);
        let mut all = Vec::new();
        for half in 0..2 {
            let Response::Names(names) = self.ask_store(Operation::List(prefix.clone())).await?
            else {
                unreachable!("the response does not match the request");
            };
            let objects = names
                .into_iter()
                .map(|(name, bytes)| Listed { name, bytes });
            all.extend(objects.filter(|object| rank(object) % 2 == half));
        }
        all.sort_by_cached_key(rank);
        Ok(all)
    }
}

impl Host for SimulatedHost {
    fn id(&self) -> NodeId {
        self.id
    }

    /// These clocks are right, so that the time of a point says what it must have.
    fn now(&self) -> Now {
        let now = lock(&self.view).now;
        let wall_ms = START_MS + now.millis().cast_signed();
        Now {
            mono: Duration::from_micros(now.0),
            wall_ms,
            expiry_ms: wall_ms,
        }
    }

    fn random(&self) -> u64 {
        lock(&self.random).next()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        self.request(|reply| HostRequest::Sleep(time, reply))
            .map(drop)
            .boxed()
    }

    fn metadata_leader(&self) -> Option<NodeId> {
        lock(&self.view).leader
    }

    fn peers(&self) -> Vec<NodeId> {
        lock(&self.view).peers.clone()
    }

    fn call(&self, node: NodeId, request: Bytes) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            let response = self
                .request(|reply| HostRequest::Call(node, request, reply))
                .await;
            if response.is_none() {
                // The connection is reset, or stays silent.
                self.pause(&[1, 1, 300, 10_000]).await;
            }
            response
        })
    }

    fn commit(&self, command: BackupCommand) -> BoxFuture<'_, Result<(), ShardError>> {
        Box::pin(async move {
            let applied = self.request(|reply| HostRequest::Commit(command, reply));
            match select(applied, self.sleep(COMMIT_WAIT_MAX)).await {
                Either::Left((Some(()), _)) => Ok(()),
                _ => Err(ShardError::Unconfirmed),
            }
        })
    }

    fn layout(&self) -> Layout {
        let mut layout = Layout::default();
        let view = lock(&self.view);
        for topic in &view.topics {
            let mut settings = settings_of(topic);
            settings.is_expiry_suspended |= view.suspends_expiry;
            layout.add(topic.layout(&settings));
        }
        layout
    }

    fn claims(&self) -> BackupClaims {
        lock(&self.view).claims.clone()
    }

    fn attachments(&self) -> BoxFuture<'_, Result<AttachedFiles, AttachmentError>> {
        ready(Ok(AttachedFiles::new())).boxed()
    }

    fn ask_shards(&self, request: Arc<ShardRequest>) -> BoxFuture<'_, Vec<ShardAnswer>> {
        let answer = self.request(|reply| {
            HostRequest::Shard(BackupInput::Ask(
                request,
                Box::new(|it| drop(reply.send(it))),
            ))
        });
        answer.map(Vec::from_iter).boxed()
    }

    fn export(&self, export: Export) -> BoxFuture<'_, Result<Exported<Vec<Record>>, ShardError>> {
        Box::pin(async move {
            let planning = self.request(|reply| {
                HostRequest::Shard(BackupInput::Export(
                    export,
                    Box::new(|it| drop(reply.send(it))),
                ))
            });
            let planned = planning.await.ok_or(ShardError::Closing)?;
            let Exported {
                entries,
                prev_term,
                rewrites,
            } = planned?;
            self.pause(&[0, 1, 2, 20]).await;
            let mut entries = entries
                .read()
                .map_err(|error| ShardError::Unreadable(error.to_string()))?;
            // No log of a run reaches the limits of one read.
            entries.truncate(self.pick(&[10, 50, usize::MAX]));
            Ok(Exported {
                entries,
                prev_term,
                rewrites,
            })
        })
    }

    fn read_stable(
        &self,
        group: GroupId,
        offset: Offset,
        max_bytes: u64,
    ) -> BoxFuture<'_, Result<StableBatches, ShardError>> {
        Box::pin(async move {
            let query = FetchQuery {
                offset,
                // No log of a run reaches the limit of one read.
                max_bytes: max_bytes.min(self.pick(&[300, 2_000, u64::MAX])),
                at_least_one: true,
                isolation: Isolation::ReadCommitted,
            };
            let planning = self.request(|reply| {
                HostRequest::ReadStable(StableRead {
                    group,
                    query,
                    reply,
                })
            });
            let plan = planning.await.ok_or(ShardError::Closing)??;
            self.pause(&[0, 1, 2, 20]).await;
            Ok(StableBatches::read(plan)?)
        })
    }

    fn new_decisions(&self) -> Box<dyn SavedDecisions> {
        Box::new(Decisions::default())
    }

    fn free_space(&self) -> FreeSpace {
        let view = lock(&self.view);
        let free = if view.is_short_of_space {
            0
        } else if view.is_crowded {
            DISK_BYTES / 4
        } else {
            DISK_BYTES
        };
        FreeSpace {
            free,
            total: DISK_BYTES,
            evictions_max: if view.is_short_of_space {
                2
            } else {
                usize::MAX
            },
        }
    }

    fn is_short_of_space(&self) -> bool {
        lock(&self.view).is_short_of_space
    }

    /// No run lasts until the holds end.
    fn saved_hold_start(&self) -> Option<i64> {
        None
    }

    fn save_hold_start(&self, _: i64) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }
}

impl Store for SimulatedHost {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        Box::pin(async move {
            match self
                .ask_store(Operation::Create(path.to_owned(), content))
                .await?
            {
                Response::Absent => Ok(Creation::Created),
                _ => Ok(Creation::Exists),
            }
        })
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        Box::pin(async move {
            match self.ask_store(Operation::Read(path.to_owned())).await? {
                Response::Found(object) => Ok(Some(slice(&object, range))),
                _ => Ok(None),
            }
        })
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        let after = after.unwrap_or_default().to_owned();
        let names = self.names_below(format!("{folder}/"));
        // Some stores include the name after which the list should begin.
        names
            .map_ok(move |all| {
                stream::iter(
                    all.into_iter()
                        .filter(move |object| object.name >= after)
                        .map(Ok),
                )
            })
            .try_flatten_stream()
            .boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        let names = |folders: Vec<Listed>| folders.into_iter().map(|folder| folder.name).collect();
        self.names_below(String::new()).map_ok(names).boxed()
    }

    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            // It may end after any part.
            for some in paths.rchunks(self.pick(&[8, 1_000])) {
                self.ask_store(Operation::Delete(some.to_vec())).await?;
            }
            Ok(())
        })
    }
}
