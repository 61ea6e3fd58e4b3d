//! A bucket of S3 as the store of a backup, by the crate `object_store`.

mod client;
mod credentials;
mod issuer;
mod refusal;
mod renewal;
mod silence;
mod transport;
mod xml;

use crate::error::OpenError;
use crate::limits::{DOWNLOAD_PROGRESS_BYTES_MIN, LISTED_NAMES_MAX};
use crate::threads::Threads;
use bytes::Bytes;
use client::Clients;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use laminarmq_backup::{Creation, Listed, Store, StoreError};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectMeta, ObjectStore, PutMode};
use refusal::Refusal;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

type Objects = BoxStream<'static, Result<ObjectMeta, Error>>;

pub(crate) struct S3 {
    client: AmazonS3,
    writes: Arc<Fallback>,
    deletions: Arc<Fallback>,
    prefix: Path,
    threads: Threads,
}

/// Chooses the client for one kind of request. If the store rejects one, it tries the other, and stays with that if it succeeds.
struct Fallback {
    clients: Arc<Clients>,
    prefers_basic: AtomicBool,
    /// Whether the other client may succeed after this refusal.
    is_rejection: fn(&Refusal) -> bool,
}

impl Fallback {
    fn new(clients: &Arc<Clients>, is_rejection: fn(&Refusal) -> bool) -> Arc<Self> {
        Arc::new(Self {
            clients: Arc::clone(clients),
            prefers_basic: AtomicBool::new(false),
            is_rejection,
        })
    }

    async fn send<T, F: Future<Output = Result<T, Error>>>(
        self: Arc<Self>,
        request: impl Fn(AmazonS3) -> F,
    ) -> Result<T, Error> {
        let prefers_basic = self.prefers_basic.load(Ordering::Relaxed);
        let Clients { full, basic } = &*self.clients;
        let (first, second) = if prefers_basic {
            (basic, full)
        } else {
            (full, basic)
        };
        let error = match request(first.clone()).await {
            Err(error) if (self.is_rejection)(&Refusal::of(&error)) => error,
            result => return result,
        };
        let result = match request(second.clone()).await {
            Err(other) if (self.is_rejection)(&Refusal::of(&other)) => return Err(error),
            result => result?,
        };
        self.prefers_basic.store(!prefers_basic, Ordering::Relaxed);
        Ok(result)
    }
}

impl S3 {
    pub(crate) fn open(bucket: &str, prefix: &str, threads: Threads) -> Result<Self, OpenError> {
        let clients = Arc::new(client::clients(bucket, &client::variables())?);
        Ok(Self {
            client: clients.full.clone(),
            writes: Fallback::new(&clients, Refusal::may_lack_feature),
            // Some stores deny only the deletion of many objects at once.
            deletions: Fallback::new(&clients, |refusal| {
                refusal.may_lack_feature() || refusal.code() == Some("AccessDenied")
            }),
            prefix: Path::parse(prefix).map_err(|error| OpenError::Other(error.to_string()))?,
            threads,
        })
    }

    fn path(&self, relative: &str) -> Path {
        relative.split('/').fold(self.prefix.clone(), Path::join)
    }

    /// `action` completes "cannot ... LOCATION".
    async fn run<T: Send + 'static>(
        &self,
        action: &'static str,
        request: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, StoreError> {
        let result = self.threads.run(request).await?;
        result.map_err(|error| Refusal::of(&error).explain(action, &self.threads.location))
    }
}

async fn create(client: AmazonS3, path: Path, content: Bytes) -> Result<Creation, Error> {
    match client
        .put_opts(&path, content.into(), PutMode::Create.into())
        .await
    {
        Ok(_) => Ok(Creation::Created),
        // The status 409 has the same variant, but means that another write is in progress, which may fail.
        Err(error @ Error::AlreadyExists { .. })
            if !Refusal::of(&error).has_status("409 Conflict") =>
        {
            Ok(Creation::Exists)
        }
        Err(error) => Err(error),
    }
}

/// The status 404 alone may be that of a missing bucket, or of a proxy.
fn is_missing_object(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. }) && Refusal::of(error).code() == Some("NoSuchKey")
}

async fn read(client: AmazonS3, path: Path, range: Range<u64>) -> Result<Option<Bytes>, Error> {
    match download(&client, &path, range).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if is_missing_object(&error) => Ok(None),
        // The object ends before the range.
        Err(error) if Refusal::of(&error).has_status("416 Range") => Ok(Some(Bytes::new())),
        Err(error) => Err(error),
    }
}

/// Continues after the received bytes if the connection breaks. That is safe, because objects never change.
async fn download(client: &AmazonS3, path: &Path, mut range: Range<u64>) -> Result<Bytes, Error> {
    let mut parts = Vec::new();
    loop {
        let options = GetOptions::new().with_range(Some(range.clone()));
        let response = client.get_opts(path, options).await?;
        // The object may end before the requested range does.
        range.end = response.range.end;
        let mut body = response.into_stream();
        let mut received_bytes = 0;
        let error = loop {
            match body.try_next().await {
                Ok(Some(part)) => {
                    received_bytes += part.len();
                    parts.push(part);
                }
                Ok(None) => return Ok(joined(&parts)),
                Err(error) => break error,
            }
        };
        if received_bytes < DOWNLOAD_PROGRESS_BYTES_MIN {
            return Err(error);
        }
        range.start += received_bytes as u64;
        if range.is_empty() {
            return Ok(joined(&parts));
        }
    }
}

/// A single part is not copied.
fn joined(parts: &[Bytes]) -> Bytes {
    match parts {
        [whole] => whole.clone(),
        _ => parts.concat().into(),
    }
}

async fn delete(client: AmazonS3, paths: Vec<Path>) -> Result<(), Error> {
    let mut results = client.delete_stream(stream::iter(paths).map(Ok).boxed());
    while let Some(result) = results.next().await {
        match result {
            Err(error) if !is_missing_object(&error) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the next objects, and the rest of the list. `None` at its end.
async fn next_objects(mut objects: Objects) -> Result<Option<(Vec<ObjectMeta>, Objects)>, Error> {
    let next: Vec<_> = objects
        .by_ref()
        .take(LISTED_NAMES_MAX)
        .try_collect()
        .await?;
    Ok((!next.is_empty()).then_some((next, objects)))
}

/// `None`: the store has listed something outside of the folder.
fn name_in(folder: &Path, path: &Path) -> Option<String> {
    Some(path.prefix_match(folder)?.next()?.as_ref().to_owned())
}

impl Store for S3 {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        let path = self.path(path);
        let request = Arc::clone(&self.writes)
            .send(move |client| create(client, path.clone(), content.clone()));
        self.run("write to", request).boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        self.run(
            "read from",
            read(self.client.clone(), self.path(path), range),
        )
        .boxed()
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        let folder = self.path(folder);
        let objects = match after {
            Some(name) => self
                .client
                .list_with_offset(Some(&folder), &folder.clone().join(name)),
            None => self.client.list(Some(&folder)),
        };
        let pages = stream::try_unfold(objects.fuse().boxed(), |objects| {
            self.run("list", next_objects(objects))
        });
        let listed = move |page: Vec<ObjectMeta>| {
            let objects = page.iter().filter_map(|object| {
                let name = name_in(&folder, &object.location)?;
                Some(Ok(Listed {
                    name,
                    bytes: object.size,
                }))
            });
            stream::iter(Vec::from_iter(objects))
        };
        pages.map_ok(listed).try_flatten().boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        let client = self.client.clone();
        let prefix = self.prefix.clone();
        let request = async move {
            let folders = client
                .list_with_delimiter(Some(&prefix))
                .await?
                .common_prefixes;
            Ok(folders
                .iter()
                .filter_map(|folder| name_in(&prefix, folder))
                .collect())
        };
        self.run("list", request).boxed()
    }

    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        let paths = Vec::from_iter(paths.iter().map(|path| self.path(path)));
        let request = Arc::clone(&self.deletions).send(move |client| delete(client, paths.clone()));
        self.run("delete in", request).boxed()
    }
}
