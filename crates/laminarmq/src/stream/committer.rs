//! Commits for a consumer from other threads and tasks.

use std::fmt;
use std::sync::Arc;

use super::acks::Acks;
use super::error::Error;
use super::owner::Owner;
use super::pending::{Pending, Receiver};

/// Commits the position of a [`Consumer`](crate::Consumer) whose records are handled concurrently. Clones are handles of the same consumer.
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// let log = laminarmq::Stream::open(&dir)?;
/// log.append_batch(["a", "b", "c"])?.wait()?;
/// let mailer = log.consumer("mailer")?;
/// let committer = mailer.committer();
/// std::thread::scope(|scope| {
///     for record in mailer.iter().take(3).flatten() {
///         let committer = committer.clone();
///         scope.spawn(move || committer.ack(record.index).wait());
///     }
/// });
/// assert_eq!(log.consumers()["mailer"], 3);
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// The consumer stays open until it and all its committers are dropped.
#[derive(Clone)]
pub struct Committer(Arc<Lease>);

/// Keeps a consumer open.
struct Lease {
    name: String,
    owner: Arc<Owner>,
    acks: Arc<Acks>,
}

impl Committer {
    /// Also returns the position of the consumer.
    pub(super) fn open(owner: &Arc<Owner>, name: &str) -> Result<(Self, u64), Error> {
        let position = owner.registry.open(name, owner.reads.bounds().start)?;
        let lease = Lease {
            name: name.to_owned(),
            owner: Arc::clone(owner),
            acks: Arc::new(Acks::new(position)),
        };
        Ok((Self(Arc::new(lease)), position))
    }

    /// Records that one record is handled, and commits the position of the first one that is not. Acknowledgements can have any order.
    /// A record needs one each time that the consumer returns it. Records that it has skipped, by `seek` or because they were deleted,
    /// need none. The next acknowledgement commits them.
    ///
    /// Only the position is stored. So while an earlier record lacks its acknowledgement, the future is ready at once, and a restart
    /// would repeat this record too. It fails with [`Error::PastEnd`] if the record does not exist yet.
    pub fn ack(&self, index: u64) -> Pending<()> {
        let Lease { name, owner, acks } = &*self.0;
        let end = owner.reads.bounds().end;
        let committed = owner.queue.check_open().and_then(|()| {
            if index >= end {
                return Err(Error::PastEnd { index, end });
            }
            acks.add(index..index + 1, |position| {
                if position <= index {
                    return Ok(None);
                }
                // A `seek` can have skipped records that do not exist yet.
                (owner.registry).commit(name, position.min(owner.reads.bounds().end))
            })
        });
        self.pending(committed)
    }

    pub(super) fn commit_at(&self, index: u64) -> Pending<()> {
        let Lease { name, owner, acks } = &*self.0;
        let end = owner.reads.bounds().end;
        let committed = owner.queue.check_open().and_then(|()| {
            if index > end {
                return Err(Error::PastEnd { index, end });
            }
            acks.add(0..index, |_| owner.registry.commit(name, index))
        });
        self.pending(committed)
    }

    fn pending(&self, committed: Result<Option<Receiver<()>>, Error>) -> Pending<()> {
        Pending::of_writer(&self.0.owner.queue.writer, async move {
            match committed? {
                Some(committed) => committed.await,
                None => Ok(()),
            }
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.0.name
    }

    pub(super) fn owner(&self) -> &Owner {
        &self.0.owner
    }

    pub(super) fn acks(&self) -> Arc<Acks> {
        Arc::clone(&self.0.acks)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.owner.registry.release(&self.name);
    }
}

impl fmt::Debug for Committer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Committer")
            .field("name", &self.0.name)
            .finish_non_exhaustive()
    }
}
