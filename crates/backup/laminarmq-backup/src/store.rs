//! The interface of a store of objects.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Paths are relative to the prefix of the backup. After an error, a change may still take effect, also later.
///
/// A request that was polled once should continue by itself, because its caller may block meanwhile.
pub trait Store: Send + Sync {
    /// Stores an object durably and as a whole, unless its path exists.
    fn create<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
    ) -> BoxFuture<'a, Result<Creation, StoreError>>;

    /// Returns as much of the range as the object has, which may be nothing. `None`: there is no such object.
    fn read<'a>(
        &'a self,
        path: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>>;

    /// The objects directly in a folder, in any order. It may leave out those whose names do not sort after `after`. A missing folder is
    /// empty, but a missing bucket is an error, and so is any sign that the list is incomplete.
    /// Only names that begin with a hexadecimal digit, and consist of letters, digits and hyphens, are certain to be listed.
    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'_, Result<Listed, StoreError>>;

    /// The names of the folders directly below the prefix.
    fn folders(&self) -> BoxFuture<'_, Result<Vec<String>, StoreError>>;

    /// Deletes objects in any order. A missing one is no error.
    fn delete<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Result<(), StoreError>>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Without the folder.
    pub name: String,
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    Created,
    /// An earlier attempt of the same request may have created it.
    Exists,
}

/// The text names the cause and the next step, and has no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StoreError {
    #[error("{0}")]
    Transient(String),
    /// An operator has to act.
    #[error("{0}")]
    Permanent(String),
    /// A permanent error that says that this user lacks the right to the request. Other nodes need not tell the two apart.
    #[error("{0}")]
    #[serde(rename(serialize = "Permanent"))]
    Denied(String),
    /// The store has no room for the object, and has not stored it.
    #[error("{0}")]
    Full(String),
}

impl StoreError {
    /// Names the object, because a store may be unable to read just that one.
    pub(crate) fn of_object(mut self, path: &str) -> Self {
        let (Self::Transient(text) | Self::Permanent(text) | Self::Denied(text) | Self::Full(text)) =
            &mut self;
        *text = format!("{text} (object {path})");
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::document;

    #[test]
    fn denial_travels_as_a_variant_that_all_nodes_know() {
        let sent = document::encode(&StoreError::Denied("text".to_owned()));
        let expected = StoreError::Permanent("text".to_owned());
        assert_eq!(document::decode(&sent), Some(expected));
    }
}
