//! The thread that reads for a stream or a follower, so that no future waits for the disk, and no read for a sync.
//!
//! A read of a record that is not durable yet stays in the list of jobs. The writer of a stream publishes each new end; a follower
//! polls the end file while a job waits.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError};

use super::error::Error;
use super::files::decode_bounds;
use super::limits::{POLL_INTERVAL_MAX, POLL_INTERVAL_MIN};
use super::pending::{Pending, Receiver, Sender, lock};
use super::state_file;
use crate::env::LostFile;
use crate::error::OutOfBounds;
use crate::format::stream_state::Bounds;
use crate::limits::READ_RETRIES_MAX;
use crate::record::Record;
use crate::stored::{Cursor, StoredLog};

/// Finds the [`Cursor::hint`] of a record in the index of the writer, which is faster than the files are.
pub(super) type Locator = Arc<dyn Fn(u64) -> Option<(u64, u64)> + Send + Sync>;

/// What a job knows about the stream.
#[derive(Clone)]
pub(super) struct View {
    pub(super) bounds: Bounds,
    /// Is set once no more records follow, with the failure if that is the reason.
    pub(super) ending: Option<Result<(), Error>>,
    pub(super) log: Arc<StoredLog>,
    pub(super) locator: Option<Locator>,
    pub(super) value_bytes_max: u64,
}

impl View {
    /// Checks that the next record of a cursor may be read, and finds it.
    pub(super) fn place(&self, cursor: Cursor) -> Result<Cursor, Error> {
        let index = cursor.next;
        let Bounds { start, end, .. } = self.bounds;
        if !(start..end).contains(&index) {
            return Err(OutOfBounds { index, start, end }.into());
        }
        let hint = cursor.hint.or_else(|| self.locator.as_ref()?(index));
        Ok(Cursor { hint, ..cursor })
    }
}

trait Job: Send {
    /// The record that must be durable before the job runs.
    fn awaited(&self) -> Option<u64>;
    fn is_wanted(&self) -> bool;
    fn run(self: Box<Self>, view: Result<&View, &Error>);
}

struct Read<T, F> {
    awaited: Option<u64>,
    read: F,
    done: Sender<T>,
}

impl<T: Send, F: FnOnce(&View) -> Result<T, Error> + Send> Job for Read<T, F> {
    fn awaited(&self) -> Option<u64> {
        self.awaited
    }

    fn is_wanted(&self) -> bool {
        self.done.has_receivers()
    }

    fn run(self: Box<Self>, view: Result<&View, &Error>) {
        self.done
            .send(view.map_err(Error::clone).and_then(self.read));
    }
}

struct State {
    view: View,
    jobs: Vec<Box<dyn Job>>,
    /// A job or the bounds have changed since the thread last looked.
    has_news: bool,
    is_dropped: bool,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    /// The end file that a follower polls. It stays open, so that a restored copy cannot get its inode.
    end_file: Option<(PathBuf, Arc<File>)>,
}

/// The thread ends when this is dropped.
pub(super) struct Reads(Arc<Shared>);

impl Reads {
    /// A follower passes the path of the end file.
    pub(super) fn start(view: View, end_file: Option<PathBuf>) -> Result<Arc<Self>, Error> {
        let state = Mutex::new(State {
            view,
            jobs: Vec::new(),
            has_news: false,
            is_dropped: false,
        });
        let shared = Arc::new(Shared {
            state,
            changed: Condvar::new(),
            end_file: end_file
                .map(|path| File::open(&path).map(|file| (path, Arc::new(file))))
                .transpose()?,
        });
        let reads = Arc::new(Self(Arc::clone(&shared)));
        let thread = std::thread::Builder::new().name("laminarmq-read".into());
        thread
            .spawn(move || shared.serve())
            .map_err(Error::cannot("start a thread"))?;
        Ok(reads)
    }

    pub(super) fn is_follower(&self) -> bool {
        self.0.end_file.is_some()
    }

    pub(super) fn bounds(&self) -> Bounds {
        lock(&self.0.state).view.bounds
    }

    pub(super) fn publish(&self, bounds: Bounds) {
        self.change(|state| state.view.bounds = bounds);
    }

    /// Reports that no more records follow, and releases the files of the writer.
    pub(super) fn finish(&self, ending: Result<(), Error>) {
        self.change(|state| {
            state.view.ending = Some(ending);
            state.view.locator.take()
        });
    }

    /// Runs `read` once the record `awaited` is durable, or cannot follow any more. Dropping the receiver cancels it.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        awaited: Option<u64>,
        read: impl FnOnce(&View) -> Result<T, Error> + Send + 'static,
    ) -> Receiver<T> {
        let done = Sender::default();
        let receiver = done.subscribe();
        self.change(|state| {
            // Cancelled jobs must not pile up while the disk holds the thread.
            if state.jobs.len() == state.jobs.capacity() {
                state.jobs.retain(|job| job.is_wanted());
            }
            state.jobs.push(Box::new(Read {
                awaited,
                read,
                done,
            }));
        });
        receiver
    }

    /// Runs `read` when the future is first polled.
    pub(super) fn query<T: Clone + Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&View) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Pending<T> {
        let reads = Arc::clone(self);
        Pending::new(async move { reads.submit(None, read).await })
    }

    pub(super) fn record(self: &Arc<Self>, index: u64) -> Pending<Record> {
        self.query(move |view| {
            let mut records =
                view.place(Cursor::at(index))?
                    .read(&view.log, index + 1, view.value_bytes_max)?;
            records.pop().ok_or(Error::Deleted {
                index,
                start: index + 1,
            })
        })
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.0.state);
        let result = change(&mut state);
        if (state.is_dropped || !state.jobs.is_empty())
            && !std::mem::replace(&mut state.has_news, true)
        {
            drop(state);
            self.0.changed.notify_one();
        }
        result
    }
}

impl Drop for Reads {
    fn drop(&mut self) {
        self.change(|state| state.is_dropped = true);
    }
}

impl Shared {
    fn serve(&self) {
        let mut interval = POLL_INTERVAL_MIN;
        loop {
            let mut state = lock(&self.state);
            state = if state.has_news {
                state
            } else if self.end_file.is_some() && !state.jobs.is_empty() {
                self.changed
                    .wait_timeout(state, interval)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0
            } else {
                self.changed
                    .wait(state)
                    .unwrap_or_else(PoisonError::into_inner)
            };
            if state.is_dropped {
                return;
            }
            state.has_news = false;
            // The jobs are taken first, so that each sees all records that were acknowledged before its call.
            let jobs = std::mem::take(&mut state.jobs);
            let view = state.view.clone();
            drop(state);
            let view = match &self.end_file {
                Some((path, file)) => self.refresh(view, path, file),
                None => Ok(view),
            };
            let has_run = self.run_due(jobs, view.as_ref());
            interval = if has_run {
                POLL_INTERVAL_MIN
            } else {
                POLL_INTERVAL_MAX.min(2 * interval)
            };
        }
    }

    /// Returns whether a job was due. The others return to the list.
    fn run_due(&self, mut jobs: Vec<Box<dyn Job>>, view: Result<&View, &Error>) -> bool {
        jobs.retain(|job| job.is_wanted());
        let must_wait = |job: &dyn Job, view: &View| {
            view.ending.is_none() && job.awaited().is_some_and(|index| index >= view.bounds.end)
        };
        let (waiting, due): (Vec<_>, Vec<_>) = jobs
            .into_iter()
            .partition(|job| view.is_ok_and(|view| must_wait(&**job, view)));
        let mut state = lock(&self.state);
        state.has_news |= waiting.iter().any(|job| !must_wait(&**job, &state.view));
        state.jobs.extend(waiting);
        drop(state);
        let has_run = !due.is_empty();
        for job in due {
            // After a panic, the future of that job gets an error, and the other readers continue.
            let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| job.run(view)));
        }
        has_run
    }

    fn refresh(&self, view: View, path: &Path, file: &Arc<File>) -> Result<View, Error> {
        let bounds = read_bounds(path)?;
        if bounds.id != view.bounds.id
            || bounds.end < view.bounds.end
            || LostFile::check(path, file).is_some()
        {
            lock(&self.state).view.ending = Some(Err(Error::Replaced));
            return Err(Error::Replaced);
        }
        view.ending.clone().transpose()?;
        lock(&self.state).view.bounds = bounds;
        Ok(View { bounds, ..view })
    }
}

/// Reads the end file of a stream. A read that overlaps with a write can see a part of it, and is repeated.
#[expect(clippy::disallowed_methods, reason = "the writer is another process")]
pub(super) fn read_bounds(path: &Path) -> Result<Bounds, Error> {
    let advice = "opening the directory as a `Stream` writes it";
    for _ in 0..READ_RETRIES_MAX {
        let block = state_file::read(path).map_err(Error::cannot(format_args!(
            "read {} ({advice})",
            path.display()
        )))?;
        if let Some(bounds) = decode_bounds(&block)? {
            return Ok(bounds);
        }
        std::thread::sleep(POLL_INTERVAL_MAX / 2);
    }
    Err(Error::of_kind(
        ErrorKind::InvalidData,
        format!("{} is empty or corrupt; {advice}", path.display()),
    ))
}
