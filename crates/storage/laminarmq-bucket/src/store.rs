//! The store of a backup, by the crate `object_store`.

use crate::error::{self, OpenError};
use crate::files::{self, SharedDisk};
use crate::limits::{LISTED_NAMES_MAX, REQUESTS_MAX, STEP_BYTES};
use crate::location::Location;
use crate::s3;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use laminarmq_backup::{Creation, Store, StoreError};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode};
use std::ops::Range;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinSet, spawn_blocking};

type Listed = BoxStream<'static, Result<ObjectMeta, Error>>;

pub(crate) struct Objects {
    client: Arc<dyn ObjectStore>,
    location: Location,
    prefix: Path,
    disk: Option<Arc<dyn SharedDisk>>,
    /// Its own, so that a store that hangs delays neither clients nor a shutdown. Set until the drop.
    runtime: Option<Runtime>,
}

impl Objects {
    pub(crate) fn open(
        location: &Location,
        disk: Option<Arc<dyn SharedDisk>>,
    ) -> Result<Self, OpenError> {
        let (client, prefix): (Arc<dyn ObjectStore>, _) = match location {
            Location::S3 { bucket, prefix } => (
                Arc::new(s3::client(bucket, &s3::variables())?),
                Path::parse(prefix),
            ),
            Location::Directory(path) => (
                Arc::new(LocalFileSystem::new().with_fsync(true)),
                Path::from_absolute_path(path),
            ),
        };
        let prefix = prefix.map_err(|error| OpenError::Other(error.to_string()))?;
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(REQUESTS_MAX)
            .thread_name("bucket")
            .enable_time()
            .build();
        Ok(Self {
            client,
            location: location.clone(),
            prefix,
            disk,
            runtime: Some(runtime.map_err(|error| OpenError::Other(error.to_string()))?),
        })
    }

    fn path(&self, relative: &str) -> Path {
        relative.split('/').fold(self.prefix.clone(), Path::join)
    }

    /// The request ends if the result is dropped. `action` completes "cannot ... LOCATION".
    async fn run<T: Send + 'static>(
        &self,
        action: &'static str,
        request: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, StoreError> {
        let location = self.location.clone();
        let explained = async move {
            check_directory(&location)?;
            request
                .await
                .map_err(|error| error::explain(action, &location, &error))
        };
        let mut task = JoinSet::new();
        task.spawn_on(
            explained,
            self.runtime.as_ref().expect("not dropped").handle(),
        );
        let ended = task.join_next().await.expect("it has a task");
        ended.map_err(|error| {
            StoreError::Permanent(format!("cannot {action} {}: {error}", self.location))
        })?
    }
}

impl Drop for Objects {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// It is never created, because that would hide a disk that is not mounted.
fn check_directory(location: &Location) -> Result<(), StoreError> {
    let Location::Directory(path) = location else {
        return Ok(());
    };
    let problem = match path.metadata() {
        Ok(found) if found.is_dir() => return Ok(()),
        Ok(_) => "it is not a directory".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(StoreError::Permanent(format!(
        "cannot use {location}: {problem}; create or mount the directory"
    )))
}

async fn create_file(
    client: Arc<dyn ObjectStore>,
    path: Path,
    content: Bytes,
    disk: Option<Arc<dyn SharedDisk>>,
) -> Result<Creation, Error> {
    let file = LocalFileSystem::new().path_to_filesystem(&path)?;
    let Some(disk) =
        disk.filter(|it| content.len() > STEP_BYTES && files::needs_steps(&**it, &file))
    else {
        let creation = create(client, path, content).await?;
        files::evict_from_page_cache(&file);
        return Ok(creation);
    };
    let written = spawn_blocking(move || files::create_in_steps(&*disk, &file, &content)).await;
    written
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| Error::Generic {
            store: "directory",
            source: error.into(),
        })
}

async fn create(
    client: Arc<dyn ObjectStore>,
    path: Path,
    content: Bytes,
) -> Result<Creation, Error> {
    match client
        .put_opts(&path, content.into(), PutMode::Create.into())
        .await
    {
        Ok(_) => Ok(Creation::Created),
        Err(error) if exists_already(&error) => Ok(Creation::Exists),
        Err(error) => Err(error),
    }
}

fn is_missing_object(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. })
        && error::code(&error::reason(error)) != Some("NoSuchBucket")
}

/// The status 409 has the same variant, but means that another write is in progress, which may fail.
fn exists_already(error: &Error) -> bool {
    matches!(error, Error::AlreadyExists { .. }) && !error::reason(error).contains("409 Conflict")
}

async fn read(
    client: Arc<dyn ObjectStore>,
    path: Path,
    range: Range<u64>,
) -> Result<Option<Bytes>, Error> {
    match client.get_range(&path, range).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if is_missing_object(&error) => Ok(None),
        // The object ends before the range. No variant says that.
        Err(error)
            if ["416 Range", "object was only"]
                .iter()
                .any(|it| error::reason(&error).contains(it)) =>
        {
            Ok(Some(Bytes::new()))
        }
        Err(error) => Err(error),
    }
}

/// Returns the next names, and the rest of the list. `None` at its end.
async fn next_names(mut listed: Listed) -> Result<Option<(Vec<String>, Listed)>, Error> {
    let objects: Vec<_> = listed.by_ref().take(LISTED_NAMES_MAX).try_collect().await?;
    let names = Vec::from_iter(
        objects
            .iter()
            .filter_map(|it| Some(it.location.filename()?.to_owned())),
    );
    Ok((!objects.is_empty()).then_some((names, listed)))
}

impl Store for Objects {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        let client = Arc::clone(&self.client);
        let request = match self.location {
            Location::S3 { .. } => create(client, self.path(path), content).boxed(),
            Location::Directory(_) => {
                create_file(client, self.path(path), content, self.disk.clone()).boxed()
            }
        };
        self.run("write to", request).boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        self.run(
            "read from",
            read(Arc::clone(&self.client), self.path(path), range),
        )
        .boxed()
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<String, StoreError>> {
        let folder = self.path(folder);
        let listed = match after {
            Some(name) => self
                .client
                .list_with_offset(Some(&folder), &folder.clone().join(name)),
            None => self.client.list(Some(&folder)),
        };
        let pages = stream::try_unfold(listed.fuse().boxed(), |listed| {
            self.run("list", next_names(listed))
        });
        pages
            .map_ok(|names| stream::iter(names).map(Ok))
            .try_flatten()
            .boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        let (client, prefix) = (Arc::clone(&self.client), self.prefix.clone());
        let request = async move {
            let found = client.list_with_delimiter(Some(&prefix)).await?;
            Ok(found
                .common_prefixes
                .iter()
                .filter_map(|it| Some(it.filename()?.to_owned()))
                .collect())
        };
        self.run("list", request).boxed()
    }

    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        let paths = Vec::from_iter(paths.iter().map(|it| Ok(self.path(it))));
        let mut results = self.client.delete_stream(stream::iter(paths).boxed());
        let request = async move {
            while let Some(result) = results.next().await {
                match result {
                    Err(error) if !is_missing_object(&error) => return Err(error),
                    _ => {}
                }
            }
            Ok(())
        };
        self.run("delete in", request).boxed()
    }
}
