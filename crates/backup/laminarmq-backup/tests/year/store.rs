//! A store in memory that has one fault at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryFutureExt};
use laminarmq_backup::{Creation, Listed, Store, StoreError};

use crate::clock::Clock;
use crate::faults::Fault;
use crate::lock;
use crate::random::Random;

/// No timer of the agent has this length.
const WRITE_TIME: Duration = Duration::from_millis(21);

pub(crate) type Objects = Arc<Mutex<BTreeMap<String, Bytes>>>;

pub(crate) struct FaultyStore {
    clock: Arc<Clock>,
    pub(crate) objects: Objects,
    pub(crate) state: Mutex<State>,
}

pub(crate) struct State {
    random: Random,
    pub(crate) fault: Fault,
    /// Each read of this object fails, as long as it exists.
    pub(crate) rotten: Option<String>,
    /// What the checker has not seen yet.
    pub(crate) changes: Vec<Change>,
    pub(crate) requests: u64,
    pub(crate) uploaded_bytes: u64,
    /// The folders whose last lists have left out names. The next ones are complete.
    shortened_lists: BTreeSet<String>,
}

pub(crate) enum Change {
    Created(String),
    Deleted(String),
}

/// Access without time and faults, for the checker and the operator. It notes what is read.
pub(crate) struct DirectStore {
    objects: Objects,
    pub(crate) paths_read: Mutex<BTreeSet<String>>,
}

pub(crate) fn total_bytes(objects: &Objects) -> u64 {
    lock(objects)
        .values()
        .map(|object| object.len() as u64)
        .sum()
}

fn slice(object: &Bytes, range: Range<u64>) -> Bytes {
    let within = |position| {
        usize::try_from(position).map_or(object.len(), |position| object.len().min(position))
    };
    object.slice(within(range.start)..within(range.end))
}

fn list(objects: &Objects, folder: &str, after: Option<&str>) -> Vec<Listed> {
    let (objects, prefix) = (lock(objects), format!("{folder}/"));
    let listed = objects
        .range(format!("{prefix}{}", after.unwrap_or_default())..)
        .map_while(|(path, object)| {
            let name = path.strip_prefix(&prefix)?.to_owned();
            Some(Listed {
                name,
                bytes: object.len() as u64,
            })
        });
    listed.collect()
}

impl FaultyStore {
    pub(crate) fn new(clock: Arc<Clock>, random: Random) -> Self {
        let state = State {
            random,
            fault: Fault::None,
            rotten: None,
            changes: Vec::new(),
            requests: 0,
            uploaded_bytes: 0,
            shortened_lists: BTreeSet::new(),
        };
        Self {
            clock,
            objects: Objects::default(),
            state: Mutex::new(state),
        }
    }

    pub(crate) fn direct(&self) -> Arc<DirectStore> {
        Arc::new(DirectStore {
            objects: Arc::clone(&self.objects),
            paths_read: Mutex::default(),
        })
    }

    /// Counts a request, and decides whether it fails. A throttled write may also fail after its effect.
    fn admit(&self) -> Result<(), StoreError> {
        lock(&self.state).requests += 1;
        self.may_fail()
    }

    fn may_fail(&self) -> Result<(), StoreError> {
        let state = &mut *lock(&self.state);
        match state.fault {
            Fault::Outage => Err(StoreError::Transient(
                "the connection was refused".to_owned(),
            )),
            Fault::Throttling { per_mille } if state.random.per_mille(per_mille) => {
                Err(StoreError::Transient("slow down".to_owned()))
            }
            _ => Ok(()),
        }
    }

    async fn store(&self, path: &str, content: Bytes) -> Result<Creation, StoreError> {
        self.admit()?;
        let (fault, bytes) = (lock(&self.state).fault, content.len() as u64);
        let transfer = match fault {
            Fault::SlowLink { bytes_per_second } => Duration::from_secs(bytes / bytes_per_second),
            _ => Duration::ZERO,
        };
        self.clock.sleep(WRITE_TIME + transfer).await;
        if lock(&self.objects).contains_key(path) {
            return Ok(Creation::Exists);
        }
        match fault {
            Fault::Quota { bytes: quota } if total_bytes(&self.objects) + bytes > quota => {
                return Err(StoreError::Full("the quota is exceeded".to_owned()));
            }
            Fault::RefusedPoints if path.contains("/points/") => {
                return Err(StoreError::Permanent("access is denied".to_owned()));
            }
            _ => {}
        }
        lock(&self.objects).insert(path.to_owned(), content);
        let mut state = lock(&self.state);
        state.uploaded_bytes += bytes;
        state.changes.push(Change::Created(path.to_owned()));
        drop(state);
        self.may_fail().map(|()| Creation::Created)
    }

    fn odd_list(
        &self,
        folder: &str,
        after: Option<&str>,
    ) -> Result<Vec<Result<Listed, StoreError>>, StoreError> {
        self.admit()?;
        let mut state = lock(&self.state);
        if state.fault != Fault::OddLists {
            return Ok(list(&self.objects, folder, after)
                .into_iter()
                .map(Ok)
                .collect());
        }
        let mut objects = list(
            &self.objects,
            folder,
            after.filter(|_| state.random.per_mille(500)),
        );
        if !state.shortened_lists.remove(folder) && state.random.per_mille(500) {
            state.shortened_lists.insert(folder.to_owned());
            objects.retain(|_| state.random.per_mille(800));
        }
        let foreign = ["notes.txt", "+00000000001", "999999999999-"];
        objects.extend(foreign.map(|name| Listed {
            name: name.to_owned(),
            bytes: 0,
        }));
        objects.reverse();
        let mut results = Vec::from_iter(objects.into_iter().map(Ok));
        if state.random.per_mille(100) {
            results.truncate(results.len() / 2);
            results.push(Err(StoreError::Transient(
                "the list has broken off".to_owned(),
            )));
        }
        Ok(results)
    }
}

impl Store for FaultyStore {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        self.store(path, content).boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        let read = || {
            lock(&self.objects)
                .get(path)
                .map(|object| slice(object, range))
        };
        if lock(&self.state).rotten.as_deref() == Some(path)
            && lock(&self.objects).contains_key(path)
        {
            return ready(Err(StoreError::Transient("internal error".to_owned()))).boxed();
        }
        ready(self.admit().map(|()| read())).boxed()
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        ready(self.odd_list(folder, after))
            .map_ok(stream::iter)
            .try_flatten_stream()
            .boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        ready(self.admit().map(|()| Vec::new())).boxed()
    }

    /// It may end after half of the objects.
    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        let delete = || {
            self.admit()?;
            for half in paths.rchunks(paths.len().div_ceil(2).max(1)) {
                let deleted = half
                    .iter()
                    .filter(|path| lock(&self.objects).remove(*path).is_some());
                lock(&self.state)
                    .changes
                    .extend(deleted.cloned().map(Change::Deleted));
                self.may_fail()?;
            }
            Ok(())
        };
        ready(delete()).boxed()
    }
}

impl Store for DirectStore {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        lock(&self.objects).insert(path.to_owned(), content);
        ready(Ok(Creation::Created)).boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        lock(&self.paths_read).insert(path.to_owned());
        ready(Ok(lock(&self.objects)
            .get(path)
            .map(|object| slice(object, range))))
        .boxed()
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        stream::iter(list(&self.objects, folder, after))
            .map(Ok)
            .boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        let objects = lock(&self.objects);
        let folders = objects.keys().filter_map(|path| path.split('/').next());
        let folders = BTreeSet::from_iter(folders.map(str::to_owned));
        ready(Ok(Vec::from_iter(folders))).boxed()
    }

    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        lock(&self.objects).retain(|path, _| !paths.contains(path));
        ready(Ok(())).boxed()
    }
}
