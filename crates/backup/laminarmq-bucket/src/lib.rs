//! S3 and directories as stores of backups, and their encryption. This crate is internal.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod directory;
mod error;
mod key;
mod limits;
mod location;
mod s3;
mod threads;

pub use directory::SharedDisk;
pub use error::OpenError;
pub use location::Location;

use directory::Directory;
use key::Key;
use laminarmq_backup::{Bucket, Cipher, Store};
use s3::S3;
use std::path::Path;
use std::sync::Arc;
use threads::Threads;

/// Reads the key and the variables `AWS_*`, and sends no request yet. The result has its own threads, so any executor can use it.
pub fn open(
    location: &Location,
    key_file: Option<&Path>,
    disk: Option<Arc<dyn SharedDisk>>,
) -> Result<Bucket, OpenError> {
    let key = key_file.map(Key::read).transpose()?;
    let threads = Threads::start(location)?;
    let store: Arc<dyn Store> = match location {
        Location::S3 { bucket, prefix } => Arc::new(S3::open(bucket, prefix, threads)?),
        Location::Directory(path) => Arc::new(Directory::new(path, disk, threads)),
    };
    Ok(Bucket {
        store,
        cipher: key.map(|key| Arc::new(key) as Arc<dyn Cipher>),
    })
}
