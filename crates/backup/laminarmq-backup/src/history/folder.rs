//! Reads and writes the objects of a history, with their checks and encryption.

use super::expiry::ExpiryMode;
use crate::error::BackupError;
use crate::format::block::{self, Cipher};
use crate::format::names::{self, DATA, HistoryId, ObjectId};
use crate::limits::{
    DELETIONS_MAX, DOWNLOADS_MAX, LABEL_READS_PER_PROBE, OBJECT_BYTES_MAX, STORE_ATTEMPTS_MAX,
    TIER_OBJECT_BYTES_MAX, UNREADABLE_PROBES,
};
use crate::store::{Creation, Listed, Store, StoreError};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// A prefix in a store, and its key.
#[derive(Clone)]
pub struct Bucket {
    pub store: Arc<dyn Store>,
    pub cipher: Option<Arc<dyn Cipher>>,
}

/// The points of one cluster.
#[derive(Clone)]
pub struct History {
    pub id: HistoryId,
    bucket: Bucket,
}

/// A name of the backup in the folder of runs, packs and pages.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DataObject {
    Stored(ObjectId),
    /// See [`ObjectId::of_unfinished`].
    Unfinished(ObjectId),
}

impl DataObject {
    fn parse(name: &str) -> Option<Self> {
        let unfinished = || ObjectId::of_unfinished(name).map(Self::Unfinished);
        ObjectId::parse(name).map(Self::Stored).or_else(unfinished)
    }

    pub(crate) fn id(self) -> ObjectId {
        let (Self::Stored(id) | Self::Unfinished(id)) = self;
        id
    }
}

impl Bucket {
    /// That of new objects. `None`: they are not encrypted.
    pub(crate) fn key_id(&self) -> Option<[u8; block::KEY_ID_BYTES]> {
        self.cipher.as_ref().map(|cipher| cipher.key_id())
    }

    /// The same prefix with each earlier key, and at last without a key.
    pub(crate) fn with_earlier_keys(&self) -> Vec<Self> {
        let keys = self.cipher.iter().flat_map(|cipher| cipher.earlier_keys());
        let ciphers = keys.cloned().map(Some).chain([None]);
        Vec::from_iter(ciphers.map(|cipher| Self {
            store: Arc::clone(&self.store),
            cipher,
        }))
    }

    pub fn history(&self, id: HistoryId) -> History {
        History {
            id,
            bucket: self.clone(),
        }
    }

    /// Some may have no point, or another key.
    pub async fn histories(&self) -> Result<Vec<History>, BackupError> {
        let folders = with_retries(|| self.store.folders()).await?;
        let ids = BTreeSet::from_iter(folders.iter().filter_map(|name| name.parse().ok()));
        Ok(ids.into_iter().map(|id| self.history(id)).collect())
    }
}

/// Fails a list whose first name keeps returning, as from a store that ignores the token for the next page.
fn without_cycles(
    objects: BoxStream<'_, Result<Listed, StoreError>>,
) -> BoxStream<'_, Result<Listed, StoreError>> {
    /// Pages may overlap.
    const SIGHTINGS_MAX: u32 = 3;
    let mut first_name = None;
    let mut sightings = 0;
    let check = move |object: Result<Listed, StoreError>| {
        let object = object?;
        sightings +=
            u32::from(*first_name.get_or_insert_with(|| object.name.clone()) == object.name);
        if sightings > SIGHTINGS_MAX {
            let reason = "the store returns the first page of a list again and again; check that it, and any proxy, supports continuation tokens";
            return Err(StoreError::Permanent(reason.to_owned()));
        }
        Ok(object)
    };
    objects.map(check).boxed()
}

impl History {
    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// See [`block::seal_in_place`].
    pub(crate) fn seal_in_place(&self, path: &str, content: &mut [u8], position: usize) -> Vec<u8> {
        block::seal_in_place(self.bucket.cipher.as_deref(), path, content, position)
    }

    /// See [`block::seal`].
    pub(crate) fn seal(&self, path: &str, object: &mut Vec<u8>, position: usize) {
        block::seal(self.bucket.cipher.as_deref(), path, object, position);
    }

    pub(crate) fn open(
        &self,
        path: &str,
        block: Bytes,
        position: u64,
    ) -> Result<Bytes, BackupError> {
        block::open(self.bucket.cipher.as_deref(), path, block, position)
    }

    /// Creates an object of one block.
    pub(crate) async fn create(
        &self,
        path: &str,
        mut content: Vec<u8>,
    ) -> Result<Creation, BackupError> {
        self.seal(path, &mut content, 0);
        self.create_sealed(path, content.into()).await
    }

    pub(crate) async fn create_sealed(
        &self,
        path: &str,
        object: Bytes,
    ) -> Result<Creation, BackupError> {
        assert!(object.len() <= TIER_OBJECT_BYTES_MAX, "{path} is too large");
        Ok(with_retries(|| self.bucket.store.create(path, object.clone())).await?)
    }

    /// Reads the last block of an object.
    pub(crate) async fn read(&self, path: &str, position: u32) -> Result<Bytes, BackupError> {
        let block = self.read_sealed(path, position.into()..u64::MAX).await?;
        self.open(path, block, position.into())
    }

    pub(crate) async fn read_sealed(
        &self,
        path: &str,
        mut range: Range<u64>,
    ) -> Result<Bytes, BackupError> {
        range.end = range.end.min(OBJECT_BYTES_MAX as u64);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        match with_retries(|| self.bucket.store.read(path, range.clone())).await {
            Ok(found) => found.ok_or_else(|| BackupError::Missing(path.to_owned())),
            Err(cause @ StoreError::Transient(_)) if self.fails_alone(path).await => {
                let path = path.to_owned();
                Err(BackupError::Unreadable { path, cause })
            }
            Err(error) => Err(error.of_object(path).into()),
        }
    }

    /// Whether reads of an object keep failing while those of the label succeed. Each asks for one byte, so a bad link treats them alike.
    async fn fails_alone(&self, path: &str) -> bool {
        let store = &self.bucket.store;
        let label = self.id.label();
        for _ in 0..UNREADABLE_PROBES {
            for _ in 0..LABEL_READS_PER_PROBE {
                if path == label || !matches!(store.read(&label, 0..1).await, Ok(Some(_))) {
                    return false;
                }
            }
            if store.read(path, 0..1).await.is_ok() {
                return false;
            }
        }
        true
    }

    /// Those of the candidates whose objects exist. Unlike a list, a read cannot leave one out.
    pub(crate) async fn existing<T: Ord + Send>(
        &self,
        candidates: Vec<(T, String)>,
    ) -> Result<BTreeSet<T>, BackupError> {
        let mut found = BTreeSet::new();
        let mut candidates = candidates.into_iter().peekable();
        while candidates.peek().is_some() {
            let (keys, paths): (Vec<_>, Vec<_>) = candidates.by_ref().take(DELETIONS_MAX).unzip();
            let reads = Vec::from_iter(paths.iter().map(|path| self.exists(path)));
            let results: Vec<_> = stream::iter(reads)
                .buffered(DOWNLOADS_MAX)
                .try_collect()
                .await?;
            found.extend(
                keys.into_iter()
                    .zip(results)
                    .filter_map(|(key, exists)| exists.then_some(key)),
            );
        }
        Ok(found)
    }

    pub(crate) async fn exists(&self, path: &str) -> Result<bool, StoreError> {
        Ok(with_retries(|| self.bucket.store.read(path, 0..1))
            .await?
            .is_some())
    }

    /// It may also return objects of points before `first`, and those of other programs.
    pub(crate) fn objects_in(
        &self,
        folder: &str,
        first: u64,
    ) -> BoxStream<'_, Result<Listed, StoreError>> {
        let after = first.checked_sub(1).map(names::point_name);
        let path = format!("{}/{folder}", self.id);
        without_cycles(self.bucket.store.list(&path, after.as_deref()))
    }

    /// The numbers of points from `first` on that are names in a folder.
    pub(crate) async fn numbers_in(
        &self,
        folder: &str,
        first: u64,
    ) -> Result<BTreeSet<u64>, BackupError> {
        let mut numbers = self.names_in(folder, first, names::parse_point).await?;
        Ok(numbers.split_off(&first))
    }

    /// The names of [`Self::objects_in`] that `parse` accepts.
    pub(crate) async fn names_in<T: Ord>(
        &self,
        folder: &str,
        first: u64,
        parse: fn(&str) -> Option<T>,
    ) -> Result<BTreeSet<T>, BackupError> {
        let objects: Vec<Listed> =
            with_retries(|| Box::pin(self.objects_in(folder, first).try_collect())).await?;
        Ok(objects
            .iter()
            .filter_map(|object| parse(&object.name))
            .collect())
    }

    /// Removes the objects of the points from `first` on that `is_unused` selects, and returns their number.
    pub(crate) async fn sweep(
        &self,
        first: u64,
        is_unused: impl Fn(DataObject) -> bool,
        mode: ExpiryMode,
    ) -> Result<usize, BackupError> {
        let mut objects = self.objects_in(DATA, first);
        let mut count = 0;
        let mut paths = Vec::new();
        while let Some(Listed { name, .. }) = objects.try_next().await? {
            let object = DataObject::parse(&name).filter(|object| object.id().point >= first);
            if !object.is_some_and(&is_unused) {
                continue;
            }
            count += 1;
            paths
                .extend((mode == ExpiryMode::Delete).then(|| format!("{}/{DATA}/{name}", self.id)));
            if paths.len() >= DELETIONS_MAX {
                self.delete(&std::mem::take(&mut paths)).await?;
            }
        }
        self.delete(&paths).await?;
        Ok(count)
    }

    pub(crate) async fn delete(&self, paths: &[String]) -> Result<(), BackupError> {
        for some in paths.chunks(DELETIONS_MAX) {
            with_retries(|| self.bucket.store.delete(some)).await?;
        }
        Ok(())
    }
}

pub(crate) async fn with_retries<'a, T>(
    request: impl Fn() -> BoxFuture<'a, Result<T, StoreError>>,
) -> Result<T, StoreError> {
    for _ in 1..STORE_ATTEMPTS_MAX {
        match request().await {
            Err(StoreError::Transient(reason)) => tracing::debug!(
                reason,
                "a request to the store of the backup has failed, retrying"
            ),
            result => return result,
        }
    }
    request().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn list_may_overlap_and_must_not_cycle() {
        let is_accepted = |names: &str| {
            let objects = Vec::from_iter(names.chars().map(|name| {
                Ok(Listed {
                    name: name.into(),
                    bytes: 0,
                })
            }));
            let checked = without_cycles(stream::iter(objects).boxed());
            checked
                .try_collect::<Vec<_>>()
                .now_or_never()
                .unwrap()
                .is_ok()
        };
        assert!(is_accepted("aabbcc"));
        assert!(!is_accepted("abababab"));
    }
}
