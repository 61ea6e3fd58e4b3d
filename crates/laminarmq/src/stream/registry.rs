//! The consumers of a stream in memory, so that opening one does not wait for the disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::error::Error;
use super::limits::CONSUMERS_MAX;
use super::pending::Receiver;
use super::positions::Positions;
use super::process::ProcessMutex;
use super::queue::Queue;
use crate::format::stream_state::NAME_BYTES_MAX;

/// Changes enter the queue under the lock of the registry, so both have them in the same order.
pub(super) struct Registry {
    consumers: ProcessMutex<BTreeMap<String, Entry>>,
    queue: Arc<Queue>,
}

struct Entry {
    /// The position of the latest commit, which may not be durable yet.
    position: u64,
    /// The result of that commit, unless it was before the stream was opened.
    committed: Option<Receiver<()>>,
    is_open: bool,
}

impl Registry {
    pub(super) fn new(stored: &Positions, queue: Arc<Queue>) -> Arc<Self> {
        let entries = stored.iter().map(|stored| {
            (
                stored.name.clone(),
                Entry {
                    position: stored.next_index,
                    committed: None,
                    is_open: false,
                },
            )
        });
        Arc::new(Self {
            consumers: ProcessMutex::new(entries.collect()),
            queue,
        })
    }

    /// Returns the position of a consumer, and creates it at `start` if it does not exist.
    pub(super) fn open(&self, name: &str, start: u64) -> Result<u64, Error> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(Error::InvalidName);
        }
        self.queue.check_open()?;
        let mut consumers = self.consumers.lock()?;
        if let Some(entry) = consumers.get_mut(name) {
            if std::mem::replace(&mut entry.is_open, true) {
                return Err(Error::ConsumerInUse {
                    name: name.to_owned(),
                });
            }
            return Ok(entry.position);
        }
        if consumers.len() >= CONSUMERS_MAX {
            return Err(Error::TooManyConsumers);
        }
        let committed = Some(self.queue.commit(name, Some(start))?);
        consumers.insert(
            name.to_owned(),
            Entry {
                position: start,
                committed,
                is_open: true,
            },
        );
        Ok(start)
    }

    /// Returns `None` if this position is durable already, so that a consumer without records leaves its stream idle.
    pub(super) fn commit(&self, name: &str, position: u64) -> Result<Option<Receiver<()>>, Error> {
        let mut consumers = self.consumers.lock()?;
        let entry = (consumers.get_mut(name)).expect("an open consumer is not removed");
        if entry.position == position
            && entry.committed.as_ref().is_none_or(Receiver::has_succeeded)
        {
            return Ok(None);
        }
        entry.committed = Some(self.queue.commit(name, Some(position))?);
        entry.position = position;
        Ok(entry.committed.clone())
    }

    pub(super) fn release(&self, name: &str) {
        if let Ok(mut consumers) = self.consumers.lock() {
            let entry = consumers.get_mut(name);
            entry.expect("an open consumer is not removed").is_open = false;
        }
    }

    pub(super) fn remove(&self, name: &str) -> Result<Receiver<()>, Error> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(Error::InvalidName);
        }
        let mut consumers = self.consumers.lock()?;
        if consumers.get(name).is_some_and(|entry| entry.is_open) {
            return Err(Error::ConsumerInUse {
                name: name.to_owned(),
            });
        }
        let removed = self.queue.commit(name, None)?;
        consumers.remove(name);
        Ok(removed)
    }

    pub(super) fn positions(&self) -> BTreeMap<String, u64> {
        let Ok(consumers) = self.consumers.lock() else {
            return BTreeMap::new();
        };
        consumers
            .iter()
            .map(|(name, entry)| (name.clone(), entry.position))
            .collect()
    }
}
