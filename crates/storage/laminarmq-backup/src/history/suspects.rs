//! Remembers in the store which runs and packs a broker has found damaged. No list shows that, and any node may lead next.

use super::folder::History;
use crate::error::BackupError;
use crate::format::catalog::{Catalog, PackedBlock};
use crate::format::document;
use crate::format::names::{ObjectId, SUSPECTS, Suspect};
use crate::store::Creation;
use std::collections::BTreeSet;

impl History {
    /// Marks the run or pack of `catalog` that `error` names as damaged. Returns whether that is news.
    pub(crate) async fn mark_suspect(&self, catalog: &Catalog, error: &BackupError) -> bool {
        let Some(id) = error.damaged_name().and_then(ObjectId::parse) else {
            return false;
        };
        let pack = catalog.packs.iter().find(|pack| pack.id == id);
        let last_block = pack.map_or(0, |pack| pack.index_position);
        let path = self.id.suspect(Suspect { id, last_block });
        let created = self.create(&path, Vec::new()).await;
        if let Err(error) = &created {
            tracing::warn!(%error, "cannot mark a damaged object of the backup; run `laminarmq backup verify`");
        }
        created == Ok(Creation::Created)
    }

    pub(crate) async fn suspects(&self) -> Result<BTreeSet<Suspect>, BackupError> {
        self.names_in(SUSPECTS, 0, Suspect::parse).await
    }

    /// Reads the object, and checks all of its blocks.
    pub(super) async fn verify(&self, suspect: Suspect) -> Result<(), BackupError> {
        let path = self.id.data(suspect.id);
        let altered = || BackupError::Altered(path.clone());
        let object = self.read_sealed(&path, 0..u64::MAX).await?;
        let open = |position: u32, end: usize| {
            let block = object.get(position as usize..end).ok_or_else(altered)?;
            self.open(&path, object.slice_ref(block), position.into())
        };
        let last = open(suspect.last_block, object.len())?;
        if suspect.last_block > 0 {
            let blocks: Vec<PackedBlock> = document::decode(&last).ok_or_else(altered)?;
            for block in blocks {
                open(
                    block.position,
                    block.position as usize + block.bytes as usize,
                )?;
            }
        }
        Ok(())
    }
}
