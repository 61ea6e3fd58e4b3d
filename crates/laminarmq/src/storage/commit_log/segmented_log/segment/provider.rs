//! Provides the storages of segments.

use crate::env::Lock;
use crate::storage::{Storage, Synced};

/// The two storages of a segment.
#[derive(Debug)]
pub struct SegmentStorage<S> {
    /// Records.
    pub store: S,
    /// Positions of the records. Derived from the store, and rebuilt if it is lost.
    pub index: S,
}

/// Keeps other logs from a provider's storage until it is dropped. The default excludes none.
#[derive(Debug, Default)]
pub struct StorageLock {
    pub(crate) _directory: Option<Lock>,
}

/// Provides the storages of segments. Clones use the same storage.
#[expect(async_fn_in_trait, reason = "Send follows from the concrete type")]
pub trait SegmentStorageProvider<S, Idx>
where
    S: Storage,
{
    /// Makes the caller the only user of the storage. A log calls this first, and keeps the result while it is open. A provider
    /// that wraps another one should pass the call on.
    ///
    /// # Errors
    ///
    /// If another log has the storage open, or the storage fails.
    async fn lock(&mut self) -> Result<StorageLock, S::Error> {
        Ok(StorageLock::default())
    }

    /// Returns the base indices of the stored segments, ascending.
    ///
    /// # Errors
    ///
    /// If the storage fails.
    async fn obtain_base_indices_of_stored_segments(&mut self) -> Result<Vec<Idx>, S::Error>;

    /// Opens the storages of the segment with this base index, and creates missing ones.
    ///
    /// # Errors
    ///
    /// If the storage fails.
    async fn obtain(&mut self, idx: &Idx) -> Result<SegmentStorage<S>, S::Error>;

    /// Makes the names of all storages that were created or removed so far durable. Has nothing to do if closing a
    /// storage does that.
    ///
    /// # Errors
    ///
    /// If the storage fails.
    async fn sync_names(&mut self) -> Result<(), S::Error> {
        Ok(())
    }

    /// Truncates the store of a segment to `length` bytes and empties its index, durably. If possible, it does not
    /// change the old store but replaces it with a new one, so that other links to the old files keep their
    /// content. After a power loss at any time, the old store exists, with or without its index, or the new store
    /// without an index.
    ///
    /// Returns `None` if this provider has no implementation: both are then truncated in place.
    ///
    /// # Errors
    ///
    /// If the storage fails. The state of the storage is then unknown.
    async fn replace(
        &mut self,
        _idx: &Idx,
        storage: SegmentStorage<S>,
        _length: S::Position,
    ) -> Result<Replaced<S>, S::Error> {
        Ok(Replaced::Unsupported(storage))
    }

    /// Returns the bytes that [`SegmentStorageProvider::write_start`] stored, if there are any.
    ///
    /// # Errors
    ///
    /// If the storage fails.
    async fn read_start(&mut self) -> Result<Option<Vec<u8>>, S::Error> {
        Ok(None)
    }

    /// Stores a few bytes next to the segments, and replaces the earlier ones as a whole. The bytes are durable
    /// when this returns, their name after the next [`SegmentStorageProvider::sync_names`]. Returns
    /// [`Synced::Unsupported`] if the provider can only store segments.
    ///
    /// # Errors
    ///
    /// If the storage fails. The earlier bytes are then still stored.
    async fn write_start(&mut self, _bytes: &[u8]) -> Result<Synced, S::Error> {
        Ok(Synced::Unsupported)
    }

    /// Removes the bytes that [`SegmentStorageProvider::write_start`] stored, if there are any.
    ///
    /// # Errors
    ///
    /// If the storage fails.
    async fn remove_start(&mut self) -> Result<(), S::Error> {
        Ok(())
    }
}

/// Result of [`SegmentStorageProvider::replace`].
#[derive(Debug)]
pub enum Replaced<S> {
    /// The replacement is durable: a store with the requested length and an empty index.
    Done(SegmentStorage<S>),
    /// Nothing was changed.
    Unsupported(SegmentStorage<S>),
}

impl<S, Idx, P> SegmentStorageProvider<S, Idx> for &mut P
where
    S: Storage,
    P: SegmentStorageProvider<S, Idx>,
{
    async fn lock(&mut self) -> Result<StorageLock, S::Error> {
        (**self).lock().await
    }

    async fn obtain_base_indices_of_stored_segments(&mut self) -> Result<Vec<Idx>, S::Error> {
        (**self).obtain_base_indices_of_stored_segments().await
    }

    async fn obtain(&mut self, idx: &Idx) -> Result<SegmentStorage<S>, S::Error> {
        (**self).obtain(idx).await
    }

    async fn sync_names(&mut self) -> Result<(), S::Error> {
        (**self).sync_names().await
    }

    async fn replace(
        &mut self,
        idx: &Idx,
        storage: SegmentStorage<S>,
        length: S::Position,
    ) -> Result<Replaced<S>, S::Error> {
        (**self).replace(idx, storage, length).await
    }

    async fn read_start(&mut self) -> Result<Option<Vec<u8>>, S::Error> {
        (**self).read_start().await
    }

    async fn write_start(&mut self, bytes: &[u8]) -> Result<Synced, S::Error> {
        (**self).write_start(bytes).await
    }

    async fn remove_start(&mut self) -> Result<(), S::Error> {
        (**self).remove_start().await
    }
}
