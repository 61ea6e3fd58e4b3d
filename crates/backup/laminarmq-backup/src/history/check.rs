//! Tries each kind of request that a backup makes, on objects in a folder with a random name.

use super::folder::{Bucket, with_retries};
use crate::store::{Creation, Listed, StoreError};
use bytes::Bytes;
use futures_util::TryStreamExt;

/// Larger than what a store may treat as a small object.
const LARGE_BYTES: usize = 1 << 20;

/// What a backup needs of its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    ListHistories,
    Write,
    ConditionalWrite,
    Read,
    List,
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the store ignores conditional writes (If-None-Match), so points could be overwritten; use another store, or a later version of it"
    )]
    Overwrites,
    #[error(
        "the store does not return the requested bytes of an object that it has just stored; check proxies and caches in front of it"
    )]
    WrongContent,
    #[error(
        "the store does not list an object that it has just stored; a backup needs consistent lists"
    )]
    NotListed,
    #[error("the store still has an object that it has deleted; old points would stay")]
    NotDeleted,
    /// The first write was denied. Such a store may still serve a restore.
    #[error("{0}")]
    ReadOnly(String),
    #[error("not tried, because nothing could be written")]
    NotTried,
}

struct Scratch<'a> {
    bucket: &'a Bucket,
    folder: String,
    content: Bytes,
}

impl Bucket {
    /// It removes its objects, unless it reports that it cannot.
    pub async fn check(&self, random: u64) -> Vec<(Requirement, Result<(), CheckError>)> {
        let scratch = Scratch {
            bucket: self,
            folder: format!("check-{random:016x}"),
            content: (0..=250).cycle().take(LARGE_BYTES).collect(),
        };
        let folders = with_retries(|| self.store.folders()).await;
        let written = scratch.write().await;
        let is_written = written.is_ok();
        let is_read_only = matches!(written, Err(CheckError::ReadOnly(_)));
        let mut results = vec![
            (
                Requirement::ListHistories,
                folders.map(drop).map_err(CheckError::from),
            ),
            (Requirement::Write, written),
        ];
        if is_written {
            results.push((Requirement::ConditionalWrite, scratch.overwrite().await));
            results.push((Requirement::Read, scratch.read().await));
            results.push((Requirement::List, scratch.list().await));
            results.push((Requirement::Delete, scratch.delete().await));
        } else {
            use Requirement::{ConditionalWrite, Delete, List, Read};
            if !is_read_only {
                // The first object may exist. The failed write has the cause.
                let _ = self.store.delete(&scratch.paths()).await;
            }
            results.extend(
                [ConditionalWrite, Read, List, Delete]
                    .map(|requirement| (requirement, Err(CheckError::NotTried))),
            );
        }
        results
    }
}

impl Scratch<'_> {
    /// Those of the small and the large object.
    fn paths(&self) -> [String; 2] {
        [1, 2].map(|name| format!("{}/{name}", self.folder))
    }

    async fn create(&self, path: &str, content: Bytes) -> Result<Creation, StoreError> {
        with_retries(|| self.bucket.store.create(path, content.clone())).await
    }

    async fn write(&self) -> Result<(), CheckError> {
        let [small, large] = self.paths();
        match self.create(&small, self.content.slice(..10)).await {
            Err(StoreError::Denied(reason)) => return Err(CheckError::ReadOnly(reason)),
            created => created?,
        };
        self.create(&large, self.content.clone()).await?;
        Ok(())
    }

    async fn overwrite(&self) -> Result<(), CheckError> {
        let [small, _] = self.paths();
        match self.create(&small, self.content.slice(..10)).await? {
            Creation::Exists => Ok(()),
            Creation::Created => Err(CheckError::Overwrites),
        }
    }

    async fn read(&self) -> Result<(), CheckError> {
        let [_, large] = self.paths();
        // A restore asks for more than an object has.
        for (start, end) in [(0, 2 * LARGE_BYTES), (1000, 2000)] {
            let found =
                with_retries(|| self.bucket.store.read(&large, start as u64..end as u64)).await?;
            if found != Some(self.content.slice(start..end.min(LARGE_BYTES))) {
                return Err(CheckError::WrongContent);
            }
        }
        // The expiry deletes a point only after the store has said that it has no mark.
        let absent = format!("{}/absent", self.folder);
        match with_retries(|| self.bucket.store.read(&absent, 0..1)).await? {
            Some(_) => Err(CheckError::WrongContent),
            None => Ok(()),
        }
    }

    async fn list(&self) -> Result<(), CheckError> {
        for after in [None, Some("1")] {
            let listing = || self.bucket.store.list(&self.folder, after).try_collect();
            let objects: Vec<Listed> = with_retries(|| Box::pin(listing())).await?;
            if objects.iter().all(|object| object.name != "2") {
                return Err(CheckError::NotListed);
            }
        }
        Ok(())
    }

    async fn delete(&self) -> Result<(), CheckError> {
        let paths = self.paths();
        with_retries(|| self.bucket.store.delete(&paths)).await?;
        // An error here is that of reading, which has its own result.
        match self.bucket.store.read(&paths[0], 0..1).await {
            Ok(Some(_)) => Err(CheckError::NotDeleted),
            Ok(None) | Err(_) => Ok(()),
        }
    }
}
