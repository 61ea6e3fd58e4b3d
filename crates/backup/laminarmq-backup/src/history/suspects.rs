//! Remembers in the store which objects were found damaged. No list shows that, and any node may lead next.

use super::folder::History;
use crate::error::BackupError;
use crate::format::catalog::{Catalog, PackedBlock};
use crate::format::document;
use crate::format::names::{ObjectId, SUSPECTS, Suspect, TierSuspect, parse_point};
use crate::store::Creation;
use std::collections::BTreeSet;

impl History {
    /// Marks the object that `error` names as damaged. `catalog` is that of its point, if the point was loaded. Returns whether that is news.
    pub(crate) async fn mark_suspect(
        &self,
        catalog: Option<&Catalog>,
        error: &BackupError,
    ) -> bool {
        let Some(suspect) = error
            .damaged_name()
            .and_then(|name| suspect_named(name, catalog))
        else {
            return false;
        };
        let path = self.id.suspect(suspect);
        let created = self.create(&path, Vec::new()).await;
        if let Err(error) = &created {
            tracing::warn!(%error, "cannot mark a damaged object of the backup; run `laminarmq backup verify`");
        }
        created == Ok(Creation::Created)
    }

    pub(crate) async fn suspects(&self) -> Result<BTreeSet<Suspect>, BackupError> {
        self.names_in(SUSPECTS, 0, Suspect::parse).await
    }

    /// Asks the brokers to check a run of a tier. They upload its records again if it is damaged and the disks still have them.
    pub async fn mark_tier_suspect(&self, suspect: TierSuspect) -> Result<(), BackupError> {
        let path = self.id.tier_suspect(suspect);
        self.create(&path, Vec::new()).await.map(drop)
    }

    pub(crate) async fn tier_suspects(&self) -> Result<BTreeSet<TierSuspect>, BackupError> {
        self.names_in(SUSPECTS, 0, TierSuspect::parse).await
    }

    /// The names of all marks, also those for tiers.
    pub(crate) async fn suspect_names(&self) -> Result<BTreeSet<String>, BackupError> {
        self.names_in(SUSPECTS, 0, |name| Some(name.to_owned()))
            .await
    }

    /// Reads the object, and checks all of its blocks.
    pub(super) async fn verify(&self, suspect: Suspect) -> Result<(), BackupError> {
        let (path, last_block) = match suspect {
            Suspect::Data { id, last_block } => (self.id.data(id), last_block),
            Suspect::Point(number) => return self.load(number).await.map(drop),
        };
        let altered = || BackupError::Altered(path.clone());
        let object = self.read_sealed(&path, 0..u64::MAX).await?;
        let open = |position: u32, end: usize| {
            let block = object.get(position as usize..end).ok_or_else(altered)?;
            self.open(&path, object.slice_ref(block), position.into())
        };
        let last = open(last_block, object.len())?;
        if last_block > 0 {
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

fn suspect_named(name: &str, catalog: Option<&Catalog>) -> Option<Suspect> {
    let Some(id) = ObjectId::parse(name) else {
        return parse_point(name).map(Suspect::Point);
    };
    let pack = catalog.and_then(|catalog| catalog.packs.iter().find(|pack| pack.id == id));
    let last_block = pack.map_or(0, |pack| pack.index_position);
    Some(Suspect::Data { id, last_block })
}
