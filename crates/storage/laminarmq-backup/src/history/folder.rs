//! Reads and writes the objects of a history, with their checks and encryption.

use crate::error::BackupError;
use crate::format::block::{self, Cipher};
use crate::format::names::{self, HistoryId};
use crate::limits::{DELETIONS_MAX, OBJECT_BYTES_MAX, STORE_ATTEMPTS_MAX};
use crate::store::{Creation, Store, StoreError};
use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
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

impl Bucket {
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

impl History {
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
        assert!(object.len() <= OBJECT_BYTES_MAX, "{path} is too large");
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
        let found = with_retries(|| self.bucket.store.read(path, range.clone())).await?;
        found.ok_or_else(|| BackupError::Missing(path.to_owned()))
    }

    pub(crate) fn names_in(
        &self,
        folder: &str,
        after: Option<&str>,
    ) -> BoxStream<'_, Result<String, StoreError>> {
        self.bucket
            .store
            .list(&format!("{}/{folder}", self.id), after)
    }

    /// The numbers of points from `first` on that are names in a folder.
    pub(crate) async fn numbers_in(
        &self,
        folder: &str,
        first: u64,
    ) -> Result<BTreeSet<u64>, BackupError> {
        let after = first.checked_sub(1).map(names::point_name);
        let names: Vec<String> =
            with_retries(|| Box::pin(self.names_in(folder, after.as_deref()).try_collect()))
                .await?;
        Ok(names
            .iter()
            .filter_map(|name| names::parse_point(name))
            .collect())
    }

    pub(crate) async fn delete(&self, paths: &[String]) -> Result<(), BackupError> {
        for some in paths.chunks(DELETIONS_MAX) {
            with_retries(|| self.bucket.store.delete(some)).await?;
        }
        Ok(())
    }
}

async fn with_retries<'a, T>(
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
