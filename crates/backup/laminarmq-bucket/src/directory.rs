//! A directory as the store of a backup. Every error of the file system is one of its request, so a list is complete or fails.

mod privacy;
mod writing;

use crate::limits::LISTED_NAMES_MAX;
use crate::location::Location;
use crate::threads::Threads;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use laminarmq_backup::{Creation, Listed, Store, StoreError};
use privacy::Closing;
use rustix::io::Errno;
use std::fs::{self, DirEntry, File, ReadDir};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use writing::SharedDisk;

const OWNERSHIP: &str = "the user of the broker must own the directory and all files in it, and other users must be in their group";

pub(crate) struct Directory {
    root: Arc<Path>,
    disk: Option<Arc<dyn SharedDisk>>,
    /// Only a broker closes its store. A command that reads one changes nothing.
    closing: Option<Arc<Closing>>,
    threads: Threads,
}

impl Directory {
    pub(crate) fn new(root: &Path, disk: Option<Arc<dyn SharedDisk>>, threads: Threads) -> Self {
        Self {
            root: root.into(),
            closing: disk.is_some().then(Arc::default),
            disk,
            threads,
        }
    }

    /// `request` gets the root. `action` completes "cannot ... LOCATION".
    async fn run<T: Send + 'static>(
        &self,
        action: &'static str,
        request: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let root = Arc::clone(&self.root);
        let location = self.threads.location.clone();
        let closing = self.closing.clone();
        let checked = move || {
            check_root(&root, &location)?;
            if let Some(closing) = closing {
                closing.ensure(&root);
            }
            let result = request(&root);
            // Everything seems to be missing if the directory has just gone.
            check_root(&root, &location)?;
            result.map_err(|error| explain(action, &location, &error))
        };
        self.threads.run_blocking(checked).await?
    }
}

/// It is never created, because that would hide a disk that is not mounted.
fn check_root(root: &Path, location: &Location) -> Result<(), StoreError> {
    let problem = match root.metadata() {
        Ok(found) if found.is_dir() => return Ok(()),
        Ok(_) => "it is not a directory".to_owned(),
        Err(error) if needs_operator(&error) => error.to_string(),
        // A network file system may be unreachable.
        Err(error) => return Err(explain("use", location, &error)),
    };
    Err(StoreError::Permanent(format!(
        "cannot use {location}: {problem}; create or mount the directory"
    )))
}

fn needs_operator(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NotFound
            | ErrorKind::NotADirectory
            | ErrorKind::PermissionDenied
            | ErrorKind::StaleNetworkFileHandle
    )
}

fn explain(action: &str, location: &Location, error: &io::Error) -> StoreError {
    let text = format!("cannot {action} {location}: {error}");
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => StoreError::Full(format!(
            "{text}; free some space, lower backup-retention, or move the backup to a larger disk"
        )),
        ErrorKind::ReadOnlyFilesystem => StoreError::Denied(format!(
            "{text}; a broker needs a writable mount, and under systemd the directory in ReadWritePaths"
        )),
        ErrorKind::PermissionDenied if Errno::from_io_error(error) == Some(Errno::ACCESS) => {
            StoreError::Denied(format!("{text}; {OWNERSHIP}"))
        }
        // A file system without hard links fails with either.
        ErrorKind::PermissionDenied | ErrorKind::Unsupported => StoreError::Permanent(format!(
            "{text}; the file system must have hard links, and {OWNERSHIP}"
        )),
        _ => StoreError::Transient(text),
    }
}

/// `None`: the file does not exist.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn read(path: &Path, range: Range<u64>) -> io::Result<Option<Bytes>> {
    let Some(mut file) = found(File::open(path))? else {
        return Ok(None);
    };
    let length = range
        .end
        .min(file.metadata()?.len())
        .saturating_sub(range.start);
    let mut content = Vec::with_capacity(usize::try_from(length).map_err(io::Error::other)?);
    file.seek(SeekFrom::Start(range.start))?;
    file.take(length).read_to_end(&mut content)?;
    Ok(Some(content.into()))
}

/// A list in progress.
struct Entries {
    /// `None`: the folder does not exist.
    unread: Option<ReadDir>,
    after: String,
}

impl Entries {
    /// Returns the next objects, and the rest of the list. `None` at its end.
    fn next_objects(mut self) -> io::Result<Option<(Vec<Listed>, Self)>> {
        let entries = self.unread.iter_mut().flatten();
        let objects = entries.filter_map(|entry| {
            entry
                .and_then(|entry| object_after(&entry, &self.after))
                .transpose()
        });
        let objects: Vec<_> = objects.take(LISTED_NAMES_MAX).collect::<io::Result<_>>()?;
        Ok((!objects.is_empty()).then_some((objects, self)))
    }
}

/// `None`: it is no such object, or was deleted meanwhile.
fn object_after(entry: &DirEntry, after: &str) -> io::Result<Option<Listed>> {
    let name = entry.file_name().into_string().ok();
    let Some(name) = name.filter(|name| {
        name.as_str() > after && name.starts_with(|first: char| first.is_ascii_hexdigit())
    }) else {
        return Ok(None);
    };
    let file = found(entry.path().metadata())?.filter(fs::Metadata::is_file);
    Ok(file.map(|file| Listed {
        name,
        bytes: file.len(),
    }))
}

fn folders(root: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in root.read_dir()? {
        let entry = entry?;
        if !entry.file_type()?.is_file() {
            names.extend(entry.file_name().into_string());
        }
    }
    Ok(names)
}

fn delete(root: &Path, paths: &[String]) -> io::Result<()> {
    let mut folders = Vec::<PathBuf>::new();
    for path in paths.iter().map(|path| root.join(path)) {
        let folder = found(fs::remove_file(&path))?.and(path.parent());
        folders.extend(folder.map(Path::to_owned));
        folders.dedup();
    }
    for folder in folders {
        // A point must not return after a power loss that its objects do not survive.
        File::open(&folder)?.sync_all()?;
    }
    // Only the end of a check or of a history deletes an object directly in a top folder.
    for (folder, _) in paths.iter().filter_map(|path| path.rsplit_once('/')) {
        if !folder.contains('/') {
            remove_empty_folders(&root.join(folder));
        }
    }
    Ok(())
}

/// Removes the empty folders in `top`, and then `top` if nothing is left. An error leaves only empty folders.
fn remove_empty_folders(top: &Path) {
    for entry in top.read_dir().into_iter().flatten().flatten() {
        let _ = fs::remove_dir(entry.path());
    }
    let _ = fs::remove_dir(top);
}

impl Store for Directory {
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>> {
        let path = path.to_owned();
        let disk = self.disk.clone();
        self.run("write to", move |root| {
            writing::create(root, &path, &content, disk.as_deref())
        })
        .boxed()
    }

    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        let path = path.to_owned();
        self.run("read from", move |root| read(&root.join(path), range))
            .boxed()
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>> {
        let folder = folder.to_owned();
        let after = after.unwrap_or_default().to_owned();
        let opening = self.run("list", move |root| {
            let unread = found(root.join(folder).read_dir())?;
            Ok(Entries { unread, after })
        });
        let pages = move |entries| {
            stream::try_unfold(entries, move |entries: Entries| {
                self.run("list", |_| entries.next_objects())
            })
        };
        let pages = opening.map_ok(pages).try_flatten_stream();
        pages
            .map_ok(|page| stream::iter(page).map(Ok))
            .try_flatten()
            .boxed()
    }

    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>> {
        self.run("list", folders).boxed()
    }

    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>> {
        let paths = paths.to_vec();
        self.run("delete in", move |root| delete(root, &paths))
            .boxed()
    }
}
