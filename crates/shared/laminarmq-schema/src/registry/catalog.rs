//! The registry of one node, for all its threads. No lock is held while a schema is parsed or compared.

use super::cache::Cache;
use super::error::Error;
use super::state::{Registry, Stored};
use crate::{Schema, SchemaId};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

const USUAL_SCHEMA_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub struct Catalog {
    registry: RwLock<Registry>,
    cache: Mutex<Cache>,
    bytes: usize,
}

impl Catalog {
    /// A third of this memory is for parsed schemas.
    pub fn new(bytes: usize) -> Self {
        Self {
            registry: RwLock::default(),
            cache: Mutex::default(),
            bytes,
        }
    }

    /// Beyond this size of the registry, this node adds nothing to it. It still applies what other nodes add.
    pub fn bytes_max(&self) -> usize {
        self.bytes / 3 * 2
    }

    /// Whether a schema of a usual size would be rejected.
    pub fn is_full(&self) -> bool {
        self.read().bytes() + USUAL_SCHEMA_BYTES > self.bytes_max()
    }

    pub fn read(&self) -> RwLockReadGuard<'_, Registry> {
        self.registry.read().expect("no holder panics")
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Registry> {
        self.registry.write().expect("no holder panics")
    }

    pub fn stored(&self, id: SchemaId) -> Result<Stored, Error> {
        self.read().schema(id).cloned()
    }

    /// Also returns the number of bytes that it has parsed. The thread needs [`STACK_BYTES`](crate::limits::STACK_BYTES).
    pub fn parsed(&self, stored: &Stored) -> Result<(Arc<Schema>, usize), Error> {
        let key = (stored.id, stored.fingerprint);
        let cache = || self.cache.lock().expect("no holder panics");
        if let Some(schema) = cache().get(key) {
            return Ok((schema, 0));
        }
        let source = self.read().source(Arc::clone(&stored.definition))?;
        let schema = Arc::new(Schema::parse(&source).map_err(|why| {
            Error::InvalidSchema(format!("that with the id {}: {why}", stored.id))
        })?);
        cache().insert(key, Arc::clone(&schema), source.bytes(), self.bytes / 3);
        Ok((schema, source.bytes()))
    }
}
