//! A store of objects. Requests and responses are lost, and requests take effect late or twice, also after their sender has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::BoxStream;
use laminarmq_backup::{Creation, Listed, Store, StoreError};
use tokio::sync::oneshot::Sender;

use super::BackupEvent;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::lock;
use crate::nodes::world::World;

const USUAL_MILLIS: u64 = 10;
const SLOW_MILLIS: u64 = 800;
const LATE_MILLIS: u64 = 3_000;

type Objects = Arc<Mutex<BTreeMap<String, Bytes>>>;

pub(crate) struct ObjectStore {
    objects: Objects,
    faults_per_mille: u64,
    pub(super) down_until: Time,
    /// Objects that the store has lost, each with the time at which an operator puts it back. Only the agents miss them, so the checks
    /// still demand every record.
    pub(crate) lost_until: BTreeMap<String, Time>,
}

#[derive(Clone)]
pub(super) enum Operation {
    Create(String, Bytes),
    Read(String),
    /// The objects and folders directly below a prefix.
    List(String),
    Delete(Vec<String>),
}

/// What the store had before the operation.
pub(super) enum Response {
    Absent,
    Found(Bytes),
    /// With their sizes.
    Names(BTreeMap<String, u64>),
    Deleted,
}

pub(in crate::nodes) struct StoreRequest {
    operation: Operation,
    /// `None`: the sender has given up.
    reply: Option<Sender<Response>>,
}

/// Access without time and faults, for a restore and for keeping a point. It notes what is read.
pub(crate) struct DirectStore {
    objects: Objects,
    pub(crate) paths_read: Mutex<BTreeSet<String>>,
}

pub(super) fn slice(object: &Bytes, range: Range<u64>) -> Bytes {
    let clamp = |position| {
        usize::try_from(position)
            .unwrap_or(usize::MAX)
            .min(object.len())
    };
    object.slice(clamp(range.start)..clamp(range.end))
}

impl DirectStore {
    /// The same objects, with notes of its own.
    pub(crate) fn another(&self) -> Arc<Self> {
        Arc::new(Self {
            objects: Arc::clone(&self.objects),
            paths_read: Mutex::default(),
        })
    }
}

impl ObjectStore {
    pub(super) fn new(faults_per_mille: u64) -> Self {
        Self {
            objects: Objects::default(),
            faults_per_mille,
            down_until: Time::default(),
            lost_until: BTreeMap::new(),
        }
    }

    pub(crate) fn direct(&self) -> Arc<DirectStore> {
        Arc::new(DirectStore {
            objects: Arc::clone(&self.objects),
            paths_read: Mutex::default(),
        })
    }

    fn read(&self, path: &str) -> Response {
        lock(&self.objects)
            .get(path)
            .cloned()
            .map_or(Response::Absent, Response::Found)
    }

    fn is_lost(&self, path: &str) -> bool {
        self.lost_until.contains_key(path)
    }

    fn list(&self, prefix: &str) -> Response {
        let objects = lock(&self.objects);
        let below = objects
            .range(prefix.to_owned()..)
            .filter(|(path, _)| !self.is_lost(path))
            .map_while(|(path, object)| {
                Some((
                    path.strip_prefix(prefix)?.split('/').next()?.to_owned(),
                    object.len() as u64,
                ))
            });
        Response::Names(below.collect())
    }
}

impl World {
    pub(super) fn send_to_store(&mut self, operation: Operation, reply: Sender<Response>) {
        let (now, store) = (self.clock.now(), &self.backups().store);
        let per_mille = store.faults_per_mille;
        if now < store.down_until || self.is_in_long_outage() {
            return;
        }
        if self.is_calm() || !self.random.per_mille(per_mille) {
            return self.arrive_within(USUAL_MILLIS, operation, Some(reply));
        }
        match self.random.below(5) {
            0 => self.counts.store_requests_lost += 1,
            1 => {
                self.counts.store_responses_lost += 1;
                self.arrive_within(1, operation, None);
            }
            2 => {
                self.counts.store_requests_late += 1;
                self.arrive_within(LATE_MILLIS, operation, None);
            }
            3 => {
                self.counts.store_requests_repeated += 1;
                self.arrive_within(LATE_MILLIS, operation.clone(), None);
                self.arrive_within(USUAL_MILLIS, operation, Some(reply));
            }
            _ => self.arrive_within(SLOW_MILLIS, operation, Some(reply)),
        }
    }

    fn arrive_within(
        &mut self,
        millis: u64,
        operation: Operation,
        reply: Option<Sender<Response>>,
    ) {
        self.within(
            millis,
            BackupEvent::Store(StoreRequest { operation, reply }).into(),
        );
    }

    pub(super) fn serve_store_request(
        &mut self,
        StoreRequest { operation, reply }: StoreRequest,
    ) -> Result<(), Broken> {
        let now = self.clock.now();
        self.backups()
            .store
            .lost_until
            .retain(|_, until| now < *until);
        let response = match operation {
            // No request is in flight for as long as a real retention.
            Operation::Create(path, _)
                if reply.is_none() && self.backups().points.has_expired(&path) =>
            {
                return Ok(());
            }
            Operation::Create(path, content) => self.create_object(&path, content)?,
            Operation::Read(path) if self.backups().store.is_lost(&path) => Response::Absent,
            Operation::Read(path) => self.backups().store.read(&path),
            Operation::List(prefix) => self.backups().store.list(&prefix),
            Operation::Delete(paths) => {
                paths.iter().try_for_each(|path| self.delete_object(path))?;
                Response::Deleted
            }
        };
        if let Some(reply) = reply {
            // Its sender may have ended.
            let _ = reply.send(response);
        }
        Ok(())
    }

    fn create_object(&mut self, path: &str, content: Bytes) -> Result<Response, Broken> {
        let before = self.backups().store.read(path);
        if matches!(before, Response::Absent) {
            self.note(format_args!("the store creates {path}"));
            lock(&self.backups().store.objects).insert(path.to_owned(), content);
            self.check_creation(path)
                .map_err(|failure| format!("{path}: {failure}"))?;
        }
        Ok(before)
    }

    fn delete_object(&mut self, path: &str) -> Result<(), Broken> {
        if lock(&self.backups().store.objects).remove(path).is_none() {
            return Ok(());
        }
        self.note(format_args!("the store deletes {path}"));
        self.check_deletion(path)
    }
}

impl Store for DirectStore {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        let before = lock(&self.objects).insert(path.to_owned(), content);
        assert!(
            before.is_none(),
            "a point is kept once, and a restore marks its tiers once"
        );
        ready(Ok(Creation::Created)).boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        lock(&self.paths_read).insert(path.to_owned());
        ready(Ok(lock(&self.objects).get(path).map(|it| slice(it, range)))).boxed()
    }

    fn list(&self, _: &str, _: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        unreachable!("a point names all that it needs")
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        unreachable!("a point names all that it needs")
    }

    fn delete<'a>(&'a self, _: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        unreachable!("a restore deletes nothing")
    }
}
