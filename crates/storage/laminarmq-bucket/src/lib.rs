//! S3 and directories as stores of backups, and their encryption. This crate is internal.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod error;
mod files;
mod key;
mod limits;
mod location;
mod s3;
mod store;
mod transport;

pub use error::OpenError;
pub use files::SharedDisk;
pub use location::Location;

use key::Key;
use laminarmq_backup::{Bucket, Cipher};
use std::path::Path;
use std::sync::Arc;
use store::Objects;

/// Reads the key and the variables `AWS_*`, and sends no request yet. The result has its own threads, so any executor can use it.
pub fn open(
    location: &Location,
    key_file: Option<&Path>,
    disk: Option<Arc<dyn SharedDisk>>,
) -> Result<Bucket, OpenError> {
    let key = key_file.map(Key::read).transpose()?;
    Ok(Bucket {
        store: Arc::new(Objects::open(location, disk)?),
        cipher: key.map(|key| Arc::new(key) as Arc<dyn Cipher>),
    })
}
