//! The settings of a stream.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::dir_lock::DirLock;
use super::error::Error;
use super::files::{Disk, Files};
use super::handle::Stream;
use super::limits::{BUFFER_BYTES_DEFAULT, SEGMENT_BYTES_MAX, SEGMENT_FILES_OPEN_MAX};
use super::owner::Owner;
use super::queue::Limits;
use super::retention::Retention;
use super::state_file::{self, END_FILE, POSITIONS_FILE};
use super::workers::now;
use crate::env::names::create_dir_durably;
use crate::env::{FileEnv, LogEnv, OpenFiles, is_partition};
use crate::limits::{RECORD_BYTES_CEILING, RECORD_BYTES_DEFAULT};
use crate::log::LogOptions;
use crate::log::open::lock_failed;
use crate::log::segment_probe::OnDamage;
use crate::stored::StoredLog;

/// The settings with which a [`Stream`] is opened. They are not stored. By default, a stream keeps all records.
#[derive(Debug, Clone)]
#[must_use = "`open` opens the stream"]
pub struct StreamBuilder {
    dir: PathBuf,
    retention: Retention,
    buffer_bytes: usize,
    record_bytes_max: u64,
    on_damage: OnDamage,
}

impl StreamBuilder {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            retention: Retention::default(),
            buffer_bytes: BUFFER_BYTES_DEFAULT,
            record_bytes_max: RECORD_BYTES_DEFAULT,
            on_damage: OnDamage::Fail,
        }
    }

    /// Deletes records that are older than this by the system's clock. A record can stay an eighth longer, and a few seconds. Records
    /// from before this setting stay as long as the newest one of their segment. Setting the clock forward does not age the records that
    /// were appended since the stream was opened, and neither does the time for which the machine is suspended.
    pub fn max_age(mut self, age: Duration) -> Self {
        self.retention.policy.max_age_ms = Some(u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        self
    }

    /// Deletes the oldest records beyond this size of the files, in which a record takes its value and 104 bytes. Whole segments are
    /// deleted, so leave more space on the disk: a third of this size and 2 MiB, and twice the largest append and `segment_bytes`.
    /// On a full disk, the segment that exceeds this size is deleted too, if half of this size remains.
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.retention.policy.max_bytes = Some(bytes);
        self
    }

    /// Lets `max_age` and `max_bytes` delete only records that all consumers have committed, and none while there is no consumer. With
    /// `max_bytes(0)`, the stream is a queue. [Remove](Stream::remove_consumer) a consumer that will not return, or the disk fills up.
    /// Leave 32 MiB of space for consumed records.
    pub fn keep_unconsumed(mut self) -> Self {
        self.retention.keeps_unconsumed = true;
        self
    }

    /// Limits the size of the records that some consumer has not committed, or of all records while there is no consumer. From this size
    /// on, [`Stream::ready`] waits, and appends fail with [`Error::Full`]. So one append can exceed it. A record counts its value and 104 bytes.
    ///
    /// It includes [`keep_unconsumed`](Self::keep_unconsumed). With `max_bytes(0)`, the stream is a bounded queue. Its files take up to a half
    /// more than this size, and 6 MiB. A batch that needs more than this size to be full waits for its whole `max_wait`.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// let outbox = laminarmq::Stream::builder(&dir).max_bytes(0).max_unconsumed_bytes(1 << 30).open()?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn max_unconsumed_bytes(mut self, bytes: u64) -> Self {
        self.retention.max_unconsumed_bytes = Some(bytes.max(1));
        self.keep_unconsumed()
    }

    /// The size of the waiting appends from which [`Stream::ready`] waits. The default is 8 MiB.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.buffer_bytes = bytes;
        self
    }

    /// The maximum length of a value that is appended or read as a whole, and of a batch, in which each further record counts 64 more
    /// bytes. The default is 64 MiB; 4 GiB or more count as one byte less than 4 GiB.
    pub fn max_record_bytes(mut self, bytes: u64) -> Self {
        self.record_bytes_max = bytes.min(RECORD_BYTES_CEILING);
        self
    }

    /// The size from which the next append begins a new file, at least 128 bytes. By default it is about an eighth of the stream, and at
    /// most 256 MiB.
    pub fn segment_bytes(mut self, bytes: u64) -> Self {
        self.retention.segment_bytes = Some(bytes);
        self
    }

    /// Opens the stream even if durable records are corrupt or missing. They keep their indexes, and reading one returns
    /// [`Error::Corrupt`]. Once they are [trimmed](Stream::trim), this setting is not needed. Missing segments at the start count as deleted.
    /// Restore what you have a copy of first, because this open continues the stream in a new segment.
    pub fn allow_corruption(mut self) -> Self {
        self.on_damage = OnDamage::Keep;
        self
    }

    /// Opens the stream, and creates it and its directory if they do not exist. It blocks, and after a crash it reads the last segment.
    /// The directory of a [`Log`](crate::Log) becomes a stream with the same records.
    ///
    /// # Errors
    ///
    /// [`Error::InUse`], [`Error::BrokerPartition`], [`Error::Corrupt`], or [`Error::Io`].
    pub fn open(self) -> Result<Stream, Error> {
        if is_partition(&self.dir) {
            return Err(Error::BrokerPartition { dir: self.dir });
        }
        // The working directory and symbolic links can change while the stream is open.
        let dir = std::path::absolute(&self.dir)
            .and_then(|dir| create_dir_durably(&dir).and_then(|()| dir.canonicalize()));
        let dir = dir.map_err(Error::cannot(format_args!(
            "open the directory {}",
            self.dir.display()
        )))?;
        let lock = DirLock::take(&dir)?;
        let open_files = OpenFiles::within_share(SEGMENT_FILES_OPEN_MAX);
        let opened = now();
        self.open_on(Disk {
            env: FileEnv::sharing(&dir, &open_files).map_err(lock_failed(&dir))?,
            open_files,
            stored: StoredLog::in_dir(&dir)?,
            end_file: state_file::open(&dir, END_FILE)?,
            positions_file: state_file::open(&dir, POSITIONS_FILE)?,
            dir,
            lock,
            uptime: Box::new(move || now() - opened),
        })
    }

    pub(super) fn open_on<E: LogEnv<File: Send> + Send + 'static>(
        &self,
        disk: Disk<E>,
    ) -> Result<Stream, Error> {
        let options = LogOptions {
            auto_roll: false,
            segment_bytes: self.retention.segment_bytes.unwrap_or(SEGMENT_BYTES_MAX),
            record_bytes_max: self.record_bytes_max,
            ..LogOptions::default()
        };
        let limits = Limits {
            buffer: self.buffer_bytes,
            record: self.record_bytes_max,
            unconsumed: self.retention.max_unconsumed_bytes.unwrap_or(u64::MAX),
        };
        let files = Files::open(disk, options, self.on_damage)?;
        Ok(Stream::new(Owner::start(files, self.retention, limits)?))
    }
}
