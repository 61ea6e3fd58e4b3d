//! Reads a stream that another process writes.

use std::fmt;
use std::ops::{Range, RangeBounds};
use std::path::Path;
use std::sync::Arc;

use super::end_file::EndFile;
use super::error::Error;
use super::long_values::ValueReader;
use super::pending::Pending;
use super::reader::Reader;
use super::reads::Reads;
use super::view::View;
use crate::env::is_partition;
use crate::limits::RECORD_BYTES_DEFAULT;
use crate::record::Record;
use crate::stored::StoredLog;

/// Reads the files of a [`Stream`](crate::Stream) from any process on the same machine. It needs only permission to read, and sees only
/// durable records and whole batches.
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// # laminarmq::Stream::open(&dir)?.append("hello")?.wait()?;
/// let follower = laminarmq::Follower::open(&dir)?;
/// for record in &follower.reader(..) {
///     println!("{:?}", record?.value);
/// #   break;
/// }
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// Its readers notice a new record within 32 ms, and keep waiting while the writer restarts. Retention does not wait for them. After a
/// power loss, they may see the last records only once the writer has opened the stream again.
#[derive(Clone)]
pub struct Follower {
    reads: Arc<Reads>,
}

impl Follower {
    /// Opens the directory of a stream, whether or not its writer runs. Blocks for one small read.
    ///
    /// # Errors
    ///
    /// If the directory has no stream.
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, Error> {
        let dir = std::path::absolute(dir)?;
        if is_partition(&dir) {
            return Err(Error::BrokerPartition { dir });
        }
        let log = Arc::new(StoredLog::in_dir(&dir)?);
        let (end_file, bounds) = EndFile::open(&dir)?;
        let view = View {
            log,
            bounds,
            ending: None,
            locator: None,
            value_bytes_max: RECORD_BYTES_DEFAULT,
        };
        Ok(Self {
            reads: Reads::start(view, Some(end_file))?,
        })
    }

    /// Returns the indexes of the durable records.
    pub fn bounds(&self) -> Pending<Range<u64>> {
        self.reads
            .query(|view| Ok(view.bounds.start..view.bounds.end))
    }

    /// A random number that tells this stream from an earlier or later one in the same directory. Save it with each index that you save.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.reads.bounds().id
    }

    /// Continues reading at an index that was saved with this [id](Follower::id).
    ///
    /// It fails with [`Error::Replaced`] if the stream was created again. It fails with [`Error::PastEnd`] if the stream ends before the
    /// index: it was restored from an older copy, or its writer has not opened it since a power loss.
    pub fn resume(&self, id: u64, index: u64) -> Pending<Reader> {
        let reads = Arc::clone(&self.reads);
        let bounds = self.reads.query(|view| Ok(view.bounds));
        Pending::new(async move {
            let bounds = bounds.await?;
            if bounds.id != id {
                return Err(Error::Replaced);
            }
            if index > bounds.end {
                let end = bounds.end;
                return Err(Error::PastEnd { index, end });
            }
            Ok(Reader::new(&reads, &(index..), None))
        })
    }

    /// As [`Stream::first_at_or_after_time`](crate::Stream::first_at_or_after_time). It reads the headers of the records of one segment.
    pub fn first_at_or_after_time(&self, timestamp: i64) -> Pending<u64> {
        (self.reads).query(move |view| view.first_at_or_after_time(timestamp))
    }

    /// As [`Stream::reader`](crate::Stream::reader), for values of up to 64 MiB. To continue at a saved index, use [`Follower::resume`].
    #[must_use]
    pub fn reader(&self, range: impl RangeBounds<u64>) -> Reader {
        Reader::new(&self.reads, &range, None)
    }

    /// As [`Stream::read`](crate::Stream::read), for a value of up to 64 MiB.
    pub fn read(&self, index: u64) -> Pending<Record> {
        self.reads.record(index)
    }

    /// As [`Stream::value_reader`](crate::Stream::value_reader).
    #[must_use]
    pub fn value_reader(&self, index: u64) -> ValueReader {
        ValueReader::new(&self.reads, index)
    }
}

impl fmt::Debug for Follower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follower").finish_non_exhaustive()
    }
}
