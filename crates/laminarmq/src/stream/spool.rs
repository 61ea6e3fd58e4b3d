//! Collects a long value in a file, so that a slow producer does not hold up the appends of others.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use super::error::Error;
use super::group::next_head;
use crate::env::{SegmentEnv, poll_ready};
use crate::limits::STREAM_CHUNK_BYTES;
use crate::log::Log;

/// The file loses this name as soon as it is open, so a crash frees its space.
const SPOOL_FILE: &str = "stream.spool";

#[derive(Default)]
pub(super) enum Spool {
    #[default]
    Empty,
    Open(File),
    /// A part of the value is missing.
    Failed(Error),
}

impl Spool {
    pub(super) fn write(&mut self, dir: &Path, bytes: &[u8]) -> Result<(), Error> {
        let written = self.take_file(dir).and_then(|mut file| {
            file.write_all(bytes)
                .map_err(Error::cannot("store a part of a long value"))?;
            *self = Self::Open(file);
            Ok(())
        });
        written.inspect_err(|error| *self = Self::Failed(error.clone()))
    }

    fn take_file(&mut self, dir: &Path) -> Result<File, Error> {
        match std::mem::take(self) {
            Self::Empty => create(&dir.join(SPOOL_FILE))
                .map_err(Error::cannot("create a file for a long value")),
            Self::Open(file) => Ok(file),
            Self::Failed(error) => Err(error),
        }
    }

    /// Appends the collected bytes and the `rest` as one record, and returns its index.
    pub(super) fn append_to<E: SegmentEnv>(
        &mut self,
        log: &mut Log<E>,
        dir: &Path,
        rest: &[u8],
    ) -> Result<u64, Error> {
        let mut file = self.take_file(dir)?;
        file.rewind()?;
        let mut value = file.chain(rest);
        let mut writer = poll_ready(log.record_writer(next_head(log)))?;
        let mut buffer = vec![0; STREAM_CHUNK_BYTES];
        loop {
            match value
                .read(&mut buffer)
                .map_err(Error::cannot("read back a long value"))?
            {
                0 => return Ok(poll_ready(writer.finish())?),
                length => poll_ready(writer.write(&buffer[..length]))?,
            }
        }
    }
}

fn create(path: &Path) -> io::Result<File> {
    let file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    std::fs::remove_file(path)?;
    Ok(file)
}
