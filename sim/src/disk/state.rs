//! The files next to the segments, such as `raft-state`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use laminarmq_replica::StateFs;

use super::{Disk, SECTOR, lock};
use crate::random::Random;

#[derive(Clone, Debug, Default)]
pub(super) struct StateFile {
    pub(super) live: Vec<u8>,
    media: Vec<u8>,
}

impl StateFile {
    pub(super) fn sync(&mut self) {
        self.media.clone_from(&self.live);
    }

    fn crashed(&self, keep: &mut impl FnMut() -> bool) -> Vec<u8> {
        let same = self
            .live
            .iter()
            .zip(&self.media)
            .take_while(|(a, b)| a == b)
            .count();
        let mut left = self.media.clone();
        if same == self.live.len() && same == left.len() {
            return left;
        }
        if keep() {
            left.resize(self.live.len(), 0);
        }
        for sector in same / SECTOR..left.len().div_ceil(SECTOR) {
            let (start, end) = (
                sector * SECTOR,
                left.len().min((sector + 1) * SECTOR).min(self.live.len()),
            );
            if start < end && keep() {
                left[start..end].copy_from_slice(&self.live[start..end]);
            }
        }
        left
    }
}

/// The names and content of the files, as processes see them and on the media.
#[derive(Debug, Default)]
pub(super) struct StateFiles {
    pub(super) files: Vec<StateFile>,
    pub(super) names: BTreeMap<String, usize>,
    pub(super) names_media: BTreeMap<String, usize>,
}

impl StateFiles {
    pub(super) fn file(&mut self, name: &str) -> io::Result<&mut StateFile> {
        let at = *self.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(&mut self.files[at])
    }

    pub(super) fn bytes(&self) -> u64 {
        let files = self.names.values().map(|at| &self.files[*at]);
        files.map(|file| file.live.len() as u64).sum()
    }

    /// Flips a bit of a file. Returns false if it is missing or empty.
    pub(super) fn flip(&mut self, name: &str, random: &mut Random) -> bool {
        let Some(file) = self.file(name).ok().filter(|it| !it.live.is_empty()) else {
            return false;
        };
        let at = usize::try_from(random.below(file.live.len() as u64)).expect("an index");
        file.live[at] ^= 1 << random.below(8);
        true
    }

    /// Returns a copy of the files as processes see them. It is durable.
    pub(super) fn copy(&self) -> Self {
        let durable = |file: &StateFile| StateFile {
            live: file.live.clone(),
            media: file.live.clone(),
        };
        Self {
            files: self.files.iter().map(durable).collect(),
            names: self.names.clone(),
            names_media: self.names.clone(),
        }
    }

    pub(super) fn crash(&mut self, keep: &mut impl FnMut() -> bool) {
        let names: BTreeSet<String> = self
            .names
            .keys()
            .chain(self.names_media.keys())
            .cloned()
            .collect();
        // The directory is small: either all of its changes are kept, or none.
        if self.names != self.names_media && names.iter().any(|_| keep()) {
            self.names_media.clone_from(&self.names);
        }
        self.names.clone_from(&self.names_media);
        for file in &mut self.files {
            let left = file.crashed(keep);
            *file = StateFile {
                live: left.clone(),
                media: left,
            };
        }
    }
}

impl StateFs for Disk {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let mut state = lock(&self.state);
        match state.file(name) {
            Ok(file) => Ok(Some(file.live.clone())),
            Err(_) => Ok(None),
        }
    }

    fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if self.fitting(bytes.len()) < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut state = lock(&self.state);
        if !state.names.contains_key(name) {
            let at = state.files.len();
            state.files.push(StateFile::default());
            state.names.insert(name.to_owned(), at);
        }
        state.file(name)?.live = bytes.to_vec();
        Ok(())
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let fits = self.allocate_state(bytes.len());
        let mut state = lock(&self.state);
        state.file(name)?.live.extend_from_slice(&bytes[..fits]);
        if fits < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn truncate(&mut self, name: &str, length: u64) -> io::Result<()> {
        let length = usize::try_from(length).map_err(io::Error::other)?;
        lock(&self.state).file(name)?.live.truncate(length);
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let mut power = lock(&self.power);
        power.state_syncs += 1;
        // The first few syncs have an effect: a missing file would be detected too soon.
        let is_faulty = power.faults.state && power.state_syncs > 3;
        if power.sync(is_faulty)? {
            lock(&self.state).file(name)?.sync();
        }
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let mut state = lock(&self.state);
        let at = state.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        state.names.insert(to.to_owned(), at);
        Ok(())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        if lock(&self.power).sync(false)? {
            let mut state = lock(&self.state);
            state.names_media = state.names.clone();
        }
        Ok(())
    }
}
