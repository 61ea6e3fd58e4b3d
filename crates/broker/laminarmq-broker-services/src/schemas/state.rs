//! The copy of the schema registry that this node has, and the requests that wait for it.

use laminarmq_schema::registry::{Applied, Catalog};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Semaphore, SemaphorePermit, watch};

const TURNS: usize = 256;

#[derive(Debug)]
pub struct Schemas {
    pub catalog: Arc<Catalog>,
    /// Permits for parsing. No produce or fetch waits for them.
    pub(super) jobs: Arc<Semaphore>,
    /// That of the catalog.
    pub(super) position: watch::Sender<i64>,
    /// By the tokens of the changes in progress.
    outcomes: Mutex<HashMap<u64, Option<Applied>>>,
    turns: (RandomState, Box<[Semaphore]>),
}

/// Collects the outcome of one change, until it is dropped.
pub(super) struct Ticket<'a> {
    schemas: &'a Schemas,
    pub(super) token: u64,
}

impl Schemas {
    pub fn new(bytes: usize, jobs: usize) -> Self {
        Self {
            jobs: Arc::new(Semaphore::new(jobs)),
            catalog: Arc::new(Catalog::new(bytes)),
            position: watch::Sender::new(0),
            outcomes: Mutex::default(),
            turns: (
                RandomState::new(),
                (0..TURNS).map(|_| Semaphore::new(1)).collect(),
            ),
        }
    }

    fn outcomes(&self) -> MutexGuard<'_, HashMap<u64, Option<Applied>>> {
        self.outcomes.lock().expect("no holder panics")
    }

    pub(super) fn ticket(&self, token: u64) -> Ticket<'_> {
        self.outcomes().insert(token, None);
        Ticket {
            schemas: self,
            token,
        }
    }

    pub(super) fn deliver(&self, token: u64, applied: Applied) {
        if let Some(outcome) = self.outcomes().get_mut(&token) {
            outcome.get_or_insert(applied);
        }
    }

    /// Concurrent changes of a subject would make each other stale, so those of one node take turns.
    pub(super) async fn turn(&self, subject: Option<&str>) -> SemaphorePermit<'_> {
        let at = usize::from(self.turns.0.hash_one(subject).to_le_bytes()[0]) % TURNS;
        self.turns.1[at]
            .acquire()
            .await
            .expect("the semaphore is never closed")
    }
}

impl Ticket<'_> {
    pub(super) fn outcome(&self) -> Option<Applied> {
        self.schemas.outcomes().get(&self.token)?.clone()
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.schemas.outcomes().remove(&self.token);
    }
}
